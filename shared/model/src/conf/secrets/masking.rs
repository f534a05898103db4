//! Identifies secret attributes and masks them in all user-visible output.
//!
//! Used by diffs and all other code that displays attributes of fence devices or resources.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Range;

use super::sealed::referred;
use crate::conf::Document;
use crate::conf::services::ldirectord;

/// The placeholder for a secret.
pub const MASK: &str = "(secret)";
const MASK_CHANGED: &str = "(secret, changed)";

/// Names of secret attributes that substring matching does not catch.
const SECRETS: [&str; 8] = ["community", "pass", "key", "apikey", "api_key", "access_key", "token_value", "psk"];

/// A secret in a fence device, and a timeout in `<totem>`.
pub(super) const TOKEN: &str = "token";

/// Whether an attribute with this name holds a secret. Paths of password files and scripts do not, nor does a switch
/// that allows an empty password (galera's `check_passwd_use_empty`).
pub fn is_secret(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let no_value = ["_script", "_file", "_path", "_use_empty"].iter().any(|end| name.ends_with(end));
    !no_value
        && (name.contains("passw")
            || name.contains("secret")
            || SECRETS.contains(&name.as_str())
            || is_access_token(&name))
}

/// Like `is_secret`, for an argument of an agent.
pub fn is_secret_argument(name: &str) -> bool {
    is_secret(name) || name == TOKEN
}

/// The secrets that 0.4.0 and earlier take for plain values.
pub(in crate::conf) fn is_access_token(name: &str) -> bool {
    let name = name.replace('-', "_");
    ["_token", "apitoken", "_api_key", "_apikey", "passphrase", "hexadecimal_kg"].iter().any(|end| name.ends_with(end))
}

/// Whether a `<setting>` of a database holds a secret: by its name, or inside a command or a connection string. In doubt
/// it does.
pub fn is_secret_setting(name: &str, value: &str) -> bool {
    const WORDS: [&str; 8] = ["pass", "pwd", "secret", "token", "auth", "key=", " -u ", "--user"];
    let name = name.trim().to_ascii_lowercase().replace('-', "_");
    let lower = value.to_ascii_lowercase();
    let by_name = is_secret(&name) || name.ends_with("pass") || name.ends_with("auth");
    let has_login = lower.split_whitespace().any(|word| word.contains("://") && word.contains('@'));
    !value.is_empty() && (by_name || has_login || WORDS.iter().any(|word| lower.contains(word)))
}

/// Like `is_secret`, but also knows the `value` of a setting. `attribute` looks up the attributes of the element.
pub fn holds_secret<'v>(name: &str, attribute: impl Fn(&str) -> Option<&'v str>) -> bool {
    let setting = || attribute("name").zip(attribute("value"));
    is_secret(name) || (name == "value" && setting().is_some_and(|(name, value)| is_secret_setting(name, value)))
}

/// The value, or the mask if the attribute is a secret.
pub fn shown<'v>(name: &str, value: &'v str) -> &'v str {
    // A reference is not itself secret.
    if is_secret(name) && referred(value).is_none() { MASK } else { value }
}

/// Masks the passwords inside a value that is no secret as a whole: the `ldirectord.cf` of a load balancer.
pub fn without_passwords<'v>(name: &str, value: &'v str) -> Cow<'v, str> {
    let mut value = Cow::Borrowed(value);
    if name == "config" {
        for (_, place) in ldirectord::find_passwords(&value, false).into_iter().rev() {
            value.to_mut().replace_range(place, MASK);
        }
    }
    value
}

/// Masks every secret in XML text, including comments and malformed parts.
pub fn mask_text(text: &str) -> String {
    mask(text, |_| MASK)
}

/// Masks both texts. A secret that appears only in the new text is marked as changed.
pub(in crate::conf) fn mask_pair(old: &str, new: &str) -> (String, String) {
    let mut known = BTreeSet::new();
    let masked_old = mask(old, |secret| {
        known.insert(secret.to_owned());
        MASK
    });
    (masked_old, mask(new, |secret| if known.contains(secret) { MASK } else { MASK_CHANGED }))
}

