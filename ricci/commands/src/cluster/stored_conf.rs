//! The cluster.conf that a client of the original protocol has stored on this node but not activated
//! (rhel6.md#stored-configurations). ricci writes the file; ricci and `cman_tool version -r` activate it.

use std::path::{Path, PathBuf};

use model::conf::{digest, load_view};

/// The file in ricci's state directory.
pub const FILE: &str = "unfinished.conf";

/// Begins the first line, which names the configuration that the client has edited. Earlier releases omit the line.
const BASE: &str = "<!-- based on ";

fn base_line(active: Option<&str>) -> String {
    format!("{BASE}{} -->\n", active.map_or_else(|| "nothing".to_owned(), |text| digest(text).to_string()))
}

/// The content of the file for an edited version of `active`.
pub fn render(text: &str, active: Option<&str>) -> String {
    base_line(active) + text
}

/// The configuration in the file. `None` if another one has become active since it was stored: activating it would
/// undo that change.
pub fn pending<'t>(content: &'t str, active: Option<&str>) -> Option<&'t str> {
    let text = if content.starts_with(BASE) { content.strip_prefix(&base_line(active))? } else { content };
    let version = |text: &str| load_view(text).map(|conf| conf.version);
    (version(text)? > active.and_then(version).unwrap_or_default()).then_some(text)
}

/// The path on this node, for commands.
pub(crate) fn path() -> PathBuf {
    Path::new(&std::env::var_os("RICCI_STATE_DIR").unwrap_or_else(|| "/var/lib/ricci".into())).join(FILE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn conf(version: u32) -> String {
        format!("<cluster name='a' config_version='{version}'/>")
    }

    #[test]
    fn stored_configuration_expires_when_another_one_becomes_active() {
        let content = render(&conf(9), Some(&conf(5)));
        assert_eq!(pending(&content, Some(&conf(5))), Some(conf(9).as_str()));
        assert_eq!(pending(&content, Some(&conf(6))), None);
        assert_eq!(pending(&render(&conf(1), None), None), Some(conf(1).as_str()));
    }

    #[test]
    fn file_of_an_earlier_release_applies_while_it_is_newer() {
        assert_eq!(pending(&conf(9), Some(&conf(8))), Some(conf(9).as_str()));
        assert_eq!(pending(&conf(9), Some(&conf(9))), None);
    }
}
