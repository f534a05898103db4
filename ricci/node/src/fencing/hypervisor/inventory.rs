//! Reads the guests of Proxmox VE and vCenter with the login of their fence device. The agents report neither hosts nor
//! rights nor the reason for a failed login, and the list of fence_pve 4.12 crashes.

use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use management::setup::guests::{DeviceCertificate, Guest};
use management::setup::platforms::VMWARE;
use model::agents::fence_arguments::{PROXMOX, takes_pin};
use model::conf::types::FenceInstance;
use model::sentence;
use model::sentence::Sentence;
use rustls::pki_types::ServerName;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use x509_parser::prelude::{FromDer as _, X509Certificate};

use super::{REFUSAL, endpoint, host_of, is_on, uses_tls};
use crate::client_checks::{http, tls};
use crate::fingerprint::Fingerprint;

const REQUEST_LIMIT: Duration = Duration::from_secs(8);
const LIST_LIMIT: Duration = Duration::from_secs(50);
const ANSWER_BYTES_MAX: u64 = 8 << 20;
/// As rustls words it.
const UNTRUSTED: &str = "invalid peer certificate";
const POWER_RIGHT: &str = "VM.PowerMgmt";

struct Api {
    tls: TlsConnector,
    pin: Option<String>,
    host: String,
    port: u16,
    address: String,
}

/// `None` if only the agent can list them. The device has its secrets resolved.
pub async fn guests(device: &FenceInstance) -> Option<Result<Vec<Guest>, Sentence>> {
    read(device, &mut Vec::new()).await
}

/// Whether the guest of the device is listed, or may be on a host that runs without its API.
pub async fn may_have_live_host(device: &FenceInstance) -> bool {
    let mut failures = Vec::new();
    match read(device, &mut failures).await {
        Some(Ok(guests)) if host_of(device, &guests).is_some() => return true,
        Some(Err(failure)) => failures.push(failure),
        _ => {}
    }
    // Proxmox VE passes on the error of its connection to another host: "595 Connection refused".
    failures.iter().any(|failure| failure.text().to_lowercase().contains(REFUSAL))
}

/// Adds the failures of single hosts to `failures`.
async fn read(device: &FenceInstance, failures: &mut Vec<Sentence>) -> Option<Result<Vec<Guest>, Sentence>> {
    let (_, password) = device.arguments.iter().find(|(name, _)| matches!(name.as_str(), "password" | "passwd"))?;
    let user = device.argument("username").unwrap_or("root@pam");
    let api = Api::of(Some(device).filter(|it| matches!(it.agent.as_str(), PROXMOX | VMWARE))?).await?;
    let list = async {
        match device.agent.as_str() {
            PROXMOX => api.proxmox(user, password, device.argument("vmtype").unwrap_or("qemu"), failures).await,
            _ => api.vmware(user, password, device.argument("api_path").unwrap_or("/rest")).await,
        }
    };
    Some(timeout(LIST_LIMIT, list).await.unwrap_or_else(|error| Err(api.failure(&error))))
}

/// The advice for a device whose certificate this node does not trust. No login is sent.
pub async fn untrusted_certificate(device: &FenceInstance) -> Option<Sentence> {
    let api = Api::of(device).await?;
    let error = api.connect().await.err().filter(is_of_certificate)?;
    let Some(DeviceCertificate { fingerprint, pin }) = certificate(device).await else {
        return Some(api.failure(&error));
    };
    Some(sentence!(
        "the certificate of {address} is not trusted. If {fingerprint} is its SHA-256 fingerprint, pin it in the \
         fence device with ssl_pin={pin}",
        address = api.address,
        fingerprint,
        pin
    ))
}

/// The certificate of a device that this node does not trust, if its agent takes a pin.
pub async fn certificate_to_pin(device: &FenceInstance) -> Option<DeviceCertificate> {
    let api = Api::of(Some(device).filter(|device| takes_pin(&device.agent))?).await?;
    api.connect().await.err().filter(is_of_certificate)?;
    certificate(device).await
}

