//! What systemd needs to start a unit: the units that it requires, its conditions, its user, programs and files.

use std::path::Path;

use machine::systemd::{Bus, BusError, Command, Condition, Launch, Unit};
use model::sentence;
use model::status::CheckCode;

use super::programs::is_installed;
use super::{Step, fails, run};

/// Their first operand is a script, wherever it lies.
const INTERPRETERS: [&str; 8] = ["sh", "bash", "perl", "python", "ruby", "node", "php", "java"];

/// As in a unit file. Those with which the cluster prevents a start on other nodes are left out: only the real start
/// meets them.
fn conditions(all: &[Condition]) -> Vec<String> {
    let is_of_cluster = |condition: &Condition| Path::new(&condition.operand).starts_with("/run/cluster");
    let group = |condition: &Condition| condition.is_alternative.then(|| condition.name.starts_with("Assert"));
    let met: Vec<bool> = all.iter().filter(|it| is_of_cluster(it)).filter_map(group).collect();
    let open = all.iter().filter(|it| !is_of_cluster(it) && group(it).is_none_or(|group| !met.contains(&group)));
    let line = |Condition { name, is_alternative, is_negated, operand }: &Condition| {
        let bar = if *is_alternative { "|" } else { "" };
        let not = if *is_negated { "!" } else { "" };
        format!("{name}={bar}{not}{}", operand.replace('%', "%%"))
    };
    open.map(line).collect()
}

/// The folders of the output, from the files of a unit. No property of systemd has them.
pub(super) fn output_folders(text: &str) -> Vec<&str> {
    let last = |name: &str| {
        let value = text.lines().rev().find_map(|line| line.strip_prefix(name))?;
        Some(value.split_once(':')?.1.rsplit_once('/')?.0).filter(|folder| !folder.contains('%'))
    };
    ["StandardOutput=", "StandardError="].into_iter().filter_map(last).collect()
}

/// Whether a file exists, and `test` with this option fails for that user.
pub(super) async fn is_denied([user, group]: &[String; 2], right: &str, path: &str) -> bool {
    fails("setpriv", &[user, group, "--init-groups", "test", right, path]).await && !fails("test", &["-e", path]).await
}

fn script<'a>(command: &[&'a str]) -> Option<&'a str> {
    let name = command.first()?.rsplit('/').next()?.trim_end_matches(|letter: char| !letter.is_alphabetic());
    let operand = command[1..].iter().find(|word| !word.starts_with('-'))?;
    (INTERPRETERS.contains(&name) && operand.starts_with('/')).then_some(operand.trim_end_matches(';'))
}

/// The words of a command, with the variables of `Environment=`. A line for a shell is split, too.
fn words<'a>(launch: &'a Launch, command: &'a Command) -> Vec<&'a str> {
    let value_of = |word: &str| {
        let name = word.strip_prefix('$')?.trim_matches(['{', '}']);
        launch.environment.iter().find_map(|variable| variable.strip_prefix(name)?.strip_prefix('='))
    };
    let is_line = command.program.ends_with("sh") && command.arguments.iter().any(|word| word == "-c");
    let arguments = command.arguments.iter().flat_map(|word| {
        let is_split = is_line || (word.starts_with('$') && !word.starts_with("${"));
        value_of(word).unwrap_or(word).split(move |letter| is_split && letter == ' ')
    });
    [command.program.as_str()].into_iter().chain(arguments).collect()
}

