//! `ccs --setwitness` and `--rmwitness`. They run the same checks and steps as luci (`management::witness`).

use std::fmt::Write as _;
use std::io::Read as _;
use std::net::{ToSocketAddrs as _, UdpSocket};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use management::api::{ProblemCode, path};
use management::witness::{self, CERTIFICATE_BYTES_MAX, ProbeWitness, WitnessCertificate, WitnessVote};
use reqwest::Method;
use shared::conf::model::Conf;
use shared::conf::qdevice::PORT;
use shared::conf::{Edit, apply, load, load_view};
use shared::ids::{ConfVersion, NodeName};
use shared::sentence::Sentence;
use shared::status::ClusterStatus;

use super::fault::Fault;
use super::home::Home;
use super::options::Options;
use super::remote::{QUICK, Remote, SLOW};
use super::target::{host_conf, put_to_host};
use super::{credentials, hosts, open_host};
use crate::console::complain;

pub(super) const COMMANDS: [&str; 2] = ["setwitness", "rmwitness"];
const PROGRAM: &str = "/usr/sbin/cluster-witness";
/// ricci itself gives up after 120 s.
const IMPORT: Duration = Duration::from_secs(130);

/// A cluster whose nodes are all online.
struct Cluster {
    near: Remote,
    text: String,
    conf: Conf,
    nodes: Vec<(NodeName, Remote)>,
    despite_agents: bool,
}

pub(super) fn run(command: &str, options: &Options) -> Result<String, Fault> {
    let near = options.host.as_deref().ok_or_else(|| Fault::usage(format!("--{command} requires -h HOST")))?;
    let words: Vec<&str> = options.words.iter().map(String::as_str).collect();
    match (command, &words[..]) {
        ("rmwitness", []) => Cluster::open(options, near)?.remove(),
        ("setwitness", [host]) => Cluster::open(options, near)?.set(host, None),
        ("setwitness", [host, word]) if let Some(file) = word.strip_prefix("certificate=") => {
            Cluster::open(options, near)?.set(host, Some(file))
        }
        _ => Err(Fault::usage(format!("invalid use of --{command}"))),
    }
}

fn refusal(why: Sentence) -> Fault {
    Fault::new(format!("nothing was changed: {why}"))
}

fn refuse(why: Option<Sentence>) -> Result<(), Fault> {
    why.map_or(Ok(()), |why| Err(refusal(why)))
}

impl Cluster {
    fn open(options: &Options, near: &str) -> Result<Self, Fault> {
        let near = open_host(options, near)?;
        let text = host_conf(&near)?.ok_or_else(|| Fault::new(format!("{} has no cluster.conf", near.host)))?.text;
        let conf = load_view(&text).ok_or_else(|| Fault::new("correct the errors in cluster.conf first"))?;
        let status: ClusterStatus = near.fetch(Method::GET, path::STATUS, None::<&()>, QUICK)?;
        refuse(witness::absence(&conf, Some(&status)))?;
        let (home, credentials) = (Home::open()?, credentials(options));
        let hosts = hosts(options, &home, &credentials);
        let names = conf.nodes.iter().map(|node| node.name.clone());
        let addresses = hosts.nodes(&text, Some(&near.address));
        let nodes = names.zip(&addresses).map(|(name, address)| Ok((name, hosts.open(address)?)));
        let nodes = nodes.collect::<Result<_, Fault>>()?;
        Ok(Self { near, text, conf, nodes, despite_agents: options.despite_agents })
    }

    fn set(&self, typed: &str, file: Option<&str>) -> Result<String, Fault> {
        refuse(witness::unsuitable(&self.conf))?;
        let host = witness::clean_host(&self.conf, typed).map_err(refusal)?;
        refuse(witness::edit(&self.conf, Some(&host)).and_then(|edit| witness::conflict(&self.text, &edit)))?;
        let certificate = match file {
            Some(file) => read_certificate(file)?,
            None => request_certificate(&host, &self.conf.name)?,
        };
        let probe = ProbeWitness::new(&self.conf, &host, &certificate).map_err(refusal)?;
        let mut probes = Vec::new();
        for (name, remote) in &self.nodes {
            match remote.call(Method::POST, path::WITNESS_PROBE, Some(&probe), SLOW) {
                Ok(found) => probes.push((name.clone(), found)),
                Err(error) if error.code() == Some(ProblemCode::NotFound) => {
                    return Err(Fault::new(format!("nothing was changed: a witness needs a newer ricci on {name}")));
                }
                Err(error) => return Err(error.into_fault(&remote.host)),
            }
        }
        if let Some(warning) = probe.judge(&self.conf, &probes).map_err(refusal)? {
            complain(&format!("ccs: warning: {warning}"));
        }
        for (_, remote) in &self.nodes {
            let _: Option<()> = remote.fetch(Method::PUT, path::WITNESS, Some(&certificate), IMPORT)?;
        }
        self.change(Some(&host))?;
        let mut said = String::new();
        for (name, remote) in &self.nodes {
            let vote: WitnessVote = remote.fetch(Method::GET, path::WITNESS_VOTE, None::<&()>, SLOW)?;
            let _ = writeln!(said, "{}.", vote.outcome(name).map_err(|why| Fault::new(why.text()))?);
        }
        Ok(said)
    }

