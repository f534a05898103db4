//! The words of `ccs --setup`. Pure: words in, the wanted cluster out.

use std::time::Duration;

use management::setup::fencing::PowerDevice;
use management::setup::platforms::{PowerAgent, add_defaults};
use management::wire::api::FenceHardware;
use model::agents::fence_names::{is_known_argument, name_of_today};
use model::agents::fence_targets::{FenceTarget, fence_target, switches_guests};
use model::agents::metadata::AgentSchema;
use model::conf::cluster::watchdog::{SOFTDOG_IN_VM, parse_switch};
use model::conf::edit::Attributes;
use model::ids::NodeName;

use crate::ccs::command_line::options::attributes;
use crate::ccs::fault::CcsError;
use crate::command_line::similar_names::suggestion;

const OWN_OPTIONS: [&str; 8] =
    ["nodes", "agent", "watchdog", SOFTDOG_IN_VM, "voter", "witness", "certificate", "fencing"];
/// Devices usually answer within a second or two.
const SLOW_QUERY: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(super) struct ClusterSpec {
    pub(super) name: String,
    pub(super) nodes: Vec<NodeName>,
    pub(super) devices: Vec<PowerDevice>,
    pub(super) watchdog: bool,
    /// `softdog_in_vm=1`.
    pub(super) accepts_pauses: bool,
    pub(super) voter: Option<NodeName>,
    pub(super) witness: Option<String>,
    pub(super) certificate: Option<String>,
    /// `fencing=none`.
    pub(super) without_fencing: bool,
}

impl ClusterSpec {
    /// `schema`: that of the [`unlisted_agent`].
    pub(super) fn parse(words: &[String], schema: Option<&AgentSchema>) -> Result<Self, CcsError> {
        let Some((name, rest)) = words.split_first().filter(|(name, _)| !name.contains('=')) else {
            return Err(CcsError::usage("--setup requires the name of the cluster, then nodes=NODE,NODE"));
        };
        let mut given = Attributes::new();
        for (key, value) in attributes(rest)? {
            let names = [name_of_today(&key), name_of_today(&key.to_ascii_lowercase())];
            let known = names.into_iter().find(|name| {
                OWN_OPTIONS.contains(&name.as_str())
                    || is_known_argument(name)
                    || schema.is_some_and(|it| it.parameter(name).is_some())
            });
            let unknown = || {
                let known = Vec::from_iter(OWN_OPTIONS.into_iter().chain(model::agents::fence_names::arguments()));
                let meant = suggestion(&key, OWN_OPTIONS).or_else(|| suggestion(&key, known));
                let advice = meant.map(|name| format!("; did you mean {name}=?")).unwrap_or_default();
                CcsError::usage(format!("{key}= is not an option of --setup or of a fence agent{advice}"))
            };
            if given.insert(known.ok_or_else(unknown)?, value).is_some() {
                return Err(CcsError::usage(format!("{key}= is given twice")));
            }
        }
        let [nodes, agent, watchdog, accepts_pauses, voter, witness, certificate, fencing] =
            OWN_OPTIONS.map(|name| given.remove(name));
        let nodes = nodes.ok_or_else(|| CcsError::usage("nodes= is missing; list the nodes as nodes=NODE,NODE"))?;
        let nodes: Vec<NodeName> = list("nodes", &nodes)?.into_iter().map(NodeName::from).collect();
        if let Some((_, node)) = nodes.iter().enumerate().find(|(place, node)| nodes[..*place].contains(node)) {
            return Err(CcsError::usage(format!("{node} is listed twice")));
        }
        let watchdog = switch("watchdog", watchdog)?;
        let accepts_pauses = switch(SOFTDOG_IN_VM, accepts_pauses)?;
        if accepts_pauses && !watchdog {
            return Err(CcsError::usage("softdog_in_vm= requires watchdog=1"));
        }
        let voter = voter.map(|name| NodeName::from(name.trim()));
        if let Some(voter) = voter.as_ref().filter(|voter| nodes.contains(voter)) {
            return Err(CcsError::usage(format!("{voter} cannot be both a node and the voter")));
        }
        if voter.is_some() && witness.is_some() {
            return Err(CcsError::usage("voter= excludes witness=; leave one of them out"));
        }
        if certificate.is_some() && witness.is_none() {
            return Err(CcsError::usage("certificate= requires witness=HOST"));
        }
        let without_fencing = fencing.is_some();
        if fencing.is_some_and(|text| !text.trim().eq_ignore_ascii_case("none")) {
            return Err(CcsError::usage("fencing= must be none; to set up fencing, use agent= or watchdog=1 instead"));
        }
        if without_fencing && (agent.is_some() || watchdog) {
            return Err(CcsError::usage("fencing=none excludes agent= and watchdog=1; leave one of them out"));
        }
        let devices = match (agent, given.keys().next()) {
            (Some(agent), _) => devices(&agent, schema, &nodes, given)?,
            (None, Some(key)) => return Err(CcsError::usage(format!("{key}= requires agent=, such as fence_ipmilan"))),
            (None, None) => Vec::new(),
        };
        Ok(Self {
            name: name.clone(),
            nodes,
            devices,
            watchdog,
            accepts_pauses,
            voter,
            witness,
            certificate,
            without_fencing,
        })
    }

