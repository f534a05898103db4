//! Converts an agent run of the engine to the parameters of the runner: agent, arguments, timeout, interval.
//!
//! Called by the driver before each run. `model::agents::mapping` maps the resource types. Times come from
//! `<action>` in cluster.conf, else from the metadata of the agent, else from a table. Runs nothing itself.

use engine::{Operation, Run, RunId};
use model::agents::footprint::{FootprintItem, things};
use model::agents::mapping::{self, DEFAULT_TIMES, MappingError};
use model::conf::types::Resource;
use node::agents::crm_tools;

use super::file_system_check;
use super::run::{RunResult, RunSpec, Runner};
use super::timeouts::Times;

/// OCF exit code: invalid configuration.
const OCF_ERR_CONFIGURED: i32 = 6;
/// OCF exit code: not installed.
const OCF_ERR_INSTALLED: i32 = 5;

/// VirtualDomain recommends one minute, but VMs with a lot of memory take longer.
const MIGRATE_TIMEOUT_MS: u64 = 300_000;

/// Timeout for starting or stopping an init script, the same as in systemd.
const SCRIPT_TIMEOUT_MS: u64 = 300_000;

/// Builds the run specification. `Err`: the result of a run that cannot be attempted. `probing`: the daemon is
/// detecting what runs here.
pub(crate) fn plan(id: RunId, run: &Run, probing: bool, times: &Times) -> Result<RunSpec, RunResult> {
    let resource = &run.resource;
    let mapped = mapping::map(resource).map_err(|error| unmapped(id, run, &error))?;
    let declared = declared(resource, run.operation, run.depth, default_ms(&mapped.runner, run, times));
    let runner = match mapped.runner {
        mapping::Runner::Ocf { provider, agent } => Runner::Ocf { provider, kind: agent },
        mapping::Runner::Lsb { script } => Runner::Script { path: script.into() },
        mapping::Runner::Systemd { unit } => Runner::Systemd { unit },
        mapping::Runner::Builtin => Runner::Grouping,
    };
    let is_check = run.operation == Operation::Monitor && !probing;
    Ok(RunSpec {
        id,
        service: run.service.clone(),
        instance: run.instance.clone(),
        resource: resource.name.clone(),
        agent_instance: mapping::instance(resource).map(str::to_owned),
        operation: run.operation,
        runner,
        parameters: mapped.parameters,
        definitions: mapping::definition_files(resource),
        timeout_ms: declared.timeout_ms.filter(|_| !resource.isolation.timeouts_unenforced),
        timeout_told_ms: declared.timeout_ms.unwrap_or(DEFAULT_TIMES.start_timeout_ms),
        interval_ms: if is_check { declared.interval_ms } else { 0 },
        depth: run.depth,
        peer: run.peer.as_ref().map(|peer| peer.0.clone()),
        hands_over: run.hands_over,
        lingering_ms: run.lingering_ms,
        forwarding: None,
        served_addresses: Vec::new(),
        announces_once: false,
        probed_with: Vec::new(),
        allows_leftovers: false,
        action: None,
        variables: if mapping::uses_crm_tools(resource) { crm_tools::variables() } else { Vec::new() },
        // A probe checks whether the resource runs here, a stop only whether it is gone.
        link_of: mapping::monitored_link(resource).filter(|_| is_check || run.operation == Operation::Start),
        address_to_probe: things(resource).into_iter().filter(|_| run.is_first).find_map(|thing| match thing {
            FootprintItem::Address(address) => Some(address),
            _ => None,
        }),
    })
}

/// A resource that no longer has an agent cannot start or be running, so stopping it is a no-op.
fn unmapped(id: RunId, run: &Run, error: &MappingError) -> RunResult {
    let code = if run.operation == Operation::Start { OCF_ERR_CONFIGURED } else { OCF_ERR_INSTALLED };
    RunResult {
        id,
        service: run.service.clone(),
        resource: run.resource.name.clone(),
        operation: run.operation,
        code: Some(code),
        output: error.to_string(),
        duration_ms: 0,
        timed_out: false,
        is_address_taken: false,
    }
}

/// Timeout and interval of one operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct OperationTimes {
    /// `None`: systemd has its own limit for the unit.
    timeout_ms: Option<u64>,
    interval_ms: u64,
}

/// The timeout of any action of an OCF agent.
pub(crate) fn timeout_ms(resource: &Resource, action: &str, times: &Times) -> u64 {
    let is_it = |name: &str| name == action || (action, name) == ("monitor", "status");
    let declared = resource.actions.iter().filter(|it| is_it(&it.name)).find_map(|it| it.timeout_ms);
    let advised = || times.schema_of(resource)?.timeout_ms(action, 0);
    declared.or_else(advised).unwrap_or(DEFAULT_TIMES.start_timeout_ms)
}

/// The timeout of an operation for which cluster.conf has none.
fn default_ms(runner: &mapping::Runner, run: &Run, times: &Times) -> Option<u64> {
    let is_change = matches!(run.operation, Operation::Start | Operation::Stop);
    match runner {
        mapping::Runner::Systemd { .. } => return None,
        mapping::Runner::Lsb { .. } if is_change => return Some(SCRIPT_TIMEOUT_MS),
        _ => {}
    }
    let advised_ms = times.of(&runner.name()).and_then(|advised| advised.timeout_ms(run.operation, run.depth));
    Some(file_system_check::timeout_ms(run).or(advised_ms).unwrap_or(match run.operation {
        Operation::Start => DEFAULT_TIMES.start_timeout_ms,
        Operation::Stop => DEFAULT_TIMES.stop_timeout_ms,
        Operation::Monitor => DEFAULT_TIMES.monitor_timeout_ms,
        // Migration copies the VM's memory over the network. The timeout comes from the agent or from cluster.conf.
        Operation::MigrateTo | Operation::MigrateFrom => MIGRATE_TIMEOUT_MS,
    }))
}

