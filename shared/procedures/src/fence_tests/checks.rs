//! The checks of a fence device that switch nothing.

use management::health::{cipher_advice, slow_board, telling_line, with_login_advice};
use management::wire::api::{FenceTest, FenceTestAction, FenceTestResponse};
use model::agents::metadata::AgentClass;
use model::conf::cluster::watchdog;
use model::conf::secrets::masking;
use model::conf::types::{FenceInstance, Node};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Text;
use serde::{Deserialize, Serialize};

use crate::runner::cluster::{Cluster, View, model};
use crate::runner::context::Context;
use crate::runner::failure::{Failure, Result, refuse};
use crate::runner::task::NoteKey;

/// A plug that no device has.
const WRONG_PLUG: &str = "no-such-plug-7f3a";
/// Words from fence_xvm's "Timed out waiting for response", printed when no virtual machine host responds. A host with
/// a different key does not respond either (docs/reference/fencing.md#fence_xvm).
const NO_HOST: [&str; 2] = ["Timed", "response"];
const NO_HOST_ADVICE: &str = "fence_virtd on the virtual machine host did not respond, or uses a different key; \
    compare the SHA-256 checksum of the host's key with the one on the fence device's page";
/// Arguments that name the node on the device.
const PLUGS: [&str; 2] = ["plug", "port"];

named! {
    /// A check of a fence device, ordered from least to most conclusive.
    pub enum Rung {
        /// The agent validates its arguments.
        Validate = "validate",
        /// Queries the state of the node's plug.
        Status = "status",
        /// The device lists its plugs.
        List = "list",
        /// A plug that does not exist must fail.
        WrongPlug = "wrong-plug",
    }
}

named! {
    /// The result of a check.
    pub enum RungVerdict {
        Passed = "passed",
        Failed = "failed",
        /// The agent's response is inconclusive.
        Doubtful = "doubtful",
        NotApplicable = "not-applicable",
    }
}

/// One check, run from one node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The node that is to be fenced.
    pub node: String,
    /// The node that queried the device.
    pub tester: String,
    pub method: String,
    pub device: String,
    pub rung: Rung,
    pub verdict: RungVerdict,
    pub code: Option<i64>,
    pub output: String,
    pub duration_ms: i64,
    pub at: i64,
    /// See `fingerprint`.
    pub methods: String,
}

/// A fingerprint of a node's fence methods; contains no secrets.
pub fn fingerprint(node: &Node) -> String {
    let mut methods = node.methods.clone();
    for (name, value) in methods.iter_mut().flat_map(|method| &mut method.devices).flat_map(|one| &mut one.arguments) {
        *value = masking::shown(name, value).to_owned();
    }
    model::conf::digest(&serde_json::to_string(&methods).unwrap_or_default()).to_string()
}

/// The node as it is configured now.
pub(super) async fn target(cluster: &dyn Cluster, name: &NodeName) -> Result<Node> {
    match model(&cluster.conf().await?)?.node(name) {
        None => Err(Failure::refused(sentence!("{name} is not in the configuration", name))),
        Some(node) if node.methods.is_empty() => {
            Err(Failure::refused(sentence!("{name} has no fence method; add one on the node's page", name)))
        }
        Some(node) => Ok(node.clone()),
    }
}