    /// Where the wanted fencing does not suit what a node has. `has_watchdogs`: cluster.conf has their settings already.
    pub(super) fn misfits(&self, node: &NodeName, hardware: &FenceHardware, has_watchdogs: bool) -> Vec<String> {
        let at_board = self.devices.iter().filter(|it| fence_target(&it.agent) == Some(FenceTarget::Board));
        let at_board = at_board.filter(|it| it.attributes.get("ip") == hardware.board.as_ref());
        let others = at_board.flat_map(|it| &it.nodes).filter(|(other, _)| other != node);
        let swapped = others.map(|(other, _)| {
            format!("the address for {other} is that of the BMC in {node}; ip= has the order of nodes=")
        });
        // With the consent, a virtual machine can always use softdog.
        let has_watchdog = hardware.has_watchdog || (self.accepts_pauses && hardware.is_guest);
        let lacking = (self.watchdog && !has_watchdogs && !has_watchdog).then(|| {
            let why = hardware
                .watchdog_problem
                .iter()
                .map(|[cause, remedy]| format!(". {cause}. {remedy}"))
                .collect::<String>();
            format!(
                "{node} has no usable watchdog; add one, or leave watchdog= out and see --addwatchdog in ccs(8){why}"
            )
        });
        swapped.chain(lacking).collect()
    }

    /// The attributes of the watchdog, if it is wanted.
    pub(super) fn watchdog_attributes(&self) -> Option<Attributes> {
        let consent = self.accepts_pauses.then(|| (SOFTDOG_IN_VM.to_owned(), "1".to_owned()));
        self.watchdog.then(|| Attributes::from_iter(consent))
    }

    /// Explains a failed query if an address has a scheme, a port or a path.
    pub(super) fn pasted_url(&self) -> Option<String> {
        let mut addresses = self.devices.iter().filter_map(|device| device.attributes.get("ip"));
        let url = addresses.find(|ip| ip.contains('/') || ip.matches(':').count() == 1)?;
        Some(format!("{url} is not a host name or an IP address; give the host as ip=, and a port as ipport="))
    }

    /// The warning about devices whose slowest query took this time.
    pub(super) fn slow_device(&self, query: Duration) -> Option<String> {
        let PowerDevice { agent, attributes, .. } = self.devices.first().filter(|_| query >= SLOW_QUERY)?;
        // ipmitool waits for a list of cipher suites, which some boards never send.
        let is_ipmi = model::agents::fence_targets::speaks_ipmi(agent);
        let advice = if is_ipmi && !attributes.contains_key("cipher") { " Try cipher=17 or cipher=3." } else { "" };
        Some(format!("{agent} needs {} s for one query, and a failover waits for several.{advice}", query.as_secs()))
    }

    /// The user of the fence devices, if nothing proves that user yet.
    pub(super) fn user_without_password(&self) -> Option<String> {
        let attributes = &self.devices.first()?.attributes;
        let has_proof =
            ["password", "password_script", "identity_file"].iter().any(|key| attributes.contains_key(*key));
        attributes.get("username").filter(|_| !has_proof).cloned()
    }
}

fn switch(key: &str, value: Option<String>) -> Result<bool, CcsError> {
    let value = value.map_or(Some(false), |text| parse_switch(text.trim()));
    value.ok_or_else(|| CcsError::usage(format!("{key}= must be 1 or 0")))
}

