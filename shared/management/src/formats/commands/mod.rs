//! The shell commands that do the same as a request or a change of the configuration, for the console to show.

mod ccs;

use model::ids::ServiceName;
use model::status::Command;

pub use ccs::{of_change, of_cluster};

/// A command line for a POSIX shell.
pub fn line<S: AsRef<str>>(words: impl IntoIterator<Item = S>) -> String {
    words.into_iter().map(|word| quoted(word.as_ref())).collect::<Vec<_>>().join(" ")
}

fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_alphanumeric() || "_@%+=:,./-".contains(c);
    // zsh expands a leading `=`.
    if !word.is_empty() && word.chars().all(is_plain) && !word.starts_with('=') {
        return word.to_owned();
    }
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// A service as commands accept it: without `service:` unless the name would be misread.
fn named(service: &ServiceName) -> &str {
    let bare = service.as_str().strip_prefix("service:");
    bare.filter(|bare| !bare.contains(':') && !bare.starts_with('-')).unwrap_or(service.as_str())
}

/// The command that sends the request from a node.
pub fn of_request(command: &Command) -> String {
    let admin = |option: &str, service: &ServiceName, more: &[&str]| {
        line(["clusvcadm", option, named(service)].iter().chain(more))
    };
    match command {
        Command::Enable { service, by_domain: true, .. } => admin("-e", service, &["-F"]),
        Command::Enable { service, on: Some(node), .. } => admin("-e", service, &["-m", node.as_str()]),
        Command::Enable { service, .. } => admin("-e", service, &[]),
        Command::Disable { service } => admin("-d", service, &[]),
        Command::Stop { service } => admin("-s", service, &[]),
        Command::Restart { service } => admin("-R", service, &[]),
        Command::Relocate { service, to: Some(node) } => admin("-r", service, &["-m", node.as_str()]),
        Command::Relocate { service, to: None } => admin("-r", service, &[]),
        Command::Migrate { service, to } => admin("-M", service, &["-m", to.as_str()]),
        Command::Freeze { service } => admin("-Z", service, &[]),
        Command::Unfreeze { service } => admin("-U", service, &[]),
        Command::Convalesce { service } => admin("-c", service, &[]),
        Command::AcceptLoss { service } => admin("--accept-loss", service, &[]),
        Command::StartEmpty { service } => admin("--start-empty", service, &[]),
        Command::RebuildCopy { service, node } => admin("--rebuild", service, &["-m", node.as_str()]),
        Command::DiscardData { service, node } => admin("--discard", service, &["-m", node.as_str()]),
        Command::Lock => line(["clusvcadm", "-l"]),
        Command::Unlock => line(["clusvcadm", "-u"]),
        Command::Standby { node } => line(["clusvcadm", "--standby", node.as_str()]),
        Command::Unstandby { node } => line(["clusvcadm", "--unstandby", node.as_str()]),
        Command::Fence { node } => line(["fence_node", node.as_str()]),
        Command::AcknowledgeFence { node, force: false } => line(["fence_ack_manual", node.as_str()]),
        Command::AcknowledgeFence { node, force: true } => line(["fence_ack_manual", "--force", node.as_str()]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_that_a_shell_would_change_are_quoted() {
        let words = ["a=1,2", "two words", "it's", "$HOME", "fs[1]", "", "=ls", "网站"];
        assert_eq!(line(words), r"a=1,2 'two words' 'it'\''s' '$HOME' 'fs[1]' '' '=ls' 网站");
    }

    #[test]
    fn services_keep_their_kind_where_it_is_needed() {
        let disable = |name: &str| of_request(&Command::Disable { service: name.into() });
        assert_eq!(disable("service:web"), "clusvcadm -d web");
        assert_eq!(disable("vm:guest"), "clusvcadm -d vm:guest");
        assert_eq!(disable("service:a:b"), "clusvcadm -d service:a:b");
    }
}
