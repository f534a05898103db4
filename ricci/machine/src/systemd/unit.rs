//! The properties of one unit, as org.freedesktop.systemd1(5) defines them.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use zbus::Variant;

/// systemd applies the timeout of a unit to each step of a start or stop: the commands before and after, SIGTERM,
/// SIGKILL.
const STEPS: u32 = 4;

/// Time allowed for jobs that must finish before the unit starts or stops.
const QUEUE_WAIT: Duration = Duration::from_secs(90);

/// A target or timer has no timeout, but waits for the units that it is ordered after.
const GROUP_TIMEOUT: Duration = Duration::from_mins(15);

/// What a job of systemd does with a unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Transition {
    Start,
    Stop,
    Restart,
}

#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Unit {
    /// The real name.
    pub id: String,
    /// With its aliases.
    pub names: Vec<String>,
    pub description: String,
    pub load: String,
    pub active: String,
    pub sub: String,
    pub result: String,
    /// The ID of the start, stop or restart that is running or queued.
    pub job: Option<u32>,
    /// Changes with each start.
    pub invocation: Vec<u64>,
    pub active_since: Option<SystemTime>,
    /// How often systemd has restarted it by itself.
    pub restarts: u64,
    /// A condition was not met at its last start, or it has never started.
    pub is_skipped: bool,
    pub was_tried: bool,
    /// `Type=`.
    pub kind: String,
    pub remains_after_exit: bool,
    pub has_main_process: bool,
    /// The exit code of the main process, or the signal that ended it.
    pub main_status: u64,
    pub has_failed_stop_command: bool,
    /// Its last reload since its start.
    pub has_failed_reload: bool,
    /// The beginning of that reload. systemd forgets it when it reloads its units.
    pub reloaded_at: Option<SystemTime>,
    /// By its `KillMode=`.
    pub leaves_processes: bool,
    /// `SendSIGKILL=`.
    pub may_be_killed: bool,
    /// `None`: no limit.
    pub start_limit: Option<Duration>,
    pub stop_limit: Option<Duration>,
    /// Relative to the root of the hierarchy; empty if it has none.
    pub cgroup: String,
    /// Those of its cgroup. `Server` reads them.
    pub processes: Vec<u32>,
    /// The unit file, or the file from which it is generated.
    pub file: String,
    pub file_state: String,
    pub drop_ins: Vec<String>,
    /// The programs of `ExecStart=`.
    pub programs: Vec<String>,
    pub state_directories: Vec<String>,
    /// Of a socket: the type, such as `Stream`, and the address.
    pub listens: Vec<(String, String)>,
    /// A socket that starts an instance for each connection.
    pub accepts: bool,
    /// The units that declare `PartOf=` or `BindsTo=` on it.
    pub parts: Vec<String>,
    pub part_of: Vec<String>,
    pub triggers: Vec<String>,
    pub triggered_by: Vec<String>,
    pub required_by: Vec<String>,
    /// The units whose start also starts this one.
    pub pulled_in_by: Vec<String>,
    pub pulls_in: Vec<String>,
    pub before: Vec<String>,
    pub after: Vec<String>,
}

pub(super) fn text(value: &Variant<'_>) -> Option<String> {
    if let Variant::Str(text) = value { Some(text.to_string()) } else { None }
}

fn number(value: &Variant<'_>) -> Option<u64> {
    match value {
        Variant::Bool(flag) => Some(u64::from(*flag)),
        Variant::U8(number) => Some(u64::from(*number)),
        Variant::I32(number) => u64::try_from(*number).ok(),
        Variant::U32(number) => Some(u64::from(*number)),
        Variant::U64(number) => Some(*number),
        _ => None,
    }
}

pub(super) fn items<'a, 'v>(value: &'a Variant<'v>) -> &'a [Variant<'v>] {
    match value {
        Variant::Array(array) => array.inner(),
        Variant::Structure(structure) => structure.fields(),
        _ => &[],
    }
}

/// A command has its path, arguments, whether errors are ignored, four times, its process, code and status.
fn has_failed(command: &Variant<'_>) -> bool {
    matches!(items(command), [_, _, Variant::Bool(false), .., Variant::I32(1..)])
}

