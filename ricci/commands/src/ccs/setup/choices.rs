//! What `ccs --setup` says about fencing at its end. It names only options that it would accept. Pure.

use management::setup::platforms::{self, NodePlatform, PlatformRow};
use management::wire::api::FenceHardware;
use model::conf::cluster::unsafe_fencing::NodeMachines;
use model::conf::cluster::watchdog;
use model::conf::types::{Conf, Service};
use model::ids::NodeName;
use model::rhel6_text::shell_word;

use crate::ccs::wording;

/// What the nodes report about their hardware.
pub(super) struct Machines {
    /// What they seem to be.
    platform: Option<&'static PlatformRow>,
    without_watchdog: Vec<NodeName>,
    pub(super) known: NodeMachines,
}

impl Machines {
    pub(super) fn of(nodes: &[(NodeName, FenceHardware)]) -> Self {
        let lacking = nodes.iter().filter(|(_, hardware)| !hardware.has_watchdog);
        let guests = nodes.iter().filter(|(_, hardware)| hardware.is_guest).map(|(node, _)| node.clone()).collect();
        Self {
            known: NodeMachines { guests, ..NodeMachines::default() },
            platform: platforms::proposal(nodes.iter().map(|(_, hardware)| hardware)),
            without_watchdog: lacking.map(|(node, _)| node.clone()).collect(),
        }
    }

    fn device_options(&self) -> String {
        match self.platform.filter(|row| row.platform != NodePlatform::Plain) {
            Some(row) => format!("{} ({})", row.options, row.title),
            None => "agent=AGENT ip=ADDRESS,... username=USER".to_owned(),
        }
    }

    /// `Err`: why `watchdog=1` would be refused.
    fn watchdog_options(&self, conf: &Conf) -> Result<String, String> {
        if !self.without_watchdog.is_empty() && !watchdog::is_used(conf) {
            let nodes = wording::list(&self.without_watchdog);
            return Err(format!("no usable watchdog was found on {nodes}; see --addwatchdog in ccs(8)"));
        }
        let witness = if watchdog::allows_two_quorums(conf) { " voter=HOST" } else { "" };
        let may_pause = !self.known.guests.is_empty() && !conf.has_hypervisors();
        let consent = if may_pause { " softdog_in_vm=1 (a paused node can then run services twice)" } else { "" };
        Ok(format!("watchdog=1{witness}{consent}"))
    }

    pub(super) fn platform(&self) -> Option<NodePlatform> {
        self.platform.map(|row| row.platform)
    }

    /// What the fencing of a cluster with several nodes still lacks.
    pub(super) fn missing_fencing(&self, conf: &Conf) -> Option<String> {
        let unfenced = Vec::from_iter(conf.nodes.iter().filter(|node| node.methods.is_empty()).map(|node| &node.name));
        if !unfenced.is_empty() {
            let mut choices = vec![
                format!("a fence device: {}", self.device_options()),
                format!("the watchdog: {}", self.watchdog_options(conf).unwrap_or_else(|why| why)),
            ];
            if !conf.has_fence_methods() {
                choices.push("no fencing, for services without shared data: fencing=none".to_owned());
            }
            return Some(format!(
                "Fencing of {}: the services of a failed node stay down. Repeat this command with one of these:\n    {}",
                wording::list(unfenced),
                choices.join("\n    ")
            ));
        }
        if conf.nodes.iter().all(|node| node.watchdog_method().is_some() || node.methods.len() > 1) {
            return None;
        }
        let has_guests = conf.nodes.iter().any(|node| !node.hypervisors().is_empty());
        let failure = if has_guests { "the host of a guest fails" } else { "the device fails with its node" };
        Some(match self.watchdog_options(conf) {
            Ok(options) => format!("A second fence method, in case {failure}. Repeat this command with {options}"),
            Err(why) => format!("A second fence method, in case {failure}: {why}"),
        })
    }
}

/// In a cluster without fencing: each service that would stay down.
pub(super) fn waiting_services(conf: &Conf, ccs: &str) -> Vec<String> {
    let advice = |service: &Service| {
        let name = service.name.bare();
        match conf.why_fencing_is_required(service) {
            Some(why) => format!("Fencing for {name}, because {why}. Use agent= or watchdog=1 instead of fencing=none"),
            None => {
                let word = shell_word(name);
                format!(
                    "Permission for {name} to fail over without fencing: {ccs} --setservice {word} require_fencing=0"
                )
            }
        }
    };
    conf.services_that_wait_for_fencing().map(advice).collect()
}

