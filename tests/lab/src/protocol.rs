//! The keeper's protocol, used by the handle, the command line and the BMCs: one request, one reply, each a line of
//! JSON, over the unix socket `control` in the lab's folder.
//!
//! Parsing and framing only; the keeper carries requests out, the handle sends them.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use serde::{Deserialize, Serialize};

use crate::network::plan::Nic;

/// What handle and keeper must agree on; the `lab` binary may be older than the program that uses the library.
const AGREED: [&str; 16] = [
    include_str!("machine/cgroup.rs"),
    include_str!("machine/disk.rs"),
    include_str!("image.rs"),
    include_str!("machine/netns.rs"),
    include_str!("options.rs"),
    include_str!("network/plan.rs"),
    include_str!("protocol.rs"),
    include_str!("inside/bmc.rs"),
    include_str!("inside/enter.rs"),
    include_str!("inside/init.rs"),
    include_str!("inside/keeper.rs"),
    include_str!("inside/machine.rs"),
    include_str!("inside/power.rs"),
    include_str!("inside/stage.rs"),
    include_str!("inside/switch.rs"),
    include_str!("inside/watchdog.rs"),
];

/// Distinguishes builds whose keepers behave differently.
pub(crate) fn fingerprint() -> String {
    let mut hasher = DefaultHasher::new();
    AGREED.hash(&mut hasher);
    format!("{:016x}", hasher.finish())
}

/// Longer than the boot timeout, which bounds the keeper's slowest operation.
const REPLY_LIMIT: Duration = Duration::from_secs(450);

/// How a host's cable is cut.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CableFault {
    /// The cable is pulled: the host loses its carrier.
    Carrier,
    /// Frames are dropped in both directions; the link stays up.
    Silent,
}

/// How a BMC behaves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum BmcMode {
    /// Executes commands normally.
    Works,
    /// Does not respond.
    Silent,
    /// Accepts power commands and reports them done, but the host's power does not change.
    Lies,
}

/// A request to the keeper.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Request {
    PowerOn { host: usize },
    PowerOff { host: usize },
    Cycle { host: usize },
    Freeze { host: usize },
    Thaw { host: usize },
    Hang { host: usize },
    Pause { host: usize },
    Unhang { host: usize },
    Cut { host: usize, nics: Vec<Nic>, how: Option<CableFault> },
    Partition { groups: Vec<Vec<usize>>, nics: Vec<Nic> },
    Loss { host: usize, nic: Nic, percent: u8 },
    Heal,
    Restore { host: usize },
    Wipe { host: usize },
    Bmc { host: usize, mode: BmcMode },
    Chassis { host: usize, words: Vec<String> },
    Note { text: String },
    State,
    Down,
}

/// The keeper's reply.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Reply {
    /// Done, with the Unix time at which it took effect (for a power cut: the last time at which a frame could be
    /// sent).
    Done {
        at: f64,
    },
    State(LabState),
    Text(String),
    Failed(String),
}

/// State of one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostState {
    /// Number of the host.
    pub host: usize,
    /// Powered on.
    pub on: bool,
    /// Process id of its pid 1, as the machine sees it.
    pub init: Option<u32>,
    /// Frozen or hung.
    pub frozen: bool,
    /// Cut interfaces.
    pub cuts: Vec<(Nic, CableFault)>,
    /// Number of boots.
    pub boots: u32,
    /// How its BMC behaves.
    pub bmc: BmcMode,
}

/// State of a whole lab.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LabState {
    /// Name of the lab.
    pub name: String,
    /// Its hosts.
    pub hosts: Vec<HostState>,
}

/// Sends one request and waits for its reply.
pub(crate) fn ask(folder: &Path, request: &Request) -> Result<Reply> {
    let path = folder.join("control");
    let mut stream = UnixStream::connect(&path)
        .with_context(|| format!("the lab's keeper does not answer at {}; the lab is down", path.display()))?;
    stream.set_read_timeout(Some(REPLY_LIMIT))?;
    send(&mut stream, request)?;
    let mut line = String::new();
    BufReader::new(&stream).read_line(&mut line).with_context(|| format!("no reply from the keeper to {request:?}"))?;
    match serde_json::from_str(&line).with_context(|| format!("the keeper ended while doing {request:?}"))? {
        Reply::Failed(why) => bail!("{why}"),
        reply => Ok(reply),
    }
}

/// Reads one request; `None` when the peer sent nothing.
pub(crate) fn receive(stream: &UnixStream) -> Result<Option<Request>> {
    stream.set_read_timeout(Some(REPLY_LIMIT))?;
    let mut line = String::new();
    if BufReader::new(stream).read_line(&mut line)? == 0 {
        return Ok(None);
    }
    Ok(Some(serde_json::from_str(&line).with_context(|| format!("not a request: {line}"))?))
}

/// Writes one line of JSON.
pub(crate) fn send(stream: &mut UnixStream, what: &impl Serialize) -> Result<()> {
    let mut line = serde_json::to_string(what)?;
    line.push('\n');
    stream.write_all(line.as_bytes())?;
    Ok(())
}
