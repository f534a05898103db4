//! The console's wording of texts from the nodes. Logs, commands and the API keep the words of RHEL 6 and the exit
//! codes of agents; pages name services as people do, and say what a code means.

use std::borrow::Cow;
use std::net::SocketAddr;

use model::sentence;
use model::sentence::{Sentence, Text, Value};

/// A finished text in the console's words.
pub(super) fn reworded(text: &str) -> Cow<'_, str> {
    let text = with_bare_names(text);
    // The result of a request arrives as text: `start on fs "data" returned 5 (program not installed)`.
    let without_code = text.split_once("\" returned ").and_then(|(failed, rest)| {
        let (code, meaning) = rest.split_once(" (")?;
        code.parse::<i32>().ok().map(|_| format!("{failed}\" failed ({meaning}"))
    });
    without_code.map_or(text, Cow::Owned)
}

/// `web is running` for `Service service:web is running`. It works on finished text, because members of earlier
/// releases send no sentences. A name in quotes is part of a file and stays as it is.
fn with_bare_names(text: &str) -> Cow<'_, str> {
    const PREFIX: &str = "service:";
    if !text.contains(PREFIX) {
        return text.into();
    }
    let mut plain = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once(PREFIX) {
        plain.push_str(before);
        rest = after;
        let begins_word = plain.chars().next_back().is_none_or(|last| matches!(last, ' ' | '(') || !last.is_ascii());
        if !begins_word || !after.starts_with(|first: char| first.is_alphanumeric() || first == '_') {
            plain.push_str(PREFIX);
        } else if ends_with_label(&plain) {
            plain.truncate(plain.len() - "service ".len());
        }
    }
    plain.push_str(rest);
    plain.into()
}

/// Whether the last word is a `service` that only labels the name after it. After an article, the sentence needs it.
fn ends_with_label(text: &str) -> bool {
    let mut words = text.rsplit(' ');
    let is_article = |word: &str| ["the", "a", "another"].iter().any(|article| word.eq_ignore_ascii_case(article));
    words.next() == Some("")
        && matches!(words.next(), Some("service" | "Service"))
        && !words.next().is_some_and(is_article)
}

/// A cause that rgmanager has worded itself. It arrives as a line of the agent's output; other lines stay as they are.
fn own_cause(line: &str) -> Option<Sentence> {
    let of_port = || {
        let (port, program) = line.strip_prefix("port ")?.split_once(" is in use by ")?;
        Some(sentence!("port {port} is in use by {program}", port, program))
    };
    let of_link = || {
        let named = line.strip_prefix("the link ")?.strip_suffix(" is down (monitor_link)")?;
        let (link, address) = named.split_once(" with the address ")?;
        Some(sentence!("the link {link} with the address {address} is down (monitor_link)", link, address))
    };
    let of_client_check = || {
        let (target, rest) = line.split_once(" from ").filter(|(target, _)| target.parse::<SocketAddr>().is_ok())?;
        let (node, fault) = rest.split_once(": ")?;
        let seconds = fault.strip_prefix("no answer within ").and_then(|rest| rest.strip_suffix(" s"));
        let silence = seconds.map(|seconds| Text::from(sentence!("no answer within {seconds} s", seconds)));
        Some(sentence!("{target} from {node}: {fault}", target, node, fault = silence.unwrap_or_else(|| fault.into())))
    };
    of_port().or_else(of_link).or_else(of_client_check)
}

/// Who has started something, and with which program. Nodes keep that as English text.
pub(super) fn of_origin(origin: &str) -> Option<Sentence> {
    let of_ccs =
        || origin.split_once(" with ccs on ").map(|(user, host)| sentence!("{user} with ccs on {host}", user, host));
    origin.strip_suffix(" via luci").map(|user| sentence!("{user} via luci", user)).or_else(of_ccs)
}

/// The sentence without the exit codes of agents, and with rgmanager's causes as clauses; `None` if it has neither.
pub(super) fn without_codes(sentence: &Sentence) -> Option<Sentence> {
    let value = |name: &str| sentence.args.get(name);
    match sentence.id.as_ref() {
        // The nodes also report the first quorum of a new cluster in these words.
        "Quorum Regained" => Some(sentence!("The cluster has quorum")),
        "{operation} on {kind} \"{name}\" returned {code} ({meaning})" => {
            let name = value("name")?;
            let operation = value("operation")?;
            let meaning = value("meaning")?;
            // "generic error" tells the reader nothing.
            if matches!(value("code")?, Value::Text(code) if code == "1") {
                return Some(sentence!("{name}: {operation} failed", name, operation));
            }
            Some(sentence!("{name}: {operation} failed ({meaning})", name, operation, meaning))
        }
        "{agent} {verb} {resource} of {service} (validate-all returned {code}, {meaning}): {words}; {parameters}" => {
            let agent = value("agent")?;
            let verb = value("verb")?;
            let resource = value("resource")?;
            let words = value("words")?;
            let parameters = value("parameters")?;
            Some(sentence!(
                "{agent} {verb} {resource}: {words}; {parameters}",
                agent,
                verb,
                resource,
                words,
                parameters
            ))
        }
        _ => {
            let mut changed = None;
            for (name, part) in &sentence.args {
                let reworded = match part {
                    Value::Sentence(part) => without_codes(part),
                    Value::Text(line) if name == "cause" || name == "output" => own_cause(line),
                    Value::Text(origin) if name == "origin" => of_origin(origin),
                    Value::Text(_) => None,
                };
                if let Some(part) = reworded {
                    changed.get_or_insert_with(|| sentence.clone()).args.insert(name.clone(), Value::Sentence(part));
                }
            }
            changed
        }
    }
}

