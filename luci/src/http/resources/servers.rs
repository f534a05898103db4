//! The form for a load balancer's real servers, on the resource's page. It edits individual lines of the configuration,
//! so settings that luci does not recognize are preserved.

use backend::app::AppError;
use model::conf::edit::AttributeChanges;
use model::conf::services::ldirectord::{Change, change, parse};
use model::sentence;

use super::form::EditedResource;
use crate::http::layout::forms::Fields;

/// The attribute with the configuration.
const CONFIG: &str = "config";

/// The changed configuration. `None` if another form was sent.
pub(super) fn changes(fields: &Fields, subject: &EditedResource) -> Result<Option<AttributeChanges>, AppError> {
    if !fields.checked("servers") {
        return Ok(None);
    }
    let before = subject.attributes.get(CONFIG).map_or("", String::as_str);
    let mut text = before.to_owned();
    // Changes preserve the line count, so each server keeps its line number.
    for server in parse(before).services.iter().flat_map(|service| &service.servers) {
        let line = server.line;
        let weight = fields.text(&format!("weight-{line}"));
        let field = || {
            AppError::field(
                "form",
                sentence!("the weight of {address} must be a whole number", address = server.address),
            )
        };
        let weight: u32 = weight.parse().map_err(|_| field())?;
        let is_out = fields.text(&format!("use-{line}")) == "out";
        let moved = if is_out { Change::TakeOut } else { Change::PutBack };
        let wanted = [(weight != server.weight, Change::Weight(weight)), (is_out != server.is_out, moved)];
        for (_, wanted) in wanted.into_iter().filter(|(differs, _)| *differs) {
            text = change(&text, line, wanted).unwrap_or(text);
        }
    }
    Ok(Some([(CONFIG.to_owned(), Some(text))].into()))
}
