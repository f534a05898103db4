//! What a resource agent can check before its start, and what common agents find out only then.

use std::ffi::OsString;
use std::path::Path;

use engine::Operation;
use machine::process::Run;
use model::agents::footprint::{FootprintItem, parse_address, things};
use model::conf::services::start_order::start_order;
use model::sentence;
use model::status::CheckCode;
use node::output::masking::mask;

use super::own_test::lacks_network;
use super::read_only::{SkipReason, TestResult, WITHOUT_NETWORK, judge};
use super::{LIMIT, Step, fails, run};
use crate::resources::output::cause::cause;
use crate::resources::output::quoted_settings::withhold_quotes;
use crate::resources::run::{OCF_ERR_UNIMPLEMENTED, OCF_SUCCESS, RunSpec, Runner};

/// Agents whose validation needs nothing from the resources before them, and writes nothing.
const SELF_CONTAINED: [&str; 2] = ["IPaddr2", "compose"];
/// OCF 1.1: at this level, `validate-all` also checks the node, and not only the parameters.
const OF_NODE: &str = "10";

impl Step<'_> {
    pub(super) async fn agent(&mut self, kind: &str, spec: &RunSpec, validates: bool) -> Result<(), SkipReason> {
        let is_self_contained = SELF_CONTAINED.contains(&kind);
        let program = match self.trial.runs.dry_run(spec.clone()).await {
            Ok(_) if self.is_preceded && !is_self_contained => {
                return Err(SkipReason(sentence!("it depends on resources that start before it")));
            }
            Ok(Some(program)) if validates => program,
            Ok(_) => return Err(SkipReason(sentence!("the cluster has no configuration test for it"))),
            Err(why) => {
                self.find_regardless(CheckCode::Installation, why);
                return Ok(());
            }
        };
        let mut environment: Vec<_> =
            program.environment.iter().map(|(name, value)| (name.as_str(), OsString::from(value))).collect();
        let path = program.path.to_string_lossy();
        let mut line = Vec::new();
        let lacks_address = !is_self_contained && self.needs_address(spec);
        if !is_self_contained {
            // This agent runs the test of nginx, which listens on its ports.
            line.extend(WITHOUT_NETWORK.into_iter().filter(|_| kind == "nginx").chain(self.read_only_shell()));
            environment.extend((!lacks_address).then(|| ("OCF_CHECK_LEVEL", OF_NODE.into())));
        }
        line.extend([&*path, "validate-all"]);
        let run = Run {
            program: Path::new(line[0]),
            arguments: &line[1..],
            environment: &environment,
            stdin: &[],
            wait: LIMIT,
        };
        let (code, output) = match Box::pin(run.end()).await {
            Ok(ended) => (ended.code.unwrap_or(1), format!("{}\n{}", ended.stdout, ended.stderr)),
            Err(error) => (1, model::chain(&error)),
        };
        let TestResult { code, output, .. } = judge(TestResult { code, output, lacks_mounts: false }).await?;
        match code {
            OCF_SUCCESS if lacks_address => {
                return Err(SkipReason(sentence!("its test needs the address of the service")));
            }
            OCF_SUCCESS => {}
            OCF_ERR_UNIMPLEMENTED => return Err(SkipReason(sentence!("the cluster has no configuration test for it"))),
            _ if kind == "nginx" && lacks_network(&output) => {
                return Err(SkipReason(sentence!("its test needs the network")));
            }
            _ => Box::pin(self.rejected(spec, &output)).await,
        }
        Ok(())
    }

    /// Whether a parameter is an address that only the owner has.
    fn needs_address(&self, spec: &RunSpec) -> bool {
        let used: Vec<FootprintItem> = start_order(&self.trial.service).into_iter().flat_map(things).collect();
        let mut named = spec.parameters.values().filter_map(|value| parse_address(value));
        !self.trial.is_owner() && named.any(|address| used.contains(&FootprintItem::Address(address)))
    }

    async fn rejected(&mut self, spec: &RunSpec, output: &str) {
        // An agent that tests its right to write finds none in a trial, on the owner too.
        let writes = output.to_lowercase().split(' ').any(|word| word.starts_with("writ"));
        let code = if writes { CheckCode::Condition } else { CheckCode::Agent };
        let parameters = spec.parameters.iter().map(|(name, value)| (name.as_str(), value.as_str()));
        let output = self.without_secrets(&mask(output, parameters, &[]));
        let cause = cause(
            &withhold_quotes(&output, self.passwords.as_ref(), &self.output_file("validate-all")),
            Operation::Start,
        );
        self.find_regardless(code, sentence!("the agent rejects {resource}: {cause}", resource = spec.resource, cause));
    }

    pub(super) async fn beyond_validation(&mut self, agent: &str, spec: &RunSpec) {
        let value = |name: &str| spec.parameters.get(name).map_or("", String::as_str);
        let files = ["configfile", "conffile", "config", "binfile"].map(value);
        let is_packaged =
            ["", "/usr/sbin/apache2", "/usr/sbin/httpd"].contains(&value("httpd")) && value("envfiles").is_empty();
        match agent {
            "Filesystem" => {
                let path = value("device");
                let is_tag = path.starts_with("UUID=") || path.starts_with("LABEL=");
                if !self.is_preceded
                    && ((is_tag && fails("findfs", &[path]).await)
                        || (path.starts_with("/dev/") && lacks_device(spec, path).await))
                {
                    self.find(CheckCode::Requirement, sentence!("{path} does not exist", path));
                }
                let path = value("directory");
                return self
                    .skip(CheckCode::Input, sentence!("the files in {path}, because only the owner mounts it", path));
            }
            "apache" if is_packaged => {
                Box::pin(self.test_of_apache(value("configfile"), value("options"))).await;
                if ["", "/etc/apache2/apache2.conf"].contains(&value("configfile")) {
                    return self.inputs(agent, None, &["apache2ctl"]).await;
                }
            }
            "apache" => self.skip_own_test(&spec.resource.0),
            _ => {}
        }
        self.inputs(agent, None, &[&[agent][..], &files].concat()).await;
    }
}

/// The agent of `<clusterfs>` activates a shared volume itself, and only then does it have a device.
async fn lacks_device(spec: &RunSpec, path: &str) -> bool {
    let activates = matches!(&spec.runner, Runner::Ocf { provider, .. } if provider == "ricci");
    let is_shared = async {
        let listed = run("lvm", &["lvs", "--shared", "--readonly", "--noheadings", "-o", "vg_lock_type", path]).await;
        listed.is_some_and(|it| it.stdout.trim() == "dlm")
    };
    fails("test", &["-e", path]).await && !(activates && is_shared.await)
}
