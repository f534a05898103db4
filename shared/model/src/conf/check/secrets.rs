//! Rules for secrets: a mask must not overwrite a secret, and references must be resolvable.

use super::{Context, Rule};
use crate::conf::secrets::masking::{MASK, is_secret};
use crate::conf::secrets::sealed::{self, PREFIX, referred};
use crate::conf::services::databases::SETTING;
use crate::conf::services::ldirectord;
use crate::sentence;

pub(super) const RULES: &[Rule] = &[check_masks, check_references, check_plain];

/// The placeholder for a password in luci's text editor and API; luci restores the password on save.
const EDITOR_MARK: &str = "[secret ";

fn is_placeholder(value: &str) -> bool {
    (value.starts_with(EDITOR_MARK) && value.ends_with(']')) || value.starts_with(MASK.trim_end_matches(')'))
}

/// Saving masked output from a page or command would make the mask the password.
fn check_masks(ctx: &mut Context<'_>) {
    let Some(root) = ctx.document.root() else { return };
    for element in ctx.document.descendants(root) {
        for (name, value) in ctx.document.attributes(element) {
            let is_balancer = ctx.document.name(element) == "lvs" && name == "config";
            let mut passwords = ldirectord::find_passwords(if is_balancer { value } else { "" }, false).into_iter();
            let masked = passwords.find(|(_, place)| is_placeholder(&value[place.clone()]));
            let is_setting = ctx.document.name(element) == SETTING && name == "value";
            let whole =
                ((is_secret(name) || is_setting) && is_placeholder(value)).then_some((name.as_str(), 0..value.len()));
            if let Some((setting, place)) = masked.or(whole) {
                let text = sentence!(
                    "{name}=\"{value}\" is a placeholder, not the password itself",
                    name = setting,
                    value = value[place].to_owned()
                );
                let hint = "enter the real password, or copy its secret:NAME reference from the current version of \
                     cluster.conf";
                ctx.error("secret-masked", ctx.document.attribute_place(element, name), text, hint);
            }
        }
    }
}

fn check_references(ctx: &mut Context<'_>) {
    let Some(root) = ctx.document.root() else { return };
    for element in ctx.document.descendants(root) {
        for (name, value) in ctx.document.attributes(element) {
            if is_secret(name) && value.starts_with(PREFIX) && referred(value).is_none() {
                let text = sentence!("{name} refers to an invalid secret name", name);
                let hint = "use up to 100 letters, digits, \"-\", \"_\" and \".\"; the name cannot start with \".\"";
                ctx.error("secret-name", ctx.document.attribute_place(element, name), text, hint);
            }
        }
    }
}

/// Reports all plain-text secrets in one finding, because it is only a suggestion.
fn check_plain(ctx: &mut Context<'_>) {
    let plain = sealed::plain(ctx.document, |_, _, _| false);
    let Some(first) = plain.first() else { return };
    let text = match plain.len() {
        1 => sentence!("cluster.conf contains a plain-text password"),
        count => sentence!("cluster.conf contains {count} plain-text passwords", count),
    };
    let hint = "to move passwords to a root-only file on each node, use luci (Fence devices) or ccs --movesecrets";
    ctx.info("secret-plain", first.place.clone(), text, hint);
}

#[cfg(test)]
mod tests {
    use crate::conf::load;

    fn rules(passwd: &str) -> Vec<String> {
        let text = format!(
            "<cluster name='a' config_version='1'><clusternodes><clusternode name='n1' nodeid='1'/></clusternodes>\
             <fencedevices><fencedevice name='d' agent='fence_apc' passwd='{passwd}'/></fencedevices></cluster>"
        );
        let findings = load(&text).findings.into_iter();
        findings.map(|finding| finding.rule).filter(|rule| rule.starts_with("secret")).collect()
    }

    #[test]
    fn a_mask_never_becomes_the_password() {
        for (passwd, expected) in [
            ("geheim", "secret-plain"),
            ("(secret)", "secret-masked"),
            ("(secret, changed)", "secret-masked"),
            ("[secret 1]", "secret-masked"),
            ("[secret bmc1.passwd]", "secret-masked"),
            ("secret:../x", "secret-name"),
        ] {
            assert!(rules(passwd).contains(&expected.to_owned()), "{passwd}: {:?}", rules(passwd));
        }
        assert!(rules("secret:d.passwd.1").is_empty() && rules("").is_empty());
    }
}
