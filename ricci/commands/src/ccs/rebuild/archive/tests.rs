//! Archives that are whole, damaged, truncated, foreign or too large.

use calls::rebuild::PackedFile;

use super::*;

fn entry(kind: PackedKind, contents: &[u8]) -> PackedFile {
    let attributes = Some(serde_json::json!({ "capabilities": "AQAAAgAEAAAAAAAAAAAAAAAAAAA=" }));
    PackedFile {
        kind,
        mode: 0o640,
        user: "root".into(),
        group: "www-data".into(),
        attributes,
        base64: STANDARD.encode(contents),
    }
}

pub(in crate::ccs::rebuild) fn sample(conf: &str) -> ClusterArchive {
    let common = PackedFiles::from([
        ("/etc/web".into(), entry(PackedKind::Folder, b"")),
        ("/etc/web/empty".into(), entry(PackedKind::File, b"")),
        ("/etc/web/link".into(), entry(PackedKind::Link("../ssl/key".into()), b"")),
        ("/etc/web/name".into(), entry(PackedKind::File, b"n1")),
        (format!("/etc/web/首页 {}", "long".repeat(40)), entry(PackedKind::File, &[0, 255, 10])),
    ]);
    let variant = NodeVariant {
        files: PackedFiles::from([("/etc/web/name".into(), entry(PackedKind::File, b"n2"))]),
        absent: BTreeSet::from(["/etc/web/empty".into()]),
    };
    let earlier = ["/etc/web/name", "/etc/web/old"].map(|path| (path.into(), entry(PackedKind::File, b"earlier")));
    let absent = BTreeSet::from(["/etc/web/link".into()]);
    let served = vec![PackedVersion { id: "3-1c0ffee5".into(), has_started: true, files: earlier.into(), absent }];
    let variants = BTreeMap::from([("n2".into(), variant)]);
    let files = ArchivedFiles { declared: FileSet::read("/etc/web", ""), common, variants, served };
    ClusterArchive {
        cluster: "prod".into(),
        created: Time(1_800_000_000_000),
        conf: conf.into(),
        corosync_key: CorosyncKey { key_base64: STANDARD.encode([7; 256]) },
        fence_key: Some(FenceKey { key_base64: STANDARD.encode([9; 64]) }),
        witness: Some(WitnessCertificate { text: "certificate\n".into() }),
        secrets: BTreeMap::from([("bmc.password".into(), Secret { value: "pa$$ 密".into() })]),
        files: BTreeMap::from([(ServiceName::parse("web"), files)]),
        disabled: BTreeSet::from([ServiceName::parse("old")]),
    }
}

fn error(bytes: &[u8]) -> Option<ArchiveError> {
    ClusterArchive::read(bytes).err()
}

#[test]
fn archive_reads_back_unchanged_and_each_node_gets_its_variant() {
    let archive = sample("<cluster/>");
    assert!(ClusterArchive::read(&archive.to_bytes().unwrap()[..]).unwrap() == archive);
    let files = &archive.files[&ServiceName::parse("web")];
    assert_eq!(files.of_node(&"n1".into()), files.common);
    let own = files.of_node(&"n2".into());
    assert_eq!(own["/etc/web/name"].base64, STANDARD.encode("n2"));
    assert!(!own.contains_key("/etc/web/empty") && own.contains_key("/etc/web/link"));
    assert_eq!(files.served_on(&"n1".into()), files.served);
    assert_eq!(Vec::from_iter(files.served_on(&"n2".into())[0].files.keys()), ["/etc/web/old"]);
}

#[test]
fn every_truncation_is_reported_as_one() {
    let bytes = sample("<cluster/>").to_bytes().unwrap();
    for length in 0..bytes.len() {
        assert_eq!(error(&bytes[..length]), Some(ArchiveError::Truncated), "{length} of {}", bytes.len());
    }
}

