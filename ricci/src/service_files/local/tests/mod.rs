//! Three nodes in temporary folders, with the real rules, store and writes.

mod attributes;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use model::conf::services::service_files::FileSet;
use model::ids::Time;
use node::service_files::Result;
use node::service_files::change::interrupted;
use node::service_files::store::Store;
use node::service_files::version::{FILES_MAX, FileEntry, Tree};

use super::normalize::{ContentSummary, NodeNames};
use super::replica::Replica;
use super::rules::{Conflict, DifferenceKind, Plan, compare};
use super::served::{ServedVersion, Usage};

const NOW: Time = Time(0);

fn declared() -> FileSet {
    FileSet::read("/etc/a", "")
}

fn names() -> NodeNames {
    NodeNames::new(["node1.example.org", "node2", "db", "10.0.0.1", "10.0.0.2"].map(String::from))
}

struct Node {
    folder: tempfile::TempDir,
    store: Store,
    replica: Replica,
}

impl Node {
    fn new() -> Self {
        // Each step syncs its files.
        let folder = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap();
        let root = folder.path();
        fs::create_dir_all(root.join("etc/a")).unwrap();
        let store = Store { root: root.to_owned(), folder: root.join("store"), start_mark: root.join("mark") };
        Self { replica: Replica::open(store.clone(), "n".into()).unwrap(), store, folder }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("etc/a").join(name)
    }

    /// Replaces what is in the way. `None` deletes.
    fn edit(&self, name: &str, text: Option<&str>) {
        let path = self.path(name);
        drop((fs::remove_dir_all(&path), fs::remove_file(&path), fs::remove_file(path.parent().unwrap())));
        if let Some(text) = text {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
    }

    fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        read_all(&self.path(""))
    }

    fn reboot(&mut self) {
        self.replica = Replica::open(self.store.clone(), "n".into()).unwrap();
    }

    fn record(&mut self) {
        let disk = self.replica.scan(&declared()).unwrap();
        if self.replica.edits(&declared(), &disk).is_some() {
            self.replica.record(&declared(), disk, &[], NOW).unwrap();
        }
    }

    /// Crashes after so many steps.
    fn follow(&mut self, from: &Self, is_forced: bool, steps: usize) -> Result<Plan> {
        let version = from.replica.current().unwrap();
        self.replica.prune(Some(&version));
        let digests = version.tree.values().filter_map(FileEntry::digest);
        self.store.add(&digests.map(|digest| from.store.content(digest).unwrap()).collect::<Vec<_>>())?;
        let taking = self.replica.plan(&declared(), version, &names(), is_forced.then(declared).as_ref())?;
        if !taking.plan.is_whole() {
            return Ok(taking.plan);
        }
        if taking.plan.take.is_empty() {
            self.replica.adopt(&taking)?;
        } else {
            let lives = &countdown(steps);
            let change = self.replica.apply(&taking, NOW, lives)?;
            self.replica.complete(Some(&taking), &change, lives)?;
        }
        Ok(taking.plan)
    }

    fn keeps(&self, content: &[u8]) -> bool {
        let has =
            |entry: &FileEntry| entry.digest().is_some_and(|digest| self.store.content(digest).unwrap() == content);
        self.replica
            .history()
            .versions
            .iter()
            .any(|kept| self.replica.version(&kept.id).unwrap().tree.values().any(has))
    }
}

fn countdown(steps: usize) -> impl Fn() -> bool {
    let left = Cell::new(steps);
    move || left.replace(left.get().saturating_sub(1)) > 0
}

fn read_all(root: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    let mut add = |path: &Path, about: &fs::Metadata| {
        all.extend(about.is_file().then(|| (path.to_owned(), fs::read(root.join(path)).unwrap())));
        Ok(())
    };
    machine::atomic_files::walk(root, &mut add).unwrap();
    all
}

struct TestRng(u64);

impl TestRng {
    fn below(&mut self, count: usize) -> usize {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % count
    }
}

/// Every edit writes a text that no other has.
struct World {
    nodes: [Node; 3],
    owner: usize,
    dice: TestRng,
    /// What an administrator has overwritten, deleted or decided against, on any node.
    given_up: BTreeSet<Vec<u8>>,
    old_disk: Option<(usize, BTreeMap<PathBuf, Vec<u8>>)>,
}

impl World {
    fn edit(&mut self, nodes: &[usize], text: &str) {
        let name = ["x", "y", "z", "d", "d/x", "d/y"][self.dice.below(6)];
        let text = (self.dice.below(5) > 0).then_some(text);
        for node in nodes.iter().map(|place| &self.nodes[*place]) {
            let before = node.files();
            node.edit(name, text);
            let after = node.files();
            self.given_up
                .extend(before.into_iter().filter(|(path, old)| after.get(path) != Some(old)).map(|(_, old)| old));
        }
    }