fn mask(text: &str, mut mask_for: impl FnMut(&str) -> &'static str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut from = 0;
    for (_, value) in find(text) {
        out.push_str(&text[from..value.start]);
        from = value.end;
        out.push_str(mask_for(&text[value]));
    }
    out + &text[from..]
}

/// The name of each secret attribute and the place of its value, without references. Scans the text instead of the
/// tree, so that comments and malformed parts are covered too.
pub fn find(text: &str) -> Vec<(&str, Range<usize>)> {
    let mut found: Vec<_> = find_in_settings(text).chain(find_by_name(text)).chain(find_in_balancers(text)).collect();
    found.sort_by_key(|(_, place)| place.start);
    // The value of a setting can contain what looks like a secret attribute.
    found.dedup_by(|(_, inner), (_, outer)| {
        let overlaps = inner.start < outer.end;
        if overlaps {
            outer.end = outer.end.max(inner.end);
        }
        overlaps
    });
    found
}

fn find_in_settings(text: &str) -> impl Iterator<Item = (&str, Range<usize>)> {
    text.match_indices("<setting").filter_map(|(start, open)| {
        let start = start + open.len();
        let tag = text[start..].split('<').next()?;
        let values = values(tag);
        let last = |wanted| values.iter().rev().find(|(name, _)| *name == wanted).map(|(_, value)| value.clone());
        let name = last("name").map_or("", |name| &tag[name]);
        let value = last("value");
        let value = value.filter(|value| is_secret_setting(name, &tag[value.clone()]))?;
        Some(("value", start + value.start..start + value.end))
    })
}

/// The passwords in the `ldirectord.cf` of each `<lvs>`, where line breaks and quotes may be written as references.
fn find_in_balancers(text: &str) -> impl Iterator<Item = (&str, Range<usize>)> {
    text.match_indices("<lvs").flat_map(|(start, open)| {
        let start = start + open.len();
        let tag = text[start..].split('<').next().unwrap_or_default();
        let config = values(tag).into_iter().find(|(name, _)| *name == "config").map_or(0..0, |(_, value)| value);
        let offset = start + config.start;
        let found = ldirectord::find_passwords(&tag[config], true).into_iter();
        found.map(move |(name, place)| (name, offset + place.start..offset + place.end))
    })
}

/// The attributes of a start tag, with the places of their values.
fn values(tag: &str) -> Vec<(&str, Range<usize>)> {
    let mut found = Vec::new();
    let mut at = 0;
    while let Some((before, after)) = tag[at..].split_once('=') {
        let Some(quote) = after.trim_start().chars().next().filter(|c| matches!(c, '"' | '\'')) else { break };
        let from = tag.len() - after.trim_start().len() + 1;
        let to = tag[from..].find(quote).map_or(tag.len(), |length| from + length);
        found.push((before.trim(), from..to));
        at = tag.len().min(to + 1);
    }
    found
}

fn find_by_name(text: &str) -> Vec<(&str, Range<usize>)> {
    let limits = if Document::parse(text).0.is_well_formed() { limits(text) } else { Vec::new() };
    let mut found = Vec::new();
    let mut at = 0;
    let mut is_in_device = false;
    for limit in limits.into_iter().chain([text.len()]) {
        let part = &text[..limit];
        while let Some((before, after)) = part[at..].split_once('=') {
            at = limit - after.len();
            let name = before.trim_end().rsplit(|c: char| !is_name_char(c)).next().unwrap_or_default();
            // The hyphens of a comment or an option.
            let name = name.trim_start_matches('-');
            let value = after.trim_start();
            if let Some((_, tag)) = before.rsplit_once('<') {
                is_in_device = tag.starts_with("fencedevice") || tag.starts_with("device");
            }
            let is_hidden = is_secret(name) || (name == TOKEN && is_in_device);
            let Some(quote) = value.chars().next().filter(|c| matches!(c, '"' | '\'') && is_hidden) else {
                continue;
            };
            let start = limit - value.len() + 1;
            // Truncated secrets must be masked too.
            at = part[start..].find(quote).map_or(limit, |length| start + length);
            if referred(&part[start..at]).is_none() {
                found.push((name, start..at));
            }
        }
        at = limit;
    }
    found
}