#[test]
fn no_flipped_bit_changes_the_contents() {
    let archive = sample("<cluster/>");
    let bytes = archive.to_bytes().unwrap();
    for place in 0..bytes.len() {
        let mut flipped = bytes.clone();
        flipped[place] ^= 1 << (place % 8);
        assert!(ClusterArchive::read(&flipped[..]).map_or(true, |read| read == archive), "{place}");
    }
}

#[test]
fn archive_is_read_after_gunzip_and_after_packing_it_again() {
    let members = Members::from([(MANIFEST.into(), b"{}".to_vec()), ("secrets/a".into(), b"a".to_vec())]);
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("a.tar.gz"), pack(&members, Time(0)).unwrap()).unwrap();
    let script =
        "mkdir prod; tar -C prod -xf a.tar.gz; tar -C prod -czf dot.tgz .; tar -czf folder.tgz prod; gunzip a.tar.gz";
    assert!(std::process::Command::new("sh").args(["-ec", script]).current_dir(&folder).status().unwrap().success());
    for name in ["a.tar", "dot.tgz", "folder.tgz"] {
        assert_eq!(unpack(std::fs::File::open(folder.path().join(name)).unwrap(), BYTES_MAX), Ok(members.clone()));
    }
    assert_eq!(ArchiveError::from(io::Error::from(io::ErrorKind::OutOfMemory)), ArchiveError::OutOfMemory);
}

#[test]
fn other_files_are_foreign() {
    let bundle = pack(&Members::from([("README.txt".into(), b"support".to_vec())]), Time(0)).unwrap();
    for bytes in [&b"<cluster name='prod'/>"[..], &bundle] {
        assert_eq!(error(bytes), Some(ArchiveError::Foreign));
    }
}

#[test]
fn decompression_ends_at_the_limit() {
    let bytes = sample(&" ".repeat(1 << 20)).to_bytes().unwrap();
    assert!(bytes.len() < 10_000);
    assert_eq!(unpack(&bytes[..], 1 << 20).err(), Some(ArchiveError::TooLarge));
}

#[test]
fn every_member_is_required() {
    let members = sample("<cluster/>").to_members().unwrap();
    for name in members.keys() {
        let mut rest = members.clone();
        rest.remove(name);
        assert_eq!(ClusterArchive::from_members(&rest).err(), Some(damaged(format!("{name} is missing"))));
    }
}

#[test]
fn manifest_of_a_later_release_or_with_other_paths_is_refused() {
    for (from, to, words) in [
        ("\"format\": 1,\n  \"cluster\"", "\"format\": 2, \"name\"", "later release (format 2)"),
        ("/etc/web/link", "/etc/web/../shadow", "outside of the paths"),
        ("/etc/web/link", "/etc/shadow", "outside of the paths"),
        ("\"created\"", "\"made\"", "missing field `created`"),
    ] {
        let mut members = sample("<cluster/>").to_members().unwrap();
        let manifest = String::from_utf8(members[MANIFEST].clone()).unwrap();
        members.insert(MANIFEST.into(), manifest.replace(from, to).into());
        let error = ClusterArchive::from_members(&members).err().unwrap().to_string();
        assert!(error.contains(words), "{error}");
    }
}

#[test]
fn archive_of_62508c84_is_read_whole() {
    let fixtures = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/fixtures/released/62508c84");
    let bytes = std::fs::read(format!("{fixtures}/cluster-archive.tar.gz")).unwrap();
    let archive = ClusterArchive::read(&bytes[..]).unwrap();
    assert_eq!(archive.conf, std::fs::read_to_string(format!("{fixtures}/node/etc/cluster/cluster.conf")).unwrap());
    assert_eq!((archive.cluster.as_str(), archive.secrets.len()), ("demo", 3));
    assert_eq!(archive.disabled, [ServiceName::parse("broken")].into());
    let files = archive.files[&ServiceName::parse("web")].of_node(&"node1".into());
    assert_eq!(files["/etc/shop/shop.conf"].base64, STANDARD.encode("greeting = second\n"));
}
