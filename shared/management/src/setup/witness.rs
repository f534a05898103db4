//! The witness: a machine outside the cluster that is its quorum device. This module has the certificate that the
//! package `cluster-witness` issues, the bodies of `api::path::WITNESS`, and the checks that luci and `ccs` share.

use std::fmt;

use model::conf::cluster::qdevice::{PORT, is_same_host};
use model::conf::types::Conf;
use model::conf::{Edit, Severity, apply, drop_known_errors, load};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use model::status::{ClusterStatus, Membership};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A certificate has about 5,000 bytes.
pub const CERTIFICATE_BYTES_MAX: usize = 32 * 1024;
const BEGIN: &str = "-----BEGIN CLUSTER WITNESS-----";
const END: &str = "-----END CLUSTER WITNESS-----";
const HOST_BYTES_MAX: usize = 253;
/// The limit of a common name in X.509.
const CLUSTER_NAME_MAX: usize = 64;

/// The output of `cluster-witness certificate`. It contains a private key.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WitnessCertificate {
    pub text: String,
}

impl fmt::Debug for WitnessCertificate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("WitnessCertificate(not shown)")
    }
}

/// How a node recognizes a witness.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WitnessIdentity {
    /// SHA-256 of the certificate of corosync-qnetd, in hexadecimal.
    pub fingerprint: String,
    pub hostname: String,
    pub boot_id: String,
    pub mac_addresses: Vec<String>,
}

/// The parts of a [`WitnessCertificate`].
#[derive(Default)]
pub struct Contents {
    pub cluster: String,
    pub identity: WitnessIdentity,
    /// The certificate of the authority: DER in base64.
    pub authority: String,
    /// The certificate and the key of the cluster: PKCS #12 in base64.
    pub key: String,
}

impl WitnessCertificate {
    /// Reads the words `name=value` between the two markers. Line breaks, the surrounding text and unknown names do
    /// not matter.
    pub fn contents(&self) -> Result<Contents, Sentence> {
        let damaged = || {
            sentence!(
                "the certificate is incomplete or damaged; use the whole output of cluster-witness, including the \
                 lines BEGIN and END"
            )
        };
        let inside = self.text.split_once(BEGIN).and_then(|(_, rest)| rest.split_once(END));
        let (inside, _) = inside.filter(|_| self.text.len() <= CERTIFICATE_BYTES_MAX).ok_or_else(damaged)?;
        let mut contents = Contents::default();
        for word in inside.split_whitespace() {
            let (name, value) = word.split_once('=').ok_or_else(damaged)?;
            match name {
                "cluster" => contents.cluster = value.to_owned(),
                "server" => contents.identity.fingerprint = value.to_ascii_lowercase(),
                "hostname" => contents.identity.hostname = value.to_owned(),
                "boot" => contents.identity.boot_id = value.to_owned(),
                "mac" => contents.identity.mac_addresses.push(value.to_ascii_lowercase()),
                "authority" => contents.authority.push_str(value),
                "key" => contents.key.push_str(value),
                _ => {}
            }
        }
        let is_base64 = |text: &str| {
            let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte);
            !text.is_empty() && text.len().is_multiple_of(4) && text.bytes().all(is_digit)
        };
        let fingerprint = &contents.identity.fingerprint;
        let is_whole = fingerprint.len() == 64
            && fingerprint.bytes().all(|byte| byte.is_ascii_hexdigit())
            && !contents.cluster.is_empty()
            && is_base64(&contents.authority)
            && is_base64(&contents.key);
        if is_whole { Ok(contents) } else { Err(damaged()) }
    }
}

/// A node tries to reach a witness. Nothing is changed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ProbeWitness {
    pub cluster: String,
    pub host: String,
    pub port: u16,
    pub identity: WitnessIdentity,
}