    /// Returns whether the node has a problem.
    fn follow(&mut self, [node, from]: [usize; 2], is_forced: bool, steps: usize) -> bool {
        let Ok([node, from]) = self.nodes.get_disjoint_mut([node, from]) else { return false };
        let (before, result) = (node.files(), node.follow(from, is_forced, steps));
        assert!(result.as_ref().err().is_none_or(|why| *why == interrupted()), "{result:?}");
        if steps != usize::MAX {
            // The recovery crashes too, before the service starts.
            drop(node.store.undo_files(&countdown(self.dice.below(3))));
            node.store.undo_files(&|| true).unwrap();
            node.store.forget_intent().unwrap();
            node.reboot();
        }
        let (after, is_taken) = (node.files(), result.is_ok_and(|plan| plan.is_whole()));
        let plain =
            |tree: &Tree| -> Tree { tree.clone().into_iter().filter(|(_, entry)| !entry.is_folder()).collect() };
        match is_taken {
            true => assert_eq!(
                plain(&node.replica.scan(&declared()).unwrap()),
                plain(&from.replica.current().unwrap().tree)
            ),
            false => assert_eq!(after, before, "half a version"),
        }
        for (_, old) in before.into_iter().filter(|(path, old)| after.get(path) != Some(old)) {
            assert!(node.keeps(&old), "a replaced file is not kept");
            assert!(is_forced || self.given_up.contains(&old), "an edit is lost");
        }
        !is_taken
    }

    fn choose(&mut self, source: usize) {
        let others: Vec<_> = self.nodes.iter().filter_map(|node| node.replica.current()).collect();
        let chosen: Vec<Vec<u8>> = self.nodes[source].files().into_values().collect();
        let all = self.nodes.iter().flat_map(|node| node.files().into_values());
        self.given_up.extend(all.filter(|text| !chosen.contains(text)));
        let replica = &mut self.nodes[source].replica;
        let disk = replica.scan(&declared()).unwrap();
        replica.record(&declared(), disk, &others, NOW).unwrap();
        assert!((0..3).all(|node| !self.follow([node, source], true, usize::MAX)));
    }

    /// Saves the whole disk of a node, or brings the saved one back.
    fn swap_disk(&mut self, node: usize) {
        let Some((node, files)) = self.old_disk.take() else {
            return self.old_disk = Some((node, read_all(self.nodes[node].folder.path())));
        };
        self.nodes[node] = Node::new();
        for (path, bytes) in files {
            let path = self.nodes[node].folder.path().join(path);
            fs::create_dir_all(path.parent().unwrap()).and_then(|()| fs::write(path, bytes)).unwrap();
        }
        self.nodes[node].reboot();
    }
}

/// `SEEDS` sets their number.
#[test]
fn no_edit_is_lost_and_no_service_starts_on_half_a_version() {
    let mut ends = [0, 0];
    for seed in 0..std::env::var("SEEDS").map_or(30, |count| count.parse().unwrap()) {
        let play = move || {
            let nodes = [(); 3].map(|()| Node::new());
            let mut world = World { nodes, owner: 0, dice: TestRng(seed), given_up: BTreeSet::new(), old_disk: None };
            world.choose(0);
            for step in 0..80 {
                let (node, steps, text) = (world.dice.below(3), world.dice.below(6), &format!("edit {step}"));
                match world.dice.below(32) {
                    0..6 => world.edit(&[world.owner], text),
                    6 => world.edit(&[world.owner], &format!("listen node2\n{text}")),
                    7 => world.edit(&[node], text),
                    8 => world.edit(&[0, 1, 2], text),
                    9..14 => world.nodes[world.owner].record(),
                    14..20 => drop(world.follow([node, world.owner], false, usize::MAX)),
                    20..26 => drop(world.follow([node, world.owner], false, steps)),
                    26..28 => world.owner = node,
                    28 | 29 => world.swap_disk(node),
                    _ => world.choose(node),
                }
            }
            world.nodes[world.owner].record();
            [0, 1, 2].map(|node| {
                let has_problem = world.follow([node, world.owner], false, usize::MAX);
                assert!(has_problem || world.nodes[node].files() == world.nodes[world.owner].files());
                has_problem
            })
        };
        let problems = std::panic::catch_unwind(play).unwrap_or_else(|_| panic!("seed {seed}"));
        ends[usize::from(problems.contains(&true))] += 1;
    }
    assert!(ends.iter().all(|count| *count > 0), "{ends:?}");
}

