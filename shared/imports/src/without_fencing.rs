//! Offers `require_fencing="0"` for each imported service that qualifies, and applies the answers. Independent of the
//! format. Without an answer, nothing changes. Like those of a template, such services get a client check and the
//! gateway as a connectivity target.

use std::collections::BTreeMap;

use model::conf::cluster::gateway;
use model::conf::edit::{ResourceSpec, ServiceSpec, apply_all};
use model::conf::services::client_checks::{self, main_check, serving, suggested_kind};
use model::conf::services::without_fencing::REQUIRE_FENCING;
use model::conf::types::{Conf, Service};
use model::conf::{Document, Edit, new_document, view};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;

use crate::answers::{GATEWAY, NO_GATEWAY, WITHOUT_FENCING};
use crate::report::{Control, Question, SourceLocation, short};
use crate::specs::changes;
use crate::{Answers, File, Report};

/// The services that an import has given `require_fencing="0"`.
#[derive(Debug, Default)]
pub(crate) struct Choice {
    pub(crate) edits: Vec<Edit>,
    /// The configuration with these edits; `None` if there are none.
    pub(crate) conf: Option<Conf>,
}

fn key_of(service: &ServiceName) -> String {
    format!("{WITHOUT_FENCING}-{}", service.bare())
}

/// Sets `skips_fencing` for as many of the wanted services as possible. Returns why the others need fencing.
fn skip_fencing(conf: &mut Conf, is_wanted: impl Fn(&ServiceName) -> bool) -> BTreeMap<ServiceName, Sentence> {
    for service in &mut conf.services {
        service.skips_fencing = !service.copies && is_wanted(&service.name);
    }
    let mut refused = BTreeMap::new();
    // A service that needs fencing takes those with it that are tied to it. Each round removes at least one.
    loop {
        let reasons = conf.services_without_fencing().filter_map(|service| {
            let why = conf.why_fencing_is_required(service).or_else(|| follows_fenced_service(conf, service))?;
            Some((service.name.clone(), why))
        });
        let reasons = Vec::from_iter(reasons);
        if reasons.is_empty() {
            return refused;
        }
        refused.extend(reasons);
        for service in &mut conf.services {
            service.skips_fencing &= !refused.contains_key(&service.name);
        }
    }
}

/// An optional order is how some sites tie a server to its disk. cluster.conf allows that, but the import must not
/// call it free of shared data.
fn follows_fenced_service(conf: &Conf, service: &Service) -> Option<Sentence> {
    let mut earlier = service.rules.after.iter().filter_map(|name| conf.service(name));
    let other = earlier.find(|other| !other.copies && !other.skips_fencing)?;
    Some(sentence!("it is linked by a rule to {other}, and that service needs fencing", other = other.name))
}

/// Whether the answer `without-fencing=yes` would let the cluster do without fence methods.
pub fn could_do_without_fencing(conf: &Conf) -> bool {
    let mut conf = conf.clone();
    skip_fencing(&mut conf, |_| true);
    !conf.needs_fencing() && !conf.has_fence_methods()
}

fn read(nodes: &[NodeName], edits: &[Edit]) -> Option<(Conf, Document)> {
    let mut document = new_document("import", nodes).ok()?;
    apply_all(&mut document, edits).ok()?;
    Some((view::read(&document).0?, document))
}

/// Asks if a node has no fence method. `edits`: the rest of the import.
pub(crate) fn offer(
    nodes: &[NodeName],
    edits: &[Edit],
    answers: &Answers,
    place: SourceLocation,
    report: &mut Report,
) -> Choice {
    let is_answered = answers.0.keys().any(|key| Answers::waives_fencing(key) && answers.text(key).is_some());
    let fenced = edits.iter().filter(|edit| matches!(edit, Edit::SetFenceMethods { .. })).count();
    if nodes.len() < 2 || (fenced >= nodes.len() && !is_answered) {
        return Choice::default();
    }
    let Some((mut conf, document)) = read(nodes, edits) else { return Choice::default() };
    skip_fencing(&mut conf, |_| true);
    let qualified = Vec::from_iter(conf.services_without_fencing().map(|service| service.name.clone()));
    if !qualified.is_empty() {
        report.questions.push(question(&qualified, answers, place));
    }
    let wanted = wanted(&conf, answers, place, report);
    for (service, why) in skip_fencing(&mut conf, |name| wanted.contains(name)) {
        let text = sentence!("{service} needs fencing: {why}", service = short(service.bare()), why);
        report.warning(place, "fencing-required", text, "the service fails over only if its node can be fenced");
    }
    let edit = |service: &Service| {
        let check = client_check(&conf, service, place, report);
        let spec = ServiceSpec::read(&document, &service.name).zip(check);
        let resources = spec.map(|(spec, check)| [spec.resources, vec![check]].concat());
        Edit::SetService { name: service.name.clone(), attributes: changes([(REQUIRE_FENCING, "0")]), resources }
    };
    let mut edits = Vec::from_iter(conf.services_without_fencing().map(edit));
    if edits.is_empty() {
        return Choice::default();
    }
    edits.extend(ask_for_gateway(&conf, answers, place, report));
    if conf.is_set_up_without_fencing() {
        report.set_default("fencing", "no fence method; no service waits for fencing");
    }
    Choice { edits, conf: Some(conf) }
}

