//! `ccs --setwitness` and `--rmwitness`: gets the certificate of the witness, from a file or from its machine.

use std::io::Read as _;
use std::net::{ToSocketAddrs as _, UdpSocket};
use std::path::Path;
use std::process::Stdio;

use machine::process::inheriting;
use management::setup::witness::{CERTIFICATE_BYTES_MAX, WitnessCertificate};
use model::conf::cluster::qdevice::PORT;
use procedures::Failure;
use procedures::clusters::witness::Witness;

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::tasks::run::start;

const PROGRAM: &str = "/usr/sbin/cluster-witness";

/// The names of the form's fields are no options of the command.
fn checked<T>(review: impl Future<Output = procedures::Result<T>>) -> Result<T, CcsError> {
    block_on(async { review.await.map_err(|error| Failure::refused(error.text())) })
}

pub(in crate::ccs) fn set(options: &Options, near: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let (typed, file) = match words {
        [host] => (host, None),
        [host, word] if let Some(file) = word.strip_prefix("certificate=") => (host, Some(file)),
        _ => return Err(options.misused()),
    };
    let nodes = Nodes::of_host(options, near)?.without_draft()?;
    let (witness, conf) = checked(Witness::plan(&nodes, Some(typed)))?;
    let certificate = match file {
        Some(file) => read_certificate(file)?,
        None => request_certificate(witness.host.as_deref().unwrap_or_default(), &conf.name)?,
    };
    if let Some(warning) = checked(witness.probe(&nodes, &conf, &certificate))? {
        warn(warning);
    }
    start(options, &nodes, witness, Some(certificate.text))
}

pub(in crate::ccs) fn remove(options: &Options, near: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    if !words.is_empty() {
        return Err(options.misused());
    }
    let nodes = Nodes::of_host(options, near)?.without_draft()?;
    start(options, &nodes, checked(Witness::plan(&nodes, None))?.0, None)
}

fn read_certificate(file: &str) -> Result<WitnessCertificate, CcsError> {
    let mut text = String::new();
    let read = std::fs::File::open(file).and_then(|it| it.take(CERTIFICATE_BYTES_MAX as u64).read_to_string(&mut text));
    read.map_err(|error| CcsError::new(format!("cannot read the certificate {file}: {error}")))?;
    Ok(WitnessCertificate { text })
}

/// Runs `cluster-witness` on the host: directly if that is this machine, otherwise through SSH. Both names are
/// checked, so they are safe in the remote shell.
fn request_certificate(host: &str, cluster: &str) -> Result<WitnessCertificate, CcsError> {
    let is_here = Path::new(PROGRAM).exists() && is_this_machine(host);
    let output = if is_here {
        inheriting::blocking_output(PROGRAM, &["certificate", cluster], Stdio::inherit())
    } else {
        let options = ["-o", "ConnectTimeout=10", "-o", "ServerAliveInterval=10", "-l", "root"];
        let arguments = [&options[..], &["--", host, PROGRAM, "certificate", cluster]].concat();
        inheriting::blocking_output("ssh", &arguments, Stdio::inherit())
    };
    match output {
        Ok(output) if output.status.success() => {
            Ok(WitnessCertificate { text: String::from_utf8_lossy(&output.stdout).into_owned() })
        }
        _ => Err(CcsError::new(format!(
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
