//! Tries the start of a service on this node as far as that is harmless. It starts and mounts nothing, and sets no address.
//!
//! The driver runs one trial at a time, on the owner and on the standbys. `unit` checks what systemd needs, `programs`
//! their files, `own_test` the settings of servers, `inputs` the files that the owner has, `backends` the hosts in these,
//! and `network` addresses and ports. `transient` and `read_only` keep other programs from writing. A check that cannot
//! be made says so in the `outcome`. Users know all this as the checks of a service.

mod agent;
mod as_user;
mod backends;
mod beyond_test;
mod database_options;
mod inputs;
mod last_complete;
mod network;
mod outcome;
mod own_test;
mod programs;
mod read_only;
mod server;
mod server_tests;
mod transient;
mod unit;

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use engine::{Operation, RunId};
use machine::process::ProgramOutput;
use management::formats::passwords::Passwords;
use model::agents::footprint::{FootprintItem, things};
use model::conf::services::replicated;
use model::conf::services::start_order::start_order;
use model::conf::types::{Conf, Resource, Service};
use model::ids::{NodeName, ResourceName, Time};
use model::sentence;
use model::sentence::{Sentence, Text};
use model::status::CheckCode;

pub(crate) use self::outcome::{ServiceNeeds, TrialCheck, TrialOutcome};
use self::read_only::SkipReason;
use crate::resources::agents::Runs;
use crate::resources::paths::SystemPaths;
use crate::resources::plan::plan;
use crate::resources::run::{RunSpec, Runner};
use crate::resources::timeouts::Times;
use machine::cgroup::Cgroups;
use node::output::masking::mask_log;

/// A trial that takes longer has no result.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);

tokio::task_local! {
    /// The programs that the running trial could not run.
    static UNAVAILABLE: RefCell<BTreeSet<String>>;
}

/// What a trial needs from the trials of other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Role {
    /// With the addresses of the standbys.
    Owner(Vec<(NodeName, IpAddr)>),
    Standby(ServiceNeeds),
}

/// One trial.
pub(crate) struct Trial {
    pub(crate) conf: Arc<Conf>,
    pub(crate) service: Service,
    pub(crate) role: Role,
    /// It decides whether edited files are copied.
    pub(crate) is_of_edit: bool,
    /// When the service started on its owner.
    pub(crate) started: Option<Time>,
    /// The last complete trial on the owner, if this is the owner.
    pub(crate) earlier: Option<(Time, TrialOutcome)>,
    pub(crate) runs: Runs,
    pub(crate) times: Times,
    pub(crate) places: SystemPaths,
    pub(crate) cgroups: Option<Cgroups>,
}

/// The trial of one resource.
struct Step<'a> {
    trial: &'a Trial,
    resource: ResourceName,
    /// Only on the owner.
    inputs: inputs::Inputs,
    /// Something that has not run here starts first, and may provide files.
    is_preceded: bool,
    /// The unit sees other files at these paths.
    covered: Vec<String>,
    started: Option<SystemTime>,
    passwords: Option<Passwords>,
    checks: Vec<TrialCheck>,
}

/// `None`: the program cannot be run. The trial reports that.
async fn run(program: &str, arguments: &[&str]) -> Option<ProgramOutput> {
    let ended = machine::process::capture(program, arguments, LIMIT).await;
    ended.inspect_err(|_| _ = UNAVAILABLE.try_with(|all| all.borrow_mut().insert(program.to_owned()))).ok()
}

fn system_time(at: Time) -> SystemTime {
    SystemTime::UNIX_EPOCH + Duration::from_millis(at.0)
}

async fn fails(program: &str, arguments: &[&str]) -> bool {
    run(program, arguments).await.is_some_and(|ended| !ended.is_success())
}

/// Parses text as a unit file, and as the settings of a server. Only for tests with malformed input.
pub(crate) fn read_output(text: &str) {
    drop((beyond_test::address(text), unit::output_folders(text), inputs::named(text), backends::named(text)));
}

impl Trial {
    fn is_owner(&self) -> bool {
        matches!(self.role, Role::Owner(_))
    }

    /// Ends within `LIMIT`, with what it has found until then.
    pub(crate) async fn run(self) -> TrialOutcome {
        let mut outcome = TrialOutcome::default();
        let checks = UNAVAILABLE.scope(RefCell::default(), Box::pin(self.check(&mut outcome)));
        if tokio::time::timeout(LIMIT, checks).await.is_err() {
            let text = sentence!("the start, because that took more than {seconds} s", seconds = LIMIT.as_secs());
            outcome.add([TrialCheck::skipped(CheckCode::Whole, text)]);
        }
        outcome
    }

