//! How systemd would start a unit: its requirements, commands, user, environment and mounts. Only trials need these, so
//! the check of a running server does not keep them.

use std::collections::BTreeMap;

use zbus::Variant;

use super::unit::{items, text};

/// `CAP_DAC_OVERRIDE` and `CAP_DAC_READ_SEARCH`.
const FILE_CAPABILITIES: u64 = 0b110;

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Launch {
    /// The unit file and its drop-ins, in the order in which they apply.
    pub files: Vec<String>,
    pub requires: Vec<String>,
    /// They must be active already.
    pub requisites: Vec<String>,
    pub wants: Vec<String>,
    /// With the assertions.
    pub conditions: Vec<Condition>,
    pub before: Vec<Command>,
    pub start: Vec<Command>,
    pub after: Vec<Command>,
    pub has_search_path: bool,
    pub user: Option<String>,
    pub group: Option<String>,
    pub further_groups: Vec<String>,
    pub has_dynamic_user: bool,
    /// It gets credentials, sockets, or rights to files beyond those of its user.
    pub has_privileges: bool,
    /// `NAME=value`.
    pub environment: Vec<String>,
    /// Each with whether it may be missing.
    pub environment_files: Vec<(String, bool)>,
    /// With whether it may be missing.
    pub directory: Option<(String, bool)>,
    pub has_own_root: bool,
    pub binds: Vec<Bind>,
    /// It sees them empty.
    pub temporary_folders: Vec<String>,
    /// A path that may be missing begins with a dash.
    pub inaccessible: Vec<String>,
    pub protect_home: Option<String>,
    /// The paths of its sandbox and of its credentials.
    pub opened: Vec<String>,
    pub logs_to_file: bool,
    pub pid_file: Option<String>,
    pub creates_runtime_folder: bool,
    /// For state, logs or caches.
    pub creates_lasting_folder: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Command {
    pub program: String,
    /// With their variables.
    pub arguments: Vec<String>,
    pub may_fail: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Condition {
    /// Such as `ConditionPathExists` or `AssertHost`.
    pub name: String,
    /// One of these is enough.
    pub is_alternative: bool,
    pub is_negated: bool,
    pub operand: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bind {
    pub source: String,
    pub target: String,
    pub is_optional: bool,
}

fn command(value: &Variant<'_>) -> Option<Command> {
    let [program, words, Variant::Bool(may_fail), ..] = items(value) else { return None };
    let arguments = items(words).iter().skip(1).filter_map(text).collect();
    Some(Command { program: text(program)?, arguments, may_fail: *may_fail })
}

fn condition(value: &Variant<'_>) -> Option<Condition> {
    let [name, Variant::Bool(alternative), Variant::Bool(negated), operand, ..] = items(value) else { return None };
    Some(Condition { name: text(name)?, is_alternative: *alternative, is_negated: *negated, operand: text(operand)? })
}

fn bind(value: &Variant<'_>) -> Option<Bind> {
    let [source, target, Variant::Bool(is_optional), ..] = items(value) else { return None };
    Some(Bind { source: text(source)?, target: text(target)?, is_optional: *is_optional })
}

fn environment_file(value: &Variant<'_>) -> Option<(String, bool)> {
    let [path, Variant::Bool(is_optional)] = items(value) else { return None };
    Some((text(path)?, *is_optional))
}

impl Launch {
    pub(super) fn from_properties(all: &BTreeMap<&str, Variant<'_>>) -> Self {
        let word = |key: &str| all.get(key).and_then(text).filter(|word| !word.is_empty());
        let list = |keys: &'static [&'static str]| keys.iter().filter_map(|key| all.get(key)).flat_map(items);
        let words = |keys| -> Vec<String> { list(keys).filter_map(text).collect() };
        let column = |keys, at: usize| list(keys).filter_map(move |row| text(items(row).get(at)?));
        let credentials = column(&["LoadCredential", "LoadCredentialEncrypted"], 1);
        let mut outputs = ["StandardOutput", "StandardError"].into_iter().filter_map(word);
        let directory = word("WorkingDirectory").map(|it| (it.trim_start_matches('!').to_owned(), it.starts_with('!')));
        let mut given = list(&[
            "LoadCredential",
            "LoadCredentialEncrypted",
            "SetCredential",
            "SetCredentialEncrypted",
            "ImportCredential",
            "TriggeredBy",
        ]);
        let mut prefixes = list(&["ExecStartEx"]).filter_map(|row| items(row).get(2)).flat_map(items).filter_map(text);
        let has_privileges = given.next().is_some()
            || prefixes.any(|prefix| prefix == "privileged" || prefix == "no-setuid")
            || matches!(all.get("AmbientCapabilities"), Some(Variant::U64(bits)) if bits & FILE_CAPABILITIES != 0);
        Self {
            has_privileges,
            files: word("FragmentPath").into_iter().chain(words(&["DropInPaths"])).collect(),
            requires: words(&["Requires", "Requisite", "BindsTo"]),
            requisites: words(&["Requisite"]),
            wants: words(&["Wants"]),
            conditions: list(&["Conditions", "Asserts"]).filter_map(condition).collect(),
            before: list(&["ExecStartPre"]).filter_map(command).collect(),
            start: list(&["ExecStart"]).filter_map(command).collect(),
            after: list(&["ExecStartPost"]).filter_map(command).collect(),
            has_search_path: !words(&["ExecSearchPath"]).is_empty(),
            user: word("User"),
            group: word("Group"),
            further_groups: words(&["SupplementaryGroups"]),
            has_dynamic_user: matches!(all.get("DynamicUser"), Some(Variant::Bool(true))),
            environment: words(&["Environment"]),
            environment_files: list(&["EnvironmentFiles"]).filter_map(environment_file).collect(),
            directory: directory.filter(|(path, _)| path.starts_with('/')),
            has_own_root: word("RootDirectory").or(word("RootImage")).is_some(),
            binds: list(&["BindPaths", "BindReadOnlyPaths"]).filter_map(bind).collect(),
            temporary_folders: column(&["TemporaryFileSystem"], 0).collect(),
            inaccessible: words(&["InaccessiblePaths"]),
            protect_home: word("ProtectHome").filter(|value| value != "no"),
            opened: credentials.chain(words(&["ReadWritePaths", "ReadOnlyPaths"])).collect(),
            logs_to_file: outputs.any(|kind| ["file", "append", "truncate"].contains(&kind.as_str())),
            pid_file: word("PIDFile"),
            creates_runtime_folder: !words(&["RuntimeDirectory"]).is_empty(),
            creates_lasting_folder: !words(&["StateDirectory", "LogsDirectory", "CacheDirectory"]).is_empty(),
        }
    }

    pub fn is_of_root(&self) -> bool {
        !self.has_dynamic_user && self.user.as_deref().is_none_or(|user| ["root", "0"].contains(&user))
    }

    pub fn creates_folders(&self) -> bool {
        self.creates_runtime_folder || self.creates_lasting_folder
    }
}
