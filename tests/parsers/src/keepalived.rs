//! The files of keepalived. One text holds the files of two nodes.

use imports::Answers;
use imports::keepalived::{NodeFiles, import};

const SEPARATOR: &str = "\u{1c}";

pub(crate) fn samples() -> Vec<String> {
    vec![
        crate::files("shared/imports/tests/fixtures/keepalived", ".conf").join(SEPARATOR),
        large(40),
        format!("{}{SEPARATOR}@^a router_id b\ninclude conf.d/*.conf\n", large(40)),
    ]
}

pub(crate) fn check(text: &str) {
    let (first, second) = text.split_once(SEPARATOR).unwrap_or((text, text));
    let files = [
        NodeFiles::single("a", first),
        NodeFiles {
            others: Some([("conf.d/a.conf".to_owned(), first.to_owned())].into()),
            ..NodeFiles::single("b", second)
        },
    ];
    crate::pacemaker::check_result(&import(&files, &Answers::default()));
}

pub(crate) fn large(parts: usize) -> String {
    let addresses: String = (0..parts / 20).map(|number| format!("2001:db8::{:x}/64\n", number + 1)).collect();
    format!("vrrp_instance a {{\ninterface eth0\nvirtual_ipaddress {{\n{addresses}}}\n}}\n")
}
