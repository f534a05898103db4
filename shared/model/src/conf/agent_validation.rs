//! Validation of a configuration by the resource agents before it is accepted.
//!
//! Pure: `questions` lists the new or changed resources, the caller runs their agents on a node, and `findings`
//! interprets each result. An agent can reject only those resources, so it never blocks unrelated changes. An agent
//! that cannot respond (not installed, too slow, no such action) causes a warning.

use std::collections::{BTreeMap, BTreeSet};

use super::LoadedConf;
use super::finding::{ConfLocation, Finding, Severity};
use super::secrets::masking::{MASK, is_secret};
use super::services::{replicated, start_order};
use super::types::{Resource, Service};
use super::view;
use crate::agents::mapping::{self, MappedResource, Runner};
use crate::agents::metadata::{AgentSchema, check};
use crate::ids::{ResourceName, ServiceName};
use crate::rhel6_text::ocf_meaning;
use crate::sentence;
use crate::sentence::Sentence;

/// Maximum length of quoted agent output; the rejection is sent to every member.
const WORDS_MAX_CHARS: usize = 600;
/// Shorter values would match by chance.
const TELLING_VALUE_CHARS: usize = 3;

/// OCF exit codes for invalid parameters; other failures can have unrelated causes.
const REFUSALS: [i32; 2] = [2, 6];

/// A resource to be validated by its agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    pub service: ServiceName,
    pub resource: ResourceName,
    pub place: ConfLocation,
    pub provider: String,
    pub agent: String,
    /// Keyed by the agent's parameter names; values may contain secrets.
    pub parameters: BTreeMap<String, String>,
    /// Candidate paths for a guest's definition; see `mapping::definition_files`.
    pub definitions: Vec<String>,
    /// The service mounts or activates storage before this resource starts, so missing files may be on that storage.
    pub behind_storage: bool,
    /// For `<replicated>`: the number of copies and of primaries.
    pub copies: Option<(usize, usize)>,
}

/// The result of running the agent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ValidationOutcome {
    /// The agent exited. `output` can still contain secrets.
    Said { code: i32, output: String },
    /// The agent's metadata does not list `validate-all`.
    NotOffered,
    /// The command that installs it on this node, if it is known.
    NotInstalled { command: Option<String> },
    /// The agent provides no metadata, for this reason.
    NoMetadata(String),
    /// The agent was killed, or not run, for this reason.
    NoAnswer(String),
}

impl Question {
    /// `ocf:heartbeat:IPaddr2`.
    pub fn runner(&self) -> String {
        format!("ocf:{}:{}", self.provider, self.agent)
    }

    /// The parameters in the form that the schema check expects.
    pub fn given(&self) -> Vec<(String, String)> {
        self.parameters.iter().map(|(name, value)| (name.clone(), value.clone())).collect()
    }
}

/// The agent-run resources of `next` that are new or differ from `present`, in file order.
pub fn questions(next: &LoadedConf, present: Option<&LoadedConf>) -> Vec<Question> {
    let known = present.map(runs).unwrap_or_default();
    let changed = runs(next).into_iter().filter(|(key, question)| {
        known.get(key).is_none_or(|old| old.parameters != question.parameters || old.runner() != question.runner())
    });
    let mut changed: Vec<Question> = changed.map(|(_, question)| question).collect();
    changed.sort_by_key(|question| (question.place.line, question.place.column));
    changed
}

/// Keyed by service and resource; a resource that occurs several times in a tree is validated once.
fn runs(loaded: &LoadedConf) -> BTreeMap<(ServiceName, ResourceName), Question> {
    let Some(conf) = &loaded.conf else { return BTreeMap::new() };
    let reading = view::read_located(&loaded.document);
    let behind: BTreeMap<&ServiceName, BTreeSet<&ResourceName>> =
        conf.services.iter().map(|service| (&service.name, behind_storage(service))).collect();
    let mut found = BTreeMap::new();
    for located in reading.resources {
        let Ok(MappedResource { runner: Runner::Ocf { provider, agent }, parameters }) =
            mapping::map(&located.resource)
        else {
            continue;
        };
        let behind_storage =
            behind.get(&located.service).is_some_and(|resources| resources.contains(&located.resource.name));
        let place = loaded.document.place(located.element);
        let definitions = mapping::definition_files(&located.resource);
        let copies = conf.service(&located.service).filter(|_| located.resource.kind == replicated::ELEMENT);
        let copies = copies.map(|service| conf.count_replicas(service));
        let service = located.service;
        let resource = located.resource.name;
        let key = (service.clone(), resource.clone());
        let question =
            Question { service, resource, place, provider, agent, parameters, definitions, behind_storage, copies };
        found.entry(key).or_insert(question);
    }
    found
}