    fn remove(&self) -> Result<String, Fault> {
        refuse(witness::edit(&self.conf, None).and_then(|edit| witness::conflict(&self.text, &edit)))?;
        self.change(None)?;
        for (_, remote) in &self.nodes {
            match remote.call::<Option<()>>(Method::DELETE, path::WITNESS, None::<&()>, SLOW) {
                // An older ricci has no certificate.
                Err(error) if error.code() != Some(ProblemCode::NotFound) => return Err(error.into_fault(&remote.host)),
                _ => {}
            }
        }
        Ok(format!("{} has no witness now.\n", self.conf.name))
    }

    /// The cluster refuses the new version if another one was saved in the meantime.
    fn change(&self, host: Option<&str>) -> Result<(), Fault> {
        let Some(edit) = witness::edit(&self.conf, host) else { return Ok(()) };
        let mut document = load(&self.text).document;
        apply(&mut document, &edit)?;
        apply(&mut document, &Edit::SetVersion { version: ConfVersion(self.conf.version.0 + 1) })?;
        put_to_host(&self.near, &document.print(), self.despite_agents).map(drop)
    }
}

fn read_certificate(file: &str) -> Result<WitnessCertificate, Fault> {
    let mut text = String::new();
    let read = std::fs::File::open(file).and_then(|it| it.take(CERTIFICATE_BYTES_MAX as u64).read_to_string(&mut text));
    read.map_err(|error| Fault::new(format!("cannot read the certificate {file}: {error}")))?;
    Ok(WitnessCertificate { text })
}

/// Runs `cluster-witness` on the host: directly if that is this machine, otherwise through SSH. Both names are
/// checked, so they are safe in the remote shell.
fn request_certificate(host: &str, cluster: &str) -> Result<WitnessCertificate, Fault> {
    let is_here = Path::new(PROGRAM).exists() && is_this_machine(host);
    let mut command = Command::new(if is_here { PROGRAM } else { "ssh" });
    if !is_here {
        command.args(["-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=10", "-l", "root", "--", host, PROGRAM]);
    }
    let output = command.args(["certificate", cluster]).stdin(Stdio::null()).stderr(Stdio::inherit()).output();
    match output {
        Ok(output) if output.status.success() => {
            Ok(WitnessCertificate { text: String::from_utf8_lossy(&output.stdout).into_owned() })
        }
        _ => Err(Fault::new(format!(
            "cannot get a certificate from {host}. Run 'cluster-witness certificate {cluster} >FILE' there as root, \
             copy the file, and add certificate=FILE to this command"
        ))),
    }
}

/// Connecting a UDP socket sends nothing, but selects the source address.
fn is_this_machine(host: &str) -> bool {
    (host, PORT).to_socket_addrs().into_iter().flatten().any(|address| {
        let socket = UdpSocket::bind(if address.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" });
        let source = socket.and_then(|socket| socket.connect(address).and_then(|()| socket.local_addr()));
        address.ip().is_loopback() || source.is_ok_and(|source| source.ip() == address.ip())
    })
}

/// `--sync`: copies the certificate to a node that lacks it, or has another one.
pub(super) fn hand_on(from: &Remote, to: &Remote) -> Result<(), Fault> {
    match from.call::<WitnessCertificate>(Method::GET, path::WITNESS, None::<&()>, QUICK) {
        Ok(certificate) => to.fetch::<Option<()>>(Method::PUT, path::WITNESS, Some(&certificate), IMPORT).map(drop),
        // The quorum device was set up by hand.
        Err(error) if error.code() == Some(ProblemCode::NotFound) => Ok(()),
        Err(error) => Err(error.into_fault(&from.host)),
    }
}