fn list<'a>(key: &str, text: &'a str) -> Result<Vec<&'a str>, CcsError> {
    let values: Vec<&str> = text.split([',', '\u{ff0c}']).map(str::trim).collect();
    if values.contains(&"") {
        return Err(CcsError::usage(format!(
            "{key}= has an empty value; separate the values by commas, without spaces"
        )));
    }
    Ok(values)
}

fn per_node<'a>(key: &str, text: Option<&'a str>, nodes: &[NodeName]) -> Result<Vec<&'a str>, CcsError> {
    let values = text.map(|text| list(key, text)).transpose()?.unwrap_or_default();
    if values.len() == nodes.len() {
        return Ok(values);
    }
    Err(CcsError::usage(format!("{key}= needs one value for each of the {} nodes, in their order", nodes.len())))
}

fn agent_name(typed: &str) -> String {
    format!("fence_{}", typed.trim().to_ascii_lowercase().trim_start_matches("fence_"))
}

/// The first node and the agent, if the tables lack that agent or one of the options.
pub(super) fn unlisted_agent(words: &[String]) -> Option<(String, String)> {
    let pairs = words.iter().filter_map(|word| word.split_once('='));
    let given = Attributes::from_iter(pairs.map(|(key, value)| (key.to_ascii_lowercase(), value.to_owned())));
    let node = *list("nodes", given.get("nodes")?).ok()?.first()?;
    let agent = agent_name(given.get("agent")?);
    let is_listed = |key: &String| OWN_OPTIONS.contains(&key.as_str()) || is_known_argument(key);
    (fence_target(&agent).is_none() || !given.keys().all(is_listed)).then(|| (node.to_owned(), agent))
}

fn devices(
    agent: &str,
    schema: Option<&AgentSchema>,
    nodes: &[NodeName],
    mut login: Attributes,
) -> Result<Vec<PowerDevice>, CcsError> {
    let agent = agent_name(agent);
    let Some(PowerAgent { has_plugs, needs_address }) = PowerAgent::of(&agent, schema) else {
        let is_missing = schema.is_none() && fence_target(&agent).is_none();
        let install = if is_missing { "install it on the nodes, or " } else { "" };
        return Err(CcsError::usage(format!(
            "{agent} is not known to switch power; {install}leave agent= out, and add the device later with --addfencedev"
        )));
    };
    add_defaults(&agent, &mut login);
    let addresses = login.remove("ip");
    let plugs = login.remove("plug");
    if !has_plugs {
        if plugs.is_some() {
            return Err(CcsError::usage(format!("{agent} has no plug=; each node has a BMC with its own ip=")));
        }
        let with = |ip: &str| login.clone().into_iter().chain([("ip".to_owned(), ip.to_owned())]).collect();
        let boards = nodes.iter().zip(per_node("ip", addresses.as_deref(), nodes)?);
        return Ok(boards.map(|(node, ip)| PowerDevice::board(node, &agent, with(ip))).collect());
    }
    // The review lists the guests to choose from.
    let plugs = if plugs.is_none() && switches_guests(&agent) {
        Vec::new()
    } else {
        per_node("plug", plugs.as_deref(), nodes)?
    };
    let addresses = match addresses.as_deref().map(|text| list("ip", text)).transpose()? {
        None if needs_address => return Err(CcsError::usage(format!("{agent} requires ip=ADDRESS"))),
        Some(several) if several.len() > 1 => per_node("ip", addresses.as_deref(), nodes)?,
        one => one.unwrap_or_default(),
    };
    Ok(PowerDevice::with_plugs(&agent, &login, nodes, &addresses, &plugs))
}

#[cfg(test)]
pub(super) mod tests {
    use management::setup::fencing::edits;
    use model::conf::edit::apply_all;
    use model::conf::{load, new_document};

    use super::*;

    pub(in crate::ccs::setup) fn parse(line: &str) -> Result<ClusterSpec, CcsError> {
        ClusterSpec::parse(&line.split(' ').map(str::to_owned).collect::<Vec<_>>(), None)
    }

