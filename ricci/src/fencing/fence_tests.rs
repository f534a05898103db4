//! Tests a fence device from this node. The agent gets its arguments on standard input, as in real fencing, but only
//! with an action that changes nothing. Returns its output with secrets masked. "Off" for a running node is a failure.
//! Also reports the hardware that can fence this node and the guests of a hypervisor, and has rgmanager test the
//! watchdog of another node.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use axum::Json;
use axum::extract::{Extension, State};
use machine::atomic_files::off_loop;
use machine::process::{Run, capture};
use management::health::telling_line;
use management::setup::guests::{Guest, GuestList, GuestQuery};
use management::setup::platforms;
use management::wire::api::{FenceHardware, FenceTest, FenceTestAction, FenceTestResponse, ProblemCode, WatchdogTest};
use model::agents::metadata::AgentClass;
use model::conf::types::FenceInstance;
use model::control_socket::{FenceOperation, Reply, SocketRequest};
use model::sentence;
use node::agents::catalogue::mask;
use node::corosync::conf;
use node::fencing::{fence_agents, hypervisor, ipmi_password, own_bmc, pinned_agent};
use node::secrets::ResolvedArguments;

use crate::app::App;
use crate::control_socket::unexpected;
use crate::http::caller::Manager;
use crate::http::problem::ApiError;
use crate::http::request_body::JsonBody;

/// The slowest agents log in to the web interface of a switch.
const WAIT: Duration = Duration::from_secs(60);
/// The exit code of `status` for a node that is off.
const STATUS_OFF: i32 = 2;
const ARGUMENTS_MAX: usize = 64;
const VALUE_MAX: usize = 4096;
/// More output is not readable on a page.
const OUTPUT_MAX_CHARS: usize = 16 * 1024;

/// Runs the test.
pub(crate) async fn run(app: &App, who: &str, test: &FenceTest) -> Result<FenceTestResponse, ApiError> {
    let program = app.catalogue.find(AgentClass::Fence, &test.agent).ok_or_else(|| {
        ApiError::new(ProblemCode::NotFound, format!("the fence agent {:?} is not installed on this node", test.agent))
    })?;
    // Validate before resolving secrets, so that an error message cannot reveal anything about them.
    render_arguments(test)?;
    let secrets = app.secrets.clone();
    let arguments = test.arguments.clone();
    let ResolvedArguments { arguments, secrets } = off_loop(move || secrets.resolve(&arguments)).await?;
    let agent = program.clone();
    let given = fence_agents::corrected(&test.agent, &program, &arguments).await;
    let (command, hidden) = off_loop(move || {
        let mut hidden = ipmi_password::hide(&agent, &given);
        (pinned_agent::command(&agent, &mut hidden.arguments), hidden)
    })
    .await;
    let command = command.map_err(ApiError::bad_request)?;
    let words = Vec::from_iter(command.words.iter().map(String::as_str));
    let input = render_arguments(&FenceTest { arguments: hidden.arguments, ..test.clone() })?;
    let environment = Vec::from_iter(hidden.variable.map(|(name, value)| (name, value.into())));
    let Ok(_place) = app.fence_tests.try_acquire() else {
        return Err(ApiError::refused("other fence tests are running on this node; try again later"));
    };
    let run = Run {
        program: &command.program,
        arguments: &words,
        environment: &environment,
        stdin: input.as_bytes(),
        wait: WAIT,
    };
    let mut ended = run.end().await?;
    let mut output = mask(&format!("{}{}", ended.stdout, ended.stderr), &arguments, &secrets);
    if test.action == FenceTestAction::Status && ended.code != Some(STATUS_OFF) {
        let ask = SocketRequest::DeviceQueried {
            agent: test.agent.clone(),
            arguments: test.arguments.clone(),
            has_answered: ended.is_success(),
        };
        // Otherwise the next regular query finds a failure or a repair, up to hours later.
        let _ = app.rgmanager.ask(&ask, WAIT.saturating_sub(ended.duration)).await;
    } else if test.action == FenceTestAction::Status {
        let ask = SocketRequest::VerifyOff { agent: test.agent.clone(), arguments: test.arguments.clone() };
        // Without rgmanager, or with an older one, nothing contradicts the device.
        if let Ok(Reply::Disproved { text }) = app.rgmanager.ask(&ask, WAIT.saturating_sub(ended.duration)).await {
            ended.code = Some(1);
            output = format!("ERROR: {text}\n{output}");
        }
    }
    if test.action != FenceTestAction::ValidateAll
        && !matches!(ended.code, Some(0 | STATUS_OFF))
        && let Some(advice) = hypervisor::untrusted_certificate(&device(&test.agent, arguments)).await
    {
        output = format!("ERROR: {advice}\n{output}");
    }
    let action = word(test.action);
    tracing::info!(who, agent = test.agent, action, code = ?ended.code, "fence device tested");
    Ok(FenceTestResponse {
        succeeded: ended.is_success(),
        code: ended.code,
        output: output.chars().take(OUTPUT_MAX_CHARS).collect(),
        duration_ms: u64::try_from(ended.duration.as_millis()).unwrap_or(u64::MAX),
    })
}

