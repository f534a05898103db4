//! What systemd needs to start a unit: the units that it requires, its conditions, its user, programs and files.

use shared::sentence;

use super::programs::{APACHE_FOLDER, is_installed};
use super::{Step, Weight, fails, run};

const PROPERTIES: &str = "--property=LoadState,Requires,Requisite,BindsTo,Wants,ExecStartPre,ExecStart,User,Group,DynamicUser,\
    Environment,EnvironmentFiles,WorkingDirectory,RootDirectory,RootImage,BindPaths,BindReadOnlyPaths,RuntimeDirectory,\
    StateDirectory,LogsDirectory,CacheDirectory,ExecStartPost,SupplementaryGroups,ReadWritePaths,ReadOnlyPaths,ExecSearchPath,\
    PIDFile";
/// Their first operand is a script, wherever it lies.
const INTERPRETERS: [&str; 8] = ["sh", "bash", "perl", "python", "ruby", "node", "php", "java"];

fn values<'a>(shown: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    shown.lines().filter_map(move |line| line.strip_prefix(name)?.strip_prefix('=')).filter(|value| !value.is_empty())
}

fn has(shown: &str, names: &[&str]) -> bool {
    names.iter().any(|name| values(shown, name).next().is_some())
}

/// The commands that must succeed, from `{ path=/bin/a ; argv[]=/bin/a -b ; ignore_errors=no ; … }`. Quotes are lost.
pub(super) fn commands<'a>(shown: &'a str, name: &'a str) -> Vec<Vec<&'a str>> {
    let command = |value: &'a str| {
        let (path, rest) = value.strip_prefix("{ path=")?.split_once(" ; argv[]=")?;
        let (line, _) = rest.split_once(" ; ignore_errors=no")?;
        Some(std::iter::once(path).chain(line.split(' ').skip(1)).collect())
    };
    values(shown, name).filter_map(command).collect()
}

/// The conditions and assertions in the output of `systemctl cat`. An empty one resets those before it. Those
/// with which the cluster prevents a start on other nodes are left out: only the real start meets them.
pub(super) fn conditions(text: &str) -> Vec<&str> {
    let mut found: Vec<&str> = Vec::new();
    let mut is_own_file = false;
    for line in text.lines().map(str::trim) {
        if let Some((_, file)) = line.rsplit_once(".d/").filter(|_| line.starts_with("# /") && line.ends_with(".conf"))
        {
            is_own_file = file.starts_with("zz-rgmanager");
        }
        match ["Condition", "Assert"].into_iter().find(|kind| line.starts_with(kind) && !is_own_file) {
            Some(kind) if line.ends_with('=') => found.retain(|earlier| !earlier.starts_with(kind)),
            Some(_) => found.push(line),
            None => {}
        }
    }
    // One of the conditions with a bar is enough.
    for kind in ["Condition", "Assert"] {
        let is_alternative = |line: &&str| line.starts_with(kind) && operand(line).starts_with('|');
        if found.iter().any(|line| is_alternative(line) && is_of_cluster(line)) {
            found.retain(|line| !is_alternative(line));
        }
    }
    found.retain(|line| !is_of_cluster(line));
    found
}

fn operand(condition: &str) -> &str {
    condition.split_once('=').map_or("", |(_, operand)| operand.trim_start())
}

fn is_of_cluster(condition: &str) -> bool {
    std::path::Path::new(operand(condition).trim_start_matches(['|', '!', ' '])).starts_with("/run/cluster")
}

/// What systemd opens for a unit, from the output of `systemctl cat`: credentials, and the folders of its output.
pub(super) fn opened(text: &str) -> Vec<&str> {
    let last = |name| values(text, name).last()?.split_once(':')?.1.rsplit_once('/').map(|(folder, _)| folder);
    let credentials = ["LoadCredential", "LoadCredentialEncrypted"].into_iter().flat_map(|name| values(text, name));
    let all = credentials.filter_map(|value| Some(value.split_once(':')?.1));
    all.chain(["StandardOutput", "StandardError"].into_iter().filter_map(last)).collect()
}

/// Whether a file exists, and `test` with this option fails for that user.
async fn is_denied([user, group]: &[String; 2], right: &str, path: &str) -> bool {
    fails("setpriv", &[user, group, "--init-groups", "test", right, path]).await && !fails("test", &["-e", path]).await
}

fn script<'a>(command: &[&'a str]) -> Option<&'a str> {
    let name = command.first()?.rsplit('/').next()?.trim_end_matches(|letter: char| !letter.is_alphabetic());
    let operand = command[1..].iter().find(|word| !word.starts_with('-'))?;
    (INTERPRETERS.contains(&name) && operand.starts_with('/')).then_some(operand.trim_end_matches(';'))
}