fn began_at(command: &Variant<'_>) -> Option<SystemTime> {
    let since_us = number(items(command).get(3)?).filter(|us| *us > 0)?;
    SystemTime::UNIX_EPOCH.checked_add(Duration::from_micros(since_us))
}

fn listen(entry: &Variant<'_>) -> Option<(String, String)> {
    text(items(entry).first()?).zip(text(items(entry).get(1)?))
}

impl Unit {
    pub fn missing(name: &str) -> Self {
        Self { id: name.to_owned(), load: "not-found".into(), active: "inactive".into(), ..Self::default() }
    }

    /// Each type of unit has other properties; those that it lacks are empty.
    pub(super) fn from_properties(name: &str, all: &BTreeMap<&str, Variant<'_>>) -> Self {
        let word = |key: &str| all.get(key).and_then(text).unwrap_or_default();
        let count = |key: &str| all.get(key).and_then(number).unwrap_or_default();
        let list = |key: &str| all.get(key).map(items).unwrap_or_default().iter();
        let words = |keys: &[&str]| keys.iter().flat_map(|key| list(key)).filter_map(text).collect();
        let span = |key: &str| Some(count(key)).filter(|us| ![0, u64::MAX].contains(us)).map(Duration::from_micros);
        let limit = |key: &str| match [key, "TimeoutUSec"].into_iter().find(|key| all.contains_key(key)) {
            Some(key) => span(key),
            None => Some(GROUP_TIMEOUT),
        };
        Self {
            id: all.get("Id").and_then(text).unwrap_or_else(|| name.to_owned()),
            names: words(&["Names"]),
            description: word("Description"),
            load: word("LoadState"),
            active: word("ActiveState"),
            sub: word("SubState"),
            result: word("Result"),
            job: list("Job").find_map(number).and_then(|id| id.try_into().ok()).filter(|id| *id != 0),
            invocation: list("InvocationID").filter_map(number).collect(),
            active_since: span("ActiveEnterTimestamp").and_then(|since| SystemTime::UNIX_EPOCH.checked_add(since)),
            restarts: count("NRestarts"),
            is_skipped: matches!(all.get("ConditionResult"), Some(Variant::Bool(false))),
            was_tried: count("ConditionTimestamp") > 0,
            kind: word("Type"),
            remains_after_exit: count("RemainAfterExit") > 0,
            has_main_process: count("MainPID") > 0,
            main_status: count("ExecMainStatus"),
            has_failed_stop_command: list("ExecStop").any(has_failed),
            has_failed_reload: !["", "success"].contains(&word("ReloadResult").as_str()),
            reloaded_at: list("ExecReload").find_map(began_at),
            leaves_processes: ["process", "none"].contains(&word("KillMode").as_str()),
            may_be_killed: count("SendSIGKILL") > 0,
            start_limit: limit("TimeoutStartUSec"),
            stop_limit: limit("TimeoutStopUSec"),
            cgroup: word("ControlGroup").trim_start_matches('/').to_owned(),
            processes: Vec::new(),
            file: Some(word("SourcePath")).filter(|path| !path.is_empty()).unwrap_or_else(|| word("FragmentPath")),
            file_state: word("UnitFileState"),
            drop_ins: words(&["DropInPaths"]),
            programs: list("ExecStart").filter_map(|command| text(items(command).first()?)).collect(),
            state_directories: words(&["StateDirectory"]),
            listens: list("Listen").filter_map(listen).collect(),
            accepts: count("Accept") > 0,
            parts: words(&["ConsistsOf", "BoundBy"]),
            part_of: words(&["PartOf", "BindsTo"]),
            triggers: words(&["Triggers"]),
            triggered_by: words(&["TriggeredBy"]),
            required_by: words(&["RequiredBy"]),
            pulled_in_by: words(&["WantedBy", "RequiredBy", "BoundBy", "UpheldBy", "TriggeredBy"]),
            pulls_in: words(&["Wants", "Requires", "Upholds"]),
            before: words(&["Before"]),
            after: words(&["After"]),
        }
    }

    pub fn is_missing(&self) -> bool {
        self.load == "not-found"
    }

    pub fn is_active(&self) -> bool {
        matches!(self.active.as_str(), "active" | "reloading" | "refreshing")
    }

    pub fn is_failed(&self) -> bool {
        self.active == "failed"
    }

    pub fn is_stopping(&self) -> bool {
        self.active == "deactivating"
    }

