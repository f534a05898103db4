//! Pauses between fencing attempts at a device that rejects the login, because failed logins can lock the account.
//!
//! A pause belongs to the arguments of the device with their secrets, so a new password is tried at once. Most agents
//! report a silent device with the same words as a wrong password. Such a device gets no pause: it may return any time.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use machine::mutex::lock;
use model::agents::fence_names::name_of_today;
use model::agents::fence_targets::speaks_ipmi;
use tokio::net::{TcpStream, UdpSocket};

/// The first is short, because a device that has one session also rejects a login while it is busy.
const PAUSES_S: [u64; 4] = [10, 60, 120, 300];
/// After the end of a pause. A later failure belongs to another fencing.
const FORGET_AFTER: Duration = Duration::from_secs(600);
/// They differ between the uses of one account.
const NOT_OF_LOGIN: [&str; 5] = ["action", "delay", "nodename", "plug", "power_wait"];

const ANSWER_WAIT: Duration = Duration::from_secs(2);
const IPMI_PORT: u16 = 623;
/// "Get Channel Authentication Capabilities" (IPMI 2.0, section 22.13). A board answers it without a session.
const IPMI_GREETING: &[u8] = b"\x06\x00\xff\x07\0\0\0\0\0\0\0\0\0\x09\x20\x18\xc8\x81\x00\x38\x8e\x04\xb5";

/// An account on a device.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Login {
    device: String,
    arguments: u64,
}

impl Login {
    /// `arguments`: with their secrets.
    pub(super) fn new(device: &str, arguments: &[(String, String)]) -> Self {
        let mut hasher = DefaultHasher::new();
        let of_login = arguments.iter().filter(|(name, _)| !NOT_OF_LOGIN.contains(&name_of_today(name).as_str()));
        of_login.for_each(|argument| argument.hash(&mut hasher));
        Self { device: device.to_owned(), arguments: hasher.finish() }
    }
}

#[derive(Debug)]
struct Pause {
    refusals: usize,
    until: Instant,
    /// The agent's error, with its secrets masked.
    output: String,
}

#[derive(Debug, Default)]
pub(super) struct RefusedLogins(Mutex<BTreeMap<Login, Pause>>);

impl RefusedLogins {
    /// During a pause: the output of an attempt that does not run the agent.
    pub(super) fn paused(&self, login: &Login, now: Instant) -> Option<String> {
        let pauses = lock(&self.0);
        let Pause { until, output, .. } = pauses.get(login).filter(|pause| now < pause.until)?;
        let seconds = (*until - now).as_secs() + 1;
        Some(format!(
            "ERROR: the password was rejected; to avoid a lockout, the next login is in {seconds} s ({output})"
        ))
    }

    pub(super) fn note_refusal(&self, login: Login, output: String, now: Instant) {
        let mut pauses = lock(&self.0);
        pauses.retain(|_, pause| now < pause.until + FORGET_AFTER);
        let earlier = pauses.get(&login).map_or(0, |pause| pause.refusals);
        let until = now + Duration::from_secs(PAUSES_S[earlier.min(PAUSES_S.len() - 1)]);
        pauses.insert(login, Pause { refusals: earlier + 1, until, output });
    }

    pub(super) fn note_success(&self, login: &Login) {
        lock(&self.0).remove(login);
    }
}

/// Whether a device responds at its address, without a login. `defaults`: those of the agent's metadata.
pub(super) async fn responds(agent: &str, arguments: &[(String, String)], defaults: &BTreeMap<String, String>) -> bool {
    let given = |name: &str| arguments.iter().rfind(|(own, _)| name_of_today(own) == name).map(|(_, value)| value);
    let Some(host) = given("ip").map(|ip| ip.trim_matches(['[', ']'])) else { return false };
    let port = given("ipport").and_then(|port| port.parse().ok());
    if speaks_ipmi(agent) {
        let greeting = greet_board(host, port.unwrap_or(IPMI_PORT));
        return tokio::time::timeout(ANSWER_WAIT, greeting).await.is_ok_and(|answer| answer.is_ok());
    }
    let has = |switches: &[&str]| switches.iter().any(|name| given(name).is_some_and(|value| value != "0"));
    let by_default = defaults.get("ipport").and_then(|port| port.parse().ok());
    // As in the library of fence-agents, these switches replace the ports of telnet and HTTP.
    let by_switch = match by_default {
        None | Some(23 | 80) if has(&["ssh"]) => Some(22),
        None | Some(23 | 80) if has(&["ssl", "ssl_secure", "ssl_insecure", "ssl_pin"]) => Some(443),
        _ => None,
    };
    let Some(port) = port.or(by_switch).or(by_default) else { return false };
    tokio::time::timeout(ANSWER_WAIT, TcpStream::connect((host, port))).await.is_ok_and(|stream| stream.is_ok())
}

async fn greet_board(host: &str, port: u16) -> std::io::Result<()> {
    let address = tokio::net::lookup_host((host, port)).await?.next().ok_or(std::io::ErrorKind::NotFound)?;
    let socket = UdpSocket::bind(if address.is_ipv6() { "[::]:0" } else { "0.0.0.0:0" }).await?;
    socket.connect(address).await?;
    socket.send(IPMI_GREETING).await?;
    socket.recv(&mut [0; 64]).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(text: &str) -> Vec<(String, String)> {
        let pairs = text.split(' ').filter_map(|word| word.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn pauses_grow_for_the_account_and_end_with_a_new_password() {
        let login = |text| Login::new("pdu", &arguments(text));
        let refused = RefusedLogins::default();
        let begun = Instant::now();
        let mut logins = Vec::new();
        for second in 0..800 {
            let now = begun + Duration::from_secs(second);
            let attempt = login(if second % 2 == 0 { "password=old port=1" } else { "password=old port=2" });
            if refused.paused(&attempt, now).is_none() {
                logins.push(second);
                refused.note_refusal(attempt, String::new(), now);
            }
            assert_eq!(refused.paused(&login("password=new port=1"), now), None);
        }
        assert_eq!(logins, [0, 10, 70, 190, 490, 790]);
    }

    #[tokio::test]
    async fn device_responds_only_while_it_listens_on_its_port() {
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let defaults = BTreeMap::from([("ipport".to_owned(), socket.local_addr().unwrap().port().to_string())]);
        let device = arguments("ipaddr=127.0.0.1");
        assert!(!responds("fence_apc", &device, &defaults).await);
        let _listener = socket.listen(1).unwrap();
        assert!(responds("fence_apc", &device, &defaults).await);
    }
}
