//! Runs a program or a shell script as the user of a server.

use super::run;

/// Runs a command as the user of a unit; see `Step::user`. Returns its output.
pub(super) async fn output_as(user: Option<&[String; 2]>, command: &[&str]) -> Option<String> {
    let switch = user.into_iter().flat_map(|[user, group]| ["setpriv", user, group, "--init-groups"]);
    let line = Vec::from_iter(switch.chain(command.iter().copied()));
    run(line[0], &line[1..]).await.filter(|ended| ended.is_success()).map(|ended| ended.stdout)
}

/// `None`: the script has not run to its end.
pub(super) async fn shell(user: Option<&[String; 2]>, script: &str, patterns: Vec<&String>) -> Option<String> {
    if patterns.is_empty() {
        return Some(String::new());
    }
    let words = Vec::from_iter(patterns.into_iter().map(String::as_str));
    output_as(user, &[&["sh", "-c", &format!("{script}\nexit 0"), "sh"][..], &words].concat()).await
}
