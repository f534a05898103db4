//! A client of luci's pages: fills in forms as a browser without script would. Used to set up tests and the demo.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use serde_json::Value;

/// Timeout for a luci task. The longest one reboots every node twice.
const TASK: Duration = Duration::from_secs(600);

/// A console session.
pub struct Console {
    http: reqwest::Client,
    base: String,
}

/// A response.
pub struct Page {
    pub status: u16,
    /// Path after redirects.
    pub path: String,
    pub html: String,
}

impl Page {
    /// The value of the first hidden field of this name.
    pub fn hidden(&self, name: &str) -> Option<String> {
        let mark = format!("name=\"{name}\" value=\"");
        let rest = &self.html[self.html.find(&mark)? + mark.len()..];
        Some(rest[..rest.find('"')?].to_owned())
    }
}

impl Console {
    /// Opens a session with luci, without verifying its certificate.
    pub fn open(base: &str) -> Result<Self> {
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let http = reqwest::Client::builder()
            .cookie_store(true)
            .tls_danger_accept_invalid_certs(true)
            .timeout(Duration::from_secs(60))
            .build()?;
        Ok(Self { http, base: base.to_owned() })
    }

    /// GET.
    pub async fn page(&self, path: &str) -> Result<Page> {
        let response = self.http.get(format!("{}{path}", self.base)).send().await?;
        page_of(response).await
    }

