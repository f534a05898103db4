//! Entries of the journal, the secrets in them, the times that select them, and the usage tables of the kernel.

use management::formats::masking::Mask;
use management::formats::period::{Clock, HOUR_US, Period, time_text};
use management::formats::{point_in_time, quotes};
use management::wire::logs::{JournalRecord, LogQuery, Selection};
use management::wire::usage::{Counters, Tables};

const CANARY: &str = "Zq7-canary";

const SAMPLES: [&str; 12] = [
    "AH00526: Syntax error on line 1 of /etc/a.conf:\nIllegal option x\n>>> 'a b'\nunknown variable 'a=b'",
    "  Process: 7 ExecStart=/bin/a -p x (code=exited)\n  └─8 a b\n[emerg] 1#1: unknown \"a\nb\" in /etc/n:3",
    r#"{"__REALTIME_TIMESTAMP":"1797617137309999","PRIORITY":"4","_SYSTEMD_UNIT":"rgmanager.service","MESSAGE":"service:web: \u001b[1mpasswd='a'"}"#,
    r#"{"__REALTIME_TIMESTAMP":"17","_PID":"1","UNIT":"a.service","SYSLOG_IDENTIFIER":["a","b"],"MESSAGE":[104,255]}"#,
    r#"run --password x {\"api_key\": \"y\"} to postgres://me:z@db/x secret=&quot;w&quot;"#,
    "2026-11-21T03:00:00.25+08:00",
    "2 hours ago",
    "Thu Nov  5 10:00:00 PM CET 2026",
    "yesterday 9:14",
    "21.11.2026 03:00 GMT+8",
    "1797617137309",
    "cpu  1 2 3 4 5 6 7 8\ncpu0 1\nMemTotal: 9 kB\nMemAvailable: 3 kB\npgpgin 7\n  eth0: 1 2 3 4 5 6 7 8 9\n",
];

pub(crate) fn samples() -> Vec<String> {
    SAMPLES.map(str::to_owned).to_vec()
}

pub(crate) fn check(text: &str) {
    let mask = Mask::of([CANARY]);
    let (before, after) = text.split_at(text.floor_char_boundary(text.len() / 2));
    assert!(!mask.hide(&format!("{before}{CANARY}{after}")).contains(CANARY));
    let rejected = format!("{before}\n[emerg] {} {CANARY} {after}", before.replace('\n', " "));
    assert!(text.contains(CANARY) || !quotes::hide(&rejected).contains(CANARY));
    let passwords = management::formats::passwords::Passwords::in_settings(&format!("{text}\npassword={CANARY}"));
    assert!(!passwords.hide(&format!("{text} {CANARY}")).ends_with(CANARY));

    let query = LogQuery { service: Some("service:web".into()), lines: 5, ..LogQuery::default() };
    let mut selection = Selection::new(&query, None, mask);
    let _complete =
        text.lines().filter_map(|line| JournalRecord::parse(line.as_bytes())).all(|record| selection.take(record));
    assert!(selection.finish().entries.iter().all(|entry| !entry.text.contains(['\x1b', '\r'])));

    let until = |text: &str| Period::parse("", text, HOUR_US, Clock::utc(1_797_617_137_309_999)).ok()?.until_us;
    if let Some(at_us) = until(text) {
        assert_eq!(until(&time_text(at_us)), Some(at_us), "what was written is read otherwise");
    }
    let target = |text: &str| point_in_time::read(text, Clock::utc(1_797_617_137_309_999)).ok();
    if let Some(at_us) = target(text) {
        assert_eq!(target(&time_text(at_us)), Some(at_us), "what was written is read otherwise");
    }

    let counters = Counters::read(Tables { stat: text, meminfo: text, vmstat: text, net_dev: text }, |_| true);
    let load = counters.usage(&Counters::default(), 0, Vec::new()).load;
    assert!(load.processor_permille <= 1000 && load.memory_permille <= 1000);
}

pub(crate) fn large(parts: usize) -> String {
    SAMPLES.join("\n").repeat(parts)
}
