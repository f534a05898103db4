//! Runs the luci binary as a separate process on 127.0.0.1, with a client that connects over the network.

use std::net::{SocketAddr, TcpListener};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use reqwest::{Client, ClientBuilder, Response};

use crate::support::console::PATIENCE;

/// A running luci; stops when dropped.
pub(crate) struct Program {
    pub(crate) child: Child,
    address: SocketAddr,
}

impl Program {
    /// Starts luci on a state directory. `before` is a command prefix, for example `prlimit --nofile=400 --`.
    pub(crate) async fn start(before: &[&str], state_dir: &Path) -> Self {
        let free = TcpListener::bind("127.0.0.1:0").expect("a port");
        let address = free.local_addr().expect("address");
        drop(free);
        let child = Command::new(before[0])
            .args(&before[1..])
            .args([env!("CARGO_BIN_EXE_luci"), "serve", "--listen", &address.to_string()])
            .env("LUCI_STATE_DIR", state_dir)
            .env("LUCI_LOG", "error")
            .env_remove("LUCI_DATABASE_URL")
            .stdout(Stdio::null())
            .spawn()
            .expect("luci starts");
        let program = Self { child, address };
        let begun = Instant::now();
        while client().build().expect("client").get(program.url("/login")).send().await.is_err() {
            assert!(begun.elapsed() < PATIENCE, "luci does not answer");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        program
    }

    pub(crate) fn url(&self, path: &str) -> String {
        format!("https://{}{path}", self.address)
    }

    /// The path of a file as seen by the program, which may have private mounts.
    pub(crate) fn file(&self, path: &Path) -> PathBuf {
        Path::new(&format!("/proc/{}/root", self.child.id())).join(path.strip_prefix("/").expect("a whole path"))
    }

    pub(crate) async fn log_in(&self, name: &str, password: &str) -> User {
        let client = client().cookie_store(true).redirect(reqwest::redirect::Policy::none()).build().expect("client");
        let user = User { client, root: self.url("") };
        let answer = user.submit("/login", "/login", &[("name", name), ("password", password)]).await;
        assert_eq!(answer.status().as_u16(), 303, "the login is refused");
        user
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

pub(crate) fn client() -> ClientBuilder {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    Client::builder().http1_only().tls_danger_accept_invalid_certs(true).timeout(PATIENCE)
}

/// The browser of a user.
pub(crate) struct User {
    client: Client,
    root: String,
}

impl User {
    /// Status and body of a page.
    pub(crate) async fn get(&self, path: &str) -> (u16, String) {
        let answer = self.client.get(format!("{}{path}", self.root)).send().await.expect("an answer");
        (answer.status().as_u16(), answer.text().await.expect("whole"))
    }

    /// Opens a page and submits its form.
    pub(crate) async fn submit(&self, page: &str, to: &str, fields: &[(&str, &str)]) -> Response {
        let (_, page) = self.get(page).await;
        let hidden = |name: &str| {
            let (_, rest) = page.split_once(&format!("name=\"{name}\" value=\""))?;
            rest.split('"').next().map(str::to_owned)
        };
        let (csrf, base) = (hidden("csrf").unwrap_or_default(), hidden("base").unwrap_or_default());
        let confirmed = hidden("confirmed");
        let mut fields = [fields, &[("csrf", csrf.as_str()), ("base", base.as_str())]].concat();
        fields.extend(confirmed.as_deref().map(|digest| ("confirmed", digest)));
        let request = self.client.post(format!("{}{to}", self.root)).header("origin", &self.root);
        request.form(&fields).send().await.expect("an answer")
    }
}
