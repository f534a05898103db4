//! Converts `ldirectord::FILE` in `haresources` to an `lvs` resource that embeds the file, if it was provided.

use std::collections::{BTreeMap, BTreeSet};

use super::haresources::Resource;
use super::scripts::spec;
use crate::File;
use crate::report::{Outcome, Report, SourceLocation, short};
use crate::source::{BYTES_MAX, report_undecoded, with_plain_characters};
use model::conf::Severity;
use model::conf::edit::ResourceSpec;
use model::conf::services::ldirectord::{Director, Fault, Problem, Setting, parse, repair};

/// Without an argument, ldirectord reads this file.
const DEFAULT_FILE: &str = "ldirectord.cf";

/// Settings whose values are secret.
const SECRETS: [&str; 3] = ["login", "passwd", "secret"];

/// Settings whose values the resource replaces.
const REPLACED: [&str; 2] = ["autoreload", "supervised"];

/// The text of the file that the resource names, if it was given.
pub(super) fn file_of<'t>(resource: &Resource, files: &'t BTreeMap<String, String>) -> Option<&'t str> {
    let path = resource.arguments.first().map_or(DEFAULT_FILE, String::as_str);
    let name = path.rsplit('/').next().unwrap_or(path);
    let text = files.get(name).filter(|text| resource.script == "ldirectord" && text.len() <= BYTES_MAX)?;
    Some(text)
}

/// The file becomes an attribute in cluster.conf, and XML cannot hold control characters.
fn without_control_characters(text: &str, report: &mut Report) -> String {
    let is_control = |letter: char| letter.is_control() && !matches!(letter, '\n' | '\t');
    for (number, _) in (1..).zip(text.lines()).filter(|(_, line)| line.contains(is_control)) {
        let text = "the line contains a control character, which is left out";
        report.warning(File::Ldirectord.line(number), "encoding", text, "check that the line is still correct");
    }
    text.replace(is_control, "")
}

/// The resource that runs the file.
pub(super) fn translate(text: &str, place: SourceLocation, report: &mut Report) -> ResourceSpec {
    report_undecoded(text, File::Ldirectord, report);
    let text = &comment_out_unknown(&without_control_characters(&with_plain_characters(text), report), report);
    let director = parse(text);
    report_lines(&director, report);
    report_faults(&director, report);
    if director.services.is_empty() {
        let text = "ldirectord.cf defines no virtual service, so the load balancer does nothing";
        report.warning(
            File::Ldirectord.whole(),
            "services-missing",
            text,
            "check that the file is from a node of the cluster",
        );
    }
    if director.setting("quiescent").is_none() {
        let question = "Should existing connections to a real server (a back end of the load balancer) stay open \
            after that server fails a health check?";
        let default = "no: ldirectord removes the server at once, unless the file contains quiescent=yes";
        report.ask(File::Ldirectord.whole(), "quiescent", question, default);
    }
    let settings = director.services.iter().flat_map(|service| &service.settings);
    if let Some(setting) = settings.into_iter().find(|setting| matches!(setting.name.as_str(), "passwd" | "secret")) {
        let question = "Should everyone who can view the cluster be able to read the passwords in ldirectord.cf?";
        let default = "yes, ldirectord.cf is stored in cluster.conf, including its passwords; to avoid this, use \
                 checktype = external and keep the passwords in the script";
        report.ask(File::Ldirectord.line(setting.line), "ldirectord-password", question, default);
    }
    let question = "ldirectord: is the package ldirectord installed on every node?";
    report.ask(place, "resource", question, "the service starts only on nodes where ldirectord is installed");
    let config = repair(text);
    spec("lvs", [("config", config.as_str())].into_iter())
}

/// ldirectord does not start with an unknown setting or value, so such lines become comments. Line numbers do not
/// change.
fn comment_out_unknown(text: &str, report: &mut Report) -> String {
    let mut unknown = BTreeSet::new();
    for Fault { line, problem } in parse(text).faults {
        let (Problem::Unknown { name } | Problem::UnknownValue { name, .. }) = &problem else { continue };
        let place = File::Ldirectord.line(line);
        let hint = "kept as a comment, because ldirectord does not start with this line; check its spelling";
        report.warning(place, problem.rule(), problem.text(), hint);
        // The value of an unknown setting can be a password.
        report.fate(place, &format!("{} = …", short(name)), Outcome::Dropped, hint);
        unknown.insert(line);
    }
    let lines = (1..).zip(text.split_inclusive('\n')).map(|(number, line)| {
        let (indent, setting) = line.split_at(line.len() - line.trim_start().len());
        if unknown.contains(&number) { format!("{indent}# {setting}") } else { line.to_owned() }
    });
    lines.collect()
}

/// The text is embedded in cluster.conf, so nearly every setting is preserved.
fn report_lines(director: &Director, report: &mut Report) {
    let mut fate = |line: u32, text: String, (outcome, reason): (Outcome, &str)| {
        report.fate(File::Ldirectord.line(line), &text, outcome, reason);
    };
    let show = |setting: &Setting| {
        let value = if SECRETS.contains(&setting.name.as_str()) { "…" } else { &setting.value };
        format!("{} = {value}", setting.name)
    };
    for setting in &director.settings {
        let is_replaced = REPLACED.contains(&setting.name.as_str());
        let reason = if is_replaced {
            "the cluster overrides this setting when it starts ldirectord"
        } else {
            "load balancer setting"
        };
        fate(setting.line, show(setting), (if is_replaced { Outcome::Dropped } else { Outcome::Used }, reason));
    }
    for service in &director.services {
        fate(service.line, format!("virtual = {}", service.address), (Outcome::Used, "virtual service"));
        for setting in &service.settings {
            fate(setting.line, show(setting), (Outcome::Used, "virtual service setting"));
        }
        for server in service.servers.iter().filter(|server| !server.is_out) {
            let text = format!("real = {} {} {} {}", server.address, server.method, server.weight, server.options);
            fate(server.line, text, (Outcome::Used, "real server"));
        }
    }
}

fn report_faults(director: &Director, report: &mut Report) {
    for Fault { line, problem } in &director.faults {
        let place = File::Ldirectord.line(*line);
        match problem.severity() {
            _ if problem.is_repaired() => report.warning(place, problem.rule(), problem.text(), "corrected"),
            Severity::Error => report.error(place, problem.rule(), problem.text(), problem.hint()),
            _ => report.warning(place, problem.rule(), problem.text(), problem.hint()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unknown_settings_and_values_become_comments() {
        let file =
            "novelty=1\nvirtual=192.0.2.80:22\n    service=ssh\n\tpassword=geheim\n    real=192.0.2.11:22 gate\n";
        let mut report = Report::default();
        let config = &translate(file, File::Haresources.line(1), &mut report).attributes["config"];
        let expected = "# novelty=1\nvirtual=192.0.2.80:22\n    # service=ssh\n\t# password=geheim\n    \
            real=192.0.2.11:22 gate\n";
        assert_eq!(config, expected);
        assert_eq!(parse(config).faults, []);
        let dropped = report.lines.iter().filter(|line| line.outcome == Outcome::Dropped);
        assert_eq!(dropped.map(|line| line.place.line).collect::<Vec<_>>(), [1, 3, 4]);
        assert!(!report.has_errors() && !format!("{report:?}").contains("geheim"), "{report:?}");
    }
}