/// Where the values, comments and texts of well-formed XML end. What only resembles a secret must end there too, or it
/// would take the opening quote of the next real secret: `options="--password=" passwd="x"`.
fn limits(text: &str) -> Vec<usize> {
    let next = |from: usize, end: &str| text[from..].find(end).map(|length| from + length);
    let mut limits = Vec::new();
    let mut at = 0;
    while let Some(start) = next(at, "<") {
        limits.push(start);
        at = start + 1;
        let mut others = [("<!--", "-->"), ("<![CDATA[", "]]>"), ("<?", "?>")].into_iter();
        if let Some((open, close)) = others.find(|(open, _)| text[start..].starts_with(open)) {
            at = next(start + open.len(), close).unwrap_or(text.len());
            limits.push(at);
            continue;
        }
        while let Some((length, quote @ ("\"" | "'"))) = text[at..].match_indices(['"', '\'', '<', '>']).next() {
            let Some(end) = next(at + length + 1, quote) else { return limits };
            limits.push(end);
            at = end + 1;
        }
    }
    limits
}

fn is_name_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '.' | ':')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn secrets_are_masked_in_any_position_and_syntax() {
        for (text, expected) in [
            ("<d passwd='x' login=\"root\"/>", "<d passwd='(secret)' login=\"root\"/>"),
            ("<d passwd\n =\n \"a'b\" port='1'/>", "<d passwd\n =\n \"(secret)\" port='1'/>"),
            ("<!-- <d snmp_priv_passwd='x'/> -->", "<!-- <d snmp_priv_passwd='(secret)'/> -->"),
            ("<d passwd_script='/x' key_file='/y' keys='z'/>", "<d passwd_script='/x' key_file='/y' keys='z'/>"),
            ("<ocf check_passwd_use_empty='true'/>", "<ocf check_passwd_use_empty='true'/>"),
            ("<setting name='masterauth' value='x'/>", "<setting name='masterauth' value='(secret)'/>"),
            ("<setting value=\"PGPASSWORD='x' a\" name='b'/>", "<setting value=\"(secret)\" name='b'/>"),
            ("<setting name='c' value='curl -T %p ftp://u:x@h/", "<setting name='c' value='(secret)"),
            ("<setting name='work_mem' value='8MB'/>", "<setting name='work_mem' value='8MB'/>"),
            (
                "<lvs config=\"a=1&#10;&#9;passwd = &quot;x&quot;y&quot;&#10; login=&quot;u&quot;\"/>",
                "<lvs config=\"a=1&#10;&#9;passwd = &quot;(secret)&quot;&#10; login=&quot;u&quot;\"/>",
            ),
            ("<lvs config='#secret=x&#xA; passwd y'/>", "<lvs config='#secret=(secret)&#xA; passwd (secret)'/>"),
            ("<lvs config='passwd=&quot;&quot;&#10;secrets=1'/>", "<lvs config='passwd=&quot;&quot;&#10;secrets=1'/>"),
            ("<d passwd='cut off", "<d passwd='(secret)"),
            ("<d passwd='secret:bmc1.passwd.1' p='x'/>", "<d passwd='secret:bmc1.passwd.1' p='x'/>"),
            ("<d passwd='secret:not a name'/>", "<d passwd='(secret)'/>"),
            ("<d community='' a='='/>", "<d community='(secret)' a='='/>"),
            ("<d options='--password=' passwd='x'/>", "<d options='--password=' passwd='(secret)'/>"),
            ("<!--key='--><d passwd='x'/>", "<!--key='(secret)--><d passwd='(secret)'/>"),
            ("<c>key='y<d passwd='x'/></c>", "<c>key='(secret)<d passwd='(secret)'/></c>"),
            ("<d a=\"key='y\" passwd=\"it's\"/>", "<d a=\"key='(secret)\" passwd=\"(secret)\"/>"),
        ] {
            assert_eq!(mask_text(text), expected);
        }
    }
}