/// The check that fits the first known server of the service. The report says if there is none.
fn client_check(conf: &Conf, service: &Service, place: SourceLocation, report: &mut Report) -> Option<ResourceSpec> {
    if !service.checks.is_empty() {
        return None;
    }
    let known = serving(conf, service).find_map(|server| {
        let kind = suggested_kind(&server.tree)?;
        Some((kind, client_checks::defaults(kind, &server.tree).1?))
    });
    let default = match known {
        Some((kind, port)) => sentence!("a client check of the type {kind} on port {port}", kind = kind.name(), port),
        None => sentence!("no client check, because the files do not show the server's protocol and port"),
    };
    let text = sentence!(
        "Which request shows that {service} serves its clients? Without a client check, the service stays on a node \
         that hangs.",
        service = short(service.name.bare())
    );
    let text = text.into();
    let default = default.into();
    report.questions.push(Question { unit: None, rule: "client-check", place, text, default, controls: Vec::new() });
    known.map(|(kind, port)| main_check(kind, Some(port)))
}

/// The files do not show the gateway. A take-over finds it on the nodes.
fn ask_for_gateway(conf: &Conf, answers: &Answers, place: SourceLocation, report: &mut Report) -> Vec<Edit> {
    if !gateway::is_missing(conf) {
        return Vec::new();
    }
    let text = sentence!(
        "Which gateway should the nodes ping to test their own network? It must be in the network of the floating IP \
         addresses, and answer pings from every node."
    );
    let default = match gateway::is_proposed(conf) && place.file != File::HaCf {
        true => sentence!("none in the imported file; ccs --take-over adds the default gateway of the nodes"),
        false => sentence!("no gateway"),
    };
    let controls = vec![Control { key: GATEWAY.to_owned(), label: "Gateway to check".into(), is_switch: false }];
    let text = text.into();
    let default = default.into();
    report.questions.push(Question { unit: None, rule: GATEWAY, place, text, default, controls });
    let Some(answer) = answers.text(GATEWAY).filter(|answer| !answer.eq_ignore_ascii_case(NO_GATEWAY)) else {
        return Vec::new();
    };
    let Ok(address) = answer.parse() else {
        let text = sentence!("{address} is not an IP address", address = short(answer));
        report.warning(place, "answer-unused", text, "the default applies");
        return Vec::new();
    };
    gateway::edits(conf, address)
}

/// The answer for one service wins over that for all.
fn wanted(conf: &Conf, answers: &Answers, place: SourceLocation, report: &mut Report) -> Vec<ServiceName> {
    let mut wanted = Vec::new();
    for service in conf.services.iter().filter(|service| !service.copies) {
        let key = key_of(&service.name);
        let has_own_answer = answers.text(&key).is_some();
        if !answers.is_yes(if has_own_answer { &key } else { WITHOUT_FENCING }) {
            continue;
        }
        // A part that is not translated can be a shared disk.
        if service.skips_fencing && !service.autostart && !has_own_answer {
            let text = sentence!(
                "{service} still requires fencing, because it does not start automatically and may be incomplete",
                service = short(service.name.bare())
            );
            let hint = sentence!("if the service has no shared data, answer the import question {key} with yes", key);
            report.warning(place, "fencing-required", text, hint);
        } else {
            wanted.push(service.name.clone());
        }
    }
    wanted
}

fn question(qualified: &[ServiceName], answers: &Answers, place: SourceLocation) -> Question {
    let services = short(&Vec::from_iter(qualified.iter().map(ServiceName::bare)).join(", "));
    let all = Control { key: WITHOUT_FENCING.to_owned(), label: "Yes, without fencing".into(), is_switch: true };
    let own = |name: &ServiceName| Control {
        key: key_of(name),
        label: sentence!("Yes, for {service}", service = name.bare()).into(),
        is_switch: true,
    };
    let own = qualified.iter().map(own).filter(|own| qualified.len() > 1 || answers.text(&own.key).is_some());
    let text = sentence!(
        "Should {services} be allowed to fail over without fencing? The imported files show no shared data, \
             but while the nodes cannot reach each other, the same server program and its jobs can run on both \
             nodes, each with its own local data.",
        services
    );
    Question {
        unit: None,
        rule: WITHOUT_FENCING,
        place,
        text: text.into(),
        default: "no, a service fails over only after its node is fenced".into(),
        controls: std::iter::once(all).chain(own).collect(),
    }
}
