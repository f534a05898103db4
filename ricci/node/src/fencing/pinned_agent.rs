//! Enforces `ssl_pin`. The agents of Proxmox VE and vCenter can only trust the CAs of the system, or every certificate.
//! Their interpreter therefore runs them with a pin in libcurl, which checks it on the agent's own connection before it
//! sends anything.

use std::path::{Path, PathBuf};

use model::agents::fence_arguments::PIN;
use model::agents::fence_names::name_of_today;

const SCRIPT: &str = include_str!("pinned_agent.py");

/// How to start a fence agent.
#[derive(Debug, PartialEq, Eq)]
pub struct AgentCommand {
    pub program: PathBuf,
    pub words: Vec<String>,
}

/// Replaces the pin among the arguments. Fails instead of connecting without it.
pub fn command(agent: &Path, arguments: &mut Vec<(String, String)>) -> Result<AgentCommand, String> {
    let pins = arguments.extract_if(.., |(name, _)| name_of_today(name) == PIN);
    let Some(pin) = pins.map(|(_, pin)| pin.trim().to_owned()).last().filter(|pin| !pin.is_empty()) else {
        return Ok(AgentCommand { program: agent.to_owned(), words: Vec::new() });
    };
    let source = std::fs::read_to_string(agent).unwrap_or_default();
    let first = source.lines().next().and_then(|line| line.strip_prefix("#!"));
    let mut interpreter = first.filter(|_| source.contains("pycurl.Curl()")).unwrap_or_default().split_whitespace();
    let program = interpreter.next().ok_or_else(|| format!("{} does not support {PIN}", agent.display()))?.into();
    // The pin replaces the check of the issuer and the name.
    arguments.retain(|(name, _)| !["ssl", "ssl_secure", "ssl_insecure"].contains(&name_of_today(name).as_str()));
    arguments.push(("ssl_insecure".to_owned(), "1".to_owned()));
    // With -c alone, Python would import modules from the working directory.
    let words = interpreter.chain(["-I", "-c", SCRIPT]).map(str::to_owned);
    Ok(AgentCommand { program, words: words.chain([pin, agent.display().to_string()]).collect() })
}