impl Step<'_> {
    async fn systemctl(&self, arguments: &[&str]) -> Option<String> {
        Some(run(&self.trial.places.systemctl, arguments).await.filter(|ended| ended.code == Some(0))?.stdout)
    }

    fn is_loaded(&mut self, unit: &str, shown: &str) -> bool {
        let Some(state) = values(shown, "LoadState").find(|state| *state != "loaded") else { return true };
        let text = sentence!("systemd cannot load {unit} ({state})", unit, state);
        match state {
            "masked" => self.findings.push((Weight::Certain, text.into())),
            _ => self.find(Weight::Certain, text),
        }
        false
    }

    pub(super) async fn unit(&mut self, unit: &str) -> Option<()> {
        let shown = &self.systemctl(&["show", PROPERTIES, "--", unit]).await?;
        self.is_loaded(unit, shown).then_some(())?;
        let units = |name: &'static str| {
            let is_usual =
                |it: &str| it.ends_with(".slice") || it.ends_with(".target") || ["-.mount", "tmp.mount"].contains(&it);
            Vec::from_iter(values(shown, name).flat_map(|list| list.split(' ')).filter(|it| !is_usual(it)))
        };
        let required = ["Requires", "Requisite", "BindsTo"].map(units).concat();
        // systemctl quotes names with escapes.
        for other in required.iter().filter(|name| !name.contains('"')) {
            let state = self.systemctl(&["show", "--property=LoadState,ActiveState", "--", other]).await?;
            let is_due = state.contains("ActiveState=failed") || units("Requisite").contains(other);
            if !state.contains("ActiveState=active") && self.is_loaded(other, &state) && is_due && !self.is_preceded {
                self.find(
                    Weight::Difference,
                    sentence!("{unit} needs {other}, which is not active", unit, other = *other),
                );
            }
        }
        let starts_others = !required.is_empty() || !units("Wants").is_empty();
        self.is_preceded |= starts_others && !self.trial.is_owner();
        self.conditions(unit).await;
        if !has(shown, &["RootDirectory", "RootImage", "BindPaths", "BindReadOnlyPaths"]) {
            self.commands(unit, shown).await;
        }
        Some(())
    }

    async fn conditions(&mut self, unit: &str) -> Option<()> {
        let text = self.systemctl(&["cat", "--", unit]).await.filter(|_| !self.is_preceded)?;
        let all = Some(conditions(&text)).filter(|all| !all.is_empty() && !all.concat().contains('%'))?;
        if fails("systemd-analyze", &[&["condition"], all.as_slice()].concat()).await {
            let conditions = all.join(" ");
            self.find(
                Weight::Difference,
                sentence!("a condition of {unit} is not met: {conditions}", unit, conditions),
            );
        }
        Some(())
    }

    /// The options of setpriv for the user of the unit, if it has one.
    async fn user(&mut self, shown: &str) -> Option<[String; 2]> {
        values(shown, "DynamicUser").find(|value| *value == "no")?;
        for (property, table) in [("User", "passwd"), ("Group", "group"), ("SupplementaryGroups", "group")] {
            for name in Vec::from_iter(values(shown, property).flat_map(|names| names.split(' '))) {
                if name.parse::<u32>().is_err() && fails("getent", &[table, name]).await {
                    self.find(Weight::Certain, sentence!("the user or group {name} does not exist", name));
                }
            }
        }
        let user = values(shown, "User").next()?;
        let entry = run("getent", &["passwd", user]).await?.stdout;
        let group = values(shown, "Group").next().or(entry.split(':').nth(3))?;
        Some([format!("--reuid={user}"), format!("--regid={group}")])
    }

    /// The files that the unit names outside of its main command.
    async fn other_inputs(&mut self, unit: &str, shown: &str, creates_folders: bool) {
        let text = self.systemctl(&["cat", "--", unit]).await.unwrap_or_default();
        let mut paths = opened(&text);
        for name in ["ReadWritePaths", "ReadOnlyPaths"] {
            paths.extend(values(shown, name).flat_map(|list| list.split(' ')));
        }
        paths.extend(commands(shown, "ExecStartPost").iter().map(|command| command[0]));
        // Only root can create a folder in /run, and one that was made by hand is gone after a boot.
        if values(shown, "User").any(|user| user != "root") {
            let folders = values(shown, "PIDFile").filter_map(|file| Some(file.rsplit_once('/')?.0));
            paths.extend(folders.filter(|folder| folder.strip_prefix("/run/").is_some_and(|name| !name.contains('/'))));
        }
        paths.retain(|path| path.starts_with('/') && !path.contains('%') && (!creates_folders || is_installed(path)));
        for path in paths {
            self.file(path, Weight::Difference).await;
        }
    }

    async fn commands(&mut self, unit: &str, shown: &str) -> Option<()> {
        let (user, start) = (self.user(shown).await, commands(shown, "ExecStart").into_iter().next()?);
        let mut files =
            Vec::from_iter(values(shown, "EnvironmentFiles").filter_map(|it| it.strip_suffix(" (ignore_errors=no)")));
        let creates_folders = has(shown, &["RuntimeDirectory", "StateDirectory", "LogsDirectory", "CacheDirectory"]);
        let folder = values(shown, "WorkingDirectory").find(|path| path.starts_with('/') && !creates_folders);
        files.extend(folder);
        for path in files.into_iter().filter(|path| !path.contains(['*', '?', '['])) {
            self.file(path, Weight::Certain).await;
        }
        let earlier = commands(shown, "ExecStartPre");
        let is_prepared = values(shown, "ExecStartPre").any(|it| !it.starts_with(&format!("{{ path={} ", start[0])));
        self.is_preceded |= is_prepared && !self.trial.is_owner();
        let mut programs = Vec::from_iter(earlier.iter().map(|command| command[0]).chain([start[0]]));
        programs.dedup();
        for program in programs {
            if program.starts_with('/') {
                self.program(program).await;
            } else if !has(shown, &["ExecSearchPath"]) {
                self.command(program).await;
            }
        }
        self.other_inputs(unit, shown, creates_folders).await;
        if let Some(user) = &user {
            if is_denied(user, "-x", start[0]).await {
                self.find(Weight::Difference, sentence!("{path} is not executable", path = start[0]));
            }
            // The storage of the service has other rights than its mount point.
            if let Some(path) = folder.filter(|path| !self.is_preceded && !self.is_stored(path))
                && is_denied(user, "-w", path).await
            {
                self.find(Weight::Difference, sentence!("the user of {unit} cannot write to {path}", unit, path));
            }
        }
        let variables = Vec::from_iter(
            values(shown, "Environment").flat_map(|all| all.split(' ')).filter_map(|it| it.split_once('=')),
        );
        let value_of =
            |word: &str| variables.iter().find(|(name, _)| word.strip_prefix('$') == Some(*name)).map(|it| it.1);
        let command = Vec::from_iter(start.iter().map(|word| value_of(word).unwrap_or(word)));
        let named = command.iter().filter_map(|word| word.rsplit('=').next()).filter(|path| is_installed(path));
        for path in Vec::from_iter(named.chain(folder).chain(script(&command).filter(|path| !is_installed(path)))) {
            if self.file(path, Weight::Difference).await
                && let Some(user) = &user
                && is_denied(user, "-r", path).await
            {
                self.find(Weight::Difference, sentence!("the user of {unit} cannot read {path}", unit, path));
            }
        }
        // A folder in /run provides none of the inputs.
        let provides_inputs = self.is_preceded || has(shown, &["StateDirectory", "LogsDirectory", "CacheDirectory"]);
        self.is_preceded |= creates_folders && !self.trial.is_owner();
        // Other instances choose their files by unknown variables. A test by root says nothing about the rights of
        // another user.
        let apache =
            values(shown, "Environment").flat_map(|all| all.split(' ')).find(|it| it.starts_with(APACHE_FOLDER));
        if !has(shown, &["User"]) && (apache.is_some() || !unit.contains('@')) {
            let has_variables = has(shown, &["Environment", "EnvironmentFiles"]);
            let line = Vec::from_iter(command.iter().copied().chain(apache));
            self.settings(&line, if has_variables { Weight::Difference } else { Weight::Certain }).await;
        }
        self.is_preceded &= provides_inputs;
        (user.is_some() || !has(shown, &["User"])).then_some(())?;
        Box::pin(self.modules(user.as_ref(), &command)).await;
        let words = Vec::from_iter(values(shown, "EnvironmentFiles").chain(values(shown, "Environment")));
        Box::pin(self.inputs(unit, user.as_ref(), &[command, words].concat())).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_of_the_cluster_are_ignored() {
        let text = "# /lib/systemd/system/a.service\nConditionPathExists=/run/clustered\n\
                    AssertPathExists = !/run/cluster/%n\nConditionHost=|a\nConditionPathExists=|/run/cluster/a\n\n\
                    # /etc/systemd/system/a.service.d/zz-rgmanager-start.conf\nConditionPathExists=/etc/permit\n\n\
                    # /etc/systemd/system/a.service.d/zzz.conf\nAssertHost=|b";
        assert_eq!(conditions(text), ["ConditionPathExists=/run/clustered", "AssertHost=|b"]);
    }
}
