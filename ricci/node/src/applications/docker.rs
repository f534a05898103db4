//! The Docker Engine API on its local socket. A check must not start a program for each question, because that takes
//! seconds on a busy node.

use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use std::time::Duration;

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

use super::compose;

const SOCKET: &str = "/run/docker.sock";
const PID_FILE: &str = "/run/docker.pid";
/// Where the Docker CLI looks for its plugins.
const PLUGIN_FOLDERS: [&str; 5] =
    ["/root/.docker", "/usr/local/lib/docker", "/usr/local/libexec/docker", "/usr/lib/docker", "/usr/libexec/docker"];

/// Allows for the stop of a container.
const LIMIT: Duration = Duration::from_secs(100);
const ANSWER_MAX_BYTES: u64 = 32 << 20;
const STOP_GRACE_DEFAULT_S: u64 = 10;
const RUNNING: [&str; 3] = ["running", "paused", "restarting"];
const LOG_LINES: usize = 200;

#[derive(Debug, thiserror::Error)]
pub enum DockerError {
    #[error("cannot reach Docker: {0}")]
    Unreachable(io::Error),
    #[error("Docker did not respond within {} s", LIMIT.as_secs())]
    TooSlow,
    #[error("Docker: {0}")]
    Refused(String),
    #[error("cannot read the response of Docker")]
    Unreadable,
}

type Result<T> = std::result::Result<T, DockerError>;

/// An entry of `docker ps --all`.
#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Container {
    pub id: String,
    names: Option<Vec<String>>,
    #[serde(rename = "ImageID")]
    pub image_id: String,
    labels: Option<BTreeMap<String, String>>,
    /// `created`, `running`, `paused`, `restarting`, `removing`, `exited` or `dead`.
    pub state: String,
    /// For people.
    pub status: String,
    mounts: Option<Vec<Mount>>,
    network_settings: Value,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct Mount {
    #[serde(rename = "Type")]
    pub kind: String,
    /// Of a volume.
    pub name: String,
    pub source: String,
    pub destination: String,
    propagation: String,
}

/// What only `docker inspect` says about a container.
#[derive(Debug, Clone, Default)]
pub struct Details {
    pub state: String,
    pub exit_code: i64,
    /// `starting`, `healthy` or `unhealthy`; empty without a health check.
    pub health: String,
    /// Docker starts it by itself.
    pub restarts: bool,
    /// The name with which it was created.
    pub image: String,
    pub stop_grace: Duration,
    /// `NAME=VALUE`.
    pub environment: Vec<String>,
    /// 0 unless it runs.
    pub pid: u64,
    /// The TCP ports inside the container that it exposes or publishes.
    ports: Vec<u16>,
}

impl Details {
    pub fn runs(&self) -> bool {
        RUNNING.contains(&self.state.as_str())
    }

    /// Whether a program accepts connections on one of its ports. `None` if it has no port. A connection would not show
    /// that, because Docker's proxy accepts it.
    pub fn listens(&self) -> Option<bool> {
        let read = |table| std::fs::read_to_string(format!("/proc/{}/net/{table}", self.pid)).unwrap_or_default();
        let is_listener = |line: &str| match Vec::from_iter(line.split_whitespace().take(4))[..] {
            [_, local, _, "0A"] => self.ports.iter().any(|port| local.ends_with(&format!(":{port:04X}"))),
            _ => false,
        };
        (!self.ports.is_empty()).then(|| ["tcp", "tcp6"].into_iter().any(|table| read(table).lines().any(is_listener)))
    }
}

#[derive(Debug, Clone)]
pub struct Image {
    pub id: String,
    pub volumes: Vec<String>,
}

#[derive(Debug, Clone)]
pub struct Volume {
    /// The folder with its data, if Docker stores it itself.
    pub own_folder: Option<String>,
    /// The option `device`.
    pub device: String,
    pub mountpoint: String,
}

impl Container {
    /// Docker gives such a volume 64 random digits as its name.
    pub fn has_unnamed_volume(&self) -> bool {
        let is_random = |name: &str| name.len() == 64 && name.bytes().all(|it| it.is_ascii_hexdigit());
        self.mounts().iter().any(|mount| mount.kind == "volume" && is_random(&mount.name))
    }

    pub fn name(&self) -> &str {
        self.names
            .iter()
            .flatten()
            .map(|name| name.trim_start_matches('/'))
            .min_by_key(|name| name.contains('/'))
            .unwrap_or(&self.id)
    }

