//! The configuration from which a copy of Redis runs. It is generated in /run and replaces the distribution's.
//!
//! Later lines win: our defaults, the settings of cluster.conf, and what replication requires.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::path::Path;

use aws_lc_rs::pbkdf2;
use sha2::{Digest as _, Sha256};

use crate::databases::DriverResult;
use crate::databases::server::Context;

/// The user of this daemon. Its password is new at each start of the server, and stays on the node.
pub(super) const ADMINISTRATOR: &str = "rgmanager";
/// The user with which copies replicate.
pub(super) const REPLICATOR: &str = "rgmanager_replication";

/// The source of a standby that receives nothing. Nothing can listen on port 0. Such a standby also refuses to send its
/// data to other standbys.
pub(super) const NOBODY: [&str; 2] = ["127.0.0.1", "0"];

/// Clients cannot change roles, settings or users.
const CLIENT_RULES: &str =
    "~* &* +@all -replicaof -slaveof -failover -shutdown -config -acl +acl|whoami -debug -module";

/// The append-only file makes snapshots unnecessary. The backlog spares standbys a full transfer after a failover.
pub(super) const DEFAULTS: &str = "save \"\"\nrepl-backlog-size 64mb\nrepl-diskless-sync-delay 0\n";

/// Why a setting would break replication. `name` is in lower case.
pub(super) fn objection(name: &str, value: &str) -> Option<&'static str> {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_.".contains(letter);
    match name {
        _ if name.is_empty() || !name.chars().all(is_plain) || value.contains(char::is_control) => {
            Some("it is invalid")
        }
        "appendfsync" if value.eq_ignore_ascii_case("no") => Some("use everysec or always"),
        "loadmodule" if !Path::new(value.split(' ').next().unwrap_or_default()).is_file() => Some("no such file"),
        _ if node::databases::redis::is_reserved(name) => Some("the cluster sets it"),
        _ => None,
    }
}

/// The lines for settings of cluster.conf. A value can have several words, as in the server's manual.
pub(super) fn lines(settings: &BTreeMap<String, String>) -> String {
    let line =
        |(name, value): (&String, &String)| format!("{name} {}\n", if value.is_empty() { "\"\"" } else { value });
    settings.iter().map(line).collect()
}

/// A line whose value is one word, whatever it contains.
pub(super) fn line(name: &str, value: &str) -> String {
    let escaped = |byte: u8| match byte {
        b' '..=b'~' if !b"\"\\".contains(&byte) => char::from(byte).to_string(),
        _ => format!("\\x{byte:02x}"),
    };
    format!("{name} \"{}\"\n", value.bytes().map(escaped).collect::<String>())
}

/// Redis cannot serve connections with and without TLS on one port.
pub(super) fn replication_port(port: u16) -> u16 {
    port.checked_add(10_000).unwrap_or_else(|| port - 10_000)
}

/// The rule that gives a user this password.
pub(super) fn password_rule(password: &str) -> String {
    format!("#{}", hex(&Sha256::digest(password.as_bytes())))
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The passwords of cluster.conf.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Logins {
    pub(super) client: String,
    pub(super) replication: String,
    /// Differs between databases.
    salt: String,
}

/// A file with a certificate and its key, and one with the certificates of other copies.
pub(super) struct Tls {
    pub(super) own: String,
    pub(super) trusted: String,
}

/// A certificate and its key, in PEM.
fn certificate(seed: &[u8]) -> DriverResult<(String, String)> {
    /// An Ed25519 key in PKCS #8, without its 32 bytes (RFC 8410, section 7).
    const HEAD: &[u8] = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
    let made = rcgen::KeyPair::try_from([HEAD, seed].concat()).and_then(|key| {
        let mut parameters = rcgen::CertificateParams::new(vec!["replication".to_owned()])?;
        parameters.distinguished_name.push(rcgen::DnType::CommonName, "replication");
        Ok((parameters.self_signed(&key)?.pem(), key.serialize_pem()))
    });
    made.map_err(|error| format!("cannot create a certificate: {error}"))
}

/// A running server loads a file again only if its name changes.
pub(super) fn file_name(content: &str) -> String {
    format!("tls-{}.pem", &hex(&Sha256::digest(content.as_bytes()))[..12])
}

impl Logins {
    pub(super) fn of(ctx: &Context) -> DriverResult<Self> {
        let read = |name: &str| match ctx.password(name)? {
            password if password.is_empty() => Err(format!("the {name} of the database is empty")),
            password => Ok(password),
        };
        Ok(Self {
            client: read("user_password")?,
            replication: read("password")?,
            salt: format!("rgmanager replication key\n{}\n{}", ctx.job.database.name, ctx.job.lineage),
        })
    }

    /// The contents of the files. The key is derived from the replication password, so all copies have the same
    /// certificate and accept no other. That is slow, because anybody who connects can test passwords against it.
    pub(super) fn certificates(&self) -> DriverResult<Tls> {
        const ROUNDS: NonZeroU32 = NonZeroU32::new(600_000).expect("it is not 0");
        let mut seed = [0; 32];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            ROUNDS,
            self.salt.as_bytes(),
            self.replication.as_bytes(),
            &mut seed,
        );
        let (trusted, key) = certificate(&seed)?;
        Ok(Tls { own: format!("{trusted}{key}"), trusted })
    }

    /// The lines for the network and for replication. `tls`: the paths of `certificates`.
    pub(super) fn required(&self, ctx: &Context, tls: &Tls) -> String {
        let port = ctx.job.database.port;
        let named = [
            ("tls-cert-file", tls.own.as_str()),
            ("tls-key-file", tls.own.as_str()),
            ("tls-ca-cert-file", tls.trusted.as_str()),
            ("masterauth", self.replication.as_str()),
            ("replica-announce-ip", ctx.job.node.1.as_str()),
        ];
        format!(
            "{}bind * -::*\nport {port}\ntls-port {}\ntls-replication yes\ntls-auth-clients yes\nreplicaof {}\n\
            masteruser {REPLICATOR}\nrepl-backlog-ttl 0\nuser default reset on {} {CLIENT_RULES}\n\
            user {REPLICATOR} reset on {} +psync +sync +replconf +ping +info +config|get\n",
            named.map(|(name, value)| line(name, value)).concat(),
            replication_port(port),
            NOBODY.join(" "),
            password_rule(&self.client),
            password_rule(&self.replication),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_cannot_change_roles_logins_or_the_append_only_file() {
        for name in ["replicaof", "slaveof", "primaryauth", "requirepass", "appendonly", "tls-replication", "a b"] {
            assert!(objection(name, "no").is_some(), "{name}");
        }
        assert!(objection("appendfsync", "No").is_some() && objection("maxmemory", "1\nuser a").is_some());
        for name in ["maxmemory", "appendfsync", "databases", "min-replicas-to-write", "repl-backlog-size", "save"] {
            assert_eq!(objection(name, "1"), None, "{name}");
        }
        assert_eq!(line("masterauth", "a \"b\\\n"), "masterauth \"a \\x22b\\x5c\\x0a\"\n");
    }

    #[test]
    fn copies_have_the_same_certificate_only_with_the_same_password() {
        let made = |password: &str, salt: &str| {
            let (client, replication, salt) = ("c".into(), password.into(), salt.into());
            Logins { client, replication, salt }.certificates().unwrap().own
        };
        let first = made("one", "a");
        assert_eq!(first, made("one", "a"));
        assert_ne!(first, made("two", "a"));
        assert_ne!(first, made("one", "b"), "one table of guesses would serve for all databases");
    }
}