    /// Stopped, and not about to start. It can still have processes.
    pub fn is_at_rest(&self) -> bool {
        matches!(self.active.as_str(), "inactive" | "failed") && self.job.is_none()
    }

    /// A job is starting, stopping or restarting it. An active unit whose job is only queued still runs.
    pub fn is_changing(&self) -> bool {
        self.job.is_some() && !self.is_active()
    }

    pub fn is_service(&self) -> bool {
        self.id.ends_with(".service")
    }

    pub fn is_oneshot(&self) -> bool {
        self.kind == "oneshot"
    }

    /// For a socket that starts an instance for each connection: the beginning of their names.
    pub fn instances(&self) -> Option<String> {
        let name = self.id.strip_suffix(".socket").filter(|_| self.accepts)?;
        Some(format!("{}@", name.split('@').next()?))
    }

    /// It only starts other units.
    pub fn is_group(&self) -> bool {
        let is_empty = self.programs.iter().all(|program| program.rsplit('/').next() == Some("true"));
        self.id.ends_with(".target") || (self.is_oneshot() && is_empty)
    }

    pub fn is_trigger(&self) -> bool {
        [".socket", ".timer", ".path", ".automount"].iter().any(|suffix| self.id.ends_with(suffix))
    }

    /// The init script from which systemd has generated it.
    pub fn script(&self) -> Option<&str> {
        super::unit_of_script(&self.file).map(|_| self.file.as_str())
    }

    pub fn active_since(&self) -> Option<SystemTime> {
        self.active_since.filter(|_| self.is_active())
    }

    pub fn age(&self) -> Duration {
        self.active_since.and_then(|since| since.elapsed().ok()).unwrap_or_default()
    }

    /// The longest time that a transition can take, whatever the unit does; `None`: unlimited.
    pub fn limit(&self, transition: Transition) -> Option<Duration> {
        let whole = |limit: Duration| limit * STEPS + QUEUE_WAIT;
        match transition {
            Transition::Start => self.start_limit.map(whole),
            Transition::Stop => self.stop_limit.map(whole),
            Transition::Restart => Some(whole(self.start_limit?) + whole(self.stop_limit?)),
        }
    }

    pub fn has_bad_result(&self) -> bool {
        !["", "success"].contains(&self.result.as_str())
    }

    /// Its state, for people.
    pub fn text(&self) -> String {
        let result = if self.has_bad_result() { format!(", result: {}", self.result) } else { String::new() };
        format!("{} is {} ({}{result})", self.id, self.active, self.sub)
    }

    /// Why it does not run, for people.
    pub fn cause(&self) -> String {
        let id = &self.id;
        let status = self.main_status;
        match self.result.as_str() {
            _ if self.is_active() => format!("all processes of {id} have ended"),
            "exit-code" if status > 0 => format!("{id} exited with status {status}"),
            "signal" | "core-dump" if status > 0 => format!("{id} was killed by signal {status}"),
            "oom-kill" => format!("{id} ran out of memory"),
            _ => self.text(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unit_with_a_job_is_changing_unless_it_still_runs() {
        for (active, job, expected) in [
            ("active", 0, [true, false, false]),
            // Queued behind rgmanager at shutdown.
            ("active", 712, [true, false, false]),
            ("deactivating", 712, [false, true, false]),
            ("inactive", 712, [false, true, false]),
            ("deactivating", 0, [false, false, false]),
            ("failed", 0_u32, [false, false, true]),
        ] {
            let all = [("ActiveState", Variant::from(active)), ("Job", Variant::from((job, "/")))];
            let unit = Unit::from_properties("a.service", &all.into());
            assert_eq!([unit.is_active(), unit.is_changing(), unit.is_at_rest()], expected, "{active} {job}");
        }
    }

    #[test]
    fn stop_limit_follows_the_unit_timeout() {
        let all = [("TimeoutStopUSec", Variant::U64(60_000_000)), ("TimeoutStartUSec", Variant::U64(u64::MAX))];
        let unit = Unit::from_properties("a.service", &all.into());
        assert!(unit.limit(Transition::Stop).is_some_and(|limit| limit >= Duration::from_secs(240)));
        assert_eq!((unit.limit(Transition::Start), unit.limit(Transition::Restart)), (None, None));
    }
}