/// Runs all checks of the other nodes from the node of the step.
pub(super) async fn run(ctx: &Context<'_>, names: &[NodeName]) -> Result<Text> {
    let tester = ctx.node()?;
    let mut failures = Vec::new();
    let mut passed = 0;
    let mut doubtful = 0;
    let mut delays: Vec<Text> = Vec::new();
    for name in names.iter().filter(|name| *name != tester) {
        let target = target(ctx.cluster, name).await?;
        let devices = Vec::from_iter(target.methods.iter().flat_map(|one| one.devices.iter().map(move |it| (one, it))));
        for (method, device) in devices {
            for mut result in climb(ctx, &target, device).await? {
                result.method.clone_from(&method.name);
                if (result.rung, result.verdict) == (Rung::Status, RungVerdict::Passed)
                    && let Some(delay) = slow_board(device, result.duration_ms.unsigned_abs())
                {
                    delays.push(Text::sentences([delay.into(), cipher_advice(device).into()]));
                }
                match result.verdict {
                    RungVerdict::Passed => passed += 1,
                    RungVerdict::Doubtful => doubtful += 1,
                    RungVerdict::NotApplicable => {}
                    RungVerdict::Failed if names.len() == 1 => failures.push(failure(&result)),
                    RungVerdict::Failed => {
                        failures.push(sentence!("{node}: {text}", node = name, text = failure(&result)).into());
                    }
                }
                ctx.keep(NoteKey::FenceCheck, &result).await?;
            }
        }
    }
    refuse(failures)?;
    let summary: Text = match doubtful {
        0 => sentence!("{passed} checks passed", passed).into(),
        _ => sentence!("{passed} checks passed, {doubtful} inconclusive", passed, doubtful).into(),
    };
    Ok(if delays.is_empty() { summary } else { Text::clauses([summary].into_iter().chain(delays)) })
}

fn failure(result: &Check) -> Text {
    let what = match result.rung {
        Rung::Validate => "the fence agent rejected the configured parameters",
        Rung::Status => "the fence device did not report a power status",
        Rung::List => "the node's outlet is not in the device's outlet list",
        Rung::WrongPlug => "the fence agent reports success even for an outlet that does not exist",
    };
    let code = result.code.map_or_else(|| sentence!("no exit code"), |code| sentence!("exit {code}", code));
    let said = telling_line(&result.output);
    let method = &result.method;
    let device = &result.device;
    let failed = if said.is_empty() {
        sentence!("{method}, {device}: {what} ({code})", method, device, what, code)
    } else {
        sentence!("{method}, {device}: {what} ({code}) “{said}”", method, device, what, code, said)
    };
    if NO_HOST.iter().all(|word| said.contains(word)) {
        Text::clauses([failed.into(), NO_HOST_ADVICE.into()])
    } else {
        with_login_advice(failed.into())
    }
}

/// Runs all checks of one device from one node, in order. Continues after a failure to collect more information.
async fn climb(ctx: &Context<'_>, target: &Node, device: &FenceInstance) -> Result<Vec<Check>> {
    let schema = ctx.call(calls::agent_schema(AgentClass::Fence, &device.agent), &()).await.ok();
    let offers = |action: &str| schema.as_ref().is_none_or(|schema| schema.has_action(action));
    let arguments = device.query_arguments();
    let plug = arguments.iter().find(|(name, _)| PLUGS.contains(&name.as_str())).map(|(_, plug)| plug.clone());
    let mut results = Vec::new();
    for rung in [Rung::Validate, Rung::Status, Rung::List, Rung::WrongPlug] {
        let (action, given) = match rung {
            // Without metadata, the agent may not support this action.
            Rung::Validate => (FenceTestAction::ValidateAll, schema.is_some() && offers("validate-all")),
            Rung::Status => (FenceTestAction::Status, offers("status")),
            Rung::List => (FenceTestAction::List, offers("list") && plug.is_some()),
            Rung::WrongPlug => (FenceTestAction::Status, offers("status") && plug.is_some()),
        };
        let blank = Check {
            node: target.name.to_string(),
            tester: ctx.node()?.to_string(),
            method: String::new(),
            device: device.device.clone(),
            rung,
            verdict: RungVerdict::NotApplicable,
            code: None,
            output: String::new(),
            duration_ms: 0,
            at: ctx.cluster.now_ms(),
            methods: fingerprint(target),
        };
        if !given {
            results.push(blank);
            continue;
        }
        let mut arguments = arguments.clone();
        if rung == Rung::WrongPlug {
            for (name, value) in &mut arguments {
                if PLUGS.contains(&name.as_str()) {
                    WRONG_PLUG.clone_into(value);
                }
            }
        }
        let test = FenceTest { agent: device.agent.clone(), arguments, action };
        let is_watchdog = device.agent == watchdog::AGENT;
        let asked = if is_watchdog {
            super::watchdog::wait_until_armed(ctx, &target.name).await?;
            Ok(watchdog_state(&ctx.cluster.view().await, &target.name))
        } else {
            ctx.call(calls::TEST_FENCE, &test).await
        };
        let tested = match asked {
            Ok(tested) => tested,
            // A hanging device or a missing secret is a test result; an unresponsive node is not.
            Err(Failure::Ricci(error)) if error.problem().is_some() => {
                FenceTestResponse { succeeded: false, code: None, output: error.to_string(), duration_ms: 0 }
            }
            Err(error) => return Err(error),
        };
        results.push(Check {
            verdict: rung_verdict(rung, &tested, plug.as_deref()),
            code: tested.code.map(i64::from),
            output: tested.output,
            duration_ms: i64::try_from(tested.duration_ms).unwrap_or(i64::MAX),
            ..blank
        });
    }
    Ok(results)
}