pub(crate) async fn hardware() -> Json<FenceHardware> {
    let board = own_bmc::address(Path::new("/")).await.map(|address| address.to_string());
    let program = Path::new("systemd-detect-virt");
    let wait = Duration::from_secs(3);
    let virtualization = capture(program, &[], wait).await;
    let virtualization = virtualization.map(|ended| ended.stdout).unwrap_or_default();
    let is_guest = node::fencing::guest::is_guest().await;
    let report = off_loop(move || {
        let read = |name| std::fs::read_to_string(format!("/sys/class/dmi/id/{name}")).unwrap_or_default();
        let firmware = ["sys_vendor", "bios_vendor", "bios_version"].map(read).concat();
        let platform =
            platforms::detect(&virtualization, &firmware, board.is_some() || Path::new("/dev/ipmi0").exists());
        let watchdog_problem = node::fencing::watchdog_devices::watchdog_problem(Path::new("/"), &conf::hostname());
        FenceHardware { board, has_watchdog: watchdog_problem.is_none(), watchdog_problem, platform, is_guest }
    });
    Json(report.await)
}

fn device(agent: &str, arguments: Vec<(String, String)>) -> FenceInstance {
    FenceInstance { device: String::new(), agent: agent.to_owned(), arguments }
}

pub(crate) async fn guests(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(GuestQuery { agent, attributes }): JsonBody<GuestQuery>,
) -> Result<Json<GuestList>, ApiError> {
    let arguments = device(&agent, attributes.into_iter().collect()).query_arguments();
    let test = FenceTest { agent, arguments, action: FenceTestAction::List };
    render_arguments(&test)?;
    let secrets = app.secrets.clone();
    let arguments = test.arguments.clone();
    let resolved = off_loop(move || secrets.resolve(&arguments)).await?;
    let device = device(&test.agent, resolved.arguments);
    if let Some(certificate) = hypervisor::certificate_to_pin(&device).await {
        let problem = hypervisor::untrusted_certificate(&device).await;
        return Ok(Json(GuestList { guests: Vec::new(), problem, certificate: Some(certificate) }));
    }
    let found = match hypervisor::guests(&device).await {
        Some(found) => found,
        None => match run(&app, &manager.to_string(), &test).await? {
            FenceTestResponse { succeeded: true, output, .. } => {
                // The lines of the agent's log begin with a date and a time.
                let lines =
                    output.lines().filter_map(|line| line.split_once(',')).filter(|(plug, _)| !plug.contains(':'));
                Ok(lines
                    .map(|(plug, name)| Guest { plug: plug.into(), name: name.into(), ..Guest::default() })
                    .collect())
            }
            failed => Err(sentence!(
                "{agent} cannot list the guests: {said}",
                agent = test.agent,
                said = telling_line(&failed.output)
            )),
        },
    };
    Ok(Json(GuestList { problem: found.as_ref().err().cloned(), guests: found.unwrap_or_default(), certificate: None }))
}

