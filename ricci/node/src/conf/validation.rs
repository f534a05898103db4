//! Has the resource agents of this node validate a configuration, before it is accepted or on request.
//!
//! Called by rgmanager for a new version that this member received, and by ricci for `/v1/conf/check`.
//! `model::conf::agent_validation` creates the queries and interprets the results. An agent that hangs, is missing or
//! prints too much affects only its own result.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use machine::packages::distribution;
use machine::process::{self, Program, Termination, essentials};
use machine::systemd;
use management::formats::quotes;
use model::agents::metadata::{self, AgentClass, AgentSchema};
use model::agents::servers;
use model::conf::LoadedConf;
use model::conf::agent_validation::{Question, ValidationOutcome, findings, place_of_rm, questions, scripts, units};
use model::conf::finding::{ConfLocation, Finding, Severity};
use model::sentence;
use model::sentence::Sentence;
use tokio::sync::{OnceCell, Semaphore, mpsc};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::agents::crm_tools;
use crate::agents::guests::choose_definition;
use crate::fencing::watchdog_devices;
use crate::output::masking::mask;
use crate::secrets::{ResolvedArguments, Secrets};

/// Timeout for one metadata query or one validation. They normally take 0.1 s, and a user is waiting.
const AGENT_DEADLINE: Duration = Duration::from_secs(4);

/// Total timeout for all agents. The control socket answers within 15 s, and the members have to store the version,
/// too.
const PATIENCE: Duration = Duration::from_secs(8);

/// Maximum concurrent agent runs. The node runs services meanwhile.
const ASKED_AT_ONCE: usize = 4;

/// Agent schemas, read once for the whole validation.
type Schemas = BTreeMap<String, OnceCell<Result<Arc<AgentSchema>, ValidationOutcome>>>;

/// Has the agents below `ocf_root` validate everything in `text` that is new or changed since `present`. Empty if the
/// text has errors of its own, which take priority. Agents get the secrets that their parameters refer to; if this node
/// lacks one, that is reported instead.
pub async fn validate(ocf_root: &Path, secrets: &Secrets, text: &str, present: Option<&str>) -> Vec<Finding> {
    let next = model::conf::load(text);
    if next.conf.is_none() {
        return Vec::new();
    }
    let present = present.map(model::conf::load);
    let mut found = unsuitable_units(&next, present.as_ref()).await;
    found.extend(missing_scripts(&next, present.as_ref()));
    found.extend(watchdog_without_end(&next, present.as_ref()));
    found.extend(ask_all(ocf_root, secrets, questions(&next, present.as_ref())).await);
    found
}

/// New units that this node does not have, that systemd also starts at boot, or that leave others running.
async fn unsuitable_units(next: &LoadedConf, present: Option<&LoadedConf>) -> Vec<Finding> {
    let known = present.map(units).unwrap_or_default();
    let mut new = units(next);
    new.retain(|unit, _| !known.contains_key(unit));
    let names = new.keys().cloned().collect();
    let unsuitable = Box::pin(systemd::unsuitable(&names)).await;
    let configured = next.conf.as_ref().map(servers::all_of).unwrap_or_default();
    let mut findings = Vec::new();
    for (unit, others) in unsuitable.incomplete {
        if let Some((_, others)) = next.conf.as_ref().and_then(|conf| servers::left_running(conf, &unit, others))
            && let Some(place) = new.remove(&unit)
        {
            let text = servers::outsiders_fault(&unit, &others).0;
            let hint = sentence!(
                "add those units to the service first, or set PartOf={unit} in each of them; if they may keep running \
                 after a move, set allow_leftovers=1 for the service",
                unit
            );
            findings.push(Finding::new("unit-leaves-others", Severity::Error, place, text, hint));
        }
    }
    let mut tell = |unit: &str, rule: &str, text: Sentence, hint: Sentence| {
        if let Some(place) = new.remove(unit) {
            findings.push(Finding::new(rule, Severity::Warning, place, text, hint));
        }
    };
    for (unit, start) in unsuitable.at_boot {
        let text = sentence!(
            "{unit} is enabled at boot on this node, so systemd could start it here while the cluster runs it on \
             another node",
            unit
        );
        let hint = match (start.quadlet, next.conf.as_ref().and_then(|conf| servers::unguarded_service(conf, &unit))) {
            _ if configured.iter().any(|server| server.unit == unit && server.is_guarded) => continue,
            (Some(file), _) => sentence!(
                "on every node, remove the section [Install] from {file}, and run: systemctl daemon-reload",
                file
            ),
            (None, Some(service)) => {
                sentence!("on one node, run: {command}", command = servers::guard_command(&service))
            }
            (None, None) => sentence!("on every node, run: systemctl disable {unit}", unit = start.enabled),
        };
        tell(&unit, "unit-enabled-at-boot", text, hint);
    }
    for unit in unsuitable.missing {
        let text = sentence!("the systemd unit {unit} does not exist on this node", unit);
        tell(
            &unit,
            "agent-no-unit",
            text,
            sentence!(
                "correct the name of the systemd unit, or install the unit on every node that can run the service"
            ),
        );
    }
    findings
}

