//! The hosts of a script, set up as the manual says, and the administrator's machine with `ccs`, luci and the witness.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, ensure};
use rustix::mount::{MountFlags, MountPropagationFlags, UnmountFlags, mount, mount_change, unmount};
use rustix::thread::UnshareFlags;
use serde_json::Value;
use tempfile::TempDir;

use super::clients::Service;
use super::script::{Operation, Part, Script};
use super::step::{Role, StepAction};
use crate::database::{MARIADB, PASSWORD, POSTGRESQL, USER};
use crate::machine::netns;
use crate::shop::{self, Shop};
use crate::{
    BMC_PASSWORD, BMC_USER, CommandOutput, Endpoint, Lab, LabOptions, before_the_test, bmc_address, host_name,
};

/// Within this time, a service is served again, or its outage is shown.
const PATIENCE: Duration = Duration::from_secs(90);
/// With a witness, a watchdog counts about this many token timeouts after the failure.
const TOKENS_IN_A_WATCHDOG_WAIT: u32 = 9;
const QUERY_LIMIT: Duration = Duration::from_secs(30);
const TOKEN_ON_KERNELS_MS: u64 = 10_000;

const FILES_UNIT: &str = "[Service]\nExecStart=/usr/bin/python3 /usr/local/bin/files\n";
const FILES_SERVER: &str = r#"
import os, wsgiref.simple_server
def answer(request, begin):
    begin("200 OK", [])
    if not request["QUERY_STRING"]:
        return ["\n".join(os.listdir("/srv/files") + ["end\n"]).encode()]
    with open("/srv/files/" + request["QUERY_STRING"], "w") as file:
        os.fsync(file)
    return [b"stored"]
wsgiref.simple_server.make_server("", 8080, answer).serve_forever()
"#;

pub(super) struct Site {
    pub lab: Lab,
    pub patience: Duration,
    parts: Vec<Part>,
    /// The repository, the application's directory and its store. They outlive the lab.
    shares: [TempDir; 3],
}

/// An operation with the nodes that its roles meant when it began.
#[derive(Clone, Copy)]
pub(super) struct ResolvedOperation {
    pub operation: Operation,
    pub node: usize,
    owner: usize,
}

impl ResolvedOperation {
    pub(super) fn place(&self) -> Endpoint {
        if matches!(self.operation.step.act, StepAction::OnNode(_)) {
            Endpoint::Host(self.node)
        } else {
            Endpoint::Luci
        }
    }

    pub(super) fn uninterrupted(self) -> Self {
        Self { operation: Operation { interruption: None, ..self.operation }, ..self }
    }
}

impl Site {
    pub(super) fn create(script: &Script, token_ms: Option<u64>) -> Result<Self> {
        let shares = [tempfile::tempdir()?, tempfile::tempdir()?, tempfile::tempdir()?];
        limit_room(shares[0].path())?;
        let mut options = LabOptions::hosts(2 + usize::from(script.has(Part::ThirdNode))).with_console();
        if script.has(Part::Folder) {
            ensure!(script.services() == [Service::Files], "a cluster with a folder can have no other service");
            options = options.with_kernels()?.local_disks(300).file("/srv/files/first", "", 0o644);
            options = options.file("/etc/systemd/system/files.service", FILES_UNIT, 0o644);
            options = options.file("/usr/local/bin/files", FILES_SERVER, 0o644);
        } else {
            options = options.share(shares[0].path(), "/srv/backup").share(shares[1].path(), shop::DIRECTORY);
            options = options.share(shares[2].path(), "/srv/shop.cluster");
        }
        if script.has(Part::Application) {
            options = options.with_docker()?;
        }
        let lab = Lab::create(options)?;
        let wait = Duration::from_millis(token_ms.filter(|_| script.has(Part::Watchdogs)).unwrap_or(0));
        let patience = PATIENCE * if lab.has_kernels { 3 } else { 1 } + wait * TOKENS_IN_A_WATCHDOG_WAIT;
        let site = Self { patience, lab, parts: script.parts.clone(), shares };
        for host in site.hosts() {
            before_the_test(site.lab.sh_ok(Endpoint::Host(host), "echo ricci:westos | chpasswd"))?;
        }
        site.set_up(script, token_ms.or(site.lab.has_kernels.then_some(TOKEN_ON_KERNELS_MS)))?;
        Ok(site)
    }