    /// Each device of each node with its arguments, after the edits have run twice.
    fn fencing(line: &str) -> Vec<String> {
        let wanted = parse(line).unwrap();
        let mut document = new_document(&wanted.name, &wanted.nodes).unwrap();
        for _ in 0..2 {
            let edits = edits(&document, &wanted.devices, wanted.watchdog.then(Attributes::new).as_ref());
            apply_all(&mut document, &edits).unwrap();
        }
        let mut lines = Vec::new();
        for node in load(&document.print()).accept().unwrap().nodes {
            for device in node.methods.iter().flat_map(|method| &method.devices) {
                let shown =
                    device.arguments.iter().filter(|(key, _)| ["ip", "plug", "lanplus"].contains(&key.as_str()));
                let mut shown: Vec<String> = shown.map(|(key, value)| format!(" {key}={value}")).collect();
                shown.sort();
                lines.push(format!("{} {}{}", node.name, device.device, shown.concat()));
            }
        }
        lines
    }

    #[test]
    fn boards_switches_and_hypervisors_get_their_devices_once() {
        assert_eq!(
            fencing("c Nodes=a,b，c agent=IPMILAN ipaddr=x,y,z login=u passwd=p,q watchdog=yes"),
            [
                "a bmc-a ip=x lanplus=1",
                "a watchdog",
                "b bmc-b ip=y lanplus=1",
                "b watchdog",
                "c bmc-c ip=z lanplus=1",
                "c watchdog"
            ]
        );
        assert_eq!(
            fencing("c nodes=a,b agent=fence_apc ip=x port=1,2"),
            ["a power ip=x plug=1", "b power ip=x plug=2"]
        );
        assert_eq!(
            fencing("c nodes=a,b agent=fence_virsh ip=x,y plug=a,b"),
            ["a power-a ip=x plug=a", "b power-b ip=y plug=b"]
        );
        assert_eq!(fencing("c nodes=a,b agent=fence_xvm plug=a,b"), ["a power plug=a", "b power plug=b"]);
    }

    #[test]
    fn swapped_boards_and_a_missing_watchdog_are_found() {
        let wanted = parse("c nodes=a,b agent=fence_ipmilan ip=x,y watchdog=1").unwrap();
        let misfits = |board: Option<&str>, has_watchdog| {
            wanted
                .misfits(
                    &"a".into(),
                    &FenceHardware { board: board.map(str::to_owned), has_watchdog, ..FenceHardware::default() },
                    false,
                )
                .concat()
        };
        assert_eq!(misfits(Some("x"), true) + &misfits(None, true), "");
        assert!(misfits(Some("y"), true).starts_with("the address for b is that of the BMC in a"));
        assert!(misfits(None, false).starts_with("a has no usable watchdog"));
    }

    #[test]
    fn words_that_would_be_dropped_or_guessed_are_refused() {
        for (line, cause) in [
            ("nodes=a,b", "requires the name"),
            ("c watchdog=1", "nodes= is missing"),
            ("c nodes=a,", "empty value"),
            ("c nodes=a,a", "a is listed twice"),
            ("c nodes=a,b watchdg=1", "watchdg= is not an option"),
            ("c nodes=a,b watchdog=maybe", "1 or 0"),
            ("c nodes=a,b fencing=0", "fencing= must be none"),
            ("c nodes=a,b fencing=none watchdog=1", "excludes agent= and watchdog=1"),
            ("c nodes=a,b fencing=none agent=fence_xvm plug=a,b", "excludes agent= and watchdog=1"),
            ("c nodes=a,b voter=b", "both a node and the voter"),
            ("c nodes=a,b voter=p witness=w", "excludes witness="),
            ("c nodes=a,b certificate=f", "requires witness="),
            ("c nodes=a,b ip=x,y", "ip= requires agent="),
            ("c nodes=a,b agent=fence_scsi", "not known to switch power"),
            ("c nodes=a,b agent=fence_ipmilan ip=x", "ip= needs one value for each of the 2 nodes"),
            ("c nodes=a,b agent=fence_ipmilan ip=x,y ipaddr=x,y", "given twice"),
            ("c nodes=a,b agent=fence_ipmilan ip=x,y plug=1,2", "has no plug="),
            ("c nodes=a,b agent=fence_apc plug=1,2", "requires ip="),
            ("c nodes=a,b agent=fence_apc ip=x", "plug= needs one value"),
        ] {
            let fault = parse(line).unwrap_err();
            assert!(fault.code == 2 && fault.text.contains(cause), "{line}: {}", fault.text);
        }
    }
}
