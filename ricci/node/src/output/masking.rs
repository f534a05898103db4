//! Keeps secrets out of agent output, which goes to the log, to all members and to the pages.
//!
//! `agents`, `fence_agents` and `validation` mask all output before passing it on. `model::conf::secrets::masking`
//! defines which parameters are secrets.

use model::conf::secrets::masking::is_secret_argument;

use crate::masking::Mask;

/// Masks the secret arguments in the text, even if the agent quoted them. `referred`: secrets from files, which are
/// masked regardless of the argument name.
pub fn mask<'a>(text: &str, arguments: impl Iterator<Item = (&'a str, &'a str)>, referred: &'a [String]) -> String {
    let named = arguments.filter(|(name, _)| is_secret_argument(name)).map(|(_, value)| value);
    Mask::of(named.chain(referred.iter().map(String::as_str))).hide_known(text)
}

/// Masks the log of a program whose arguments are unknown: the secrets of this node, and values that are written like
/// passwords.
pub fn mask_log(text: &str, of_node: &[String]) -> String {
    Mask::of(of_node.iter().map(String::as_str)).hide(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_is_masked_without_knowing_the_arguments() {
        let log = "  ExecStart=/usr/bin/app --requirepass one --port 80\nDB_PASSWORD='two words' user=anna\n\
                   cannot open postgres://anna:three@db/shop?x=1 with 4th-secret as root";
        let masked = "  ExecStart=/usr/bin/app --requirepass (secret) --port 80\nDB_PASSWORD='(secret)' user=anna\n\
                      cannot open postgres://anna:(secret)@db/shop?x=1 with (secret) as root";
        assert_eq!(mask_log(log, &["4th-secret".into(), "oo".into()]), masked);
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