    /// Fills in the form of `form_path` (its hidden fields are kept) and sends it to `action`. Fails if the response
    /// shows a form error.
    pub async fn submit(&self, form_path: &str, action: &str, fields: &[(&str, &str)]) -> Result<Page> {
        let form = self.page(form_path).await?;
        if form.status >= 400 {
            bail!("{form_path} was answered {}:\n{}", form.status, text_of(&form.html));
        }
        let mut all: Vec<(String, String)> = Vec::new();
        for hidden in ["csrf", "token", "base", "next", "confirmed", "theirs"] {
            all.extend(form.hidden(hidden).map(|value| (hidden.to_owned(), value)));
        }
        all.extend(fields.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        let all: Vec<(&str, &str)> = all.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let page = self.post(action, &all).await?;
        if page.status >= 400 {
            bail!("{action} was answered {}:\n{}", page.status, text_of(&page.html));
        }
        Ok(page)
    }

    /// Posts exactly these fields and returns the response unchecked.
    pub async fn post(&self, action: &str, fields: &[(&str, &str)]) -> Result<Page> {
        let response =
            self.http.post(format!("{}{action}", self.base)).header("Origin", &self.base).form(fields).send().await?;
        page_of(response).await
    }

    /// Posts these fields and returns the downloaded file.
    pub async fn bytes(&self, action: &str, fields: &[(&str, &str)]) -> Result<Vec<u8>> {
        let request = self.http.post(format!("{}{action}", self.base)).header("Origin", &self.base).form(fields);
        let response = request.send().await?;
        let status = response.status();
        let bytes = response.bytes().await?;
        if !status.is_success() {
            bail!("{action} was answered {status}:\n{}", text_of(&String::from_utf8_lossy(&bytes)));
        }
        Ok(bytes.to_vec())
    }

    /// Logs in.
    pub async fn log_in(&self, name: &str, password: &str) -> Result<()> {
        self.submit("/login", "/login", &[("name", name), ("password", password)]).await?;
        Ok(())
    }

    /// Creates the first administrator.
    pub async fn set_up(&self, token: &str, name: &str, password: &str) -> Result<()> {
        let form = format!("/setup?token={token}");
        self.submit(&form, "/setup", &[("name", name), ("password", password), ("again", password)]).await?;
        Ok(())
    }

    /// Creates a cluster from nodes that share one password, and waits for completion.
    pub async fn create_cluster(&self, name: &str, nodes: &[String], password: &str) -> Result<()> {
        self.create_cluster_with(name, nodes, password, Vec::new()).await
    }

    /// Like `create_cluster`, with further fields of the form.
    pub async fn create_cluster_with(
        &self,
        name: &str,
        nodes: &[String],
        password: &str,
        mut fields: Vec<(String, String)>,
    ) -> Result<()> {
        fields.extend([("name".into(), name.into()), ("same-secret".into(), "on".into())]);
        for (row, node) in nodes.iter().enumerate() {
            fields.push((format!("node-{row}-name"), node.clone()));
            fields.push((format!("node-{row}-host"), node.clone()));
            fields.push((format!("node-{row}-port"), management::wire::api::PORT.to_string()));
            fields.push((format!("node-{row}-with"), "password".into()));
            fields.push((format!("node-{row}-secret"), password.into()));
        }
        let fields: Vec<(&str, &str)> = fields.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
        let page = self.submit("/create-cluster", "/create-cluster", &fields).await?;
        self.see_task_through(&page.path).await
    }

    /// Creates an API token for all clusters, and returns its secret.
    pub async fn create_token(&self, name: &str, role: &str) -> Result<String> {
        let form = [("token-name", name), ("token-role", role), ("token-cluster", "")];
        let page = self.submit("/account", "/account/tokens", &form).await?.html;
        let token = page.split_once("id=\"token-secret\">").and_then(|(_, rest)| rest.split('<').next());
        Ok(token.context("no token was made")?.to_owned())
    }

    /// Posts to the API, which must accept the request.
    pub async fn post_api(&self, token: &str, path: &str, body: &Value) -> Result<Value> {
        let request = self.http.post(format!("{}/api/v1/{path}", self.base)).bearer_auth(token);
        let response = request.header("content-type", "application/json").body(body.to_string()).send().await?;
        let (status, text) = (response.status(), response.text().await?);
        if !status.is_success() {
            bail!("{path}: {status}: {text}");
        }
        Ok(if text.is_empty() { Value::Null } else { serde_json::from_str(&text)? })
    }

    /// Waits for a task to finish, confirming fingerprints when prompted.
    pub async fn see_task_through(&self, path: &str) -> Result<()> {
        let end = Instant::now() + TASK;
        loop {
            let page = self.page(path).await?;
            if page.html.contains("data-test=\"task-done\"") {
                return Ok(());
            }
            if page.html.contains("data-test=\"task-failed\"") {
                bail!("the task failed:\n{}", text_of(&page.html));
            }
            if page.html.contains("data-test=\"confirm-pairing\"") {
                self.submit(path, &format!("{path}/confirm"), &[]).await?;
            }
            if Instant::now() > end {
                bail!("the task did not end:\n{}", text_of(&page.html));
            }
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Applies `change` to a cluster's cluster.conf through the expert page.
    pub async fn change_conf(&self, cluster: &str, message: &str, change: impl Fn(&str) -> String) -> Result<()> {
        let path = format!("/clusters/{cluster}/configure/text");
        let form = self.page(&path).await?;
        let open = form.html.find("<textarea").context("the page for experts has no text")?;
        let begin = open + form.html[open..].find('>').context("the text has no begin")? + 1;
        let end = begin + form.html[begin..].find("</textarea>").context("the text has no end")?;
        let text = change(&unescape(form.html[begin..end].trim_start_matches('\n')));
        self.submit(&path, &path, &[("text", &text), ("message", message)]).await?;
        Ok(())
    }
}

async fn page_of(response: reqwest::Response) -> Result<Page> {
    let status = response.status().as_u16();
    let path = response.url().path().to_owned();
    Ok(Page { status, path, html: response.text().await? })
}

/// The plain text of a page, for error messages.
pub fn text_of(html: &str) -> String {
    let mut text = String::new();
    let mut inside = false;
    for c in html.chars() {
        match c {
            '<' => inside = true,
            '>' => inside = false,
            c if !inside => text.push(c),
            _ => {}
        }
    }
    text.lines().map(str::trim).filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n")
}

/// Decodes HTML entities.
pub fn unescape(html: &str) -> String {
    html.replace("&lt;", "<")
        .replace("&gt;", ">")
        .replace("&quot;", "\"")
        .replace("&#34;", "\"")
        .replace("&#60;", "<")
        .replace("&#62;", ">")
        .replace("&#39;", "'")
        .replace("&#x27;", "'")
        .replace("&#38;", "&")
        .replace("&amp;", "&")
}