/// The text of a finding for pages that do not show cluster.conf, where a line number means nothing.
pub fn without_lines(text: &Text) -> Text {
    let plain = |sentence: &Sentence| {
        let value = |name: &str| sentence.args.get(name);
        Some(match sentence.id.as_ref() {
            "{what} {name} is already defined in line {line}" => {
                sentence!("{what} {name} is defined twice", what = value("what")?, name = value("name")?)
            }
            "{kind} {name} is already defined in line {line}" => {
                sentence!("{what} {name} is defined twice", what = value("kind")?, name = value("name")?)
            }
            "{kind} {name} is defined inside a service (line {line}), not in <resources>" => {
                let kind = value("kind")?;
                let name = value("name")?;
                sentence!("{kind} {name} belongs to one service and is not shared", kind, name)
            }
            "{attribute}=\"{value}\" is also used in line {line}" => {
                let attribute = value("attribute")?;
                let value = value("value")?;
                sentence!("another resource also has {attribute}=\"{value}\"", attribute, value)
            }
            "address {address} already belongs to another machine (line {line})" => {
                sentence!("address {address} already belongs to another machine", address = value("address")?)
            }
            _ => return None,
        })
    };
    text.sentence().and_then(plain).map_or_else(|| text.clone(), Text::from)
}

#[cfg(test)]
mod tests {
    use model::ids::Time;
    use model::status::Failure;

    use super::*;
    use crate::language::plain_told;

    #[test]
    fn services_lose_their_prefix_outside_of_quotes_and_other_words() {
        for (text, shown) in [
            ("Service service:web is now running on node1", "web is now running on node1"),
            ("Starting service service:web on node1", "Starting web on node1"),
            ("relocate web: Service service:web is stopped", "relocate web: web is stopped"),
            ("The service service:shop already uses it", "The service shop already uses it"),
            ("service:a, service:b (service:c)", "a, b (c)"),
            ("服务 service:web 已停止：service:db", "服务 web 已停止：db"),
            ("add needs=\"service:web\"", "add needs=\"service:web\""),
            ("nginx.service:failed; the service: none", "nginx.service:failed; the service: none"),
            ("vm:guest is stopped", "vm:guest is stopped"),
        ] {
            assert_eq!(with_bare_names(text), shown);
        }
    }

    #[test]
    fn failure_is_shown_by_its_meaning_at_any_depth() {
        let failure = Failure {
            at: Time(0),
            node: "node1".into(),
            resource: "fs:data".into(),
            operation: "start".into(),
            code: Some(5),
            output: String::new(),
        };
        let failure = failure.sentence();
        let text = Text::from(sentence!("Service {service} is failed: {failure}", service = "service:web", failure));
        assert!(text.contains("returned 5"), "{text}");
        assert_eq!(plain_told(&text), "web is failed: data: start failed (program not installed)");
        assert_eq!(plain_told(text.as_str()), "web is failed: start on fs \"data\" failed (program not installed)");
    }

    #[test]
    fn causes_of_rgmanager_are_translated_and_lines_of_a_log_are_not() {
        use crate::language::{Language, Translatable as _};
        for (cause, chinese) in [
            ("port 80 is in use by apache2", "端口 80 已被 apache2 占用"),
            (
                "the link eth0 with the address 10.0.0.6 is down (monitor_link)",
                "地址 10.0.0.6 所在的链路 eth0 已断开（monitor_link）",
            ),
            ("10.0.0.6:80 from node1: connection refused", "从 node1 访问 10.0.0.6:80：连接被拒绝"),
            ("10.0.0.6:80 from node1: no answer within 5 s", "从 node1 访问 10.0.0.6:80：5 秒内无响应"),
            ("cannot read from disk: timeout", "cannot read from disk: timeout"),
        ] {
            let failure = sentence!("client check {name} failed", name = "http");
            let text = Text::from(sentence!("{failure}: {cause}", failure, cause));
            assert_eq!(text.translated(Language::Simplified), Some(format!("客户端检查 http 失败：{chinese}")));
            assert_eq!(plain_told(&text), text.as_str());
        }
    }

    #[test]
    fn origins_are_translated_and_a_first_quorum_is_not_regained() {
        use crate::language::{Language, Translatable as _};
        let text = Text::from(sentence!("{title}, started by {origin}", title = "x", origin = "root with ccs on desk"));
        assert!(text.translated(Language::Simplified).unwrap().contains("root（通过 desk 上的 ccs）"));
        assert_eq!(plain_told(&Text::from(sentence!("Quorum Regained"))), "The cluster has quorum");
    }

    #[test]
    fn findings_of_forms_cite_no_line() {
        let conf = "<cluster name='c' config_version='1'>
            <clusternodes><clusternode name='10.0.0.1' nodeid='1'/></clusternodes>
            <fencedevices><fencedevice name='a' agent='fence_apc'/><fencedevice name='a' agent='fence_apc'/></fencedevices>
            <rm><service name='one'><ip address='10.0.0.1'/><script name='s' file='/a'/></service>
            <service name='two'><script name='s' file='/a'/><ip ref='10.0.0.1'/></service></rm></cluster>";
        let findings = model::conf::load(conf).findings;
        let citing: Vec<&Text> = findings.iter().map(|it| &it.text).filter(|text| text.contains("line ")).collect();
        assert!(citing.len() >= 4, "{findings:#?}");
        for text in citing {
            assert!(!without_lines(text).contains("line "), "{text}");
        }
    }
}