/// The certificate that a device presents now, if its agent takes a pin. No login is sent.
pub async fn certificate(device: &FenceInstance) -> Option<DeviceCertificate> {
    let api = Api::of(Some(device).filter(|device| takes_pin(&device.agent))?).await?;
    let api = Api { tls: TlsConnector::from(Arc::new(tls::unverified().ok()?)), pin: None, ..api };
    presented(&api.connect().await.ok()?)
}

fn presented(stream: &TlsStream<TcpStream>) -> Option<DeviceCertificate> {
    let der = stream.get_ref().1.peer_certificates()?.first()?;
    let (_, parsed) = X509Certificate::from_der(der).ok()?;
    let pin = format!("sha256//{}", BASE64_STANDARD.encode(Sha256::digest(parsed.public_key().raw)));
    Some(DeviceCertificate { fingerprint: Fingerprint::of(der).pairs(), pin })
}

fn is_of_certificate(error: &impl Display) -> bool {
    error.to_string().contains(UNTRUSTED)
}

/// For a path, a query or a form.
fn encode(text: &str) -> String {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
    text.bytes()
        .map(|byte| if is_plain(byte) { char::from(byte).to_string() } else { format!("%{byte:02X}") })
        .collect()
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Proxmox VE sends the ID of a guest as a number or as a string.
fn text(value: &Value) -> String {
    value.as_u64().map_or_else(|| value.as_str().unwrap_or_default().to_owned(), |number| number.to_string())
}

impl Api {
    async fn of(device: &FenceInstance) -> Option<Self> {
        let (host, port) = endpoint(device).filter(|_| uses_tls(device))?;
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let pin = device.pin().map(str::to_owned);
        let config = if pin.is_some() || is_on(device, "ssl_insecure") {
            tls::unverified()
        } else {
            machine::atomic_files::off_loop(tls::verified).await
        };
        Some(Self { tls: TlsConnector::from(Arc::new(config.ok()?)), pin, host: host.to_owned(), port, address })
    }

    async fn connect(&self) -> io::Result<TlsStream<TcpStream>> {
        let name = ServerName::try_from(self.host.clone()).map_err(io::Error::other)?;
        let stream = timeout(REQUEST_LIMIT, TcpStream::connect((self.host.as_str(), self.port))).await??;
        let stream = timeout(REQUEST_LIMIT, self.tls.connect(name, stream)).await??;
        if self.pin.is_some() && presented(&stream).map(|certificate| certificate.pin) != self.pin {
            return Err(io::Error::other(UNTRUSTED));
        }
        Ok(stream)
    }

    fn failure(&self, error: &impl Display) -> Sentence {
        let address = &self.address;
        if is_of_certificate(error) {
            return sentence!(
                "the certificate of {address} is not trusted: it is self-signed, expired or for another name. Install its \
                 CA on every node, or set ssl_insecure=1",
                address
            );
        }
        let cause = error.to_string();
        sentence!("cannot query {address} ({cause}); check the address and the port", address, cause)
    }

    /// `line`: the method and the path.
    async fn send(&self, line: String, header: &str, body: &str) -> Result<Value, Sentence> {
        let address = &self.address;
        let length = body.len();
        let line = line.replace(char::is_control, "");
        let header = header.replace(char::is_control, "");
        let request = format!(
            "{line} HTTP/1.1\r\nHost: {address}\r\n{header}\r\nContent-Length: {length}\r\nConnection: close\r\n\r\n{body}"
        );
        let stream = Box::pin(self.connect()).await.map_err(|error| self.failure(&error))?;
        let answer = timeout(REQUEST_LIMIT, Box::pin(http::call(stream, &request, ANSWER_BYTES_MAX))).await;
        match answer.map_err(|error| self.failure(&error))?.map_err(|error| self.failure(&error))? {
            (200..300, _, body) => serde_json::from_slice(&body).map_err(|error| self.failure(&error)),
            (401, ..) => Err(sentence!(
                "{address} rejected the login; check the password and the realm (the part of the user name \
                     after @)",
                address
            )),
            (_, status, _) => Err(self.failure(&format!("HTTP {status}"))),
        }
    }

    async fn proxmox(
        &self,
        user: &str,
        password: &str,
        kind: &str,
        failures: &mut Vec<Sentence>,
    ) -> Result<Vec<Guest>, Sentence> {
        const FORM: &str = "Content-Type: application/x-www-form-urlencoded";
        let form = format!("username={}&password={}", encode(user), encode(password));
        let login = self.send("POST /api2/json/access/ticket".to_owned(), FORM, &form).await?;
        let cookie = format!("Cookie: PVEAuthCookie={}", text(&login["data"]["ticket"]));
        let get = |path: &str| self.send(format!("GET /api2/json/{path}"), &cookie, "");
        let hosts = get("nodes").await?;
        let rights = get("access/permissions").await.unwrap_or_default();
        let resources = get("cluster/resources?type=vm").await.unwrap_or_default();
        let hosts = items(&hosts["data"]).filter(|host| host["status"] != "offline").map(|host| text(&host["node"]));
        let hosts = Vec::from_iter(hosts);
        let mut guests = Vec::new();
        for host in hosts {
            let list = get(&format!("nodes/{}/{}", encode(&host), encode(kind))).await;
            // A dead host can also be listed as online or unknown.
            let list = list.map_err(|error| failures.push(error)).unwrap_or_default();
            guests.extend(items(&list["data"]).map(|guest| {
                let plug = text(&guest["vmid"]);
                // A guest is listed if it has rights of its own or belongs to a pool.
                let own = rights["data"].get(format!("/vms/{plug}")).or(rights["data"].get("/vms"));
                let missing_right = own.filter(|own| own.get(POWER_RIGHT).is_none()).map(|_| POWER_RIGHT.to_owned());
                let ha_resource = ha_resource(&resources, &plug);
                Guest { plug, name: text(&guest["name"]), host: Some(host.clone()), missing_right, ha_resource }
            }));
        }
        visible(guests, user, "VM.Audit, VM.PowerMgmt").map_err(|error| failures.pop().unwrap_or(error))
    }

    async fn vmware(&self, user: &str, password: &str, root: &str) -> Result<Vec<Guest>, Sentence> {
        let login = format!("Authorization: Basic {}", BASE64_STANDARD.encode(format!("{user}:{password}")));
        let login = self.send(format!("POST {root}/com/vmware/cis/session"), &login, "").await?;
        let session = format!("vmware-api-session-id: {}", text(&login["value"]));
        let get = |path: &str| self.send(format!("GET {root}/vcenter/{path}"), &session, "");
        let names = |list: Value| Vec::from_iter(items(&list["value"]).map(|guest| text(&guest["name"])));
        let all = get("vm").await.map(names);
        // A user with rights on its guests alone sees no hosts.
        let hosts = get("host").await.unwrap_or_default();
        let mut places = std::collections::BTreeMap::new();
        for host in Vec::from_iter(items(&hosts["value"])) {
            let own = get(&format!("vm?filter.hosts={}", encode(&text(&host["host"])))).await.unwrap_or_default();
            places.extend(names(own).into_iter().map(|name| (name, text(&host["name"]))));
        }
        // Otherwise the session expires.
        drop(self.send(format!("DELETE {root}/com/vmware/cis/session"), &session, "").await);
        let guests = all?.into_iter().map(|plug| Guest { host: places.remove(&plug), plug, ..Guest::default() });
        visible(guests.collect(), user, "VirtualMachine.Interact.PowerOff, VirtualMachine.Interact.PowerOn")
    }
}

/// The HA manager passes requests for a guest in the state `ignored` on unchanged.
fn ha_resource(resources: &Value, plug: &str) -> Option<String> {
    let guest = items(&resources["data"]).find(|guest| text(&guest["vmid"]) == plug)?;
    let kind = if guest["type"] == "lxc" { "ct" } else { "vm" };
    guest["hastate"].as_str().filter(|state| *state != "ignored").map(|_| format!("{kind}:{plug}"))
}

fn visible(mut guests: Vec<Guest>, user: &str, rights: &str) -> Result<Vec<Guest>, Sentence> {
    guests.sort();
    if guests.is_empty() {
        return Err(sentence!(
            "the user {user} cannot see any virtual machines; grant the user these permissions on the virtual \
                 machine of each node: {rights}",
            user,
            rights
        ));
    }
    Ok(guests)
}
