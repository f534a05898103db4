//! A confirmation counts only for the question that it answers. The handler of an action builds its question again, and
//! acts only if that is still what the user has read.

use model::sentence::Text;
use views::components::confirm::ConfirmPage;
use views::components::form_errors::FormErrors;

use super::forms::Fields;
use super::page::{Page, render, render_refused};

/// The field with the digest of the question.
pub(in crate::http) const CONFIRMED: &str = "confirmed";

/// The error if the form answers another question than the one with this digest.
pub(in crate::http) fn outdated(digest: &str, fields: &Fields) -> Option<Text> {
    (fields.text(CONFIRMED) != digest).then(|| {
        "Nothing was done, because the situation has changed since you opened this page. Read it again.".into()
    })
}

/// The question, unless the form has confirmed it.
pub(in crate::http) fn unconfirmed(question: ConfirmPage, fields: &Fields) -> Option<Page> {
    if question.action.is_empty() {
        return Some(render_refused(&question));
    }
    if !fields.checked(CONFIRMED) {
        return Some(render(&question));
    }
    let error = outdated(&question.digest(), fields).or_else(|| fields.name_error(question.type_name.as_ref()?))?;
    Some(render_refused(&ConfirmPage { error: Some(error), ..question }))
}

/// For a form that replaces one of luci's own records: the error if the record is no longer what the form has shown.
pub(in crate::http) fn overwrites(digest: &str, fields: &Fields) -> Option<FormErrors> {
    let text = "Nothing was saved, because somebody else has changed this meanwhile. The form now shows their values.";
    fields.optional("shown").filter(|shown| shown != digest).map(|_| FormErrors(vec![("form".into(), text.into())]))
}