impl Step<'_> {
    fn is_loaded(&mut self, Unit { id, load, .. }: &Unit) -> bool {
        let text = sentence!("systemd cannot load {unit} ({state})", unit = id, state = load);
        match load.as_str() {
            "loaded" => return true,
            "masked" => self.find_regardless(CheckCode::Installation, text),
            _ => self.find(CheckCode::Installation, text),
        }
        false
    }

    pub(super) async fn unit(&mut self, bus: &mut Bus, unit: &Unit) -> Result<(), BusError> {
        if !self.is_loaded(unit) {
            return Ok(());
        }
        self.started = unit.active_since().or(self.started);
        let launch = &bus.launch(&unit.id).await?;
        let unit = unit.id.as_str();
        let is_special = |name: &&String| {
            !name.ends_with(".slice") && !name.ends_with(".target") && !["-.mount", "tmp.mount"].contains(&&***name)
        };
        for name in Vec::from_iter(launch.requires.iter().filter(is_special)) {
            let other = bus.unit(name).await?;
            let is_due = other.is_failed() || launch.requisites.contains(name);
            if !other.is_active() && self.is_loaded(&other) && is_due && !self.is_preceded {
                self.find(
                    CheckCode::Condition,
                    sentence!("{unit} needs {other}, which is not active", unit, other = name),
                );
            }
        }
        let starts_others = launch.requires.iter().chain(&launch.wants).any(|name| is_special(&name));
        self.is_preceded |= starts_others && !self.trial.is_owner();
        self.conditions(unit, launch).await;
        let user = self.user(launch).await;
        self.opened_files(launch).await;
        if launch.has_own_root {
            let text = sentence!("the programs and files of {unit}, because it has its own root directory", unit);
            self.skip(CheckCode::Installation, text);
        } else if let Some(start) = launch.start.first() {
            let moved = launch.binds.iter().filter(|bind| bind.source != bind.target);
            self.covered = moved.map(|bind| bind.target.clone()).collect();
            self.programs(launch, start).await;
            Box::pin(self.command_line(unit, launch, start, user.as_ref())).await;
            self.covered.clear();
        }
        Ok(())
    }

    async fn conditions(&mut self, unit: &str, launch: &Launch) {
        let all = conditions(&launch.conditions);
        let arguments: Vec<&str> = ["condition"].into_iter().chain(all.iter().map(String::as_str)).collect();
        if all.is_empty() || !fails("systemd-analyze", &arguments).await {
            return;
        }
        let conditions = all.join(" ");
        match self.is_preceded {
            true => self.skip_provided(CheckCode::Condition, &conditions),
            false => self.find(
                CheckCode::Condition,
                sentence!("a condition of {unit} is not met: {conditions}", unit, conditions),
            ),
        }
    }

    /// The options of setpriv for the user of the unit, if it has one.
    pub(super) async fn user(&mut self, launch: &Launch) -> Option<[String; 2]> {
        if launch.has_dynamic_user {
            return None;
        }
        let groups = launch.group.iter().chain(&launch.further_groups).map(|name| ("group", name));
        for (table, name) in Vec::from_iter(launch.user.iter().map(|name| ("passwd", name)).chain(groups)) {
            if name.parse::<u32>().is_err() && fails("getent", &[table, name]).await {
                self.find(CheckCode::Installation, sentence!("the user or group {name} does not exist", name));
                return None;
            }
        }
        let user = launch.user.as_ref()?;
        let entry = run("getent", &["passwd", user]).await?.stdout;
        let own_group = entry.split(':').nth(3)?;
        Some([format!("--reuid={user}"), format!("--regid={}", launch.group.as_deref().unwrap_or(own_group))])
    }

    /// The files that systemd itself opens for the unit.
    async fn opened_files(&mut self, launch: &Launch) {
        for (path, is_optional) in &launch.environment_files {
            if !is_optional && !path.contains(['*', '?', '[']) {
                self.file(path, CheckCode::Installation).await;
            }
        }
        let files: Vec<&str> = ["-h", "^Standard"].into_iter().chain(launch.files.iter().map(String::as_str)).collect();
        let text = if launch.logs_to_file { run("grep", &files).await } else { None };
        let mut paths = text.as_ref().map(|ended| output_folders(&ended.stdout)).unwrap_or_default();
        paths.extend(launch.opened.iter().map(String::as_str));
        paths.retain(|path| launch.binds.iter().all(|bind| !Path::new(path).starts_with(&bind.target)));
        paths.extend(launch.binds.iter().filter(|bind| !bind.is_optional).map(|bind| bind.source.as_str()));
        paths.retain(|path| path.starts_with('/') && (!launch.creates_folders() || is_installed(path)));
        for path in paths {
            self.file(path, CheckCode::Requirement).await;
        }
    }

    async fn programs(&mut self, launch: &Launch, start: &Command) {
        if let Some((folder, false)) = launch.directory.as_ref().filter(|_| !launch.creates_folders()) {
            self.file(folder, CheckCode::Installation).await;
        }
        let is_prepared = launch.before.iter().any(|earlier| earlier.program != start.program);
        self.is_preceded |= is_prepared && !self.trial.is_owner();
        let needed = launch.before.iter().chain([start]).filter(|command| !command.may_fail);
        let mut programs: Vec<&str> = needed.map(|command| command.program.as_str()).collect();
        programs.dedup();
        for program in programs {
            if program.starts_with('/') {
                Box::pin(self.program(program, launch)).await;
            } else if launch.has_search_path {
                self.skip(
                    CheckCode::Requirement,
                    sentence!("{program}, because its unit sets ExecSearchPath=", program),
                );
            } else {
                self.command(program, CheckCode::Requirement).await;
            }
        }
        for Command { program, may_fail, .. } in launch.start[1..].iter().chain(&launch.after) {
            if !may_fail && is_installed(program) {
                self.file(program, CheckCode::Requirement).await;
            }
        }
        // Only root can create a folder in /run, and one that was made by hand is gone after a boot.
        let folder = launch.pid_file.as_ref().and_then(|file| file.strip_prefix("/run/")?.split_once('/'));
        if let Some((name, _)) = folder.filter(|_| !launch.is_of_root() && !launch.creates_folders()) {
            self.file(&format!("/run/{name}"), CheckCode::Condition).await;
        }
    }

    async fn command_line(&mut self, unit: &str, launch: &Launch, start: &Command, user: Option<&[String; 2]>) {
        let command = words(launch, start);
        let folder = launch.directory.as_ref().filter(|(_, is_optional)| !is_optional && !launch.creates_folders());
        let folder = folder.map(|(path, _)| path.as_str());
        if let Some(user) = user {
            if is_denied(user, "-x", &start.program).await {
                self.find_in_file(&start.program, sentence!("{path} is not executable", path = start.program)).await;
            }
            // The storage of the service has other rights than its mount point.
            if let Some(path) = folder.filter(|path| !self.is_preceded && !self.is_stored(path))
                && is_denied(user, "-w", path).await
            {
                self.find(CheckCode::Input, sentence!("the user of {unit} cannot write to {path}", unit, path));
            }
        }
        let named = command[1..].iter().filter_map(|word| word.rsplit('=').next()).filter(|path| is_installed(path));
        for path in Vec::from_iter(named.chain(folder).chain(script(&command).filter(|path| !is_installed(path)))) {
            if self.file(path, CheckCode::Condition).await
                && let Some(user) = user
                && is_denied(user, "-r", path).await
            {
                self.find(CheckCode::Condition, sentence!("the user of {unit} cannot read {path}", unit, path));
            }
        }
        // A folder in /run provides none of the inputs.
        let provides_inputs = self.is_preceded || launch.creates_lasting_folder;
        self.is_preceded |= launch.creates_folders() && !self.trial.is_owner();
        Box::pin(self.own_test(unit, launch, start)).await;
        self.is_preceded &= provides_inputs;
        if user.is_none() && !launch.is_of_root() {
            return self
                .skip(CheckCode::Input, sentence!("the files of {unit}, because its user has no account", unit));
        }
        Box::pin(self.modules(launch, user, &command)).await;
        let environment = launch.environment_files.iter().map(|(path, _)| path).chain(&launch.environment);
        let all: Vec<&str> = command.into_iter().chain(environment.map(String::as_str)).collect();
        Box::pin(self.inputs(unit, user, &all)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn conditions_of_the_cluster_are_ignored() {
        let all = [
            ("ConditionPathExists", false, true, "/run/clustered"),
            ("AssertPathExists", false, true, "/run/cluster/a"),
            ("ConditionHost", true, false, "a"),
            ("ConditionPathExists", true, false, "/run/cluster/a"),
            ("AssertHost", true, false, "b"),
        ];
        let all = all.map(|(name, is_alternative, is_negated, operand)| Condition {
            name: name.into(),
            is_alternative,
            is_negated,
            operand: operand.into(),
        });
        assert_eq!(conditions(&all), ["ConditionPathExists=!/run/clustered", "AssertHost=|b"]);
    }
}
