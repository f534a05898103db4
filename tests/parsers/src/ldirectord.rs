//! `ldirectord.cf`.

use model::conf::services::ldirectord::{Change, change, parse, repair};

pub(crate) fn samples() -> Vec<String> {
    let plain = "virtual=192.0.2.80:80\n\treal=192.0.2.11:80 gate 5 \"/ok\", \"OK\"\n    #real=192.0.2.12:80 gate\nvirtual6=[fd00::1]:53\n";
    crate::files("shared/model/tests/fixtures/heartbeat/directors", "ldirectord.cf")
        .into_iter()
        .chain([plain.to_owned()])
        .collect()
}

pub(crate) fn check(text: &str) {
    let director = parse(text);
    let repaired = repair(text);
    assert_eq!(repair(&repaired), repaired, "repaired twice");
    let again = parse(&repaired);
    assert!(again.faults.iter().all(|fault| !fault.problem.is_repaired()), "not repaired:\n{repaired}");
    assert_eq!(again.services.len(), director.services.len());
    let Some(server) = director.services.iter().flat_map(|service| &service.servers).next() else { return };
    let drained = change(text, server.line, Change::Weight(0)).expect("a server has a weight");
    let servers = |text: &str| parse(text).services.into_iter().flat_map(|service| service.servers).collect::<Vec<_>>();
    let (before, after) = (servers(text), servers(&drained));
    assert_eq!(after[0].weight, 0, "{drained}");
    assert_eq!(after[1..], before[1..]);
}

pub(crate) fn large(parts: usize) -> String {
    (0..parts).map(|part| format!("virtual=a{part}:80\n    real=b{part}:80 masq {part}\n\n")).collect()
}
