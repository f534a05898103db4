//! Runs one agent to read its metadata or to validate parameters, with limits on time and output.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use machine::process::{ProcessError, Run};
use management::formats::masking::Mask;
use management::formats::quotes;
use management::wire::api::AgentOutput;
use model::agents::metadata::AgentClass;
use model::conf::secrets::masking::is_secret_argument;

use super::cache::CachedMetadata;
use super::installed::provider_and_agent;
use crate::secrets::ResolvedArguments;

/// Agents for clouds load their Python libraries first, as for validate-all. The request for it has 25 s.
const METADATA_WAIT: Duration = Duration::from_secs(20);
/// Agents recommend 5 to 20 s for validate-all.
const VALIDATE_WAIT: Duration = Duration::from_secs(20);
const SAID_MAX_CHARS: usize = 16 * 1024;
/// Maximum output quoted from a failed agent.
const COMPLAINT_MAX_CHARS: usize = 200;

fn environment(ocf_root: &Path, name: &str) -> Vec<(String, OsString)> {
    let (provider, agent) = provider_and_agent(name).unwrap_or(("", name));
    let variables: [(&str, OsString); 11] = [
        ("OCF_ROOT", ocf_root.into()),
        ("OCF_RA_VERSION_MAJOR", "1".into()),
        ("OCF_RA_VERSION_MINOR", "1".into()),
        ("OCF_RESOURCE_TYPE", agent.into()),
        ("OCF_RESOURCE_PROVIDER", provider.into()),
        ("OCF_RESOURCE_INSTANCE", "asked".into()),
        // Agents that support deeper checks compare this as a number.
        ("OCF_CHECK_LEVEL", "0".into()),
        ("OCF_RESKEY_CRM_meta_timeout", VALIDATE_WAIT.as_millis().to_string().into()),
        ("OCF_RESKEY_CRM_meta_interval", "0".into()),
        ("HA_debug", "0".into()),
        ("HA_LOGFACILITY", "none".into()),
    ];
    variables.into_iter().map(|(name, value)| (name.to_owned(), value)).collect()
}

fn borrowed(environment: &[(String, OsString)]) -> Vec<(&str, OsString)> {
    environment.iter().map(|(name, value)| (name.as_str(), value.clone())).collect()
}

/// Reads the agent's metadata.
pub(super) async fn metadata(
    ocf_root: &Path,
    class: AgentClass,
    name: &str,
    path: &Path,
) -> Result<CachedMetadata, String> {
    let environment = environment(ocf_root, name);
    let environment = borrowed(&environment);
    let (arguments, environment): (&[&str], &[_]) = match class {
        AgentClass::Resource => (&["meta-data"], &environment),
        AgentClass::Fence => (&["-o", "metadata"], &[]),
    };
    let run = Run { program: path, arguments, environment, stdin: b"", wait: METADATA_WAIT };
    let ended = run.end().await.map_err(|error| model::chain(&error))?;
    CachedMetadata::read(class, ended.stdout).map_err(|why| {
        let said: String = ended.stderr.trim().chars().take(COMPLAINT_MAX_CHARS).collect();
        format!("{why} (exit status {:?}) {said}", ended.code).trim_end().to_owned()
    })
}

/// Has the agent validate the parameters.
pub(super) async fn validate(
    ocf_root: &Path,
    name: &str,
    path: &Path,
    parameters: &ResolvedArguments,
) -> Result<AgentOutput, ProcessError> {
    let ResolvedArguments { arguments: parameters, secrets } = parameters;
    let mut environment = environment(ocf_root, name);
    for (name, value) in parameters {
        environment.push((format!("OCF_RESKEY_{name}"), value.into()));
    }
    let environment = borrowed(&environment);
    let run =
        Run { program: path, arguments: &["validate-all"], environment: &environment, stdin: b"", wait: VALIDATE_WAIT };
    match run.end().await {
        Ok(ended) => Ok(AgentOutput {
            code: ended.code,
            output: quotes::hide(&mask(&format!("{}{}", ended.stdout, ended.stderr), parameters, secrets))
                .chars()
                .take(SAID_MAX_CHARS)
                .collect(),
            duration_ms: u64::try_from(ended.duration.as_millis()).unwrap_or(u64::MAX),
        }),
        Err(ProcessError::TooSlow { seconds, .. }) => Ok(AgentOutput {
            code: None,
            output: format!("no response within {seconds} seconds; killed"),
            duration_ms: seconds * 1000,
        }),
        Err(error) => Err(error),
    }
}

/// Masks values whose name suggests a secret and values from secret files.
pub fn mask(output: &str, arguments: &[(String, String)], referred: &[String]) -> String {
    let named = arguments.iter().filter(|(name, _)| is_secret_argument(name)).map(|(_, value)| value);
    Mask::of(named.chain(referred).map(String::as_str)).hide_known(output)
}