/// The systemd unit resources in a configuration, with their locations.
pub fn units(loaded: &LoadedConf) -> BTreeMap<String, ConfLocation> {
    let located = view::read_located(&loaded.document).resources.into_iter();
    let units = located.filter_map(|located| match mapping::map(&located.resource).ok()?.runner {
        Runner::Systemd { unit } => Some((unit, loaded.document.place(located.element))),
        _ => None,
    });
    units.collect()
}

/// The init script resources of a configuration and their locations, except those that may be on their service's
/// storage.
pub fn scripts(loaded: &LoadedConf) -> BTreeMap<String, ConfLocation> {
    let Some(conf) = &loaded.conf else { return BTreeMap::new() };
    let behind: BTreeSet<(&ServiceName, &ResourceName)> = conf
        .services
        .iter()
        .flat_map(|service| behind_storage(service).into_iter().map(|resource| (&service.name, resource)))
        .collect();
    let located = view::read_located(&loaded.document).resources.into_iter();
    let scripts = located.filter_map(|located| match mapping::map(&located.resource).ok()?.runner {
        Runner::Lsb { script } if !behind.contains(&(&located.service, &located.resource.name)) => {
            Some((script, loaded.document.place(located.element)))
        }
        _ => None,
    });
    scripts.collect()
}

/// The location of `<rm>`.
pub fn place_of_rm(loaded: &LoadedConf) -> Option<ConfLocation> {
    let document = &loaded.document;
    Some(document.place(document.child(document.root()?, "rm")?))
}

/// The resources that start after something is mounted or activated.
fn behind_storage(service: &Service) -> BTreeSet<&ResourceName> {
    let order = start_order::start_order(service).into_iter();
    order.skip_while(|resource| !is_storage(resource)).skip(1).map(|resource| &resource.name).collect()
}

fn is_storage(resource: &Resource) -> bool {
    matches!(
        mapping::map(resource),
        Ok(MappedResource { runner: Runner::Ocf { agent, .. }, .. })
            if ["Filesystem", "LVM", "LVM-activate", "ZFS", "zfs", "drbd", "Raid1", "mdraid", "iscsi", "AoEtarget"]
                .contains(&agent.as_str())
    )
}

