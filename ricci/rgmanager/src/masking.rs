//! Keeps secrets out of agent output, which goes to the log, to all members and to the pages.
//!
//! `agents`, `fence` and `validation` mask all output before passing it on. `shared::conf::secret` defines which parameters
//! are secrets.

use shared::conf::secret::{MASK, is_secret};

/// Masks the secret arguments in the text, even if the agent quoted them. `referred`: secrets from files, which are
/// masked regardless of the argument name.
pub(crate) fn mask<'a>(
    text: &str,
    arguments: impl Iterator<Item = (&'a str, &'a str)>,
    referred: &'a [String],
) -> String {
    let named = arguments.filter(|(name, value)| is_secret(name) && !value.is_empty()).map(|(_, value)| value);
    let mut secrets: Vec<String> = named.chain(referred.iter().map(String::as_str)).flat_map(spellings).collect();
    // Longest first, so that a secret that begins with another one is masked completely.
    secrets.sort_by_key(|secret| std::cmp::Reverse(secret.len()));
    secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret.as_str(), MASK))
}

/// Shorter secrets of other resources would match ordinary words.
const FOREIGN_SECRET_BYTES_MIN: usize = 6;

/// Masks the log of a program whose arguments are unknown: the secrets of this node, and values that are written like
/// passwords.
pub(crate) fn mask_log(text: &str, of_node: &[String]) -> String {
    let known: Vec<String> = of_node.iter().filter(|one| one.len() >= FOREIGN_SECRET_BYTES_MIN).cloned().collect();
    let text = mask(text, std::iter::empty(), &known);
    text.split('\n').map(mask_words).collect::<Vec<_>>().join("\n")
}

/// `password=x`, `--requirepass x` and `postgres://user:x@host`. A quoted value is masked up to its closing quote.
fn mask_words(line: &str) -> String {
    let names_secret = |name: &str| {
        let name = name.rsplit(|c: char| !c.is_ascii_alphanumeric() && c != '_').next().unwrap_or_default();
        is_secret(name) || name == "requirepass"
    };
    let mut masked: Vec<String> = Vec::new();
    let mut words = line.split(' ');
    while let Some(word) = words.next() {
        let assigned = word.match_indices('=').map(|(at, _)| at).find(|&at| names_secret(&word[..at]));
        let value = match assigned {
            Some(at) => {
                masked.push(format!("{}={MASK}", &word[..at]));
                &word[at + 1..]
            }
            None if word.starts_with("--") && names_secret(word) => {
                let value = words.next();
                masked.push(value.map_or_else(|| word.to_owned(), |_| format!("{word} {MASK}")));
                value.unwrap_or_default()
            }
            None => {
                masked.push(mask_url(word).unwrap_or_else(|| word.to_owned()));
                ""
            }
        };
        if let Some(quote) = value.chars().next().filter(|&c| matches!(c, '"' | '\'') && !value[1..].contains(c)) {
            words.find(|word| word.contains(quote));
        }
    }
    masked.join(" ")
}

fn mask_url(word: &str) -> Option<String> {
    let (scheme, rest) = word.split_once("://")?;
    let (login, host) = rest.rsplit_once('@')?;
    Some(format!("{scheme}://{}:{MASK}@{host}", login.split_once(':')?.0))
}

/// How a value may appear in output: bare, quoted for a shell, escaped for Python or JSON, in a URL.
fn spellings(value: &str) -> Vec<String> {
    let url: String = value
        .bytes()
        .map(|byte| {
            if byte.is_ascii_alphanumeric() || b"-_.~".contains(&byte) {
                char::from(byte).to_string()
            } else {
                format!("%{byte:02X}")
            }
        })
        .collect();
    vec![
        value.to_owned(),
        value.replace('\'', "'\"'\"'"),
        value.replace('\\', "\\\\").replace('\'', "\\'"),
        value.replace('\\', "\\\\").replace('"', "\\\""),
        url,
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_is_masked_without_knowing_the_arguments() {
        let log = "  ExecStart=/usr/bin/app --requirepass one --port 80\nDB_PASSWORD='two words' user=anna\n\
                   cannot open postgres://anna:three@db/shop?x=1 with 4th-secret as root";
        let masked = "  ExecStart=/usr/bin/app --requirepass (secret) --port 80\nDB_PASSWORD=(secret) user=anna\n\
                      cannot open postgres://anna:(secret)@db/shop?x=1 with (secret) as root";
        assert_eq!(mask_log(log, &["4th-secret".into(), "root".into()]), masked);
    }

    #[test]
    fn secrets_are_masked_in_every_encoding() {
        let arguments = [("passwd", "it's a \"s3=cr3t\""), ("ip", "10.0.0.1")];
        let text = r#"run -P it's a "s3=cr3t" -a 10.0.0.1; 'it'"'"'s a "s3=cr3t"'; 'it\'s a "s3=cr3t"'; "it's a \"s3=cr3t\""; reached it%27s%20a%20%22s3%3Dcr3t%22"#;
        let masked = mask(text, arguments.into_iter(), &["reached".into()]);
        assert!(!masked.contains("cr3t"), "{masked}");
        assert!(masked.contains("10.0.0.1") && !masked.contains("reached"), "{masked}");
    }
}
