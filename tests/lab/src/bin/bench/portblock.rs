//! The agent `portblock` for Pacemaker, set up as its usage text describes: one resource blocks the port before the
//! address starts, and another unblocks it after the server. The second one saves the connections in a shared
//! `tickle_dir` at each check, and wakes their clients when it starts.

use std::time::{Duration, SystemTime};

use anyhow::Result;
use lab::archives::install_line;
use lab::cluster::SERVICE_ADDRESS;
use lab::{Endpoint, Lab, LabOptions, wait_for};
use tempfile::TempDir;

use crate::pacemaker::attributes;

const TICKLE_DIR: &str = "/srv/tickle";
const CHECK_LIMIT: Duration = Duration::from_secs(60);

/// iptables 1.8.9 lists the protocol as a number. Debian 12's agent then misses its own rule, and never removes it.
const ACCEPT_NUMBER: &str =
    r"sed -i 's/\^DROP${w}${1}${w}/^DROP${w}\\\\(${1}\\\\|6\\\\)${w}/' /usr/lib/ocf/resource.d/heartbeat/portblock";

/// The folder that all hosts share.
pub(crate) struct TickleFolder(TempDir);

impl TickleFolder {
    pub(crate) fn new() -> Result<Self> {
        Ok(Self(tempfile::tempdir()?))
    }

    pub(crate) fn share(&self, hosts: LabOptions) -> Result<LabOptions> {
        // The agent does not record the IPv4 connections of an IPv6 socket.
        hosts.with_ipv4_sockets().share(self.0.path(), TICKLE_DIR).with_archives(&["iptables"])
    }

    /// Waits for the agent's next check. Until then, it would miss the connections that are open now.
    pub(crate) fn wait_saved(&self) -> Result<()> {
        let (now, file) = (SystemTime::now(), self.0.path().join(SERVICE_ADDRESS));
        let is_saved = || file.metadata().and_then(|file| file.modified()).is_ok_and(|saved| saved > now);
        wait_for("portblock to save the connections", CHECK_LIMIT, || is_saved().then_some(()))
    }
}

pub(crate) fn install(lab: &Lab) -> Result<()> {
    let script = format!("{} && {ACCEPT_NUMBER}", install_line(&["iptables"]));
    (1..=lab.hosts()).try_for_each(|host| lab.sh_ok(Endpoint::Host(host), &script).map(drop))
}

/// The members of a group, with the two resources around them.
pub(crate) fn around(members: &str) -> String {
    let unblock = [("tickle_dir", TICKLE_DIR), ("reset_local_on_unblock_stop", "true")];
    format!("{}{members}{}", resource("block", &[]), resource("unblock", &unblock))
}

/// The interval and the timeout are those that the agent's metadata advises.
fn resource(action: &str, more: &[(&'static str, &str)]) -> String {
    let values = [("protocol", "tcp"), ("portno", "80"), ("ip", SERVICE_ADDRESS), ("action", action)];
    let values = Vec::from_iter(values.iter().chain(more).map(|&(name, value)| (name, value.to_owned())));
    format!(
        "<primitive id=\"{action}\" class=\"ocf\" provider=\"heartbeat\" type=\"portblock\">{}<operations>\
         <op id=\"{action}-m\" name=\"monitor\" interval=\"10s\" timeout=\"10s\"/></operations></primitive>",
        attributes(action, &values)
    )
}
