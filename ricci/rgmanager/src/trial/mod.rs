//! Tries the start of a service on this node as far as that is harmless. It starts and mounts nothing, and sets no address.
//!
//! The driver runs one trial at a time, on the owner and on the standbys. `programs` checks files and the settings of
//! servers, `unit` what systemd needs, `inputs` the files that the owner has, `drift` their settings, `backends`
//! the hosts in these, and `network` addresses and ports. `read_only` keeps other programs from writing. Dropping a trial
//! kills its programs.

mod backends;
mod drift;
mod inputs;
mod network;
mod programs;
mod read_only;
mod server;
mod unit;

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use engine::{Operation, RunId};
use node::process::{Ended, Run};
use serde::{Deserialize, Serialize};
use shared::agents::footprint::{Thing, things};
use shared::conf::model::{Conf, Resource, Service};
use shared::conf::replicated;
use shared::ids::{NodeName, ResourceName};
use shared::sentence;
use shared::sentence::Text;
use shared::tree::start_order;

use crate::agents::{OCF_ERR_UNIMPLEMENTED, OCF_SUCCESS, Places, RunSpec, Runner, Runs};
use crate::cause::cause;
use crate::cgroup::Cgroups;
use crate::masking::{mask, mask_log};
use crate::plan::plan;
use crate::ports::Socket;
use crate::times::Times;
use crate::withheld::withhold_quotes;

/// A trial that takes longer has no result.
pub(crate) const LIMIT: Duration = Duration::from_secs(60);
/// Of one trial. Only the most serious one is shown.
const FINDINGS_MAX: usize = 16;
/// Agents whose validation needs nothing from the resources before them, and writes nothing.
const SELF_CONTAINED: [&str; 2] = ["IPaddr2", "compose"];

/// What a finding means, most serious first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Weight {
    /// The start fails.
    Certain,
    Likely,
    /// It matters only if the owner, on which the service works, does not have it too.
    #[serde(other)]
    Difference,
}

/// What a trial needs from the trials of other nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Role {
    /// With the addresses of the standbys.
    Owner(Vec<(NodeName, IpAddr)>),
    Standby(Needs),
}

/// What the service uses on its owner.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Needs {
    tcp: Vec<Socket>,
    udp: Vec<Socket>,
    inputs: BTreeMap<ResourceName, inputs::Inputs>,
}

/// The result of a trial.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Outcome {
    /// They do not name the node, so that those of two nodes can be compared.
    pub(crate) findings: Vec<(Weight, Text)>,
    /// The node's own address in the network of the service.
    pub(crate) address: Option<IpAddr>,
    /// From the owner.
    pub(crate) needs: Needs,
    /// From the owner: the standbys that block connections to a port of the service.
    pub(crate) filtered: Vec<(NodeName, u16)>,
}

/// One trial.
pub(crate) struct Trial {
    pub(crate) conf: Arc<Conf>,
    pub(crate) service: Service,
    pub(crate) role: Role,
    pub(crate) runs: Runs,
    pub(crate) times: Times,
    pub(crate) places: Places,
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
    findings: Vec<(Weight, Text)>,
}

/// `None`: the program cannot be run, which proves nothing.
async fn run(program: impl AsRef<Path>, arguments: &[&str]) -> Option<Ended> {
    Run { program: program.as_ref(), arguments, environment: &[], stdin: &[], wait: LIMIT }.end().await.ok()
}

async fn fails(program: &str, arguments: &[&str]) -> bool {
    run(program, arguments).await.is_some_and(|ended| ended.code != Some(0))
}

/// Parses text as the output of systemctl, and as the settings of a server. Only for tests with malformed input.
pub(crate) fn read_output(text: &str) {
    drop((unit::commands(text, "ExecStart"), unit::conditions(text), unit::opened(text), inputs::named(text)));
    drop((drift::common(text, &[]), backends::named(text)));
}

impl Trial {
    fn is_owner(&self) -> bool {
        matches!(self.role, Role::Owner(_))
    }

    pub(crate) async fn run(self) -> Outcome {
        let (mut outcome, resources) = (Outcome::default(), start_order(&self.service));
        let mut is_preceded = !self.service.depend.is_empty();
        // The service starts without its non-critical resources.
        let is_optional = resources.iter().any(|resource| resource.isolation.independent_subtree == 2);
        for resource in resources {
            let mut step = Step {
                trial: &self,
                resource: resource.name.clone(),
                inputs: inputs::Inputs::default(),
                is_preceded: is_preceded && !self.is_owner(),
                findings: Vec::new(),
            };
            // Copies already run on the standbys.
            if replicated::part(resource).is_none() && !resource.isolation.always_ready {
                Box::pin(step.resource(resource)).await;
            }
            outcome.needs.inputs.extend((!step.inputs.files.is_empty()).then_some((step.resource, step.inputs)));
            let most = if is_optional { Weight::Likely } else { Weight::Certain };
            outcome.findings.extend(step.findings.into_iter().map(|(weight, text)| (weight.max(most), text)));
            is_preceded |= !matches!(things(resource)[..], [Thing::Address(_)]);
        }
        self.network(&mut outcome).await;
        outcome.findings.extend(node::files::off_loop(programs::full_folder).await);
        outcome.findings.sort_by_key(|(weight, _)| *weight);
        outcome.findings.truncate(FINDINGS_MAX);
        outcome
    }
}

