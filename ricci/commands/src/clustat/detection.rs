//! `clustat --detection`: how soon a failed node is noticed, and which token timeout the record of this node allows.
//! Only the next node in the ring sees the whole pause of a node: the others receive retransmissions of the token.

use model::conf::load_view;
use model::conf::types::Conf;
use model::control_socket::{Reply, SocketRequest};
use model::detection::delays::BUCKETS;
use model::detection::pauses::{Detection, Pauses};
use model::ids::NodeName;
use node::conf::store::{self, Paths};

use super::LIMIT;
use crate::cluster::client::ask_once;
use crate::terminal::console::{complain, print};

const EXIT_UNKNOWN: u8 = 255;

/// Returns the exit code: 1 if the token timeout is too short.
pub(super) fn show(json: bool) -> u8 {
    match read().and_then(|detection| Ok((render(&detection, json)?, detection.too_short))) {
        Ok((text, too_short)) => {
            print(&format!("{text}\n"));
            u8::from(too_short)
        }
        Err(text) => {
            complain(&format!("clustat: {text}"));
            EXIT_UNKNOWN
        }
    }
}

fn render(detection: &Detection, json: bool) -> Result<String, String> {
    if json {
        return serde_json::to_string_pretty(detection).map_err(|error| format!("cannot create JSON output: {error}"));
    }
    let mut lines: Vec<String> = detection.explanation.iter().map(ToString::to_string).collect();
    if let Some(delays) = detection.delays {
        lines.extend([String::new(), row("Samples", BUCKETS)]);
        lines.extend(delays.rows().map(|(source, histogram)| row(&source.to_string(), histogram.0)));
    }
    Ok(lines.join("\n"))
}

fn row(name: &str, cells: [impl std::fmt::Display; BUCKETS.len()]) -> String {
    format!("{name:<29}{}", cells.map(|cell| format!("{cell:>10}")).concat())
}

fn read() -> Result<Detection, String> {
    let ask = |ask| ask_once(&ask, LIMIT / 2).map_err(|error| model::chain(&error));
    let (text, local) = match (ask(SocketRequest::Conf)?, ask(SocketRequest::Status)?) {
        (Reply::Conf { text, .. }, Reply::Status { status }) => (text, status.local),
        (Reply::PermissionDenied, _) => return Err("Permission denied; run this command as root".into()),
        _ => return Err(crate::cluster::wait_reasons::or("this node has no configuration yet".into())),
    };
    let conf = load_view(&text).ok_or("cluster.conf is invalid")?;
    let node = conf.nodes.iter().find(|node| node.id == local).ok_or("this node is not in cluster.conf")?;
    let record = store::read_pauses(&Paths::default().pauses);
    Ok(of_one_record(&conf, &node.name, record.as_ref()))
}

fn of_one_record(conf: &Conf, node: &NodeName, record: Option<&Pauses>) -> Detection {
    let mut detection = Detection::new(conf, &[(node.clone(), record)]);
    if conf.nodes.len() > 1 && detection.advised_token_ms.is_some() {
        let caveat =
            "That holds for the record of this node. Run the command on every node, and use the longest timeout.";
        detection.explanation.push(caveat.into());
    }
    detection
}

#[cfg(test)]
mod tests {
    use super::*;
    use model::detection::pauses::Day;

    #[test]
    fn advice_from_one_record_points_to_the_other_nodes() {
        let nodes = (1..=3).map(|id| format!("<clusternode name='n{id}' nodeid='{id}'/>")).collect::<Vec<_>>().concat();
        let text = format!("<cluster name='c' config_version='1'><clusternodes>{nodes}</clusternodes></cluster>");
        let conf = load_view(&text).unwrap();
        let said = |minutes| {
            let record = Pauses { days: vec![Day { day: 1, minutes, longest_ms: 150 }], ..Pauses::default() };
            render(&of_one_record(&conf, &"n1".into(), Some(&record)), false).unwrap()
        };
        let (early, later) = (said(5), said(2000));
        assert!(!early.contains("every node"), "{early}");
        assert!(later.contains("1.5 s is safe") && later.ends_with("use the longest timeout."), "{later}");
    }
}
