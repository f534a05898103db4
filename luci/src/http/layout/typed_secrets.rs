//! Keeps the passwords of a form that is drawn again, after an error or to add a row.

use backend::app::{App, AppError, Principal};
use backend::{tokens, typed_secrets};

use super::forms::Fields;

/// The password field that another field belongs to. A password of an agent comes with `keep-NAME`.
fn secret_field(name: &str) -> Option<String> {
    if name.starts_with("node-") && name.ends_with("-secret") {
        return Some(name.to_owned());
    }
    name.split_once("keep-").map(|(scope, attribute)| format!("{scope}a-{attribute}"))
}

/// Fills each empty password field with what was typed into it before, and keeps the values for the next time.
pub(super) fn with_typed_secrets(app: &App, who: &Principal, mut fields: Fields) -> Result<Fields, AppError> {
    for field in Vec::from_iter(fields.pairs().iter().filter_map(|(name, _)| secret_field(name))) {
        let earlier = fields.optional(&format!("typed-{field}"));
        let typed = Some(fields.raw(&field)).filter(|typed| !typed.is_empty());
        if typed.is_none() && earlier.is_none() {
            continue;
        }
        let name = earlier.unwrap_or_else(tokens::random);
        let secret = app.keep_form_secret(who, &name, typed);
        if secret.is_empty() {
            let text = "Nothing was saved, because luci no longer has the password that you typed. Go back, and enter it again.";
            return Err(AppError::Conflict(text.into()));
        }
        fields.set(&field, secret);
        typed_secrets::add(field, name);
    }
    Ok(fields)
}