/// The findings for one resource. `schema`: its agent's metadata, if available.
pub fn findings(question: &Question, schema: Option<&AgentSchema>, word: &ValidationOutcome) -> Vec<Finding> {
    let mut found = Vec::new();
    let resource = &question.resource;
    let service = &question.service;
    let agent = question.runner();
    let mut tell = |rule: &str, severity, text: Sentence, hint: Sentence| {
        found.push(Finding::new(rule, severity, question.place.clone(), text, hint));
    };
    if let Some(schema) = schema {
        match (question.copies.is_some(), schema.has_action("promote")) {
            (true, false) => tell(
                "agent-cannot-promote",
                Severity::Error,
                sentence!(
                    "the resource agent {agent} does not support promotion to primary, which {resource} of \
                     {service} requires",
                    agent,
                    resource,
                    service
                ),
                sentence!("configure this resource agent with an <ocf> element instead"),
            ),
            (false, true) if resource.as_str().starts_with("ocf:") => tell(
                "agent-not-promoted",
                Severity::Warning,
                sentence!(
                    "{agent} supports promotion to primary, but {resource} of {service} is not configured to be \
                     promoted",
                    agent,
                    resource,
                    service
                ),
                sentence!("if you want replication, use <replicated>; for a single server, no change is needed"),
            ),
            _ => {}
        }
        for complaint in check(schema, &question.given()) {
            let severity = if complaint.is_fault { Severity::Error } else { Severity::Warning };
            let text = sentence!(
                "{agent} cannot run {resource} of {service} with these settings: {complaint}",
                agent,
                resource,
                service,
                complaint = complaint.text
            );
            let text = if complaint.is_fault {
                text
            } else {
                sentence!("{resource} of {service}: {complaint}", resource, service, complaint = complaint.text)
            };
            tell("agent-parameter", severity, text, hint_for(&complaint.parameter, schema));
        }
    }
    match word {
        ValidationOutcome::Said { code: 0, .. } => {}
        ValidationOutcome::Said { code, output } => {
            let refused = REFUSALS.contains(code);
            let severity = if refused && !question.behind_storage { Severity::Error } else { Severity::Warning };
            let words = quoted(question, schema, output);
            let verb = if refused { "rejects" } else { "reports problems with" };
            let text = sentence!(
                "{agent} {verb} {resource} of {service} (validate-all returned {code}, {meaning}): {words}; {parameters}",
                agent,
                verb,
                resource,
                service,
                code,
                meaning = ocf_meaning(*code),
                words,
                parameters = concerned(question, schema, output)
            );
            let hint = match (refused, question.behind_storage) {
                (true, true) => {
                    sentence!(
                        "the resource agent may need files on the service's storage; validate the \
                             configuration again on the node where that storage is mounted"
                    )
                }
                (true, false) => {
                    sentence!(
                        "correct the parameter; if you are sure that its value is right, you can apply the \
                         configuration even though the resource agent rejects it"
                    )
                }
                (false, _) => sentence!("check that this node has everything the agent requires"),
            };
            tell("agent-refuses", severity, text, hint);
        }
        ValidationOutcome::NotOffered => tell(
            "agent-not-asked",
            Severity::Warning,
            sentence!(
                "{agent} does not support validate-all; {resource} of {service} was not validated",
                agent,
                resource,
                service
            ),
            sentence!("check that the service works when it starts for the first time"),
        ),
        ValidationOutcome::NotInstalled { command } => {
            let text = match command {
                Some(command) => {
                    sentence!(
                        "{resource} of {service} requires {agent}, which is not installed on this node: {command}",
                        resource,
                        service,
                        agent,
                        command
                    )
                }
                None => sentence!(
                    "{resource} of {service} requires {agent}, which is not installed on this node",
                    resource,
                    service,
                    agent
                ),
            };
            let hint = sentence!("install it on every node that can run {service}", service);
            tell("agent-not-installed", Severity::Warning, text, hint);
        }
        ValidationOutcome::NoMetadata(why) => tell(
            "agent-not-asked",
            Severity::Warning,
            sentence!(
                "{agent} returned no metadata ({why}); {resource} of {service} was not validated",
                agent,
                why,
                resource,
                service
            ),
            sentence!("check the agent on this node; you can still apply the configuration"),
        ),
        ValidationOutcome::NoAnswer(why) => tell(
            "agent-not-asked",
            Severity::Warning,
            sentence!("{agent} could not validate {resource} of {service}: {why}", agent, resource, service, why),
            sentence!("you can still apply the configuration; validate it again later"),
        ),
    }
    found
}

/// Whether a finding comes from an agent or a network probe rather than a built-in rule.
pub fn is_of_agent(finding: &Finding) -> bool {
    finding.rule.starts_with("agent-") || finding.rule == "address-in-use"
}

/// Whether only agents rejected a version; such a rejection can be overridden.
pub fn only_agents_refuse(findings: &[Finding]) -> bool {
    let mut errors = findings.iter().filter(|finding| finding.severity == Severity::Error).peekable();
    errors.peek().is_some() && errors.all(is_of_agent)
}

/// Overrides the agents by downgrading their errors to warnings.
pub fn overrule(findings: &mut [Finding]) {
    for finding in findings.iter_mut().filter(|finding| finding.severity == Severity::Error) {
        finding.severity = Severity::Warning;
        finding.hint = "applied despite the failed validation, as requested".into();
    }
}

fn hint_for(parameter: &str, schema: &AgentSchema) -> Sentence {
    let known = schema.parameter(parameter);
    let about = known.map(|known| crate::agents::metadata::in_language(&known.short, "en")).unwrap_or_default();
    if about.is_empty() {
        sentence!("see the documentation of {agent}", agent = schema.name)
    } else {
        sentence!("{parameter}: {about}", parameter, about)
    }
}