    /// Empty if it has none.
    pub fn label(&self, name: &str) -> &str {
        self.labels.as_ref().and_then(|labels| labels.get(name)).map_or("", String::as_str)
    }

    pub fn mounts(&self) -> &[Mount] {
        self.mounts.as_deref().unwrap_or_default()
    }

    pub fn networks(&self) -> impl Iterator<Item = &String> {
        keys(&self.network_settings["Networks"]).filter(|name| !matches!(name.as_str(), "bridge" | "host" | "none"))
    }

    /// Whether it gets a private copy of a mount at this path, which outlasts the unmounting on the node.
    pub fn can_hold(&self, path: &str) -> bool {
        let is_above = |source: &str| Path::new(path).parent().is_some_and(|parent| parent.starts_with(source));
        let holds = |it: &Mount| it.kind == "bind" && it.propagation.ends_with("private") && is_above(&it.source);
        self.runs() && self.mounts().iter().any(holds)
    }

    pub fn runs(&self) -> bool {
        RUNNING.contains(&self.state.as_str())
    }
}

/// Whether the Docker CLI and Compose 2 are there.
pub fn is_installed() -> bool {
    ["/usr/bin/docker", "/bin/docker"].iter().any(|path| Path::new(path).exists())
        && PLUGIN_FOLDERS.iter().any(|folder| Path::new(folder).join("cli-plugins/docker-compose").exists())
}

/// A connection would start Docker through its socket unit, although an administrator has stopped it.
pub fn is_running() -> bool {
    let pid = std::fs::read_to_string(PID_FILE).ok().and_then(|text| text.trim().parse::<u32>().ok());
    pid.is_some_and(|pid| {
        std::fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|name| name.starts_with("dockerd"))
    })
}

/// Containers outlive a Docker that was killed. Each has a shim.
pub fn has_any_process() -> bool {
    let mut processes = std::fs::read_dir("/proc").into_iter().flatten().flatten();
    processes.any(|process| {
        let line =
            String::from_utf8_lossy(&std::fs::read(process.path().join("cmdline")).unwrap_or_default()).into_owned();
        line.contains("containerd-shim") && line.contains("\0-namespace\0moby\0")
    })
}