fn declared(resource: &Resource, operation: Operation, depth: u32, default_ms: Option<u64>) -> OperationTimes {
    let mut declared = OperationTimes { timeout_ms: default_ms, interval_ms: DEFAULT_TIMES.monitor_interval_ms };
    // Apply the override for all depths first, then the one for this exact depth.
    for exact in [false, true] {
        let fitting = resource
            .actions
            .iter()
            .filter(|action| is_named(&action.name, operation) && action.depth.is_some() == exact)
            .filter(|action| action.depth.is_none_or(|for_depth| for_depth == depth));
        for action in fitting {
            declared.timeout_ms = action.timeout_ms.or(declared.timeout_ms);
            declared.interval_ms = action.interval_ms.unwrap_or(declared.interval_ms);
        }
    }
    declared
}

/// `status` is the RHEL 6 name of the check in cluster.conf.
fn is_named(name: &str, operation: Operation) -> bool {
    name == operation.name() || (operation == Operation::Monitor && name == "status")
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use model::conf::types::{ActionOverride, Isolation};
    use model::ids::{ResourceName, ServiceName};

    use super::*;

    fn run(kind: &str, attributes: &[(&str, &str)], operation: Operation) -> Run {
        let attributes: BTreeMap<String, String> =
            attributes.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        Run {
            service: ServiceName::parse("web"),
            instance: ServiceName::parse("web"),
            resource: Resource {
                name: ResourceName(format!("{kind}:x")),
                kind: kind.into(),
                attributes,
                isolation: Isolation::default(),
                actions: Vec::new(),
                children: Vec::new(),
            },
            operation,
            depth: 0,
            peer: None,
            still_used_by: None,
            is_first: false,
            hands_over: false,
            lingering_ms: None,
        }
    }

    #[test]
    fn an_address_becomes_a_run_of_ipaddr2() {
        let run = run("ip", &[("address", "10.0.0.1/24")], Operation::Start);
        let spec = plan(RunId(1), &run, false, &Times::default()).unwrap();
        assert_eq!(spec.runner, Runner::Ocf { provider: "heartbeat".into(), kind: "IPaddr2".into() });
        assert_eq!(spec.parameters.get("ip").map(String::as_str), Some("10.0.0.1"));
        assert_eq!(spec.timeout_ms, Some(DEFAULT_TIMES.start_timeout_ms));
    }

    #[test]
    fn configured_instance_is_passed_but_is_no_parameter() {
        let run = run("ocf", &[("name", "lb"), ("type", "azure-lb"), ("__instance", "nc_HA1")], Operation::Start);
        let spec = plan(RunId(1), &run, false, &Times::default()).unwrap();
        assert_eq!((spec.agent_instance.as_deref(), spec.parameters.len()), (Some("nc_HA1"), 0));
    }

    #[test]
    fn configured_timeout_overrides_default_and_exact_depth_has_priority() {
        let action = |depth, timeout_ms| ActionOverride {
            name: "status".into(),
            depth,
            interval_ms: Some(3_000),
            timeout_ms: Some(timeout_ms),
        };
        let mut run = run("ip", &[("address", "10.0.0.1/24")], Operation::Monitor);
        run.resource.actions = vec![action(Some(10), 7_000), action(None, 5_000)];
        let planned = |run: &Run, probing| plan(RunId(1), run, probing, &Times::default()).unwrap();
        assert_eq!(planned(&run, false).timeout_ms, Some(5_000));
        assert_eq!(planned(&run, false).interval_ms, 3_000);
        assert_eq!(planned(&run, true).interval_ms, 0);
        run.depth = 10;
        assert_eq!(planned(&run, false).timeout_ms, Some(7_000));
        run.resource.isolation.timeouts_unenforced = true;
        assert_eq!(planned(&run, false).timeout_ms, None);
        assert_eq!(planned(&run, false).timeout_told_ms, 7_000);
    }

    #[test]
    fn the_address_of_a_service_that_has_never_run_must_be_free() {
        let mut run = run("ip", &[("address", "10.0.0.1/24")], Operation::Start);
        let address_to_probe = |run: &Run| plan(RunId(1), run, false, &Times::default()).unwrap().address_to_probe;
        assert_eq!(address_to_probe(&run), None);
        run.is_first = true;
        assert_eq!(address_to_probe(&run), Some("10.0.0.1".parse().unwrap()));
    }

    #[test]
    fn units_have_their_own_limits_and_init_scripts_a_generous_one() {
        let timeout_ms = |run: &Run| plan(RunId(1), run, false, &Times::default()).unwrap().timeout_ms;
        let mut unit = run("systemd", &[("name", "db"), ("unit", "postgresql")], Operation::Stop);
        assert_eq!(timeout_ms(&unit), None);
        let script = run("script", &[("name", "db"), ("file", "/etc/init.d/db")], Operation::Stop);
        assert_eq!(timeout_ms(&script), Some(300_000));
        let action = ActionOverride { name: "stop".into(), depth: None, interval_ms: None, timeout_ms: Some(7_000) };
        unit.resource.actions = vec![action];
        assert_eq!(timeout_ms(&unit), Some(7_000));
    }

    #[test]
    fn a_type_without_agent_cannot_be_started_but_is_stopped() {
        let code = |operation| {
            plan(RunId(1), &run("condor", &[("name", "c")], operation), false, &Times::default()).unwrap_err().code
        };
        assert_eq!(code(Operation::Start), Some(6));
        assert_eq!(code(Operation::Stop), Some(5));
        assert_eq!(code(Operation::Monitor), Some(5));
    }
}
