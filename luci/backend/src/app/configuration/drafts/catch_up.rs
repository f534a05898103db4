//! Decides whether a form that was opened on an older version still means the same in the latest one.

use model::conf::Document;
use model::conf::changes::diff::{LineKind, compare_lines};
use model::conf::edit::{self, Edit};

/// The lines that the edits remove and add; `None` if the text refuses them.
fn changed_lines(text: &str, edits: &[Edit]) -> Option<Vec<(LineKind, String)>> {
    let mut document = Document::parse(text).0;
    edit::apply_all(&mut document, edits).ok()?;
    let edited = document.print();
    let lines = compare_lines(&Vec::from_iter(text.lines()), &Vec::from_iter(edited.lines())).into_iter();
    Some(lines.filter(|(kind, _)| *kind != LineKind::Both).map(|(kind, line)| (kind, line.to_owned())).collect())
}

/// Edits that change the same lines in both versions neither undo the other change nor depend on it.
pub(super) fn has_same_effect(seen: &str, latest: &str, edits: &[Edit]) -> bool {
    changed_lines(seen, edits).is_some_and(|lines| !lines.is_empty() && Some(lines) == changed_lines(latest, edits))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_change_elsewhere_leaves_the_effect_of_a_form_as_it_was() {
        let conf = |web: &str, db: &str| {
            format!(
                "<cluster name='c' config_version='1'>\n<rm>\n<service name='web'{web}/>\n<service name='db'{db}/>\n</rm>\n</cluster>\n"
            )
        };
        let attributes = [("recovery".to_owned(), Some("relocate".to_owned())), ("exclusive".to_owned(), None)].into();
        let form = [Edit::SetService { name: "service:web".into(), attributes, resources: None }];
        let seen = conf("", "");
        assert!(has_same_effect(&seen, &conf("", " tags='shop'"), &form));
        assert!(!has_same_effect(&seen, &conf(" exclusive='1'", ""), &form));
        assert!(!has_same_effect(&seen, &seen.replace("'web'", "'www'"), &form));
    }
}