/// The watchdog has no agent: its status is what the node has reported to the members.
fn watchdog_state(view: &View, name: &NodeName) -> FenceTestResponse {
    let armed = view.node(name).and_then(|own| own.watchdog.as_ref());
    FenceTestResponse {
        succeeded: armed.is_some(),
        code: Some(i32::from(armed.is_none())),
        output: armed.map_or_else(|| "not armed".into(), |armed| format!("armed: {} ({})", armed.device, armed.driver)),
        duration_ms: 0,
    }
}

/// Fence agent exit codes: 0 means success or on, 2 means off, and anything else is a failure.
pub fn rung_verdict(rung: Rung, tested: &FenceTestResponse, plug: Option<&str>) -> RungVerdict {
    let passed = |fine: bool| if fine { RungVerdict::Passed } else { RungVerdict::Failed };
    match rung {
        Rung::Validate => passed(tested.code == Some(0)),
        Rung::Status => passed(matches!(tested.code, Some(0 | 2))),
        Rung::List => match (tested.code, plug) {
            (Some(0), Some(plug)) => {
                let words = |line: &str| line.split([',', ' ', '\t']).any(|word| word == plug);
                // List formats vary, so the plug may exist even if its name is not found.
                if tested.output.lines().any(words) { RungVerdict::Passed } else { RungVerdict::Doubtful }
            }
            // fence_pve 4.12 crashes on the numbers of guests. Fencing does not use the list.
            _ if tested.output.contains("TypeError") => RungVerdict::Doubtful,
            _ => RungVerdict::Failed,
        },
        Rung::WrongPlug => match tested.code {
            // The agent reports "on" for any plug.
            Some(0) => RungVerdict::Failed,
            // Some agents (fence_xvm) report unknown plugs as "off", so their status does not prove that a plug exists.
            Some(2) => RungVerdict::Doubtful,
            _ => RungVerdict::Passed,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tested(code: Option<i32>, output: &str) -> FenceTestResponse {
        FenceTestResponse { succeeded: code == Some(0), code, output: output.into(), duration_ms: 1 }
    }

    #[test]
    fn fence_check_verdict_depends_on_agent_result() {
        use RungVerdict::{Doubtful, Failed, Passed};
        for (rung, code, output, verdict) in [
            (Rung::Validate, Some(0), "", Passed),
            (Rung::Validate, Some(1), "", Failed),
            (Rung::Status, Some(2), "Status: OFF", Passed),
            (Rung::Status, Some(1), "wrong password", Failed),
            (Rung::Status, None, "hangs", Failed),
            (Rung::List, Some(0), "n1,vm1\nn2,vm2", Passed),
            (Rung::List, Some(0), "n2,vm2\nn11,vm11", Doubtful),
            (Rung::List, Some(1), "n1", Failed),
            (Rung::WrongPlug, Some(1), "no such plug", Passed),
            (Rung::WrongPlug, Some(2), "Status: OFF", Doubtful),
            (Rung::WrongPlug, Some(0), "Status: ON", Failed),
        ] {
            assert_eq!(rung_verdict(rung, &tested(code, output), Some("n1")), verdict, "{rung:?} {code:?} {output}");
        }
    }
}
