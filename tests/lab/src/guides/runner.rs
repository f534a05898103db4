//! Carries out a plan on hosts.

use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};

use super::OnDifference;
use super::output::{agrees, to_lab, to_manual};
use super::page::Block;
use super::plan::{Plan, PlannedStep};
use super::story::{Ending, Event, Step};
use crate::{CableFault, CommandOutput, Endpoint, Lab, LabOptions, Nic, before_the_test, wait_for};

/// For one block, which may create a database or restore a backup on a busy machine.
const COMMAND_LIMIT: Duration = Duration::from_secs(600);
const WAIT_LIMIT: Duration = Duration::from_secs(180);
/// After this time, a page that is being rewritten gets the output that is there.
const REWRITE_WAIT_LIMIT: Duration = Duration::from_secs(20);

/// Arguments: the commands, and the answers to their questions. Errors appear among the output, as on a terminal.
const SHELL: &str = r#"cd "$3"; printf %s "$2" | bash -ec "$1" 2>&1"#;

struct Runner<'a> {
    lab: Lab,
    plan: &'a Plan,
    on_difference: OnDifference,
    places: Vec<Endpoint>,
    /// For the next commands only.
    answers: String,
    replacements: Vec<(String, String)>,
    rewritten: Vec<(Block, String)>,
}

pub(super) fn run(plan: &Plan, on_difference: OnDifference) -> Result<()> {
    let [PlannedStep { step: Step::Hosts { count, features }, .. }, steps @ ..] = &plan.steps[..] else {
        bail!("the story does not begin with the step `hosts`");
    };
    let shared = tempfile::tempdir()?;
    let mut options = LabOptions::hosts(*count);
    for feature in features {
        options = match feature.as_str() {
            "console" => options.with_console(),
            "docker" => options.with_docker()?,
            "pacemaker" => options.with_pacemaker()?,
            "share" => options.share(shared.path(), "/srv/shared"),
            _ => bail!("hosts have no feature {feature}"),
        };
    }
    let mut runner = Runner {
        lab: before_the_test(Lab::create(options))?,
        plan,
        on_difference,
        places: vec![Endpoint::Host(1)],
        answers: String::new(),
        replacements: Vec::new(),
        rewritten: Vec::new(),
    };
    let result = steps.iter().try_for_each(|step| runner.take(step).with_context(|| step.location.clone()));
    if !runner.rewritten.is_empty() {
        plan.page.rewrite(&runner.rewritten)?;
    }
    result
}

impl Runner<'_> {
    fn take(&mut self, planned: &PlannedStep) -> Result<()> {
        let input = planned.input.as_ref().map_or("", |block| &block.text);
        match &planned.step {
            Step::Hosts { .. } => bail!("the hosts run already"),
            Step::On(places) => self.places.clone_from(places),
            Step::Type(answers) => self.answers.clone_from(answers),
            Step::Replace { shown, real } => self.replacements.push((shown.clone(), real.clone())),
            Step::Run { ending, .. } => self.run_block(&self.for_lab(input), *ending, planned.output.as_ref())?,
            Step::Skip { .. } => {}
            Step::Write { path } => {
                let script = format!("mkdir -p $(dirname {path}); cat >{path}");
                self.answers = self.for_lab(input) + "\n";
                self.run_block(&script, Ending::Success, None)?;
            }
            Step::Shell(script) => self.run_block(&to_lab(script), Ending::Success, None)?,
            Step::Until(script) => {
                for place in &self.places {
                    let done = self.repeat(*place, &to_lab(script), WAIT_LIMIT, CommandOutput::ok)?;
                    ensure!(done.ok(), "{}: waited in vain for: {script}\n{}", place.name(), done.stdout);
                }
            }
            Step::Event(event) => self.cause(*event)?,
        }
        Ok(())
    }

    fn for_lab(&self, text: &str) -> String {
        to_lab(&self.replacements.iter().fold(text.to_owned(), |text, (shown, real)| text.replace(shown, real)))
    }

    fn for_page(&self, done: &CommandOutput) -> String {
        self.replacements.iter().fold(to_manual(&done.stdout), |text, (shown, real)| text.replace(real, shown))
    }

    /// The page shows the output of the first place.
    fn run_block(&mut self, script: &str, ending: Ending, mut output: Option<&Block>) -> Result<()> {
        for place in self.places.clone() {
            let shown = output.take();
            let done = match shown.filter(|_| ending == Ending::Eventually) {
                Some(shown) => {
                    let limit = if self.on_difference == OnDifference::Fail { WAIT_LIMIT } else { REWRITE_WAIT_LIMIT };
                    self.repeat(place, script, limit, |done| agrees(&shown.text, &self.for_page(done)))?
                }
                None => self.execute(place, script)?,
            };
            let ended_well = match ending {
                Ending::Success => done.ok(),
                Ending::Failure => !done.ok() && !done.timed_out(),
                Ending::Eventually => !done.timed_out(),
            };
            ensure!(ended_well, "{}: exit code {} of:\n{script}\n\n{}", place.name(), done.code, done.stdout);
            if let Some(shown) = shown {
                self.compare(shown, self.for_page(&done))?;
            }
        }
        self.answers.clear();
        Ok(())
    }

    fn compare(&mut self, shown: &Block, printed: String) -> Result<()> {
        if agrees(&shown.text, &printed) {
            return Ok(());
        }
        let location = self.plan.page.location(shown);
        let may_rewrite = self.on_difference == OnDifference::Rewrite;
        ensure!(may_rewrite, "{location} shows:\n{}\n\nbut the commands printed:\n{printed}", shown.text);
        self.rewritten.push((shown.clone(), printed));
        Ok(())
    }

    fn execute(&self, place: Endpoint, script: &str) -> Result<CommandOutput> {
        // The client has the files of the machine, and must not write into the project.
        let folder =
            if place == Endpoint::Client { self.lab.folder().display().to_string() } else { "/root".to_owned() };
        self.lab.exec_within(COMMAND_LIMIT, place, &["sh", "-c", SHELL, "sh", script, &self.answers, &folder])
    }

    /// Returns the first result that is as wanted, or the last one.
    fn repeat(
        &self,
        place: Endpoint,
        script: &str,
        limit: Duration,
        is_wanted: impl Fn(&CommandOutput) -> bool,
    ) -> Result<CommandOutput> {
        let wanted = wait_for(script, limit, || self.execute(place, script).ok().filter(&is_wanted));
        wanted.or_else(|_| self.execute(place, script))
    }

    fn cause(&self, event: Event) -> Result<()> {
        let lab = &self.lab;
        match event {
            Event::PowerOff(host) => lab.power_off(host).map(drop),
            Event::PullPlug(host) => lab.pull_plug(host).map(drop),
            Event::Restore(host) => lab.restore(host).map(drop),
            Event::Wipe(host) => lab.wipe(host).map(drop),
            Event::AwaitOff(host) => {
                wait_for("the end of the shutdown", WAIT_LIMIT, || (!lab.is_up(host)).then_some(()))
            }
            Event::Isolate(host) => lab.cut(host, &[Nic::Ring0, Nic::Ring1], CableFault::Silent).map(drop),
            Event::Heal => lab.heal().map(drop),
        }
    }
}