    async fn check(&self, outcome: &mut TrialOutcome) {
        let resources = start_order(&self.service);
        let mut is_preceded = !self.service.depend.is_empty();
        // The service starts without its non-critical resources.
        let is_optional = resources.iter().any(|resource| resource.isolation.independent_subtree == 2);
        for resource in resources {
            let mut step = Step {
                trial: self,
                resource: resource.name.clone(),
                inputs: inputs::Inputs::default(),
                is_preceded: is_preceded && !self.is_owner(),
                covered: Vec::new(),
                started: self.started.map(system_time),
                passwords: None,
                checks: Vec::new(),
            };
            // Copies already run on the standbys. So does a spare server, but it may not have read its present files.
            if replicated::part(resource).is_none() && !self.service.copies {
                Box::pin(step.resource(resource)).await;
            }
            let has_inputs = step.inputs != inputs::Inputs::default();
            outcome.needs.inputs.extend(has_inputs.then_some((step.resource, step.inputs)));
            step.checks.iter_mut().for_each(|found| found.is_certain &= !is_optional);
            outcome.add(step.checks);
            is_preceded |= !matches!(things(resource)[..], [FootprintItem::Address(_)]);
        }
        self.network(outcome).await;
        self.database_options(outcome).await;
        outcome.add(machine::atomic_files::off_loop(programs::full_folder).await);
        let unavailable = |program| sentence!("what needs {program}, because it cannot be run", program);
        outcome.add(
            UNAVAILABLE
                .with(RefCell::take)
                .into_iter()
                .map(|it| TrialCheck::skipped(CheckCode::Other, unavailable(it))),
        );
    }
}

impl Step<'_> {
    fn find(&mut self, code: CheckCode, text: impl Into<Text>) {
        let text = text.into();
        // The running server proves only that it can start with what was wrong from its start on.
        let earlier = self.trial.earlier.as_ref().filter(|(at, _)| Some(system_time(*at)) > self.started);
        let is_new = code == CheckCode::Condition && earlier.is_some_and(|(_, outcome)| !outcome.excuses(&text));
        let mut found = TrialCheck::new(if is_new { CheckCode::Requirement } else { code }, text);
        found.is_certain &= !self.is_preceded;
        self.checks.push(found);
    }

    /// Neither an earlier resource nor an earlier trial changes what this means.
    fn find_regardless(&mut self, code: CheckCode, text: impl Into<Text>) {
        self.checks.push(TrialCheck::new(code, text));
    }

    /// `text`: what was not checked, and why.
    fn skip(&mut self, code: CheckCode, text: Sentence) {
        self.checks.push(TrialCheck::skipped(code, text));
    }

    fn output_file(&self, action: &str) -> PathBuf {
        self.trial.places.output_file(self.trial.service.instance(), &self.resource, action)
    }

    fn without_secrets(&self, output: &str) -> String {
        let secrets = &self.trial.places.secrets;
        let of_node: Vec<String> = secrets.names().iter().filter_map(|name| secrets.read(name).ok()).collect();
        mask_log(output, &of_node)
    }

    /// For a path that may not exist, and so may be a password.
    fn shown(&self, path: &str) -> String {
        self.passwords.as_ref().map_or_else(|| path.to_owned(), |passwords| passwords.hide_in_path(path))
    }

    async fn resource(&mut self, resource: &Resource) {
        let Trial { service, times, .. } = self.trial;
        let start = engine::Run {
            service: service.name.clone(),
            instance: service.instance().clone(),
            resource: resource.clone(),
            operation: Operation::Start,
            depth: 0,
            peer: None,
            still_used_by: None,
            is_first: false,
            hands_over: false,
            lingering_ms: None,
        };
        let spec = match plan(RunId(0), &start, false, times) {
            Ok(spec) => RunSpec { action: Some("validate-all"), ..spec },
            Err(refused) => return self.find(CheckCode::Installation, refused.output),
        };
        self.passwords = self.trial.runs.passwords().read(&spec.settings()).await;
        match &spec.runner {
            Runner::Systemd { unit } => self.server(unit).await,
            Runner::Script { path } => self.script(&path.to_string_lossy()).await,
            Runner::Ocf { kind, .. } => {
                let validates = times.schema_of(resource).is_some_and(|schema| schema.has_action("validate-all"));
                if let Err(SkipReason(why)) = Box::pin(self.agent(kind, &spec, validates)).await {
                    self.skip(
                        CheckCode::Agent,
                        sentence!("the parameters of {name}, because {why}", name = resource.name, why),
                    );
                }
                Box::pin(self.beyond_validation(kind, &spec)).await;
            }
            Runner::Grouping => {}
        }
    }
}