impl ProbeWitness {
    /// The probe for a host that [`clean_host`] has accepted.
    pub fn new(conf: &Conf, host: &str, certificate: &WitnessCertificate) -> Result<Self, Sentence> {
        let Contents { cluster, identity, .. } = certificate.contents()?;
        // corosync-qnetd compares the name in the certificate with that of the cluster.
        if cluster != conf.name {
            return Err(sentence!(
                "the certificate is for the cluster {other}; create one with: cluster-witness certificate {cluster}",
                other = cluster,
                cluster = conf.name
            ));
        }
        let port = conf.qdevice.as_ref().map_or(PORT, |device| device.port);
        Ok(Self { cluster, host: host.to_owned(), port, identity })
    }

    /// The reason to refuse the witness, or else a warning if it is a guest of the cluster.
    pub fn judge(&self, conf: &Conf, probes: &[(NodeName, WitnessProbe)]) -> Result<Option<Sentence>, Sentence> {
        let host = &self.host;
        let port = self.port;
        // This comes first: it also explains why the other nodes fail.
        if let Some((node, _)) = probes.iter().find(|(_, probe)| *probe == WitnessProbe::OwnAddress) {
            return Err(on_node(host, node));
        }
        let mut warning = None;
        for (node, probe) in probes {
            match probe {
                WitnessProbe::Reached | WitnessProbe::OwnAddress => {}
                WitnessProbe::Guest => {
                    warning = Some(sentence!(
                        "{host} is a virtual machine or container on {node}. If {node} fails, the witness \
                             also fails and the cluster loses quorum",
                        host,
                        node
                    ));
                }
                WitnessProbe::NoPackage => {
                    return Err(sentence!("corosync-qdevice is not installed on {node}; install that package", node));
                }
                WitnessProbe::Unresolved => {
                    return Err(sentence!("{node} cannot resolve {host}; enter an IP address", node, host));
                }
                WitnessProbe::Unreachable { why } => {
                    return Err(sentence!(
                        "{node} cannot reach corosync-qnetd on {host}, TCP port {port} ({why}). Check the firewall, \
                         and run there: cluster-witness setup",
                        node,
                        host,
                        port,
                        why
                    ));
                }
                WitnessProbe::OtherServer => {
                    return Err(sentence!(
                        "the certificate was not created on {host}. Create one on that host with: \
                             cluster-witness certificate {cluster}",
                        host,
                        cluster = self.cluster
                    ));
                }
            }
        }
        let machine = conf.machine_named(host).or_else(|| conf.machine_named(&self.identity.hostname));
        Ok(warning.or(machine.map(|service| {
            sentence!(
                "{host} runs in this cluster as {service}. If the node that runs it fails, the witness also \
                     fails and the cluster loses quorum",
                host,
                service
            )
        })))
    }
}

/// The result of a [`ProbeWitness`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(tag = "result", rename_all = "kebab-case")]
pub enum WitnessProbe {
    Reached,
    /// Reached, but it is a virtual machine or a container of this node.
    Guest,
    /// The address belongs to this node.
    OwnAddress,
    /// The node lacks corosync-qdevice.
    NoPackage,
    Unresolved,
    Unreachable {
        why: String,
    },
    /// Another machine has issued the certificate.
    OtherServer,
}

/// Whether a node has the vote of the quorum device.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct WitnessVote {
    pub votes: bool,
    /// corosync still applies `wait_for_all`, which an earlier release has set for two nodes.
    pub needs_restart: bool,
    /// Without the vote: the last messages of corosync-qdevice.
    pub log: String,
}

impl WitnessVote {
    /// The result for the administrator.
    pub fn outcome(&self, node: &NodeName) -> Result<Sentence, Sentence> {
        match (self.votes, self.needs_restart) {
            (true, false) => Ok(sentence!("{node} has the vote of the witness", node)),
            (true, true) => Ok(sentence!(
                "{node} has the vote of the witness. Restart the cluster software on that node when \
                     convenient: until then, if the node loses quorum, it regains quorum only after all nodes \
                     have rejoined",
                node
            )),
            (false, _) => Err(sentence!(
                "{node} did not get the vote of the witness ({log}). Check it there with: corosync-qdevice-tool -sv",
                node,
                log = self.log
            )),
        }
    }
}

fn on_node(host: &str, node: &NodeName) -> Sentence {
    sentence!(
        "{host} is the node {node}. A witness must be outside the cluster, or it fails together with that node",
        host,
        node
    )
}

