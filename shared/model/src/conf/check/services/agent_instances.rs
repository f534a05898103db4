//! Rules for `__instance`. Agents build the names of their state files from it.

use std::collections::BTreeMap;

use crate::agents::mapping::{INSTANCE, is_instance};
use crate::conf::check::{Context, Rule};
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_instances];

fn check_instances(ctx: &mut Context<'_>) {
    let reading = ctx.reading;
    let mut first_users = BTreeMap::new();
    for located in &reading.resources {
        let Some(instance) = located.resource.attributes.get(INSTANCE) else { continue };
        // Several services can use one definition, so resources are compared by name.
        let name = &located.resource.name;
        let other = *first_users.entry(instance).or_insert(name);
        let place = ctx.document.attribute_place(located.element, INSTANCE);
        if !is_instance(instance) {
            let text = sentence!("__instance of {name} is not a valid file name", name);
            ctx.error("name-invalid", place, text, "use letters, digits, \"-\", \"_\" and \".\"");
        } else if other.as_str().split('#').next() != name.as_str().split('#').next() {
            let text = sentence!("{name} and {other} use the same instance name, {instance}", name, other, instance);
            ctx.error(
                "instance-duplicate",
                place,
                text,
                "change or remove the __instance attribute of one of the two resources",
            );
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::agents::mapping;
    use crate::conf::load;

    fn conf(first: &str, second: &str) -> String {
        format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
             <service name='s'><ocf name='x' type='Dummy' __instance='{first}'/>\
             <ocf name='y' type='Dummy' __instance='{second}'/></service></rm></cluster>"
        )
    }

    #[test]
    fn instances_must_be_distinct_file_names() {
        let rules = |first, second| -> Vec<String> {
            load(&conf(first, second)).accept().err().into_iter().flatten().map(|finding| finding.rule).collect()
        };
        assert_eq!(rules("lb_1", "lb.2"), Vec::<String>::new());
        assert!(rules("lb", "lb").contains(&"instance-duplicate".to_owned()));
        assert!(rules("lb", "../lb").contains(&"name-invalid".to_owned()));
    }

    #[test]
    fn instance_is_no_parameter() {
        let conf = load(&conf("lb1", "lb2")).accept().unwrap();
        let resource = &conf.services[0].tree[0];
        assert_eq!(mapping::instance(resource), Some("lb1"));
        assert!(mapping::map(resource).unwrap().parameters.is_empty());
    }
}