/// New init scripts that this node does not have.
fn missing_scripts(next: &LoadedConf, present: Option<&LoadedConf>) -> Vec<Finding> {
    let known = present.map(scripts).unwrap_or_default();
    let new = scripts(next).into_iter().filter(|(path, _)| !known.contains_key(path) && !Path::new(path).is_file());
    let findings = new.map(|(path, place)| Finding {
        rule: "agent-no-script".to_owned(),
        severity: Severity::Warning,
        place,
        text: sentence!("the script {path} does not exist on this node", path).into(),
        hint: "correct the path of the script, or install the script on every node that can run the service".into(),
    });
    findings.collect()
}

/// A newly configured watchdog that this node cannot disarm.
fn watchdog_without_end(next: &LoadedConf, present: Option<&LoadedConf>) -> Option<Finding> {
    let device = |loaded: &LoadedConf| loaded.conf.as_ref()?.rm.watchdog.clone();
    let path = device(next).filter(|path| present.and_then(device).as_ref() != Some(path))?;
    let timeout = watchdog_devices::without_end(Path::new(&path))?;
    Some(Finding {
        rule: "watchdog-nowayout".to_owned(),
        severity: Severity::Warning,
        place: place_of_rm(next)?,
        text: sentence!(
            "the watchdog {path} cannot be disabled (nowayout): it resets a node {timeout} after rgmanager stops",
            path,
            timeout
        )
        .into(),
        hint: "load the watchdog's driver with nowayout=0".into(),
    })
}

async fn ask_all(ocf_root: &Path, secrets: &Secrets, questions: Vec<Question>) -> Vec<Finding> {
    let ends = Instant::now() + PATIENCE;
    let count = questions.len();
    let places: Vec<ConfLocation> = questions.iter().map(|question| question.place.clone()).collect();
    let schemas: Arc<Schemas> = Arc::new(questions.iter().map(|asked| (asked.runner(), OnceCell::new())).collect());
    let few = Arc::new(Semaphore::new(ASKED_AT_ONCE));
    let (give, mut answers) = mpsc::channel(count.max(1));
    for (number, question) in questions.into_iter().enumerate() {
        let schemas = Arc::clone(&schemas);
        let few = Arc::clone(&few);
        let give = give.clone();
        let ocf_root = ocf_root.to_owned();
        let secrets = secrets.clone();
        // Not aborted at the total timeout: the task has its own deadline, and only that kills its agent.
        tokio::spawn(async move {
            let Ok(_place) = few.acquire().await else { return };
            if Instant::now() >= ends {
                return;
            }
            let schema = match schemas.get(&question.runner()) {
                Some(cell) => cell.get_or_init(|| schema(&ocf_root, &question)).await.clone(),
                None => return,
            };
            let found = match schema {
                Ok(schema) => {
                    let word = run_validate_all(&ocf_root, &secrets, &question, &schema).await;
                    findings(&question, Some(&schema), &word)
                }
                Err(word) => findings(&question, None, &word),
            };
            // The receiver is gone after the timeout.
            let _ = give.send((number, found)).await;
        });
    }
    drop(give);
    let mut found: BTreeMap<usize, Vec<Finding>> = BTreeMap::new();
    while let Ok(Some((number, some))) = tokio::time::timeout_at(ends, answers.recv()).await {
        found.insert(number, some);
    }
    let first_missing = (0..count).find(|number| !found.contains_key(number));
    let late = first_missing.map(|number| unanswered(count - found.len(), places[number].clone()));
    found.into_values().flatten().chain(late).collect()
}

fn unanswered(count: usize, place: ConfLocation) -> Finding {
    Finding {
        rule: "agent-not-asked".to_owned(),
        severity: Severity::Warning,
        place,
        text: sentence!(
            "{count} resources, starting with this one, were not validated, because the resource agents did \
                 not finish within {seconds}s",
            count,
            seconds = PATIENCE.as_secs()
        )
        .into(),
        hint: "you can still apply the configuration, but find out which resource agent hangs on this node".into(),
    }
}