/// An owner and a standby with this file, and the same version.
fn pair(text: &str) -> [Node; 2] {
    let [mut owner, mut standby] = [Node::new(), Node::new()];
    owner.edit("x", Some(text));
    standby.edit("x", Some(text));
    owner.record();
    standby.follow(&owner, false, usize::MAX).unwrap();
    [owner, standby]
}

#[test]
fn file_that_names_a_node_is_copied_only_if_both_had_it() {
    for (before, after, is_copied) in [
        ("peer node1\npeer node2", "peer node1\npeer node2\nlimit 7", true),
        ("backend node1:80", "backend node2:80", false),
        ("backend node1:80", "backend node1:81", true),
        ("limit 6", "listen 10.0.0.1:80", false),
        ("limit 6", "backend 10.0.0.15\ndb_password x # on node1", true),
    ] {
        let [mut owner, mut standby] = pair(before);
        owner.edit("x", Some(after));
        owner.record();
        let plan = standby.follow(&owner, false, usize::MAX).unwrap();
        assert_eq!((standby.files() == owner.files(), plan.held.is_empty()), (is_copied, is_copied), "{after}");
    }
}

#[test]
fn later_deletion_waits_for_a_file_that_names_a_node() {
    let [mut owner, mut standby] = pair("site a");
    let before = standby.files();
    for (name, text) in [("y", Some("site a on node2")), ("x", None)] {
        owner.edit(name, text);
        owner.record();
        assert_eq!(standby.follow(&owner, false, usize::MAX).unwrap().held, ["/etc/a/y"]);
        assert_eq!(standby.files(), before);
    }
    standby.edit("y", Some("site a on node1"));
    assert!(standby.follow(&owner, false, usize::MAX).unwrap().is_whole());
    assert!(!standby.path("x").exists());
}

#[test]
fn own_name_stays_when_the_owner_changes() {
    let [mut first, mut second] = [Node::new(), Node::new()];
    first.edit("x", Some("name node1"));
    second.edit("x", Some("name node2"));
    first.record();
    assert_eq!(second.follow(&first, false, usize::MAX).unwrap(), Plan::default());
    second.edit("x", Some("name node2\nlimit 7"));
    second.record();
    assert_eq!(first.follow(&second, false, usize::MAX).unwrap().held, ["/etc/a/x"]);
}

#[test]
fn edit_on_a_standby_is_a_fork_once_the_owner_has_one_too() {
    let [mut owner, mut standby] = pair("a 1");
    standby.edit("y", Some("b 1"));
    assert_eq!(standby.follow(&owner, false, usize::MAX).unwrap().conflict, Some(Conflict::Edited));
    owner.edit("x", Some("a 2"));
    owner.record();
    assert_eq!(standby.follow(&owner, false, usize::MAX).unwrap().conflict, Some(Conflict::Forked));
}

#[test]
fn equal_edits_with_other_comments_are_no_conflict() {
    let [mut owner, mut standby] = pair("a 1");
    standby.edit("x", Some("# 10:02\na 2"));
    for text in ["# 10:01\na 2", "a 3"] {
        owner.edit("x", Some(text));
        owner.record();
        assert_eq!(standby.follow(&owner, false, usize::MAX).unwrap().conflict, None);
    }
    assert!(standby.files() == owner.files() && standby.keeps(b"# 10:02\na 2"));
}

#[test]
fn edit_during_an_unfinished_change_survives_its_undoing() {
    let [mut owner, mut standby] = pair("a 1");
    owner.edit("x", Some("a 2"));
    owner.record();
    standby.follow(&owner, false, 1).unwrap_err();
    standby.edit("x", Some("a 3"));
    standby.store.undo_files(&|| true).unwrap();
    assert_eq!(fs::read(standby.path("x")).unwrap(), b"a 3");
}

