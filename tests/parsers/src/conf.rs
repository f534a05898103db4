//! cluster.conf, and the corosync.conf generated from it.

use std::fmt::Write as _;
use std::sync::LazyLock;

use model::conf::changes::delta::Delta;
use model::conf::changes::diff::diff;
use model::conf::cluster::corosync::{RenderOptions, digest_of, render_corosync_conf};
use model::conf::secrets::masking;
use model::conf::types::Conf;
use model::conf::{agent_validation, load, load_view};

/// corosync reads lines up to this length.
const COROSYNC_LINE_MAX: usize = 511;

static OTHER: LazyLock<Conf> = LazyLock::new(|| {
    load_view(&crate::files("tests/fixtures/conf", "three-node-nested.conf").concat()).expect("the sample is valid")
});

pub(crate) fn samples() -> Vec<String> {
    crate::files("tests/fixtures/conf", ".conf")
}

pub(crate) fn check(text: &str) {
    let loaded = load(text);
    assert_eq!(loaded.document.print(), text, "the text is not kept");
    assert_eq!(load_view(text), loaded.conf);
    agent_validation::questions(&loaded, None);
    masking::mask_text(text);
    if let Some(conf) = &loaded.conf {
        check_corosync_conf(&corosync_conf(conf));
        check_comparisons(conf, !loaded.has_errors());
    }
}

/// luci compares any draft with the active version, even one with errors.
fn check_comparisons(conf: &Conf, is_valid: bool) {
    if is_valid {
        assert_eq!(diff(conf, conf), []);
        assert!(Delta::between(conf, conf).is_empty());
    }
    for (old, new) in [(conf, &*OTHER), (&*OTHER, conf)] {
        diff(old, new);
        Delta::between(old, new);
    }
}

fn corosync_conf(conf: &Conf) -> String {
    render_corosync_conf(conf, &RenderOptions::default())
}

/// Nothing in cluster.conf can begin a section of its own or make corosync refuse the file.
fn check_corosync_conf(text: &str) {
    let mut depth = 0_i32;
    for line in text.lines().map(str::trim) {
        assert!(line.len() <= COROSYNC_LINE_MAX, "too long for corosync: {line}");
        if line == "}" {
            depth -= 1;
        } else if line.ends_with('{') {
            depth += 1;
        } else if !line.is_empty() && !line.starts_with('#') {
            assert!(line.contains(": "), "no setting: {line}");
        }
        assert!((0..=3).contains(&depth), "not a section: {line}");
    }
    assert_eq!(depth, 0, "a section is not closed:\n{text}");
    assert_eq!(digest_of(text).map(str::len), Some(64), "no digest:\n{text}");
}

pub(crate) fn corosync_samples() -> Vec<String> {
    samples().iter().filter_map(|text| load(text).conf).map(|conf| corosync_conf(&conf)).collect()
}

pub(crate) fn check_digest(text: &str) {
    if let Some(digest) = digest_of(text) {
        assert!(text.contains(digest) && !digest.contains('\n'));
    }
}

pub(crate) fn large(parts: usize) -> String {
    let mut text = "<cluster name=\"a\" config_version=\"1\"><clusternodes><clusternode name=\"n1\" nodeid=\"1\"/>\
                    </clusternodes><rm>"
        .to_owned();
    for part in 0..parts {
        let _ = write!(
            text,
            "<service name=\"s{part}\" recovery=\"relocate\"><ip address=\"10.{}.{}.{}\"/>\
             <script name=\"x{part}\" file=\"/opt/x{part}\"/></service>",
            part >> 16,
            part >> 8 & 255,
            part & 255
        );
    }
    text + "</rm></cluster>"
}
