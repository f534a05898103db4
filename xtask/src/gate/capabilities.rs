//! `tests/capabilities.toml`: which tests on hosts prove each capability, and which sources it consists of. The table
//! in `docs/reference/tested.md` is made from it.

use std::collections::BTreeMap;
use std::fs;

use anyhow::{Context, Result, bail, ensure};
use serde::Deserialize;

const SOURCE: &str = "tests/capabilities.toml";
const DOCUMENT: &str = "docs/reference/tested.md";
const HEADING: &str = "| capability | NAME | tested on | not tested |\n|---|---|---|---|\n";

/// The beginnings of the paths of the product's files.
const PRODUCT: [&str; 9] =
    ["Cargo.", "engine/", "luci/", "migrations/", "packaging/", "ricci/", "shared/", "static/", "templates/"];

/// The file explains its keys.
#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields)]
pub(super) struct Table {
    pub(super) quick: Vec<String>,
    pub(super) always: Vec<String>,
    pub(super) alone: Vec<String>,
    pub(super) with_pacemaker: Vec<String>,
    pub(super) with_libvirt: Vec<String>,
    pub(super) with_docker: Vec<String>,
    pub(super) with_kernels: Vec<String>,
    pub(super) with_releases: Vec<String>,
    pub(super) like_ubuntu: Vec<String>,
    pub(super) like_enterprise_linux: Vec<String>,
    #[serde(default)]
    pub(super) minutes: BTreeMap<String, u64>,
    #[serde(rename = "capability")]
    pub(super) capabilities: Vec<Capability>,
}

#[derive(Deserialize, Default)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Capability {
    pub(super) key: String,
    name: String,
    pub(super) sources: Vec<String>,
    pub(super) foundation: Vec<String>,
    pub(super) tests: Vec<String>,
    pub(super) debian13: Option<String>,
    with: Option<String>,
    not_tested: String,
}

impl Table {
    pub(super) fn read() -> Result<Self> {
        toml::from_str(&fs::read_to_string(SOURCE)?).with_context(|| format!("cannot read {SOURCE}"))
    }

    pub(super) fn capability(&self, key: &str) -> Result<&Capability> {
        self.capabilities.iter().find(|one| one.key == key).with_context(|| format!("{DOCUMENT} has no NAME {key}"))
    }

    /// The capabilities that a change to this file can break.
    pub(super) fn touched_by(&self, file: &str) -> Vec<&Capability> {
        if needs_no_hosts(file) {
            return Vec::new();
        }
        let naming = |parts: fn(&Capability) -> &Vec<String>| -> Vec<&Capability> {
            self.capabilities.iter().filter(|one| parts(one).iter().any(|part| file.contains(part))).collect()
        };
        if let Some(module) = test_module(file) {
            return self.capabilities.iter().filter(|one| one.tests.iter().any(|t| t.starts_with(&module))).collect();
        }
        Some(naming(|one| &one.sources))
            .filter(|found| !found.is_empty())
            .unwrap_or_else(|| naming(|one| &one.foundation))
    }

    fn overlooks(&self, file: &str) -> bool {
        PRODUCT.iter().any(|start| file.starts_with(start)) && !needs_no_hosts(file) && self.touched_by(file).is_empty()
    }

    /// Fails if a test belongs to no capability, or if an entry names no test.
    pub(super) fn check(&self, tests: &[&str]) -> Result<()> {
        let listed: Vec<&String> = self.capabilities.iter().flat_map(|one| &one.tests).collect();
        let unlisted: Vec<_> = tests.iter().filter(|test| !listed.iter().any(|one| test.starts_with(*one))).collect();
        ensure!(unlisted.is_empty(), "add these tests to a capability in {SOURCE}: {unlisted:?}");
        let lists = [
            &self.quick,
            &self.always,
            &self.alone,
            &self.with_pacemaker,
            &self.with_libvirt,
            &self.with_docker,
            &self.with_kernels,
            &self.with_releases,
            &self.like_ubuntu,
            &self.like_enterprise_linux,
        ];
        let stories = self.capabilities.iter().filter_map(|one| one.debian13.as_ref());
        let all = listed.into_iter().chain(lists.into_iter().flatten()).chain(stories).chain(self.minutes.keys());
        let unused: Vec<_> = all.filter(|one| !tests.iter().any(|test| test.starts_with(*one))).collect();
        ensure!(unused.is_empty(), "no test matches these entries of {SOURCE}: {unused:?}");
        Ok(())
    }
}

/// Texts, and the tests without hosts, which always run. The commands of the guides run on hosts.
fn needs_no_hosts(file: &str) -> bool {
    if file.starts_with("docs/guides/") || file.starts_with("tests/guides/") {
        return false;
    }
    let is_text = file.starts_with("docs/") || file.starts_with("locales/") || file.ends_with(".md");
    let is_for_hosts = file.starts_with("tests/lab/") || file.starts_with("tests/browser/");
    is_text || !is_for_hosts && ["/tests/", "/tests.rs"].iter().any(|part| format!("/{file}").contains(part))
}