    fn set_up(&self, script: &Script, token_ms: Option<u64>) -> Result<()> {
        let setup = "ccs_alone --setup lab nodes=$nodes";
        let mut line = format!("install -d /srv/backup; cluster-witness setup; {setup}");
        if let Some(token_ms) = token_ms {
            line += &format!("; ccs --settotem token={token_ms} --sync --activate; {setup}");
        }
        if script.has(Part::Devices) {
            let boards = self.hosts().map(|host| bmc_address(host).to_string()).collect::<Vec<_>>().join(",");
            line += &format!(" agent=fence_ipmilan ip={boards} cipher=3 username={BMC_USER} password={BMC_PASSWORD}");
        }
        if script.has(Part::Watchdogs) {
            line += if script.has(Part::ThirdNode) { " watchdog=1" } else { " watchdog=1 witness=luci" };
            // Hosts with kernels are virtual machines, and no hypervisor fences them.
            line += if self.lab.has_kernels { " softdog_in_vm=1" } else { "" };
        }
        if self.has(Part::WithoutFencing) && !self.has_fencing() {
            line += " fencing=none";
        }
        let done = self.administer(Endpoint::Luci, &line)?;
        ensure!(done.ok(), "cannot set up the cluster: {}", done.stdout);
        Ok(())
    }

    /// What the user did before the cluster gets the application.
    pub(super) fn start_shop(&self, number: usize) -> Result<()> {
        let additions = include_str!("compose.override.yaml");
        let shop = Shop { lab: &self.lab, limit: self.patience };
        shop.sh(1, &format!("cat >{}/compose.override.yaml <<'END'\n{additions}END", shop::DIRECTORY))?;
        shop.start_by_hand(1)?;
        let job = if number.is_multiple_of(3) { "up" } else { "run --rm" };
        shop.sh(1, &format!("cd {}; docker compose {job} dump", shop::DIRECTORY)).map(drop)
    }

    pub(super) fn create_table(&self, service: Service) -> Result<()> {
        let mariadb = format!(
            "mariadb -e \"create database {USER}; grant all on {USER}.* to {USER} identified by '{PASSWORD}'; \
             use {USER}; {}\"",
            MARIADB.create
        );
        let postgresql = format!(
            "sql \"create role {USER} login password '{PASSWORD}'\"; sql 'create database {USER} owner {USER}'; \
             cd /; {} -c 'set role {USER}; {}'",
            POSTGRESQL.local_client, POSTGRESQL.create
        );
        let line = if service == Service::Maria { mariadb } else { postgresql };
        let done = self.administer(Endpoint::Host(self.owner(service)), &line)?;
        ensure!(done.ok(), "cannot create the table: {}", done.stdout);
        Ok(())
    }

    pub(super) fn has(&self, part: Part) -> bool {
        self.parts.contains(&part)
    }

    pub(super) fn has_fencing(&self) -> bool {
        self.has(Part::Devices) || self.has(Part::Watchdogs)
    }

    pub(super) fn hosts(&self) -> impl Iterator<Item = usize> + use<> {
        1..=self.lab.hosts()
    }

    /// The hosts that have power and do not hang.
    pub(super) fn running(&self) -> Vec<usize> {
        let hosts = self.lab.state().map(|state| state.hosts).unwrap_or_default();
        let hangs = |host| hosts.iter().any(|state| state.host == host && state.frozen);
        self.hosts().filter(|host| self.lab.is_up(*host) && !hangs(*host)).collect()
    }

    /// The hosts whose kernel has the address of a service.
    pub(super) fn holders(&self, service: Service) -> Vec<usize> {
        if !self.lab.has_kernels {
            return self.lab.holders(service.address());
        }
        let line = format!("ip -o address | grep -F ' {}/'", service.address());
        self.running().into_iter().filter(|host| self.lab.sh_ok(Endpoint::Host(*host), &line).is_ok()).collect()
    }

    fn owner(&self, service: Service) -> usize {
        self.holders(service).first().copied().unwrap_or(1)
    }

    pub(super) fn place(&self, operation: Operation) -> ResolvedOperation {
        let owner = self.owner(operation.service);
        let standbys = Vec::from_iter(self.hosts().filter(|host| *host != owner));
        let node = if operation.role == Role::Owner { owner } else { standbys[operation.number % standbys.len()] };
        ResolvedOperation { operation, node, owner }
    }

