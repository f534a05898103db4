//! Tests of `views::resources::form`.

use model::agents::metadata::{AgentClass, AgentSchema, parse};
use model::conf::edit::Attributes;
use views::components::fields::Field;
use views::resources::fields::isolation_fields;
use views::resources::form::{actions, resource};

fn attributes(given: &[(&str, &str)]) -> Attributes {
    given.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
}

fn names(fields: &[Field]) -> Vec<&str> {
    fields.iter().map(|field| field.name.as_str()).collect()
}

fn filesystem() -> AgentSchema {
    let text = r#"<resource-agent name="Filesystem"><parameters>
<parameter name="device" required="1"><content type="string"/><shortdesc lang="en">block device</shortdesc></parameter>
<parameter name="directory" required="1"><content type="string"/><longdesc lang="en">The mount point for the filesystem.</longdesc></parameter>
<parameter name="fstype" required="1"><content type="string"/></parameter>
<parameter name="force_unmount"><content type="string" default="true"/><longdesc lang="en">Kills users.</longdesc></parameter>
<parameter name="options"><content type="string" default="noatime"/></parameter>
</parameters><actions><action name="start" timeout="60s"/><action name="stop" timeout="60s"/>
<action name="monitor" timeout="40s" interval="20s" depth="0"/><action name="monitor" timeout="40s" interval="30s" depth="10"/></actions></resource-agent>"#;
    parse(AgentClass::Resource, text).unwrap()
}

#[test]
fn rhel_type_uses_own_labels_and_agent_defaults() {
    let schema = filesystem();
    let form = resource("fs", Some(&schema), &attributes(&[]));
    assert_eq!(names(&form.fields)[..3], ["name", "mountpoint", "device"]);
    let by_name = |name: &str| form.all().find(|field| field.name == name).unwrap();
    assert_eq!((by_name("mountpoint").label.as_str(), by_name("mountpoint").label_lang), ("Mount point", None));
    assert_eq!(by_name("mountpoint").words.first, "The mount point for the filesystem.");
    assert_eq!(by_name("options").placeholder, "default: noatime");
    // The table sets this parameter to false, regardless of the agent's default.
    assert_eq!(by_name("force_unmount").options().unwrap()[0].1, "default (off)");
    assert!(names(&form.fields).contains(&"self_fence"), "the engine acts on it");
    assert!(names(&form.older).contains(&"quick_status") && by_name("quick_status").deprecated);
    assert!(form.all().filter(|field| field.required).count() == 3);
}

#[test]
fn obsolete_attribute_is_shown_with_note_when_set() {
    let form = resource("fs", None, &attributes(&[("nfslock", "1"), ("odd", "x"), ("__max_restarts", "3")]));
    let nfslock = form.fields.iter().find(|field| field.name == "nfslock").unwrap();
    assert_eq!(nfslock.notes[1], "No longer has any effect.");
    let extras: Vec<&str> = form.extras.iter().map(|extra| extra.name.as_str()).collect();
    assert_eq!(extras, ["odd", "", ""], "nothing is lost, and fault isolation has its own part");
}

#[test]
fn any_agent_has_a_form_of_its_parameters() {
    let given = attributes(&[("name", "d"), ("provider", "heartbeat"), ("type", "Filesystem")]);
    let form = resource("ocf", Some(&filesystem()), &given);
    assert_eq!(names(&form.fields), ["name", "device", "directory", "fstype", "force_unmount", "options"]);
    assert_eq!(form.fields[1].label, "block device");
    assert_eq!(form.extras.iter().filter(|extra| !extra.name.is_empty()).count(), 0);
    // Without metadata, the user enters the agent's name.
    assert_eq!(names(&resource("ocf", None, &attributes(&[])).fields), ["name", "type", "provider"]);
}

#[test]
fn action_rows_show_agent_defaults() {
    let given = [attributes(&[("name", "status"), ("depth", "10"), ("interval", "5m")])];
    let rows = actions(Some(&filesystem()), &given);
    let shown: Vec<String> = rows
        .iter()
        .map(|row| {
            format!(
                "{} {} {}({}) {}({})",
                row.name, row.depth, row.interval, row.advised_interval, row.timeout, row.advised_timeout
            )
        })
        .collect();
    assert_eq!(shown, ["status 10 5m(30) (40)", "start  () (60)", "stop  () (60)", "status 0 (20) (40)", "  () ()"]);
}

#[test]
fn selected_option_keeps_the_effect_of_a_hand_written_value() {
    for (name, written, sent) in [
        ("__independent_subtree", "non-critical", "2"),
        ("__independent_subtree", "yes", "1"),
        ("__enforce_timeouts", "off", "1"),
        ("self_fence", "Yes", "1"),
        ("self_fence", "OFF", "0"),
        ("self_fence", "y", "y"),
    ] {
        let given = attributes(&[(name, written)]);
        let (form, isolation) = (resource("fs", None, &given), isolation_fields("fs", &given));
        let field = form.all().chain(&isolation).find(|field| field.name == name).unwrap();
        let selected = field.options().unwrap().into_iter().find(|option| option.2).map(|option| option.0);
        assert_eq!(selected, Some(sent), "{name}={written}");
    }
}
