//! Keeps the password of a management board out of the process list. `fence_ipmilan` would pass it to ipmitool as an
//! argument, so it goes into the environment instead, and a script adds the option that reads it there.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use model::agents::fence_targets::speaks_ipmi;

/// `packaging/ipmi/ipmitool`, and the program that it runs.
const SCRIPT: &str = "/usr/libexec/ricci/ipmitool";
const IPMITOOL: &str = "/usr/bin/ipmitool";
const VARIABLE: &str = "IPMITOOL_PASSWORD";

/// With these arguments, another program runs, the environment is lost, or the agent gets the password itself.
const OBSTACLES: [&str; 5] = ["ipmitool_path", "sudo", "use_sudo", "passwd_script", "password_script"];

/// What a fence agent gets.
#[derive(Debug, PartialEq, Eq)]
pub struct AgentInput {
    pub arguments: Vec<(String, String)>,
    pub variable: Option<(&'static str, String)>,
}

/// Leaves the arguments as they are unless everything is in place: fencing must not depend on the script.
pub fn hide(agent: &Path, arguments: &[(String, String)]) -> AgentInput {
    let is_program = |path: &str| std::fs::metadata(path).is_ok_and(|file| file.permissions().mode() & 0o111 != 0);
    let runs_ipmitool = || std::fs::read_to_string(agent).is_ok_and(|text| text.contains(&format!("\"{IPMITOOL}\"")));
    let is_possible = agent.file_name().is_some_and(|name| speaks_ipmi(&name.to_string_lossy()))
        && is_program(SCRIPT)
        && is_program(IPMITOOL)
        && runs_ipmitool();
    let moved = is_possible.then(|| move_password(arguments)).flatten();
    moved.unwrap_or_else(|| AgentInput { arguments: arguments.to_vec(), variable: None })
}

fn move_password(arguments: &[(String, String)]) -> Option<AgentInput> {
    if arguments.iter().any(|(name, _)| OBSTACLES.contains(&name.replace('-', "_").as_str())) {
        return None;
    }
    let is_password = |(name, _): &(String, String)| name == "password" || name == "passwd";
    let (passwords, mut arguments): (Vec<_>, Vec<_>) = arguments.iter().cloned().partition(is_password);
    let [(_, password)] = &passwords[..] else { return None };
    arguments.push(("ipmitool_path".to_owned(), SCRIPT.to_owned()));
    Some(AgentInput { arguments, variable: Some((VARIABLE, password.clone())) })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn arguments(text: &str) -> Vec<(String, String)> {
        let pairs = text.split(' ').filter_map(|word| word.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn password_moves_unless_the_device_runs_ipmitool_in_its_own_way() {
        let moved = move_password(&arguments("passwd=secret ip=bmc")).unwrap();
        assert_eq!(moved.arguments, arguments("ip=bmc ipmitool_path=/usr/libexec/ricci/ipmitool"));
        assert_eq!(moved.variable, Some(("IPMITOOL_PASSWORD", "secret".to_owned())));
        for kept in ["ip=bmc", "password=a use_sudo=1", "password=a ipmitool-path=/opt/x", "password=a passwd=b"] {
            assert_eq!(move_password(&arguments(kept)), None, "{kept}");
        }
    }
}