#[test]
fn links_are_copied_and_never_followed() {
    let [mut owner, mut standby] = pair("a 1");
    for node in [&owner, &standby] {
        fs::create_dir(node.path("../outside")).unwrap();
    }
    fs::write(owner.path("../outside/secret"), "s").unwrap();
    symlink("../outside", owner.path("d")).unwrap();
    owner.record();
    standby.follow(&owner, false, usize::MAX).unwrap();
    assert!(standby.path("d").is_symlink() && !standby.keeps(b"s"));
    assert!(owner.replica.scan(&FileSet::read("/etc/a/d/secret", "")).is_err());

    for (path, fits) in [("/etc/a/d/new", true), ("/etc/a/../outside/new", false), ("/etc/outside/new", false)] {
        let mut version = Arc::unwrap_or_clone(owner.replica.current().unwrap());
        let entry = version.tree["/etc/a/x"].clone();
        Arc::make_mut(&mut version.tree).insert(path.to_owned(), entry);
        assert_eq!(version.fits(&declared()), fits, "{path}");
        if fits {
            let taking = standby.replica.plan(&declared(), Arc::new(version), &names(), None).unwrap();
            standby.replica.apply(&taking, NOW, &|| true).unwrap_err();
        }
    }
    assert!(read_all(&standby.path("../outside")).is_empty());
}

#[test]
fn too_many_or_too_large_files_are_refused() {
    let [mut many, mut large] = [Node::new(), Node::new()];
    (0..=FILES_MAX).for_each(|number| fs::write(many.path(&number.to_string()), "").unwrap());
    fs::File::create(large.path("x")).unwrap().set_len(1 << 40).unwrap();
    for node in [&mut many, &mut large] {
        assert!(node.replica.scan(&declared()).unwrap_err().text().contains("replicated folder"));
    }
}

fn likeness(path: &str, one: &[u8], other: &[u8]) -> DifferenceKind {
    compare((None, ContentSummary::of(path, one, &names())), (None, ContentSummary::of(path, other, &names())))
}

#[test]
fn only_settings_are_a_difference() {
    let cases: [(&str, &[u8], &[u8], DifferenceKind); 13] = [
        ("/main.cf", b"a = 1\nb = 2,\n 3", b"b = 2, 3\na = 1", DifferenceKind::Comments),
        ("/main.cf", b"b = 1,\n 2,\n 3", b"b = 1,\n 3,\n 2", DifferenceKind::Settings),
        ("a", b"#old\n", b"#new\n", DifferenceKind::Settings),
        ("a", b"pass 'a # b'", b"pass 'a # c'", DifferenceKind::Settings),
        ("a", b"allow a\ndeny all", b"deny all\nallow a", DifferenceKind::Settings),
        ("a", b"name caf\xe9", b"name caf\xe8", DifferenceKind::Settings),
        ("a", b"client_id=1", b"client_id=2", DifferenceKind::Settings),
        ("a.yml", b"a:\n b: 1", b"a:\nb: 1", DifferenceKind::Settings),
        (
            "a",
            b"host NODE1.example.org\nserver-id = 1",
            b"host node2\nserver-id=2",
            DifferenceKind::OfNode { differs: false },
        ),
        ("a", b"url=x://u:old@node1", b"url=x://u:new@node2", DifferenceKind::OfNode { differs: true }),
        ("a", b"workers 8 # node-specific", b"workers 1", DifferenceKind::Marked),
        ("rndc.key", b"secret a", b"secret b", DifferenceKind::Details),
        ("a.ldif", b"olcRootPW:: a\n b\ncn: x", b"olcRootPW:: c\n d\ncn: x", DifferenceKind::Details),
    ];
    for (path, one, other, expected) in cases {
        assert_eq!(likeness(path, one, other), expected, "{}", String::from_utf8_lossy(one));
    }
}

#[test]
fn layout_never_counts_and_a_further_setting_always_does() {
    let (dice, words) = (&mut TestRng(1), ["a", "node1", "=", "é", "10.0.0.1:80", "{", "db_x", "İ"]);
    for _ in 0..500 {
        let lines: Vec<Vec<&str>> = (0..4).map(|_| (0..3).map(|_| words[dice.below(words.len())]).collect()).collect();
        let write = |space: &str, end: &str| lines.iter().map(|line| line.join(space) + end).collect::<String>();
        let (plain, loose) = (write(" ", "\n"), write(" \t", " # node2\r\n\r\n; old\r\n"));
        assert_eq!(likeness("a", plain.as_bytes(), loose.as_bytes()), DifferenceKind::Comments, "{plain}");
        assert_eq!(likeness("a", plain.as_bytes(), (loose + "b 1").as_bytes()), DifferenceKind::Settings, "{plain}");
    }
}

#[test]
fn attempts_of_certbot_are_no_settings() {
    let mut node = Node::new();
    for name in ["keys/0001_key-certbot.pem", "csr/0001_csr-certbot.pem", "archive/a/privkey1.pem"] {
        node.edit(&format!("../letsencrypt/{name}"), Some("a"));
    }
    let disk = node.replica.scan(&FileSet::read("/etc/letsencrypt", "")).unwrap();
    assert_eq!(disk.values().filter_map(FileEntry::digest).count(), 1);
}

