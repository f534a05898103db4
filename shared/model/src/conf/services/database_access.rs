//! `<access rule=…>` below a PostgreSQL database: one line of pg_hba.conf, for all copies.
//!
//! The syntax is checked here. Only the server can judge the options of a method; its driver does that.

use std::net::IpAddr;

use crate::conf::secrets::masking::is_secret;
use crate::sentence;
use crate::sentence::Sentence;

/// The name of the element.
pub const ELEMENT: &str = "access";

/// PostgreSQL 15 refuses a field of 10240 bytes.
const RULE_BYTES_MAX: usize = 2000;

const TYPES: [&str; 6] = ["local", "host", "hostssl", "hostnossl", "hostgssenc", "hostnogssenc"];
const METHODS: [&str; 12] =
    ["scram-sha-256", "md5", "password", "cert", "reject", "trust", "peer", "ident", "gss", "ldap", "radius", "pam"];

/// A valid rule with single blanks between its fields and without its comment; empty if the line has no rule. The
/// error says what to change.
pub fn parse(line: &str) -> Result<String, Sentence> {
    if line.len() > RULE_BYTES_MAX {
        return Err(sentence!("a rule can have at most {max} bytes", max = RULE_BYTES_MAX));
    }
    let fields = fields(line)?;
    if !fields.is_empty() {
        check(&fields.iter().map(String::as_str).collect::<Vec<_>>())?;
    }
    Ok(fields.join(" "))
}

/// As in the server, a list continues after a comma and blanks.
fn fields(line: &str) -> Result<Vec<String>, Sentence> {
    let mut fields = Vec::new();
    let mut field = String::new();
    let mut is_quoted = false;
    for letter in line.chars() {
        match letter {
            '#' if !is_quoted => break,
            _ if letter.is_control() && (is_quoted || letter != '\t') => {
                return Err(sentence!("remove the line break"));
            }
            _ if letter.is_whitespace() && !is_quoted => {
                if !field.is_empty() && !field.ends_with(',') {
                    fields.push(std::mem::take(&mut field));
                }
            }
            '“' | '”' | '‘' | '’' | '\'' if !is_quoted => {
                return Err(sentence!("put names in straight double quotes, not in single or curly quotes"));
            }
            '@' if !is_quoted && (field.is_empty() || field.ends_with(',')) => {
                return Err(sentence!(
                    "an access rule cannot include a file with @; list the names in the rule itself"
                ));
            }
            _ => {
                is_quoted ^= letter == '"';
                field.push(letter);
            }
        }
    }
    if is_quoted {
        return Err(sentence!("close the quotation mark"));
    }
    // The server would join the next rule to this one.
    if field.ends_with(['\\', ',']) || (field.is_empty() && fields.last().is_some_and(|last| last.ends_with('\\'))) {
        return Err(sentence!("write the whole rule on one line"));
    }
    fields.extend(Some(field).filter(|field| !field.is_empty()));
    Ok(fields)
}

fn one_of(text: &str, choices: &[&str]) -> Result<(), Sentence> {
    if choices.contains(&text) {
        return Ok(());
    }
    Err(sentence!("{text} is not available; choose one of: {choices}", text, choices = choices.join(", ")))
}

fn check(fields: &[&str]) -> Result<(), Sentence> {
    let incomplete = || {
        sentence!(
            "write the rule as connection type, database, user, address and authentication method, such as: host \
             all ann 192.0.2.0/24 md5"
        )
    };
    let [kind, _, _, rest @ ..] = fields else { return Err(incomplete()) };
    one_of(kind, &TYPES)?;
    let (is_remote, rest) = match rest {
        _ if *kind == "local" => (false, rest),
        [address, mask, rest @ ..] if address.parse::<IpAddr>().is_ok() && mask.parse::<IpAddr>().is_ok() => {
            (!is_loopback_network(address, mask), rest)
        }
        [address, rest @ ..] if !METHODS.contains(address) => (!is_this_node(address)?, rest),
        _ => return Err(incomplete()),
    };
    let [method, options @ ..] = rest else { return Err(incomplete()) };
    one_of(method, &METHODS)?;
    let needed = match *method {
        "trust" if is_remote => {
            return Err(sentence!(
                "the authentication method \"trust\" lets other machines connect without a password; use \
                     scram-sha-256 instead"
            ));
        }
        "peer" => "local",
        "cert" => "hostssl",
        _ => *kind,
    };
    if needed != *kind {
        return Err(sentence!(
            "the authentication method {method} requires the connection type {needed}",
            method,
            needed
        ));
    }
    options.iter().try_for_each(|option| match option.trim_start_matches('"').split_once('=') {
        Some(_) if *method == "reject" => Err(sentence!("the authentication method reject does not accept options")),
        Some(_) if has_secret(option) => {
            Err(sentence!("every user of the console can read the rules, so they cannot contain a password"))
        }
        Some(_) => Ok(()),
        None => Err(sentence!("write each option as name=value, not: {option}", option)),
    })
}