async fn schema(ocf_root: &Path, question: &Question) -> Result<Arc<AgentSchema>, ValidationOutcome> {
    let path = path(ocf_root, question);
    if !path.is_file() {
        return Err(ValidationOutcome::NotInstalled {
            command: distribution::here().install_command(&question.runner()),
        });
    }
    let (how, output) = run(ocf_root, question, path, "meta-data", BTreeMap::new()).await;
    match how {
        Termination::Exited(0) => match metadata::parse(AgentClass::Resource, &output) {
            Ok(schema) => Ok(Arc::new(schema)),
            Err(error) => Err(ValidationOutcome::NoMetadata(error.to_string())),
        },
        how => Err(ValidationOutcome::NoMetadata(why(&how))),
    }
}

async fn run_validate_all(
    ocf_root: &Path,
    secrets: &Secrets,
    question: &Question,
    schema: &AgentSchema,
) -> ValidationOutcome {
    if !schema.has_action("validate-all") {
        return ValidationOutcome::NotOffered;
    }
    let ResolvedArguments { arguments, secrets } = match secrets.resolve(&question.given()) {
        Ok(resolved) => resolved,
        Err(error) => return ValidationOutcome::NoAnswer(model::chain(&error)),
    };
    let path = path(ocf_root, question);
    let mut parameters = arguments.into_iter().collect();
    choose_definition(&question.definitions, &mut parameters).await;
    match run(ocf_root, question, path, "validate-all", parameters).await {
        (Termination::Exited(code), output) => {
            ValidationOutcome::Said { code, output: quotes::hide(&mask(&output, std::iter::empty(), &secrets)) }
        }
        (how, _) => ValidationOutcome::NoAnswer(why(&how)),
    }
}

fn path(ocf_root: &Path, question: &Question) -> PathBuf {
    ocf_root.join("resource.d").join(&question.provider).join(&question.agent)
}

async fn run(
    ocf_root: &Path,
    question: &Question,
    path: PathBuf,
    action: &str,
    parameters: BTreeMap<String, String>,
) -> (Termination, String) {
    let mut environment = essentials();
    for (name, value) in [
        ("OCF_ROOT", ocf_root.to_string_lossy().into_owned()),
        ("OCF_RA_VERSION_MAJOR", "1".into()),
        ("OCF_RA_VERSION_MINOR", "1".into()),
        ("OCF_RESOURCE_INSTANCE", "asked".into()),
        ("OCF_RESOURCE_TYPE", question.agent.clone()),
        ("OCF_RESOURCE_PROVIDER", question.provider.clone()),
        ("OCF_CHECK_LEVEL", "0".into()),
        ("OCF_RESKEY_CRM_meta_timeout", AGENT_DEADLINE.as_millis().to_string()),
        ("OCF_RESKEY_CRM_meta_interval", "0".into()),
        ("OCF_RESKEY_CRM_meta_name", action.to_owned()),
        ("HA_LOGFACILITY", "none".into()),
        ("HA_debug", "0".into()),
    ] {
        environment.push((name.to_owned(), value));
    }
    if let Some(copies) = question.copies {
        environment.extend(crm_tools::variables().into_iter().chain(crm_tools::clone_variables(copies)));
        // DRBD's agent concludes from this list that it gets notifications.
        environment.push(crm_tools::meta("notify_start_uname", " "));
    }
    for (name, value) in parameters {
        environment.push((format!("OCF_RESKEY_{name}"), value));
    }
    let arguments = vec![OsString::from(action)];
    let program = Program { path, arguments, environment, stdin: None, timeout: Some(AGENT_DEADLINE) };
    let ended = process::run(program, CancellationToken::new()).await;
    (ended.how, ended.output)
}

fn why(how: &Termination) -> String {
    match how {
        Termination::Exited(code) => format!("exit code {code}"),
        Termination::Signalled(signal) => format!("it was killed by signal {signal}"),
        Termination::TimedOut => format!("no response within {AGENT_DEADLINE:?}; it was killed"),
        Termination::Aborted => "it was killed".to_owned(),
        Termination::NotStarted(error) => format!("it cannot be run: {error}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn new_scripts_that_do_not_exist_here_are_named() {
        let folder = tempfile::tempdir().unwrap();
        let script = folder.path().join("web");
        let conf = format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='a' nodeid='1'/></clusternodes><rm>\
             <service name='web'><script name='w' file='{}'/></service></rm></cluster>",
            script.display()
        );
        let loaded = model::conf::load(&conf);
        let missing = missing_scripts(&loaded, None);
        assert_eq!(missing.len(), 1);
        assert_eq!(missing[0].text, format!("the script {} does not exist on this node", script.display()));
        assert_eq!(missing_scripts(&loaded, Some(&loaded)), [], "it was accepted before");
        std::fs::write(&script, "").unwrap();
        assert_eq!(missing_scripts(&loaded, None), []);
    }
}
