//! The VRRP instances in the file of one node. The instances of a sync group become one group.

use std::collections::BTreeMap;
use std::net::IpAddr;

use model::agents::mapping::split_address;
use model::sentence;

use super::syntax::Statement;
use super::tracking::{self, Preference, Script, Timing, TrackedCheck};
use crate::ledger::{Item, Ledger};
use crate::report::{Outcome, short};

/// Settings of the protocol, which corosync replaces.
const OF_VRRP: [&str; 14] = [
    "accept",
    "advert_int",
    "authentication",
    "check_unicast_src",
    "debug",
    "dont_track_primary",
    "mcast_src_ip",
    "native_ipv6",
    "skip_check_adv_addr",
    "strict_mode",
    "unicast_peer",
    "unicast_src_ip",
    "version",
    "virtual_router_id",
];

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Address {
    pub(super) address: IpAddr,
    pub(super) prefix: u8,
    pub(super) interface: String,
    /// Without the name of the interface.
    pub(super) label: String,
}

/// Commands that run when the node gets the addresses, and when it gives them up.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct Hook {
    pub(super) start: String,
    pub(super) stop: String,
    pub(super) user: String,
    /// The keyword and the command as written, for the comparison with other nodes.
    pub(super) source: String,
}

/// Addresses that move together, as one node defines them.
#[derive(Debug, Default)]
pub(super) struct Group {
    pub(super) name: String,
    /// The instances and the sync group.
    pub(super) items: Vec<Item>,
    pub(super) priority: Option<i64>,
    /// The node does not take the addresses from a node with a lower priority.
    pub(super) is_patient: bool,
    pub(super) addresses: Vec<Address>,
    /// The position of each in `addresses`.
    positions: BTreeMap<IpAddr, usize>,
    /// What must work on the node.
    pub(super) tracked: BTreeMap<TrackedCheck, Timing>,
    /// The checks with a weight.
    pub(super) preferences: BTreeMap<Script, Preference>,
    pub(super) hooks: Vec<Hook>,
    /// The text of ldirectord.cf.
    pub(super) balancer: String,
    /// Its lines that are not translated. With any, the service does not start.
    pub(super) gaps: Vec<Item>,
}

impl Group {
    pub(super) fn has(&self, address: IpAddr) -> bool {
        self.positions.contains_key(&address)
    }

    pub(super) fn address(&self, address: IpAddr) -> Option<&Address> {
        self.addresses.get(*self.positions.get(&address)?)
    }

    pub(super) fn refuse(&mut self, statement: &Statement, reason: &str, ledger: &mut Ledger) {
        statement.note_all(Outcome::NotTranslated, reason, ledger);
        self.gaps.push(statement.item);
    }

    /// Adds a `vrrp_instance` or a `vrrp_sync_group`.
    fn read(&mut self, holder: &Statement, file: &[Statement], ledger: &mut Ledger) {
        self.items.push(holder.item);
        if holder.word(0) == "vrrp_instance" {
            let priority = holder.value(&["priority"]).and_then(|text| text.parse::<u8>().ok()).unwrap_or(100);
            self.priority.get_or_insert(priority.into());
            // keepalived ignores nopreempt in an instance that starts as the master.
            let is_master = holder.value(&["state"]).is_some_and(|state| state.eq_ignore_ascii_case("master"));
            self.is_patient |= holder.value(&["nopreempt"]).is_some() && !is_master;
        }
        for statement in &holder.block {
            match statement.word(0) {
                _ if statement.block.is_empty() && statement.has_unread() => self.gaps.push(statement.item),
                "priority" | "state" | "nopreempt" | "preempt" => {
                    ledger.translated(statement.item, "part of the failover domain")
                }
                "interface" | "group" => ledger.translated(statement.item, "same effect"),
                "virtual_ipaddress" | "virtual_ipaddress_excluded" => {
                    ledger.translated(statement.item, "same effect");
                    let interface = holder.value(&["interface"]).unwrap_or_default();
                    statement.block.iter().for_each(|line| self.read_address(line, interface, ledger));
                }
                "track_script" | "track_interface" | "track_process" => tracking::read(statement, file, self, ledger),
                "notify" | "notify_master" | "notify_backup" => self.read_hook(statement, holder, file, ledger),
                "notify_fault" | "notify_stop" => {
                    ledger.changed(statement.item, "not run; notify_backup runs at every stop")
                }
                "smtp_alert" => ledger.changed(statement.item, "not run; set up notifications in luci"),
                names @ "lvs_sync_daemon_interface" => {
                    ledger.changed(statement.item, sentence!("no effect: {names}", names))
                }
                "preempt_delay" => ledger.changed(statement.item, "the service returns without a delay"),
                word if OF_VRRP.contains(&word) || word.starts_with("garp_") => {
                    statement.note_all(Outcome::Changed, "not needed; corosync replaces VRRP", ledger);
                }
                _ => self.refuse(statement, "no equivalent", ledger),
            }
        }
    }