fn is_hidden(name: &str, schema: Option<&AgentSchema>) -> bool {
    is_secret(name) || schema.and_then(|schema| schema.parameter(name)).is_some_and(|known| known.secret)
}

/// The end of the agent's output, on one line, without secrets.
fn quoted(question: &Question, schema: Option<&AgentSchema>, output: &str) -> Sentence {
    let mut secrets: Vec<&str> = question
        .parameters
        .iter()
        .filter(|(name, value)| is_hidden(name, schema) && !value.is_empty())
        .map(|(_, value)| value.as_str())
        .collect();
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    let masked = secrets.iter().fold(output.to_owned(), |text, secret| text.replace(secret, MASK));
    let line = masked.split_whitespace().collect::<Vec<_>>().join(" ");
    let length = line.chars().count();
    let end: String = line.chars().skip(length.saturating_sub(WORDS_MAX_CHARS)).collect();
    if end.is_empty() { sentence!("no message") } else { sentence!("\"{message}\"", message = end) }
}

/// The parameters that the agent's output mentions by name or value; all parameters if it mentions none.
fn concerned(question: &Question, schema: Option<&AgentSchema>, output: &str) -> Sentence {
    let words: Vec<&str> = output.split(|c: char| !(c.is_alphanumeric() || c == '_')).collect();
    let named = |(name, value): &(&String, &String)| {
        words.contains(&name.as_str())
            || (value.chars().count() >= TELLING_VALUE_CHARS && output.contains(value.as_str()))
    };
    let shown = |(name, value): (&String, &String)| {
        // A value of several lines is a whole file.
        let value = if value.contains('\n') { "…" } else { value.as_str() };
        format!("{name}={}", if is_hidden(name, schema) { MASK } else { value })
    };
    let some: Vec<String> = question.parameters.iter().filter(named).map(shown).collect();
    if !some.is_empty() {
        return sentence!("affected parameters: {parameters}", parameters = some.join(", "));
    }
    let all: Vec<String> = question.parameters.iter().map(shown).collect();
    if all.is_empty() {
        sentence!("no parameters were set")
    } else {
        sentence!("parameters: {parameters}", parameters = all.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::agents::metadata::{AgentClass, parse};

    const CONF: &str = r#"<cluster name="c" config_version="1"><clusternodes><clusternode name="a" nodeid="1"/></clusternodes><rm>
<resources><ip address="10.0.0.9/24"/></resources>
<service name="web"><ip ref="10.0.0.9/24"/><apache name="w"/></service>
<service name="db"><fs name="d" device="/dev/x" mountpoint="/srv" fstype="ext4"/><mysql name="m" config_file="/srv/my.cnf"/>
<ocf name="o" type="Thing" provider="test" port="17" password="geheim"/><script name="s" file="/etc/init.d/s"/></service>
</rm></cluster>"#;

    fn asked(next: &str, present: Option<&str>) -> Vec<String> {
        let present = present.map(crate::conf::load);
        let list = questions(&crate::conf::load(next), present.as_ref());
        list.iter().map(|question| format!("{} {}", question.runner(), question.resource)).collect()
    }

    fn thing() -> Question {
        let all = questions(&crate::conf::load(CONF), None);
        all.into_iter().find(|question| question.agent == "Thing").unwrap()
    }

    fn schema() -> AgentSchema {
        let xml = "<resource-agent name=\"Thing\"><parameters><parameter name=\"port\" required=\"1\"><shortdesc lang=\"en\">Where \
                   it listens</shortdesc><content type=\"integer\"/></parameter><parameter name=\"password\"><content \
                   type=\"string\"/></parameter><parameter name=\"user\" required=\"1\"><content type=\"string\"/></parameter>\
                   </parameters><actions/></resource-agent>";
        parse(AgentClass::Resource, xml).unwrap()
    }

    #[test]
    fn agents_validate_only_new_or_changed_resources() {
        assert_eq!(
            asked(CONF, None),
            [
                "ocf:heartbeat:IPaddr2 ip:10.0.0.9/24",
                "ocf:heartbeat:apache apache:w",
                "ocf:heartbeat:Filesystem fs:d",
                "ocf:heartbeat:mysql mysql:m",
                "ocf:test:Thing ocf:o"
            ]
        );
        assert_eq!(asked(CONF, Some(CONF)), Vec::<String>::new());
        let next = CONF.replace("name=\"web\"", "name=\"web\" autostart=\"0\"").replace("17", "18");
        assert_eq!(asked(&next, Some(CONF)), ["ocf:test:Thing ocf:o"]);
        // The definition of a shared resource affects every use of it.
        let next = CONF.replace("<ip address=\"10.0.0.9/24\"", "<ip address=\"10.0.0.9/24\" prefer_interface=\"eth1\"");
        assert_eq!(asked(&next, Some(CONF)), ["ocf:heartbeat:IPaddr2 ip:10.0.0.9/24"]);
    }

    #[test]
    fn scripts_on_the_storage_of_their_service_are_not_looked_for_here() {
        let names = |text: &str| scripts(&crate::conf::load(text)).into_keys().collect::<Vec<_>>();
        assert_eq!(names(CONF), Vec::<String>::new(), "behind the file system of db");
        let other = CONF.replace("<apache name=\"w\"/>", "<script name=\"w\" file=\"/etc/init.d/w\"/>");
        assert_eq!(names(&other), ["/etc/init.d/w"]);
    }

    #[test]
    fn rejection_has_resource_parameter_and_agent_output_without_secrets() {
        let question = Question { behind_storage: false, ..thing() };
        let said = |code, output: &str| {
            let word = ValidationOutcome::Said { code, output: output.to_owned() };
            findings(&question, None, &word).pop().map(|finding| (finding.severity, String::from(finding.text)))
        };
        assert_eq!(said(0, ""), None);
        let (severity, text) = said(2, "ERROR: port 17 is taken,\n login with geheim failed").unwrap();
        assert_eq!(severity, Severity::Error);
        assert_eq!(
            text,
            "ocf:test:Thing rejects ocf:o of service:db (validate-all returned 2, invalid argument(s)): \"ERROR: port 17 is \
             taken, login with (secret) failed\"; affected parameters: password=(secret), port=17"
        );
        let (severity, text) = said(6, "").unwrap();
        assert_eq!(severity, Severity::Error);
        assert!(text.ends_with("no message; parameters: password=(secret), port=17"), "{text}");
        // Not installed, permission denied or broken: these codes do not concern the parameters.
        for code in [1, 3, 4, 5, 255] {
            assert_eq!(said(code, "no such program").unwrap().0, Severity::Warning, "{code}");
        }
        // The missing file may be on a file system that is mounted on another node.
        let word = ValidationOutcome::Said { code: 2, output: "no such file".into() };
        assert_eq!(findings(&thing(), None, &word)[0].severity, Severity::Warning);
        for word in [
            ValidationOutcome::NotOffered,
            ValidationOutcome::NotInstalled { command: None },
            ValidationOutcome::NoMetadata("x".into()),
            ValidationOutcome::NoAnswer("x".into()),
        ] {
            assert_eq!(findings(&question, None, &word)[0].severity, Severity::Warning, "{word:?}");
        }
    }

    #[test]
    fn schema_errors_are_reported_and_can_be_overridden() {
        let mut question = thing();
        question.parameters.insert("port".into(), "x".into());
        question.parameters.insert("colour".into(), "red".into());
        let mut found =
            findings(&question, Some(&schema()), &ValidationOutcome::Said { code: 0, output: String::new() });
        let lines: Vec<String> =
            found.iter().map(|finding| format!("{:?} {}", finding.severity, finding.text)).collect();
        assert_eq!(
            lines,
            [
                "Error ocf:test:Thing cannot run ocf:o of service:db with these settings: port=\"x\" is \
                    not valid: enter a whole number",
                "Error ocf:test:Thing cannot run ocf:o of service:db with these settings: user is required",
                "Warning ocf:o of service:db: Thing does not know the parameter colour",
            ]
        );
        assert_eq!(found[0].hint, "port: Where it listens");
        overrule(&mut found);
        assert!(found.iter().all(|finding| finding.severity == Severity::Warning));
    }
}
