//! The rule for the files that follow a service.

use super::copies::located;
use crate::conf::check::{Context, Rule};
use crate::conf::services::service_files::FILES;
use crate::sentence;

pub(in crate::conf::check) const RULES: &[Rule] = &[check_paths];

fn check_paths(ctx: &mut Context<'_>) {
    let Some(conf) = &ctx.reading.conf else { return };
    for (element, service) in located(ctx) {
        if let Some(text) = service.files.objection(conf, &service.name) {
            let hint = sentence!("list only this service's own configuration files or folders, such as /etc/nginx");
            ctx.error("files-invalid", ctx.document.attribute_place(element, FILES), text, hint);
        }
    }
}