impl Node {
    fn serve(&mut self) {
        self.record();
        let id = self.replica.current().unwrap().id().to_owned();
        self.replica.note_served(&[ServedVersion { id, usage: Usage::Started }]).unwrap();
    }

    /// Crashes after so many steps.
    fn fall_back(&mut self, steps: usize) -> Result<()> {
        let options = self.replica.fallback_options(&declared(), &names())?;
        let lives = &countdown(steps);
        let (change, fallback) = self.replica.fall_back(&options.versions[0], NOW, lives)?;
        self.replica.complete_fallback(&change, fallback, lives)
    }
}

#[test]
fn fallback_is_whole_after_any_crash_and_keeps_the_edit() {
    for steps in 0.. {
        let mut node = Node::new();
        node.edit("main", Some("good"));
        node.edit("old", Some("old"));
        node.serve();
        let served = node.files();
        // More versions than a node keeps otherwise.
        for number in 0..12 {
            node.edit("main", Some(&format!("typo {number}")));
            node.record();
        }
        node.edit("old", None);
        node.edit("sites/new", Some("in no version"));
        let edited = node.files();

        let is_done = node.fall_back(steps).is_ok();
        node.store.undo_files(&|| true).unwrap();
        node.reboot();
        assert_eq!(node.files(), if is_done { served } else { edited.clone() }, "{steps}");
        let Some(fallback) = node.replica.fallback() else { continue };
        assert!(is_done && node.keeps(b"typo 11") && node.keeps(b"in no version"));
        assert_eq!(read_all(&node.replica.set_aside_folder(&fallback.replaced).join("etc/a")), edited);

        let (change, fallback) = node.replica.end_fallback(&declared(), &|| true).unwrap();
        node.replica.complete_fallback(&change, fallback, &|| true).unwrap();
        assert_eq!(node.files(), edited);
        return;
    }
}

#[test]
fn edit_after_a_fallback_is_not_overwritten_when_it_ends() {
    let mut node = Node::new();
    node.edit("main", Some("good"));
    node.serve();
    node.edit("main", Some("typo"));
    node.fall_back(usize::MAX).unwrap();
    node.edit("main", Some("corrected"));
    let (change, fallback) = node.replica.end_fallback(&declared(), &|| true).unwrap();
    node.replica.complete_fallback(&change, fallback, &|| true).unwrap();
    assert_eq!(fs::read_to_string(node.path("main")).unwrap(), "corrected");
}

#[test]
fn first_version_is_the_way_back_until_a_server_has_started_with_another() {
    let mut node = Node::new();
    let options = |node: &mut Node| {
        let options = node.replica.fallback_options(&declared(), &names()).unwrap();
        (Vec::from_iter(options.versions.iter().map(|earlier| earlier.version.number())), options.usage)
    };
    for text in ["first", "second", "third"] {
        node.edit("main", Some(text));
        node.record();
    }
    assert_eq!(options(&mut node), (vec![1], None));
    node.serve();
    assert_eq!(options(&mut node), (vec![], Some(Usage::Started)));
}

#[test]
fn replaced_version_would_undo_any_edit_after_the_fallback() {
    for (name, text, expected) in [("main", "corrected", true), ("other", "new", true), ("notes", "harmless", false)] {
        let mut node = Node::new();
        node.edit("main", Some("good"));
        node.serve();
        node.edit("main", Some("typo"));
        node.edit("notes", Some("harmless"));
        node.fall_back(usize::MAX).unwrap();
        node.edit(name, Some(text));
        let disk = node.replica.scan(&declared()).unwrap();
        assert_eq!(node.replica.is_edited_since(&node.replica.fallback().unwrap(), &disk), Ok(expected), "{name}");
    }
}

#[test]
fn installed_files_can_go_back_to_the_served_version_of_their_archive() {
    let mut former = Node::new();
    former.edit("main", Some("good"));
    former.serve();
    let served = former.replica.current().unwrap();
    former.edit("main", Some("typo"));
    former.record();
    let mut fresh = Node::new();
    fresh.store.add(&[b"good".to_vec(), b"typo".to_vec()]).unwrap();
    fresh.replica.install(former.replica.current().unwrap(), NOW).unwrap();
    fresh.replica.keep_served(&served, Usage::Started).unwrap();
    // The owner can record the typo before the server fails.
    fresh.record();
    fresh.reboot();
    fresh.fall_back(usize::MAX).unwrap();
    assert_eq!(fs::read_to_string(fresh.path("main")).unwrap(), "good");
}