/// `tests/lab/tests/hosts/split.rs` has the tests `lab/hosts/split`.
fn test_module(file: &str) -> Option<String> {
    let (package, inner) = file.strip_prefix("tests/")?.split_once("/tests/")?;
    let module: Vec<&str> = inner.strip_suffix(".rs")?.split('/').take(2).collect();
    Some(format!("{package}/{}", module.join("/")))
}

impl Capability {
    /// The tests in `with_docker` always run on Debian 13.
    fn row(&self, with_docker: &[String]) -> String {
        let has_docker = |test: &String| with_docker.iter().any(|start| test.starts_with(start));
        let usual = if self.tests.iter().all(has_docker) { "Debian 13" } else { "Debian 12" };
        let runs_on = |program: &str| self.tests.iter().any(|test| test.contains(program));
        let systems = [
            runs_on("/hosts/").then_some(if self.debian13.is_some() { "Debian 12 and 13" } else { usual }),
            runs_on("/kernel/").then_some("virtual machines"),
        ];
        let systems = systems.into_iter().flatten().collect::<Vec<_>>().join(", ");
        let with = self.with.as_ref().map(|with| format!("; {with}")).unwrap_or_default();
        format!("| {} | `{}` | {systems}{with} | {} |\n", self.name, self.key, self.not_tested)
    }
}

/// Checks that the document has the current table, that every source exists, and that every file of the product selects
/// tests. `UPDATE_EXPECT=1` rewrites the table.
pub(crate) fn check_document(files: &[String], complaints: &mut Vec<String>) -> Result<()> {
    let table = Table::read()?;
    let sources = table.capabilities.iter().flat_map(|one| one.sources.iter().chain(&one.foundation));
    for part in sources.filter(|part| !files.iter().any(|file| file.contains(*part))) {
        complaints.push(format!("{SOURCE}: no path contains {part}"));
    }
    for file in files.iter().filter(|file| table.overlooks(file)) {
        complaints.push(format!("{file} selects no test on hosts; add it to a capability in {SOURCE}"));
    }
    let text = fs::read_to_string(DOCUMENT)?;
    let Some((before, rest)) = text.split_once(HEADING) else { bail!("{DOCUMENT} lacks the heading of its table") };
    let after: String = rest.split_inclusive('\n').skip_while(|line| line.starts_with('|')).collect();
    let rows: String = table.capabilities.iter().map(|capability| capability.row(&table.with_docker)).collect();
    let wanted = [before, HEADING, &rows, &after].concat();
    if wanted != text && std::env::var_os("UPDATE_EXPECT").is_some() {
        fs::write(DOCUMENT, wanted)?;
    } else if wanted != text {
        complaints.push(format!("{DOCUMENT} differs from {SOURCE}; run: UPDATE_EXPECT=1 cargo xtask tidy"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_file_selects_the_capabilities_that_consist_of_it() {
        let table: Table = toml::from_str(include_str!("../../../tests/capabilities.toml")).unwrap();
        for (file, expected) in [
            ("ricci/rgmanager/src/databases/mariadb/standby.rs", "mariadb"),
            ("ricci/rgmanager/src/databases/worker.rs", "failover postgresql mariadb redis"),
            ("ricci/src/take_over/record.rs", "take-over"),
            ("ricci/src/cluster/witness/mod.rs", "witness"),
            ("packaging/witness/cluster-witness", "witness"),
            ("ricci/src/storage/lvm.rs", "storage"),
            ("ricci/src/storage/drbd.rs", "storage drbd"),
            ("shared/procedures/src/take_over/hand_back.rs", "take-over"),
            ("shared/procedures/src/templates/review.rs", "templates"),
            ("shared/pinning/src/lib.rs", "commands console"),
            ("Cargo.lock", "failover console"),
            ("engine/src/law.rs", "failover"),
            ("tests/lab/tests/hosts/redis.rs", "redis"),
            ("docs/reference/limits.md", ""),
            ("docs/guides/install.md", "manual"),
            ("luci/tests/it/clusters/witness.rs", ""),
            ("tests/scenarios/databases/database-switchover.txt", ""),
        ] {
            let keys: Vec<&str> = table.touched_by(file).iter().map(|one| &*one.key).collect();
            assert_eq!(keys.join(" "), expected, "{file}");
        }
    }

    #[test]
    fn product_file_without_a_capability_is_reported() {
        let capability = Capability { foundation: vec!["engine/".into()], ..Capability::default() };
        let table = Table { capabilities: vec![capability], ..Table::default() };
        let files = ["shared/new/src/lib.rs", "engine/src/law.rs", "shared/model/tests/it/new.rs", "LICENSE"];
        assert_eq!(files.map(|file| table.overlooks(file)), [true, false, false, false]);
    }

    #[test]
    fn unlisted_test_and_entry_without_a_test_are_refused() {
        let capability = Capability { tests: vec!["lab/hosts/split::".into()], ..Capability::default() };
        let table = Table { capabilities: vec![capability], ..Table::default() };
        assert!(table.check(&["lab/hosts/split::halves"]).is_ok());
        let unlisted = table.check(&["lab/hosts/split::halves", "lab/hosts/new::test"]).unwrap_err();
        assert!(unlisted.to_string().ends_with(r#"["lab/hosts/new::test"]"#));
        assert!(table.check(&[]).unwrap_err().to_string().starts_with("no test matches"));
    }
}
