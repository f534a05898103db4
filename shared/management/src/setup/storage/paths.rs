//! Several paths to one disk: tells iSCSI portals apart, and says how to set up multipath.

use std::net::IpAddr;

use super::{NodeStorage, Session};
use model::agents::programs::Platform;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;

const DEFAULT_PORT: u16 = 3260;

/// Host and port of `san`, `10.0.0.3:3261`, `fd00::3` or `[fd00::3]:3261`.
pub fn split_portal(portal: &str) -> (&str, u16) {
    let with_port = portal.rsplit_once(':').filter(|(host, _)| host.ends_with(']') || !host.contains(':'));
    let with_port = with_port.and_then(|(host, port)| Some((host, port.parse().ok()?)));
    let (host, port) = with_port.unwrap_or((portal, DEFAULT_PORT));
    (host.trim_matches(['[', ']']), port)
}

impl Session {
    /// Whether the session uses this portal. `None` if that depends on what a host name resolves to.
    pub fn is_at(&self, portal: &str) -> Option<bool> {
        let (own, own_port) = split_portal(&self.portal);
        let (host, port) = split_portal(portal);
        match (own.parse::<IpAddr>(), host.parse::<IpAddr>()) {
            _ if own_port != port => Some(false),
            (Ok(own), Ok(address)) => Some(own == address),
            _ => own.eq_ignore_ascii_case(host).then_some(true),
        }
    }
}

/// The next step towards a running multipathd.
pub fn multipath_advice(platform: Platform, is_installed: bool, node: &NodeName) -> Sentence {
    let command = match platform {
        _ if !is_installed => return platform.advice("multipathd", node),
        // The unit does not start without /etc/multipath.conf.
        Platform::EnterpriseLinux9 | Platform::EnterpriseLinux10 => "mpathconf --enable --with_multipathd y",
        Platform::Debian | Platform::Unknown => "systemctl enable --now multipathd",
    };
    sentence!("Start multipath on {node} with: {command}", node, command)
}

impl NodeStorage {
    /// Whether a program is missing and the distribution of the node has no package with it.
    pub fn cannot_get(&self, program: &str) -> bool {
        self.is_missing(program) && self.platform.lacks(program)
    }

    pub(super) fn is_missing(&self, program: &str) -> bool {
        self.missing.iter().any(|one| one == program)
    }

    /// What to do about a second path to a disk; `None` if multipath is running.
    pub(super) fn multipath_advice(&self, node: &NodeName) -> Option<Sentence> {
        match self.multipath_running {
            Some(true) => None,
            Some(false) => Some(multipath_advice(self.platform, !self.is_missing("multipathd"), node)),
            None => Some(sentence!("Upgrade ricci on {node}, and start multipathd there.", node)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn portals_are_compared_by_address_and_port() {
        for (own, portal, expected) in [
            ("10.0.0.3:3260", "10.0.0.3", Some(true)),
            ("10.0.0.3:3260", "10.0.0.30", Some(false)),
            ("10.0.0.3:3260", "10.0.0.3:3261", Some(false)),
            ("[fd00::3]:3260", "FD00:0::3", Some(true)),
            ("[fd00::3]:3260", "[fd00::3]", Some(true)),
            ("[fd00::3]:3261", "[fd00::3]:3261", Some(true)),
            ("san:3260", "SAN", Some(true)),
            ("10.0.0.3:3260", "san", None),
        ] {
            assert_eq!(Session { portal: own.into(), target: String::new() }.is_at(portal), expected, "{portal}");
        }
    }
}
