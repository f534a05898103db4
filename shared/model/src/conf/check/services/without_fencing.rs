//! Rules for `require_fencing="0"` and `start_alone_after`, and the review of a version that introduces the former.

use super::copies::located;
use crate::conf::LoadedConf;
use crate::conf::check::{Context, Rule};
use crate::conf::duration::{is_duration, parse_duration_ms};
use crate::conf::elements::Values;
use crate::conf::finding::{Finding, Severity};
use crate::conf::services::placement::service_elements;
use crate::conf::services::without_fencing::{
    REQUIRE_FENCING, START_ALONE_AFTER, START_ALONE_DEFAULT_MS, risks_of_two_owners,
};
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_services, check_start_alone];

fn check_services(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    for (element, service) in located(ctx) {
        let Some(value) = ctx.text(element, REQUIRE_FENCING) else { continue };
        let place = ctx.document.attribute_place(element, REQUIRE_FENCING);
        let name = &service.name;
        if !Values::OnOff("1", "0").fit(value) {
            let text = sentence!("require_fencing=\"{value}\" is treated as 1: {name} waits for fencing", value, name);
            ctx.warning("value-misread", place, text, "use 1 for on, 0 for off");
        } else if service.skips_fencing
            && let Some(why) = conf.why_fencing_is_required(service)
        {
            let text = sentence!("{name} cannot fail over without fencing: {why}", name, why);
            let hint = sentence!(
                "change the service so that it no longer needs fencing, or remove require_fencing and give each \
                 node a fence method"
            );
            ctx.error("fencing-required", place, text, hint);
        }
    }
}

fn check_start_alone(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    let Some(&rm) = ctx.document.select("/cluster/rm").first() else { return };
    let Some(value) = ctx.text(rm, START_ALONE_AFTER) else { return };
    let place = ctx.document.attribute_place(rm, START_ALONE_AFTER);
    if !is_duration(value) || parse_duration_ms(value) == 0 {
        let seconds = conf.rm.start_alone_ms.unwrap_or(START_ALONE_DEFAULT_MS) / 1000;
        let text = sentence!("start_alone_after=\"{value}\" is treated as {seconds} s", value, seconds);
        ctx.warning("value-misread", place, text, sentence!("enter at least 1 second, or a value such as 2m"));
    } else if conf.start_alone_ms().is_none() {
        let text = sentence!("{name} of <{element}> has no effect", name = START_ALONE_AFTER, element = "rm");
        let hint = sentence!(
            "this attribute applies only to services with require_fencing=\"0\" in a two-node cluster without a \
             witness"
        );
        ctx.info("attribute-ignored", place, text, hint);
    }
}

/// Warns of what a new version allows to happen twice. It is no rule of `load`, so that each risk is shown once.
pub fn review_new_risks(old: &LoadedConf, new: &LoadedConf) -> Vec<Finding> {
    let Some(conf) = &new.conf else { return Vec::new() };
    let mut findings = Vec::new();
    for (element, name) in service_elements(&new.document) {
        let Some(service) = conf.service(&name).filter(|service| service.skips_fencing) else { continue };
        if conf.why_fencing_is_required(service).is_some() {
            continue;
        }
        let earlier = old.conf.as_ref().and_then(|old| old.service_by_instance(service.instance()));
        let known = earlier.filter(|it| it.skips_fencing).map(risks_of_two_owners).unwrap_or_default();
        for risk in risks_of_two_owners(service).into_iter().filter(|risk| !known.contains(risk)) {
            let place = new.document.attribute_place(element, REQUIRE_FENCING);
            let text = sentence!("{name} fails over without fencing: {risk}", name = name.bare(), risk);
            let hint = sentence!("if that is not acceptable, remove require_fencing and set up fencing");
            findings.push(Finding::new("may-run-twice", Severity::Warning, place, text, hint));
        }
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::load;

    const WEB: &str = "<service name='web' require_fencing='0'><ip address='192.0.2.80/24'/></service>";

    fn text(rm_attributes: &str, services: &str) -> String {
        format!(
            "<cluster name='c' config_version='1'><cman two_node='1' expected_votes='1'/><totem token='500'/>\
             <clusternodes><clusternode name='a' nodeid='1'></clusternode><clusternode name='b' nodeid='2'/>\
             </clusternodes><rm {rm_attributes}>{services}</rm></cluster>"
        )
    }

    fn with_resource(resource: &str) -> String {
        text("", &WEB.replace("</service>", &format!("{resource}</service>")))
    }

    /// Errors and warnings.
    fn findings(text: &str) -> Vec<String> {
        let serious = load(text).findings.into_iter().filter(|finding| finding.severity != Severity::Info);
        serious.map(|finding| format!("{:?}: {}; {}", finding.severity, finding.text, finding.hint)).collect()
    }

    #[test]
    fn missing_fence_methods_are_reported_only_if_a_service_needs_them() {
        assert_eq!(findings(&text("", WEB)), [""; 0]);
        let mixed = findings(&text("", &format!("{WEB}<service name='db'><ip address='192.0.2.81/24'/></service>")));
        assert!(mixed.len() == 2 && mixed[0].contains("the services that need fencing stay down"), "{mixed:?}");
    }

    #[test]
    fn service_with_a_disk_is_refused() {
        let found = findings(&with_resource("<fs name='data' device='/dev/sdb1' mountpoint='/srv' fstype='ext4'/>"));
        let expected = "Error: service:web cannot fail over without fencing: fs:data has shared or replicated data";
        assert!(found.iter().any(|finding| finding.starts_with(expected)), "{found:?}");
    }

    #[test]
    fn invalid_values_are_reported_once_with_their_effect() {
        let found = findings(&text("", &WEB.replace("'0'", "'never'")));
        let own = Vec::from_iter(found.iter().filter(|finding| finding.contains("require_fencing")));
        assert!(own.len() == 1 && own[0].contains("treated as 1: service:web waits for fencing"), "{found:?}");
        for value in ["0", "soon"] {
            let found = findings(&text(&format!("start_alone_after='{value}'"), WEB));
            assert!(found.len() == 1 && found[0].contains("is treated as 30 s"), "{found:?}");
        }
        assert_eq!(findings(&text("start_alone_after='2m'", WEB)), [""; 0]);
    }

    #[test]
    fn usual_token_is_proposed_when_a_fence_method_is_added() {
        let fenced = text("", WEB)
            .replace(
                "</clusternode>",
                "<fence><method name='m'><device name='p' port='1'/></method></fence></clusternode>",
            )
            .replace("<rm ", "<fencedevices><fencedevice name='p' agent='fence_apc' ip='pdu'/></fencedevices><rm ");
        let found = findings(&fenced);
        assert!(found.iter().any(|finding| finding.contains("set token=\"3000\"")), "{found:?}");
    }

    #[test]
    fn risk_is_reviewed_only_when_it_is_new() {
        let timer = with_resource("<systemd unit='report.timer'/>");
        let count = |old: &str, new: &str| review_new_risks(&load(old), &load(new)).len();
        assert_eq!(count(&text("", WEB), &timer), 1);
        assert_eq!(count(&timer.replace("require_fencing='0'", ""), &timer), 1);
        assert_eq!(count(&timer, &timer), 0);
        assert_eq!(count(&text("", ""), &text("", WEB)), 0);
    }
}