/// A comma outside of quotes begins another option.
fn has_secret(options: &str) -> bool {
    let mut is_quoted = false;
    let mut options = options.split(|letter| {
        is_quoted ^= letter == '"';
        letter == ',' && !is_quoted
    });
    options.any(|option| option.split_once('=').is_some_and(|(name, _)| is_secret(&name.replace('"', ""))))
}

fn is_loopback_network(address: &str, mask: &str) -> bool {
    match (address.parse(), mask.parse()) {
        (Ok(IpAddr::V4(address)), Ok(IpAddr::V4(mask))) => address.is_loopback() && mask.octets()[0] == u8::MAX,
        (Ok(IpAddr::V6(address)), Ok(IpAddr::V6(mask))) => address.is_loopback() && mask.to_bits() == u128::MAX,
        _ => false,
    }
}

/// Fails if the text is no address, network or host name.
fn is_this_node(text: &str) -> Result<bool, Sentence> {
    let invalid = || sentence!("{text} is not a valid address; example: 192.0.2.0/24", text);
    let Some((address, length)) = text.split_once('/') else {
        if let Ok(address) = text.parse::<IpAddr>() {
            let length = if address.is_ipv4() { 32 } else { 128 };
            return Err(sentence!("add the prefix length to the address, such as {text}/{length}", text, length));
        }
        let is_name = text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.".contains(letter))
            && text.contains(|letter: char| letter.is_ascii_alphabetic());
        return is_name.then_some(matches!(text, "samehost" | "localhost")).ok_or_else(invalid);
    };
    let (address, length) = address.parse::<IpAddr>().ok().zip(length.parse::<u8>().ok()).ok_or_else(invalid)?;
    let (loopback, most) = if address.is_ipv4() { (8, 32) } else { (128, 128) };
    (length <= most).then_some(address.is_loopback() && length >= loopback).ok_or_else(invalid)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rules_are_read_as_the_server_reads_them() {
        for (line, rule) in [
            ("  host\tall   ann\u{a0}10.0.0.0/8 md5 # reports", "host all ann 10.0.0.0/8 md5"),
            ("host a, b \"Ann  #1\",+staff .example.com reject", "host a,b \"Ann  #1\",+staff .example.com reject"),
            ("hostssl all all 10.0.0.0 255.0.0.0 cert map=x", "hostssl all all 10.0.0.0 255.0.0.0 cert map=x"),
            ("host all all ::1/128 trust", "host all all ::1/128 trust"),
            ("local all all peer", "local all all peer"),
            ("# host", ""),
        ] {
            assert_eq!(parse(line), Ok(rule.to_owned()));
        }
    }

    #[test]
    fn loopback_with_a_mask_is_local_and_only_names_of_options_are_passwords() {
        for (rest, is_valid) in [
            ("127.0.0.1 255.255.255.255 trust", true),
            ("::1 ffff:ffff:ffff:ffff:ffff:ffff:ffff:ffff trust", true),
            ("127.0.0.1 0.0.0.0 trust", false),
            ("10.0.0.1 255.255.255.255 trust", false),
            (r#"all ldap ldapserver=localhost ldapbasedn="ou=Secretariat,dc=example""#, true),
            (r#"all ldap ldapbasedn="a,b","ldapbindpasswd=c""#, false),
        ] {
            assert_eq!(parse(&format!("host all all {rest}")).is_ok(), is_valid, "{rest}");
        }
    }

    #[test]
    fn invalid_rules_name_their_fault() {
        for (line, hint) in [
            ("host all all md5", "write the rule as connection type"),
            ("include_dir a b c", "include_dir is not available"),
            ("host all all 10.0.0.1 md5", "add the prefix length to the address, such as 10.0.0.1/32"),
            ("host all all 10.0.0.300 md5", "10.0.0.300 is not a valid address"),
            ("host all all 10.0.0.0/33 md5", "10.0.0.0/33 is not a valid address"),
            ("host all all all scram", "scram is not available"),
            ("host all all 127.0.0.1/0 trust", "the authentication method \"trust\" lets other machines"),
            ("host all all all cert", "the authentication method cert requires the connection type hostssl"),
            ("host all all all reject a=b", "the authentication method reject does not accept options"),
            ("host all all all ldap ldapserver=a,ldapbindpasswd=b", "every user"),
            ("host all a,@/etc/shadow all md5", "an access rule cannot include"),
            ("host all all all md5 a=\\ # b", "write the whole rule"),
            ("host all all all md5\nlocal all all trust", "remove the line break"),
            ("host all \"ann all md5", "close the quotation mark"),
            ("host all “ann” all md5", "put names in straight"),
        ] {
            assert!(parse(line).is_err_and(|error| error.to_string().starts_with(hint)), "{line}: {:?}", parse(line));
        }
    }
}