/// The host as cluster.conf stores it.
pub fn clean_host(conf: &Conf, typed: &str) -> Result<String, Sentence> {
    let host = typed.trim_matches(|c: char| c.is_whitespace() || "\"'“”‘’[]".contains(c)).to_ascii_lowercase();
    let is_name = host.starts_with(|c: char| c.is_ascii_alphanumeric())
        && host.len() <= HOST_BYTES_MAX
        && host.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    if !is_name && host.parse::<std::net::IpAddr>().is_err() {
        return Err(sentence!("enter the hostname or the IP address of the witness, without a port"));
    }
    let is_named = |name: &str| is_same_host(name, &host);
    match conf.nodes.iter().find(|node| is_named(node.name.as_str()) || node.altname.as_deref().is_some_and(is_named)) {
        Some(node) => Err(on_node(&host, &node.name)),
        None => Ok(host),
    }
}

/// Why a cluster cannot have a witness.
pub fn unsuitable(conf: &Conf) -> Option<Sentence> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._".contains(c);
    if conf.voter.is_some() {
        Some(sentence!("a cluster can have a voter or a witness, but not both"))
    } else if conf.qdevice.is_none() && !conf.nodes.len().is_multiple_of(2) {
        Some(sentence!(
            "a witness breaks the tie when the cluster splits into equal halves, so the cluster must have an even \
             number of nodes"
        ))
    } else if conf.name.len() > CLUSTER_NAME_MAX || !conf.name.chars().all(is_allowed) {
        Some(sentence!("a certificate needs a cluster name of at most 64 letters, digits, \"-\", \"_\" and \".\""))
    } else {
        None
    }
}

/// Why the witness cannot be changed now. An absent node would count votes in the old way, and could reach quorum on
/// its own.
pub fn absence(conf: &Conf, status: Option<&ClusterStatus>) -> Option<Sentence> {
    let is_member = |name: &NodeName| {
        let node = status.and_then(|status| status.node(name));
        node.is_some_and(|node| node.online && node.member == Membership::Member)
    };
    let absent: Vec<&str> =
        conf.nodes.iter().filter(|node| !is_member(&node.name)).map(|node| node.name.as_str()).collect();
    (!absent.is_empty()).then(|| {
        sentence!("all nodes must be online to change the witness; start {nodes} first", nodes = absent.join(", "))
    })
}

/// The edit that makes `host` the witness, or removes the witness. `None` if the configuration is like that already.
pub fn edit(conf: &Conf, host: Option<&str>) -> Option<Edit> {
    const TLS: &str = "required";
    let Some(host) = host else { return conf.qdevice.as_ref().map(|_| Edit::RemoveQdevice) };
    if conf.qdevice.as_ref().is_some_and(|device| device.host == host && device.tls.as_deref() == Some(TLS)) {
        return None;
    }
    let attributes = [("host", host), ("tls", TLS)].map(|(name, value)| (name.to_owned(), Some(value.to_owned())));
    Some(Edit::SetQdevice { attributes: attributes.into(), heuristics: None })
}

