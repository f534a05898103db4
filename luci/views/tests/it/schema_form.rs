//! Tests of `views::components::schema_form`.

use backend::app::resources::agents::check_attributes;
use model::agents::metadata::{AgentClass, parse};
use views::components::fields::{AttributeForm, Field, Widget};
use views::components::schema_form::{FormSection, SchemaFormInput, folded};

const METADATA: &str = r#"<resource-agent name="fence_x"><parameters>
<parameter name="ip" required="1" obsoletes="ipaddr"><content type="string"/><shortdesc lang="en">IP address</shortdesc></parameter>
<parameter name="ipaddr" required="1" deprecated="1"><content type="string"/></parameter>
<parameter name="password"><content type="string" default="admin"/></parameter>
<parameter name="lanplus"><content type="boolean" default="false"/></parameter>
<parameter name="cipher"><content type="integer" default="3"/></parameter>
<parameter name="method"><content type="select" default="onoff"><option value="onoff"/><option value="cycle"/></content></parameter>
</parameters><actions><action name="off"/></actions></resource-agent>"#;

fn render(attributes: &[(&str, &str)]) -> AttributeForm {
    let schema = parse(AgentClass::Fence, METADATA).unwrap();
    let attributes = attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let drawing =
        SchemaFormInput { schema: &schema, attributes: &attributes, elsewhere: &["name"], language: "en", kind: None };
    drawing.form(|parameter| match parameter.name.as_str() {
        "lanplus" => FormSection::Common,
        _ => FormSection::Advanced,
    })
}

fn names(fields: &[Field]) -> Vec<&str> {
    fields.iter().map(|field| field.name.as_str()).collect()
}

#[test]
fn required_fields_come_first_and_advanced_ones_are_collapsed() {
    let form = render(&[]);
    assert_eq!(names(&form.fields), ["ip", "lanplus"]);
    assert_eq!(names(&form.advanced), ["password", "cipher", "method"]);
    assert!(form.fields[0].required && form.fields[0].label == "IP address");
    assert_eq!(names(&form.older), ["ipaddr"]);
    assert_eq!(form.older[0].notes, ["Deprecated; use ip."]);
    assert_eq!(form.advanced[1].placeholder, "default: 3");
    assert_eq!(form.advanced[1].widget, Widget::Number);
}

#[test]
fn set_fields_are_visible_and_deprecated_name_replaces_current_one() {
    let form = render(&[("ipaddr", "10.0.0.1"), ("method", "cycle"), ("name", "bmc"), ("odd", "1")]);
    assert_eq!(names(&form.fields), ["ipaddr", "lanplus", "method"]);
    assert_eq!(form.extras[0].name, "odd");
    assert!(form.extras.iter().all(|extra| extra.name != "name"));
}

#[test]
fn a_long_text_shows_its_first_sentence_and_folds_the_rest_away() {
    let words = folded("en", "Short\n  text.");
    assert_eq!((words.first.as_str(), words.rest.len()), ("Short text.", 0));
    let words = folded("en", &format!("What it is. {}\n\nWARNING: more", "why ".repeat(80)));
    assert_eq!(words.first, "What it is.");
    assert_eq!(words.rest.last().map(String::as_str), Some("WARNING: more"));
    assert_eq!(words.warnings(), ["WARNING: more"], "is seen without opening anything");
    assert!(folded("en", " \n ").is_empty());
}

#[test]
fn switch_uses_agent_spelling_and_maps_equivalent_values() {
    let form = render(&[("lanplus", "1")]);
    let options = form.fields[1].options().unwrap();
    let options = Vec::from_iter(options.iter().map(|(value, text, chosen)| (*value, text.as_str(), *chosen)));
    assert_eq!(options, [("", "default (off)", false), ("true", "on", true), ("false", "off", false)]);
}

#[test]
fn a_value_that_is_not_offered_stays_visible_and_a_secret_does_not() {
    let form = render(&[("method", "other"), ("password", "geheim")]);
    let method = form.fields.iter().find(|field| field.name == "method").unwrap();
    let (value, text, chosen) = method.options().unwrap().pop().unwrap();
    assert_eq!((value, text.as_str(), chosen), ("other", "other (not supported by the agent)", true));
    let password = form.fields.iter().find(|field| field.name == "password").unwrap();
    assert_eq!((password.shown(), password.placeholder.as_str()), ("", ""));
}

#[test]
fn choice_of_a_fence_agent_is_accepted_in_upper_case() {
    let form = render(&[("method", "CYCLE")]);
    assert_eq!(form.all().find(|field| field.name == "method").unwrap().value, "cycle");
    let schema = parse(AgentClass::Fence, METADATA).unwrap();
    for (value, is_valid) in [("CYCLE", true), ("other", false)] {
        let given = model::conf::edit::Attributes::from([("method".to_owned(), value.to_owned())]);
        assert_eq!(check_attributes(&schema, &given, |_| false).is_ok(), is_valid, "{value}");
    }
}
