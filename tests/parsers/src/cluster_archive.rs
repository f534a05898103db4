//! The archive of a cluster. The text is its manifest, because the checksum rejects damage to the rest.

use commands::ccs::rebuild::archive::{ClusterArchive, MANIFEST, Members};
use serde_json::json;

const MEMBERS: [&str; 8] = [
    "cluster.conf",
    "authkey",
    "fence_xvm.key",
    "witness-certificate.txt",
    "secrets/bmc",
    "files/etc/web/a",
    "nodes/n2/etc/web/a",
    "served/3-a/etc/web/a",
];

pub(crate) fn samples() -> Vec<String> {
    vec![large(1), large(3)]
}

/// What is accepted stays within the declared paths, and reads back unchanged.
pub(crate) fn check(text: &str) {
    assert!(ClusterArchive::read(&[&[0x1f_u8, 0x8b][..], text.as_bytes()].concat()[..]).is_err(), "{text:?}");
    let mut members = Members::from(MEMBERS.map(|name| (name.to_owned(), name.into())));
    members.insert(MANIFEST.to_owned(), text.into());
    let Ok(archive) = ClusterArchive::from_members(&members) else { return };
    for files in archive.files.values() {
        let served = files.served_on(&"n1".into());
        assert!(served.iter().flat_map(|it| it.files.keys()).all(|path| files.declared.covers(path)), "{text:?}");
        assert!(files.of_node(&"n2".into()).keys().all(|path| files.declared.covers(path)), "{text:?}");
    }
    let Ok(bytes) = archive.to_bytes() else { return };
    assert!(ClusterArchive::read(&bytes[..]).is_ok_and(|read| read == archive), "{text:?}");
}

pub(crate) fn large(parts: usize) -> String {
    let entry = |kind: serde_json::Value| json!({ "kind": kind, "mode": 420, "user": "root", "group": "root" });
    let links = (0..parts).map(|number| (format!("/etc/web/{number}"), entry(json!({ "link": "a" }))));
    let own = [("/etc/web".to_owned(), entry(json!("folder"))), ("/etc/web/a".to_owned(), entry(json!("file")))];
    let files = json!({
        "declared": { "paths": ["/etc/web"], "except": ["*.local"] },
        "common": serde_json::Map::from_iter(links.chain(own)),
        "variants": { "n2": { "files": { "/etc/web/a": entry(json!("file")) }, "absent": ["/etc/web/0"] } },
        "served": [{ "id": "3-a", "has_started": true, "files": { "/etc/web/a": entry(json!("file")) }, "absent": [] }],
    });
    let manifest = json!({
        "format": 1, "cluster": "prod", "created": 1_800_000_000_000_u64, "has_fence_key": true, "has_witness": true,
        "secrets": ["bmc"], "files": { "service:web": files }, "disabled": ["service:old"],
    });
    format!("{manifest:#}")
}