fn escaped(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.:/@".contains(&byte);
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

/// The body of a response; `None` if there is no such object. With HTTP/1.0, it ends with the connection.
fn read_response(bytes: &[u8]) -> Result<Option<&[u8]>> {
    let end = bytes.windows(4).position(|it| it == b"\r\n\r\n").ok_or(DockerError::Unreadable)?;
    let head = String::from_utf8_lossy(&bytes[..end]);
    let body = &bytes[end + 4..];
    match head.split(' ').nth(1).and_then(|status| status.parse::<u16>().ok()).ok_or(DockerError::Unreadable)? {
        // 304: the container has that state already.
        200..=299 | 304 => Ok(Some(body)),
        404 => Ok(None),
        status => {
            let message =
                serde_json::from_slice::<Value>(body).ok().and_then(|it| Some(it["message"].as_str()?.to_owned()));
            Err(DockerError::Refused(message.unwrap_or_else(|| format!("status {status}"))))
        }
    }
}

async fn call(method: &str, path: &str, body: Option<Value>) -> Result<Option<Vec<u8>>> {
    call_within(LIMIT, method, path, body).await
}

async fn call_within(limit: Duration, method: &str, path: &str, body: Option<Value>) -> Result<Option<Vec<u8>>> {
    let body = body.map(|body| body.to_string()).unwrap_or_default();
    let head = format!("{method} {path} HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: {}", body.len());
    let exchange = async {
        let mut stream = UnixStream::connect(SOCKET).await?;
        let mut bytes = Vec::new();
        stream.write_all(format!("{head}\r\n\r\n{body}").as_bytes()).await?;
        stream.take(ANSWER_MAX_BYTES).read_to_end(&mut bytes).await.map(|_| bytes)
    };
    let bytes = tokio::time::timeout(limit, exchange)
        .await
        .map_err(|_| DockerError::TooSlow)?
        .map_err(DockerError::Unreachable)?;
    Ok(read_response(&bytes)?.map(<[u8]>::to_vec))
}

async fn get<T: DeserializeOwned>(path: &str) -> Result<Option<T>> {
    let body = call("GET", path, None).await?;
    body.map(|body| serde_json::from_slice(&body).map_err(|_| DockerError::Unreadable)).transpose()
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_default().to_owned()
}

fn keys(value: &Value) -> impl Iterator<Item = &String> {
    value.as_object().into_iter().flat_map(serde_json::Map::keys)
}

/// The oldest first.
pub async fn containers() -> Result<Vec<Container>> {
    let all: Vec<Container> = get("/containers/json?all=1").await?.ok_or(DockerError::Unreadable)?;
    Ok(all.into_iter().rev().collect())
}

/// What a container has written outside of its volumes. Docker counts the files for this.
pub async fn own_bytes(id: &str) -> Result<u64> {
    let found: Option<Value> = get(&format!("/containers/{id}/json?size=1")).await?;
    Ok(found.and_then(|it| it["SizeRw"].as_u64()).unwrap_or_default())
}

/// `None` if the container is gone.
pub async fn details(id: &str) -> Result<Option<Details>> {
    Ok(get::<Value>(&format!("/containers/{id}/json")).await?.map(|it| Details {
        state: text(&it["State"]["Status"]),
        exit_code: it["State"]["ExitCode"].as_i64().unwrap_or_default(),
        health: text(&it["State"]["Health"]["Status"]),
        restarts: !matches!(it["HostConfig"]["RestartPolicy"]["Name"].as_str(), None | Some("" | "no")),
        image: text(&it["Config"]["Image"]),
        stop_grace: Duration::from_secs(it["Config"]["StopTimeout"].as_u64().unwrap_or(STOP_GRACE_DEFAULT_S)),
        environment: it["Config"]["Env"].as_array().into_iter().flatten().map(text).collect(),
        pid: it["State"]["Pid"].as_u64().unwrap_or_default(),
        ports: keys(&it["Config"]["ExposedPorts"]).filter_map(|port| port.strip_suffix("/tcp")?.parse().ok()).collect(),
    }))
}

/// Keeps Docker from starting a container by itself.
pub async fn forbid_restart(id: &str) -> Result<()> {
    call("POST", &format!("/containers/{id}/update"), Some(json!({"RestartPolicy": {"Name": "no"}}))).await.map(drop)
}

/// Also starts a container that does not run.
pub async fn restart(id: &str, stop_grace: Duration) -> Result<()> {
    call_within(LIMIT + stop_grace, "POST", &format!("/containers/{id}/restart"), None).await.map(drop)
}

pub async fn start(id: &str) -> Result<()> {
    call("POST", &format!("/containers/{id}/start"), None).await.map(drop)
}

/// Creates a container from an image and removes it; nothing runs. The containerd store also lists images whose layers
/// are missing or not unpacked.
pub async fn try_image(name: &str) -> Result<()> {
    // An image can carry the labels of the project that has built it.
    let labels = json!({compose::PROJECT: "", compose::DIRECTORY: ""});
    let body = json!({"Image": name, "Cmd": ["true"], "Labels": labels, "HostConfig": {"NetworkMode": "none"}});
    let created = call("POST", "/containers/create", Some(body)).await?;
    let created = created.ok_or_else(|| DockerError::Refused(format!("the image {name} is missing or incomplete")))?;
    let created: Value = serde_json::from_slice(&created).map_err(|_| DockerError::Unreadable)?;
    // `docker container prune` may be faster.
    drop(call("DELETE", &format!("/containers/{}?v=1", text(&created["Id"])), None).await);
    Ok(())
}

/// Where Docker stores its data.
pub async fn root_folder() -> Result<String> {
    let folder = get::<Value>("/info").await?.map(|it| text(&it["DockerRootDir"]));
    folder.filter(|it| it.starts_with('/')).ok_or(DockerError::Unreadable)
}

/// Kills and removes a container. Its volumes stay.
pub async fn remove(id: &str) -> Result<()> {
    call("DELETE", &format!("/containers/{id}?force=1"), None).await.map(drop)
}

pub async fn kill(id: &str) -> Result<()> {
    call("POST", &format!("/containers/{id}/kill"), None).await.map(drop)
}

/// The last lines of a container's output.
pub async fn log(id: &str) -> Result<String> {
    let body = call("GET", &format!("/containers/{id}/logs?stdout=1&stderr=1&tail={LOG_LINES}"), None).await?;
    Ok(read_log(&body.unwrap_or_default()))
}

/// Without a terminal, each piece has a header: the stream, three zeros, and the length.
fn read_log(mut bytes: &[u8]) -> String {
    let mut text = Vec::new();
    while let [0..=2, 0, 0, 0, a, b, c, d, rest @ ..] = bytes {
        let length = usize::try_from(u32::from_be_bytes([*a, *b, *c, *d])).unwrap_or(usize::MAX).min(rest.len());
        text.extend_from_slice(&rest[..length]);
        bytes = &rest[length..];
    }
    text.extend_from_slice(bytes);
    String::from_utf8_lossy(&text).into_owned()
}

pub async fn image(name: &str) -> Result<Option<Image>> {
    Ok(get::<Value>(&format!("/images/{}/json", escaped(name)))
        .await?
        .map(|it| Image { id: text(&it["Id"]), volumes: keys(&it["Config"]["Volumes"]).cloned().collect() }))
}

/// Gives an image a further name.
pub async fn tag(image: &str, name: &str) -> Result<()> {
    let (repository, tag) = name.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((name, "latest"));
    let path = format!("/images/{}/tag?repo={}&tag={}", escaped(image), escaped(repository), escaped(tag));
    call("POST", &path, None).await?.map(drop).ok_or_else(|| DockerError::Refused(format!("there is no image {image}")))
}

/// The names of the images in a repository.
pub async fn tags(repository: &str) -> Result<Vec<String>> {
    let all: Vec<Value> = get("/images/json").await?.unwrap_or_default();
    let names = all.iter().flat_map(|image| image["RepoTags"].as_array().into_iter().flatten().map(text));
    Ok(names.filter(|name| name.rsplit_once(':').is_some_and(|(own, _)| own == repository)).collect())
}

/// Removes a name. The image goes with its last one, unless a container uses it.
pub async fn untag(name: &str) -> Result<()> {
    call("DELETE", &format!("/images/{}", escaped(name)), None).await.map(drop)
}

/// What `create_network` needs to create it again.
pub async fn network(name: &str) -> Result<Option<Value>> {
    let settings = ["Name", "Driver", "Internal", "Attachable", "EnableIPv6", "IPAM", "Options", "Labels"];
    // Docker also finds a network whose ID begins with the name.
    let found = get::<Value>(&format!("/networks/{}", escaped(name))).await?.filter(|it| it["Name"] == name);
    Ok(found.map(|it| settings.into_iter().map(|key| (key, it[key].clone())).collect()))
}

pub async fn create_network(definition: Value) -> Result<()> {
    let created = call("POST", "/networks/create", Some(definition)).await?;
    created.map(drop).ok_or_else(|| DockerError::Refused("the driver of the network is missing".to_owned()))
}

pub async fn volume(name: &str) -> Result<Option<Volume>> {
    Ok(get::<Value>(&format!("/volumes/{}", escaped(name))).await?.map(|it| {
        let device = text(&it["Options"]["device"]);
        let mountpoint = text(&it["Mountpoint"]);
        Volume {
            own_folder: (it["Driver"] == "local" && device.is_empty()).then(|| mountpoint.clone()),
            device,
            mountpoint,
        }
    }))
}

/// With a folder, the data is there, and a container does not start while the folder is missing.
pub async fn create_volume(name: &str, folder: Option<&str>, labels: &[(&str, &str)]) -> Result<()> {
    let labels: BTreeMap<&str, &str> = labels.iter().copied().collect();
    let options = folder.map(|folder| json!({"type": "none", "o": "bind", "device": folder}));
    let body = json!({"Name": name, "DriverOpts": options, "Labels": labels});
    call("POST", "/volumes/create", Some(body)).await.map(drop)
}

pub async fn remove_volume(name: &str) -> Result<()> {
    call("DELETE", &format!("/volumes/{}", escaped(name)), None).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn response_is_a_body_an_absence_or_a_message() {
        let read =
            |text: &str| read_response(text.as_bytes()).map(|it| it.map(<[u8]>::to_vec)).map_err(|it| it.to_string());
        assert_eq!(read("HTTP/1.0 200 OK\r\nA: b\r\n\r\n[]\r\n\r\n"), Ok(Some(b"[]\r\n\r\n".to_vec())));
        assert_eq!(read("HTTP/1.0 404 Not Found\r\n\r\n{}"), Ok(None));
        assert_eq!(read("HTTP/1.0 409 Conflict\r\n\r\n{\"message\":\"in use\"}"), Err("Docker: in use".into()));
        assert_eq!(read("HTTP/1.0 200 OK\r\nA:"), Err("cannot read the response of Docker".into()));
    }

    #[test]
    fn log_is_read_with_and_without_a_terminal() {
        assert_eq!(read_log(b"\x01\0\0\0\0\0\0\x04out\n\x02\0\0\0\0\0\0\x09cut"), "out\ncut");
        assert_eq!(read_log(b"plain text\r\n"), "plain text\r\n");
    }
}