/// The first error that the edit adds to a cluster.conf. It is checked before a node gets a certificate.
pub fn conflict(text: &str, edit: &Edit) -> Option<Sentence> {
    let mut present = load(text);
    apply(&mut present.document, edit).ok()?;
    let mut findings = load(&present.document.print()).findings;
    drop_known_errors(&present.findings, &mut findings);
    let error = findings.into_iter().find(|finding| finding.severity == Severity::Error)?;
    Some(sentence!("{text}. {^hint}", text = error.text, hint = error.hint))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn text(inside: &str) -> String {
        format!(
            "<cluster name='alpha' config_version='1'>{inside}<clusternodes>\
             <clusternode name='n1.example.com' nodeid='1'><altname name='10.0.1.1'/></clusternode>\
             <clusternode name='n2' nodeid='2'><altname name='10.0.1.2'/></clusternode></clusternodes></cluster>"
        )
    }

    fn conf(inside: &str) -> Conf {
        load(&text(inside)).conf.unwrap()
    }

    fn certificate(cluster: &str) -> WitnessCertificate {
        let server = "ab".repeat(32);
        let words = format!("cluster={cluster}\r\nserver={server} hostname=third\nauthority=QUJD\nkey=QUJD\nkey=QQ==");
        WitnessCertificate { text: format!("# cluster-witness certificate\n{BEGIN}\n{words}\nlater=1\n{END}\n# ") }
    }

    #[test]
    fn pasted_certificate_is_read_and_a_damaged_or_foreign_one_is_refused() {
        let whole = certificate("alpha");
        assert_eq!(whole.contents().unwrap().key, "QUJDQQ==");
        for (old, new) in [(END, ""), ("key=QQ==", "key=QQ"), ("authority=QUJD", ""), ("server=ab", "server=")] {
            assert!(WitnessCertificate { text: whole.text.replace(old, new) }.contents().is_err(), "{old}");
        }
        let foreign = ProbeWitness::new(&conf(""), "w", &certificate("beta")).unwrap_err();
        assert!(foreign.text().starts_with("the certificate is for the cluster beta"), "{foreign}");
    }

    #[test]
    fn host_is_cleaned_and_a_node_is_refused_by_each_of_its_names() {
        let conf = conf("");
        for (typed, host) in
            [(" \"W.example.com\" ", "w.example.com"), ("[fd00::9]", "fd00::9"), ("10.0.1.9", "10.0.1.9")]
        {
            assert_eq!(clean_host(&conf, typed).unwrap(), host);
        }
        for typed in ["N1", "n2.example.com", "10.0.1.2"] {
            assert!(clean_host(&conf, typed).unwrap_err().text().contains("outside the cluster"), "{typed}");
        }
        for typed in ["", "w:5403", "-oProxyCommand", "a b"] {
            assert!(clean_host(&conf, typed).unwrap_err().text().starts_with("enter the hostname"), "{typed}");
        }
    }

    #[test]
    fn own_address_explains_other_failures_and_guests_get_a_warning() {
        let judge = |inside: &str, first: WitnessProbe, second: WitnessProbe| {
            let conf = conf(inside);
            let probe = ProbeWitness::new(&conf, "10.0.0.9", &certificate("alpha")).unwrap();
            let verdict = probe.judge(&conf, &[("n1".into(), first), ("n2".into(), second)]);
            verdict.map(|warning| warning.map(|it| it.text())).map_err(|it| it.text())
        };
        let (reached, closed) = (|| WitnessProbe::Reached, || WitnessProbe::Unreachable { why: "refused".to_owned() });
        assert_eq!(judge("", reached(), reached()), Ok(None));
        assert!(judge("", closed(), WitnessProbe::OwnAddress).unwrap_err().starts_with("10.0.0.9 is the node n2"));
        assert!(judge("", WitnessProbe::Guest, closed()).unwrap_err().starts_with("n2 cannot reach"));
        assert!(
            judge("", WitnessProbe::Guest, reached())
                .unwrap()
                .unwrap()
                .contains("is a virtual machine or container on n1")
        );
        let machine = judge("<rm><vm name='third'/></rm>", reached(), reached());
        assert!(machine.unwrap().unwrap().contains("vm:third"));
    }

    #[test]
    fn edit_replaces_two_node_and_the_removal_restores_it() {
        let before = text("<cman two_node='1' expected_votes='1'/>");
        let mut loaded = load(&before);
        let add = edit(loaded.conf.as_ref().unwrap(), Some("w")).unwrap();
        assert_eq!(conflict(&before, &add), None);
        apply(&mut loaded.document, &add).unwrap();
        let with = load(&loaded.document.print()).conf.unwrap();
        assert!(!with.cman.two_node && with.votes() == 3 && edit(&with, Some("w")).is_none());
        apply(&mut loaded.document, &edit(&with, None).unwrap()).unwrap();
        let without = load(&loaded.document.print()).conf.unwrap();
        assert!(without.cman.two_node && edit(&without, None).is_none());
        let weighted = text("").replace("nodeid='1'", "nodeid='1' votes='2'");
        assert!(conflict(&weighted, &add).unwrap().text().contains("each node must have one vote"));
    }
}