    fn read_address(&mut self, line: &Statement, interface: &str, ledger: &mut Ledger) {
        let parsed =
            split_address(line.word(0)).ok().and_then(|(text, prefix)| Some((text.parse::<IpAddr>().ok()?, prefix)));
        let Some((address, prefix)) = parsed else { return self.refuse(line, "not an IP address", ledger) };
        let prefix = prefix.unwrap_or(if address.is_ipv4() { 32 } else { 128 });
        let mut read = Address { address, prefix, interface: interface.to_owned(), label: String::new() };
        for option in line.words[1..].chunks(2) {
            match (option[0].as_str(), option.get(1)) {
                ("dev", Some(name)) => name.clone_into(&mut read.interface),
                ("label", Some(label)) => label.rsplit(':').next().unwrap_or_default().clone_into(&mut read.label),
                ("scope", Some(scope)) if scope == "global" => {}
                (name, _) => ledger.changed(line.item, sentence!("no effect: {names}", names = short(name))),
            }
        }
        ledger.translated(line.item, "IP address");
        if !self.has(address) {
            self.positions.insert(address, self.addresses.len());
            self.addresses.push(read);
        }
    }

    fn read_hook(&mut self, statement: &Statement, holder: &Statement, file: &[Statement], ledger: &mut Ledger) {
        let Script { command, user } = Script::new(statement.word(1), statement.word(2), file, statement.item, ledger);
        let kind = if holder.word(0) == "vrrp_instance" { "INSTANCE" } else { "GROUP" };
        let with_state = |state: &str| format!("{command} {kind} '{}' {state}", holder.word(1).replace('\'', ""));
        let (start, stop) = match statement.word(0) {
            "notify" => (with_state("MASTER"), with_state("BACKUP")),
            "notify_master" => (command.clone(), String::new()),
            _ => (String::new(), command.clone()),
        };
        ledger.changed(statement.item, "runs only when the service starts or stops on the node");
        self.hooks.push(Hook { start, stop, user, source: format!("{} {command}", statement.word(0)) });
    }
}

/// The groups of a file.
pub(super) fn read(file: &[Statement], ledger: &mut Ledger) -> Vec<Group> {
    let named = |keyword: &'static str| file.iter().filter(move |statement| statement.word(0) == keyword);
    let mut instances: Vec<&Statement> = named("vrrp_instance").collect();
    let mut groups = Vec::new();
    for sync in named("vrrp_sync_group") {
        let mut group = Group { name: sync.word(1).to_owned(), ..Group::default() };
        for member in sync.block.iter().filter(|inner| inner.word(0) == "group").flat_map(|list| &list.block) {
            match instances.iter().position(|instance| instance.word(1) == member.word(0)) {
                Some(index) => {
                    ledger.translated(member.item, "same effect");
                    group.read(instances.remove(index), file, ledger);
                }
                None => ledger.refused(member.item, "the file does not define it"),
            }
        }
        group.read(sync, file, ledger);
        groups.push(group);
    }
    for instance in instances {
        let mut group = Group { name: instance.word(1).to_owned(), ..Group::default() };
        group.read(instance, file, ledger);
        groups.push(group);
    }
    groups
}