pub(crate) async fn test_watchdog(
    State(app): State<Arc<App>>,
    Extension(manager): Extension<Manager>,
    JsonBody(WatchdogTest { node }): JsonBody<WatchdogTest>,
) -> Result<Json<FenceTestResponse>, ApiError> {
    tracing::info!(who = %manager, %node, "test of a watchdog requested");
    let ask = SocketRequest::FenceNode { node: node.clone(), operation: FenceOperation::Watchdog };
    let attempts = match app.rgmanager.ask(&ask, Duration::from_secs(calls::TEST_WATCHDOG.spec.limit_s)).await? {
        Reply::Fence { attempts } => attempts,
        other => return Err(unexpected(&other).into()),
    };
    let run = attempts.into_iter().flat_map(|attempt| attempt.devices).next();
    let run = run.ok_or_else(|| ApiError::refused(format!("the watchdog is not a fence method of {node}")))?;
    Ok(Json(FenceTestResponse {
        succeeded: run.code == Some(0),
        code: run.code,
        output: run.output,
        duration_ms: run.duration_ms,
    }))
}

fn word(action: FenceTestAction) -> &'static str {
    match action {
        FenceTestAction::Status => "status",
        FenceTestAction::Monitor => "monitor",
        FenceTestAction::List => "list",
        FenceTestAction::ValidateAll => "validate-all",
    }
}

/// One `name=value` per line. A line break in a value could inject another action.
fn render_arguments(test: &FenceTest) -> Result<String, ApiError> {
    if test.arguments.len() > ARGUMENTS_MAX {
        return Err(ApiError::bad_request(format!(
            "too many arguments for a fence agent; the limit is {ARGUMENTS_MAX}"
        )));
    }
    let mut input = String::new();
    for (name, value) in &test.arguments {
        let plain = |c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-';
        if name.is_empty() || name.len() > 64 || !name.chars().all(plain) {
            return Err(ApiError::bad_request(format!("{name:?} is not a valid argument name for a fence agent")));
        }
        if matches!(name.as_str(), "action" | "option") {
            return Err(ApiError::bad_request("a fence test can only run status, monitor or list; remove `action`"));
        }
        if value.len() > VALUE_MAX || value.contains(['\n', '\r', '\0']) {
            return Err(ApiError::bad_request(format!("the value of {name} is too long or contains a line break")));
        }
        input.push_str(&format!("{name}={value}\n"));
    }
    input.push_str(&format!("action={}\n", word(test.action)));
    Ok(input)
}

#[cfg(test)]
mod tests {
    use model::conf::secrets::masking::MASK;

    use super::*;

    fn test(arguments: &[(&str, &str)]) -> FenceTest {
        let arguments = arguments.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        FenceTest { agent: "fence_x".into(), arguments, action: FenceTestAction::Status }
    }

    #[test]
    fn arguments_become_lines_and_the_action_comes_last() {
        assert_eq!(render_arguments(&test(&[("ip", "10.0.0.1")])).unwrap(), "ip=10.0.0.1\naction=status\n");
    }

    #[test]
    fn arguments_cannot_inject_another_action() {
        for arguments in
            [[("action", "off")], [("option", "off")], [("ip", "x\naction=off")], [("ip=x\naction", "off")]]
        {
            assert!(render_arguments(&test(&arguments)).is_err(), "{arguments:?}");
        }
    }

    #[test]
    fn secrets_are_masked_in_output() {
        let arguments = test(&[("passwd", "geheim"), ("snmp_priv_passwd", "geheimnis"), ("login", "admin")]).arguments;
        assert_eq!(mask("admin geheimnis geheim", &arguments, &[]), format!("admin {MASK} {MASK}"));
    }
}