impl Step<'_> {
    fn find(&mut self, weight: Weight, text: impl Into<Text>) {
        self.findings.push((if self.is_preceded { weight.max(Weight::Likely) } else { weight }, text.into()));
    }

    fn without_secrets(&self, output: &str) -> String {
        let secrets = &self.trial.places.secrets;
        let of_node: Vec<String> = secrets.names().iter().filter_map(|name| secrets.read(name).ok()).collect();
        mask_log(output, &of_node)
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
        };
        let spec = match plan(RunId(0), &start, false, times) {
            Ok(spec) => RunSpec { action: Some("validate-all"), ..spec },
            Err(refused) => return self.find(Weight::Certain, refused.output),
        };
        match &spec.runner {
            Runner::Systemd { unit } => self.server(unit).await,
            Runner::Script { path } => {
                let path = &*path.to_string_lossy();
                self.program(path).await;
                if !self.native_unit(path).await {
                    self.inputs(path, None, &[path]).await;
                }
            }
            Runner::Ocf { kind, .. } => {
                let validates = times.schema_of(resource).is_some_and(|schema| schema.has_action("validate-all"));
                self.agent(kind, &spec, validates && (!self.is_preceded || SELF_CONTAINED.contains(&kind.as_str())))
                    .await;
                self.beyond_validation(kind, &spec).await;
            }
            Runner::Grouping => {}
        }
    }

    async fn agent(&mut self, kind: &str, spec: &RunSpec, validates: bool) {
        let program = match self.trial.runs.dry_run(spec.clone()).await {
            Ok(Some(program)) if validates => program,
            Ok(_) => return,
            Err(why) => return self.findings.push((Weight::Certain, why.into())),
        };
        let environment = program.environment.iter().map(|(name, value)| (name.as_str(), OsString::from(value)));
        let environment = &Vec::from_iter(environment);
        let command = [&*program.path.to_string_lossy(), "validate-all"];
        let ended = if SELF_CONTAINED.contains(&kind) {
            let run = Run { program: &program.path, arguments: &command[1..], environment, stdin: &[], wait: LIMIT };
            run.end().await.map(Some)
        } else {
            // This agent runs the test of nginx, which listens on its ports.
            let outer: &[&str] = if kind == "nginx" { &read_only::WITHOUT_NETWORK } else { &[] };
            self.run_read_only(outer, &command, environment).await
        };
        let output = match ended {
            Ok(None | Some(Ended { code: Some(OCF_SUCCESS | OCF_ERR_UNIMPLEMENTED), .. })) => return,
            Ok(Some(ended)) => format!("{}\n{}", ended.stdout, ended.stderr),
            Err(error) => shared::chain(&error),
        };
        if kind == "nginx" && programs::lacks_network(&output) {
            return;
        }
        // An agent that tests its right to write finds none in a trial, on the owner too.
        let weight = if output.to_lowercase().contains("writ") { Weight::Difference } else { Weight::Likely };
        let parameters = spec.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let file = self.trial.places.output_file(&spec.service, &spec.resource, "validate-all");
        let output = withhold_quotes(&self.without_secrets(&mask(&output, parameters, &[])), &file);
        let (resource, cause) = (&spec.resource, cause(&output, Operation::Start));
        self.find(weight, sentence!("the agent rejects {resource}: {cause}", resource, cause));
    }

    /// What common agents find out only when they start.
    async fn beyond_validation(&mut self, agent: &str, spec: &RunSpec) {
        let value = |name: &str| spec.parameters.get(name).map_or("", String::as_str);
        match agent {
            "Filesystem" if !self.is_preceded => {
                let path = value("device");
                let is_tag = path.starts_with("UUID=") || path.starts_with("LABEL=");
                if (is_tag && fails("findfs", &[path]).await)
                    || (path.starts_with("/dev/") && fails("test", &["-e", path]).await)
                {
                    self.find(Weight::Likely, sentence!("{path} does not exist", path));
                }
            }
            "apache" if value("configfile") == "/etc/apache2/apache2.conf" => {
                self.settings(&["/usr/sbin/apache2ctl"], Weight::Likely).await;
                self.inputs(agent, None, &["apache2ctl"]).await;
            }
            _ => {
                let files = ["configfile", "conffile", "config", "binfile"].map(value);
                self.inputs(agent, None, &[&[agent][..], &files].concat()).await;
            }
        }
    }
}

impl Outcome {
    pub(crate) fn failures(&self) -> Vec<Text> {
        self.findings.iter().filter(|(weight, _)| *weight != Weight::Difference).map(|(_, text)| text.clone()).collect()
    }
}