#[cfg(test)]
mod tests {
    use model::conf::edit::apply_all;
    use model::conf::{Document, load, new_document};

    use super::super::input::tests::parse;
    use super::super::review::fencing_edits;
    use super::*;

    fn machines(platform: NodePlatform, has_watchdog: bool) -> Machines {
        let hardware = FenceHardware { platform: Some(platform), has_watchdog, ..FenceHardware::default() };
        Machines::of(&[("a".into(), hardware)])
    }

    /// The configuration after a set-up with each of these options.
    fn set_up(nodes: &str, runs: &[&str]) -> Document {
        let mut document = new_document("c", &Vec::from_iter(nodes.split(',').map(NodeName::from))).unwrap();
        for options in runs {
            let edits = fencing_edits(&parse(&format!("c nodes={nodes} {options}")).unwrap(), &document, None);
            apply_all(&mut document, &edits).unwrap();
        }
        document
    }

    fn conf(nodes: &str, runs: &[&str]) -> Conf {
        load(&set_up(nodes, runs).print()).accept().unwrap()
    }

    const DEVICE: &str = "agent=fence_xvm plug=a,b";

    #[test]
    fn three_choices_are_named_and_none_that_would_be_refused() {
        let plain = machines(NodePlatform::Plain, true);
        let pair = plain.missing_fencing(&conf("a,b", &[])).unwrap();
        let expected = [
            "    a fence device: agent=AGENT ip=ADDRESS,... username=USER",
            "    the watchdog: watchdog=1 voter=HOST",
            "    no fencing, for services without shared data: fencing=none",
        ];
        assert_eq!(Vec::from_iter(pair.lines().skip(1)), expected);
        assert!(plain.missing_fencing(&conf("a,b,c", &[])).unwrap().contains("watchdog=1\n"));
        assert_eq!(plain.missing_fencing(&conf("a,b,c", &["watchdog=1"])), None);

        let guests = machines(NodePlatform::Proxmox, false);
        assert!(guests.missing_fencing(&conf("a,b", &[])).unwrap().contains("agent=fence_pve"));
        for runs in [&[][..], &[DEVICE][..]] {
            let text = guests.missing_fencing(&conf("a,b", runs)).unwrap();
            assert!(text.contains("no usable watchdog was found on a") && !text.contains("watchdog=1"), "{text}");
        }
    }

    #[test]
    fn token_timeout_follows_the_fencing_and_the_platform() {
        let boards = "agent=fence_ipmilan ip=x,y";
        for (runs, token_ms) in [
            (&["fencing=none", "fencing=NONE"][..], 500),
            (&["fencing=none", boards], 3000),
            (&["fencing=none", DEVICE], 15_000),
            (&[boards], 3000),
            (&[DEVICE], 15_000),
        ] {
            assert_eq!(conf("a,b", runs).totem.token_ms, token_ms, "{runs:?}");
        }
        let of_guests =
            fencing_edits(&parse("c nodes=a,b watchdog=1").unwrap(), &set_up("a,b", &[]), Some(NodePlatform::Vmware));
        assert_eq!(of_guests.last(), Some(&model::conf::cluster::without_fencing::set_token(15_000)));

        let own = Document::parse(&set_up("a,b", &[]).print().replace("3000", "8000")).0;
        let remembered =
            model::conf::Edit::SetFenceDaemon { attributes: [("no_fencing".to_owned(), Some("1".to_owned()))].into() };
        assert_eq!(fencing_edits(&parse("c nodes=a,b fencing=none").unwrap(), &own, None), [remembered]);
    }

    #[test]
    fn only_a_service_that_qualifies_is_told_to_do_without_fencing() {
        let services = "<resources/><service name='web'><ip address='192.0.2.1'/></service><service name='db'>\
            <ip address='192.0.2.2'/><fs name='data' device='/dev/sdb' mountpoint='/srv'/></service>";
        let text = set_up("a,b", &["fencing=none"]).print().replace("<resources/>", services);
        let lines = waiting_services(&load(&text).accept().unwrap(), "ccs");
        let has = |start: &str, end: &str| lines.iter().any(|line| line.starts_with(start) && line.ends_with(end));
        assert!(has("Permission for web", "--setservice web require_fencing=0"), "{lines:?}");
        assert!(has("Fencing for db, because fs:data has", "instead of fencing=none"), "{lines:?}");
    }
}