    /// Runs a shell line that belongs to no step.
    pub(super) fn administer(&self, place: Endpoint, line: &str) -> Result<CommandOutput> {
        let via = host_name(self.running().first().copied().unwrap_or(1));
        let nodes = self.hosts().map(host_name).collect::<Vec<_>>().join(",");
        let web_options = if self.has(Part::WithoutFencing) { "require_fencing=0" } else { "" };
        let values = format!("via={via} nodes={nodes} web_options={web_options}");
        let script = format!("{values}\n{}\n{line}", include_str!("prelude.sh"));
        // The longest command reboots every node.
        self.lab.exec_within(self.patience * 5, place, &["bash", "-c", &script])
    }

    /// Runs a shell line with the variables of a step.
    pub(super) fn run(&self, placed: &ResolvedOperation, place: Endpoint, line: &str) -> Result<CommandOutput> {
        let Operation { service, number, interruption, .. } = placed.operation;
        let (address, node, owner) = (service.address(), host_name(placed.node), host_name(placed.owner));
        let timeout = |(signal, ms)| format!("timeout --foreground --preserve-status -s {signal} {ms}e-3");
        let interrupt = interruption.map(timeout).unwrap_or_default();
        let values = format!("service={service} address={address} node={node} owner={owner} number={number}");
        self.administer(place, &format!("{values} interrupt='{interrupt}'\n{line}"))
    }

    /// The output of `clustat` with these options on a host.
    pub(super) fn clustat(&self, host: usize, options: &[&str]) -> Option<Value> {
        let words = [&["clustat", "-o", "json"], options].concat();
        serde_json::from_str(&self.lab.exec_within(QUERY_LIMIT, Endpoint::Host(host), &words).ok()?.stdout).ok()
    }

    /// The same from the first host that answers.
    pub(super) fn any_clustat(&self, options: &[&str]) -> Option<Value> {
        self.running().into_iter().find_map(|host| self.clustat(host, options))
    }

    /// The newest cluster.conf on any disk, with its version.
    pub(super) fn conf(&self) -> Option<(u64, String)> {
        let texts = self.running().into_iter().filter_map(|host| self.lab.get(host, "/etc/cluster/cluster.conf").ok());
        let version = |text: &str| text.split_once("config_version=\"")?.1.split('"').next()?.parse().ok();
        texts.filter_map(|text| Some((version(&text)?, text))).max()
    }

    /// The files of the tasks of `ccs` that have begun a step, on all machines.
    pub(super) fn begun_tasks(&self) -> BTreeSet<String> {
        let line = r#"grep -lsE 'has_begun\\?": ?true' /var/lib/ricci/tasks/* /root/.ccs/task-*.json"#;
        let lists = self.machines().filter_map(|place| self.lab.sh(place, line).ok());
        lists.flat_map(|done| Vec::from_iter(done.stdout.lines().map(str::to_owned))).collect()
    }

    /// The running hosts and the administrator's machine.
    pub(super) fn machines(&self) -> impl Iterator<Item = Endpoint> + use<> {
        self.running().into_iter().map(Endpoint::Host).chain([Endpoint::Luci])
    }

    /// What an administrator would look at after a failure.
    pub(super) fn state(&self) -> String {
        let line = "clustat; clustat --problems; journalctl -q -o short-precise -n 40 -u rgmanager -u ricci";
        let of = |host| self.lab.sh(Endpoint::Host(host), line).map(|done| done.stdout).unwrap_or_default();
        self.running().into_iter().map(|host| format!("--- {}\n{}", host_name(host), of(host))).collect()
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        let _ = unmount(self.shares[0].path(), UnmountFlags::DETACH);
    }
}

/// Lets a step fill this folder. Only this thread and what it starts see the mount, so it ends with them.
fn limit_room(folder: &Path) -> Result<()> {
    netns::unshare(UnshareFlags::NEWNS)?;
    mount_change("/", MountPropagationFlags::PRIVATE | MountPropagationFlags::REC)?;
    Ok(mount("repository", folder, "tmpfs", MountFlags::empty(), Some(c"size=500m,mode=755"))?)
}

/// The items of a list in JSON; none if it is missing.
pub(super) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}
