//! Detects an address, disk or volume that a new version moves between services. The new service could start while the
//! old one is still stopping on another node. Checked before a running cluster accepts a version.

use crate::agents::footprint::{collisions, things};
use crate::conf::finding::{Finding, Severity};
use crate::conf::services::start_order;
use crate::conf::types::Resource;
use crate::conf::{load, view};
use crate::ids::ServiceName;
use crate::sentence;
use crate::sentence::Text;

const HINT: &str = "first disable the service that currently has the resource, or remove the resource from that \
    service in a separate change; then make this change";

/// Findings that block the change from `present` to `next` while some services are running.
pub fn refused(present: &str, next: &str, runs: impl Fn(&ServiceName) -> bool) -> Vec<Finding> {
    let present = load(present);
    let next = load(next);
    let Some(conf) = &present.conf else { return Vec::new() };
    let renames = next.conf.as_ref().map(|next| super::renames::between(conf, next)).unwrap_or_default();
    let running = conf.services.iter().filter(|service| runs(&service.name));
    let before: Vec<(&ServiceName, &Resource)> = running
        .flat_map(|service| start_order::start_order(service).into_iter().map(|resource| (&service.name, resource)))
        .collect();
    let after = view::read_located(&next.document).resources;
    let resources = before.iter().map(|(_, resource)| *resource).chain(after.iter().map(|located| &located.resource));
    let mut findings: Vec<Finding> = Vec::new();
    for (first, second, thing) in collisions(resources) {
        let (Some((from, _)), Some(to)) = (before.get(first), second.checked_sub(before.len()).map(|at| &after[at]))
        else {
            continue;
        };
        // If both services had it before, nothing is handed over: the engine starts only one of them.
        let earlier = renames.iter().find(|(_, new)| **new == to.service).map_or(&to.service, |(old, _)| old);
        let mut had = conf.service(earlier).into_iter().flat_map(start_order::start_order).flat_map(things);
        if !thing.is_for_one_node() || *renames.get(*from).unwrap_or(*from) == to.service || had.any(|had| had == thing)
        {
            continue;
        }
        let text = Text::from(sentence!(
            "{service} cannot take over {resource} while {from} is running",
            service = to.service,
            resource = to.resource.name,
            from
        ));
        if findings.iter().all(|known| known.text != text) {
            let rule = "taken-over".to_owned();
            let place = next.document.place(to.element);
            findings.push(Finding { rule, severity: Severity::Error, place, text, hint: HINT.into() });
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::refused;

    fn conf(services: &str) -> String {
        format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes>\
             <rm>{services}</rm></cluster>"
        )
    }

    fn told(before: &str, after: &str, running: &str) -> Vec<String> {
        let findings = refused(&conf(before), &conf(after), |service| service.to_string() == running);
        findings.into_iter().map(|finding| finding.text.into()).collect()
    }

    const WEB: &str =
        "<service name='web'><ip address='10.0.0.1/24'/><fs name='d' device='/dev/sdb1' mountpoint='/d'/></service>";

    #[test]
    fn a_running_service_keeps_its_address_and_disk_until_it_has_stopped() {
        let renamed = WEB.replace("'web'", "'www'");
        assert_eq!(
            told(WEB, &renamed, "service:web"),
            [
                "service:www cannot take over ip:10.0.0.1/24 while service:web is running",
                "service:www cannot take over fs:d while service:web is running"
            ]
        );
        assert_eq!(told(WEB, &renamed, "nothing"), [""; 0], "once it is disabled");
        let apart =
            "<service name='web'/><service name='data'><fs name='e' device='/dev/sdb1' mountpoint='/e'/></service>";
        assert_eq!(
            told(WEB, apart, "service:web"),
            ["service:data cannot take over fs:e while service:web is running"]
        );
    }

    #[test]
    fn kept_and_new_resources_are_not_handovers() {
        let more = format!("{WEB}<service name='new'><ip address='10.0.0.2/24'/></service>");
        assert_eq!(told(WEB, &more, "service:web"), [""; 0]);
        assert_eq!(told(WEB, "<service name='web'/>", "service:web"), [""; 0]);
    }

    #[test]
    fn address_that_two_services_have_already_blocks_no_other_change() {
        let both = "<service name='web'><ip address='10.77.0.100/24'/></service>\
                    <service name='sorry' autostart='0'><ip address='10.77.0.100'/></service>";
        let more = format!("{both}<service name='mail'/>");
        assert_eq!(refused(&conf(both), &conf(&more), |name| name.bare() == "web"), []);
    }
}
