//! The cluster.conf schema: its elements, where they can appear, and each attribute's values, default and effect.
//! Resource types have their own table, `agents::kinds`.
//!
//! Read by the checks. `docs/reference/cluster-conf.md` is generated from it.

use super::cluster::logging::{FACILITIES, PRIORITIES};
use super::duration::is_duration;
use super::services::client_checks::{self, CheckKind};
use super::services::database_access;
use super::services::databases::{self, DatabaseKind, ReplicationMode};

/// One element.
#[derive(Debug, Clone, Copy)]
pub struct Element {
    /// The elements from the root down to this one.
    pub path: &'static str,
    pub effect: &'static str,
    pub attributes: &'static [Attribute],
    pub others: OtherAttributes,
    /// Whether the element can occur more than once in its parent.
    pub repeats: bool,
    /// Set for a RHEL 6 element that is now ignored.
    pub unused: Option<NoEffectReason>,
}

/// Attributes that are not in the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OtherAttributes {
    None,
    /// Arguments of a fence agent.
    Arguments,
    /// Attributes of the type `vm`.
    OfMachine,
}

/// Why an element has no effect, and whether the cluster behaves differently without it.
#[derive(Debug, Clone, Copy)]
pub struct NoEffectReason {
    pub reason: &'static str,
    pub matters: bool,
}

/// One attribute.
#[derive(Debug, Clone, Copy)]
pub struct Attribute {
    pub name: &'static str,
    pub values: Values,
    pub required: bool,
    /// The default value; empty if `effect` describes it.
    pub default: &'static str,
    /// A suggested value for attributes without a default.
    pub example: &'static str,
    /// Full sentences; empty if the name and values are self-explanatory.
    pub effect: &'static str,
    /// Why an attribute of RHEL 6 has no effect.
    pub unused: Option<&'static str>,
}

/// What an attribute can hold.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Values {
    Text,
    /// Multi-line text.
    Lines,
    /// An absolute path.
    Path,
    /// `1` or `0`.
    Switch,
    /// The keywords for on and off. Others are also accepted: `1`, `yes`, `on`.
    OnOff(&'static str, &'static str),
    Number {
        least: i64,
        most: i64,
    },
    Milliseconds,
    /// Can be -1 where `effect` documents it.
    Seconds,
    /// Seconds, or numbers with units.
    Duration,
    Words(&'static [&'static str]),
    /// One of these words, or a node ID.
    WordsOrNode(&'static [&'static str]),
}

impl Values {
    /// Whether a value is interpreted as the user would expect.
    pub fn fit(self, value: &str) -> bool {
        let value = value.trim();
        let number = value.parse::<i64>().ok();
        match self {
            Self::Text | Self::Lines => true,
            Self::Path => value.starts_with('/'),
            Self::Switch => number.is_some(),
            Self::OnOff(..) => {
                let value = value.to_ascii_lowercase();
                matches!(value.as_str(), "1" | "0" | "yes" | "no" | "on" | "off" | "true" | "false")
            }
            Self::Number { least, most } => number.is_some_and(|number| (least..=most).contains(&number)),
            Self::Milliseconds => number.is_some_and(|number| number >= 0),
            Self::Seconds => number.is_some_and(|number| number >= -1),
            Self::Duration => is_duration(value),
            Self::Words(words) => words.contains(&value),
            Self::WordsOrNode(words) => words.contains(&value) || number.is_some(),
        }
    }

    /// The keywords that a form can offer.
    pub const fn words(self) -> &'static [&'static str] {
        match self {
            Self::Words(words) | Self::WordsOrNode(words) => words,
            _ => &[],
        }
    }
}

const fn attribute(name: &'static str, values: Values, effect: &'static str) -> Attribute {
    Attribute { name, values, required: false, default: "", example: "", effect, unused: None }
}

const fn text(name: &'static str, effect: &'static str) -> Attribute {
    attribute(name, Values::Text, effect)
}

const fn switch(name: &'static str, effect: &'static str) -> Attribute {
    attribute(name, Values::Switch, effect).default("0")
}

const fn number(name: &'static str, effect: &'static str) -> Attribute {
    attribute(name, COUNT, effect)
}

const fn unused(name: &'static str, values: Values, reason: &'static str) -> Attribute {
    Attribute { unused: Some(reason), ..attribute(name, values, "") }
}

impl Attribute {
    const fn required(self) -> Self {
        Self { required: true, ..self }
    }

    const fn default(self, default: &'static str) -> Self {
        Self { default, ..self }
    }

    const fn example(self, example: &'static str) -> Self {
        Self { example, ..self }
    }
}

const fn element(path: &'static str, effect: &'static str, attributes: &'static [Attribute]) -> Element {
    Element { path, effect, attributes, others: OtherAttributes::None, repeats: false, unused: None }
}

const fn without_effect(path: &'static str, matters: bool, reason: &'static str) -> Element {
    Element { unused: Some(NoEffectReason { reason, matters }), ..element(path, "", &[]) }
}

impl Element {
    const fn repeats(self) -> Self {
        Self { repeats: true, ..self }
    }

    const fn others(self, others: OtherAttributes) -> Self {
        Self { others, ..self }
    }

    /// The element's name and its parent's path.
    pub fn name_and_home(&self) -> (&'static str, &'static str) {
        let (home, name) = self.path.rsplit_once('/').unwrap_or(("", self.path));
        (name, home)
    }

    /// Looks up an attribute.
    pub fn attribute(&self, name: &str) -> Option<&'static Attribute> {
        self.attributes.iter().find(|attribute| attribute.name == name)
    }
}

/// Looks up an element.
pub fn find(path: &str) -> Option<&'static Element> {
    ELEMENTS.iter().find(|element| element.path == path)
}

/// Looks up an attribute for tables derived from this one, where a wrong name is a compile error.
///
/// # Panics
/// If there is no such attribute.
pub const fn row(path: &str, name: &str) -> &'static Attribute {
    let mut element = 0;
    while element < ELEMENTS.len() {
        let mut attribute = 0;
        while is_same(ELEMENTS[element].path, path) && attribute < ELEMENTS[element].attributes.len() {
            if is_same(ELEMENTS[element].attributes[attribute].name, name) {
                return &ELEMENTS[element].attributes[attribute];
            }
            attribute += 1;
        }
        element += 1;
    }
    panic!("cluster.conf has no such attribute")
}

/// `==` on strings is not available at compile time.
const fn is_same(one: &str, other: &str) -> bool {
    let one = one.as_bytes();
    let other = other.as_bytes();
    let mut place = 0;
    while place < one.len() && place < other.len() && one[place] == other[place] {
        place += 1;
    }
    place == one.len() && place == other.len()
}

pub(crate) const COUNT: Values = Values::Number { least: 0, most: u32::MAX as i64 };
const FROM_ONE: Values = Values::Number { least: 1, most: u32::MAX as i64 };
/// knet has 16 bits for a node ID.
pub(super) const NODE_ID_MAX: u32 = 65_535;
const NODE_ID: Values = Values::Number { least: 1, most: NODE_ID_MAX as i64 };
pub(crate) const PORT: Values = Values::Number { least: 1, most: u16::MAX as i64 };

const NO_CMAN: &str = "cman no longer exists";
const TUNED: &str = "corosync chooses this value itself";
const ENCRYPTED: &str = "cluster traffic uses knet with encryption";
const BY_AGENT: &str = "each resource is checked at the intervals of its agent";
const NO_MULTICAST: &str = "knet sends to each node directly; multicast is not used";
const BY_NAMES: &str = "links are defined by the node names and altnames";
const OF_DLM: &str = "the lock manager is configured in /etc/dlm/dlm.conf";

const TO_SYSLOG: Attribute = attribute("to_syslog", Values::OnOff("yes", "no"), "").default("yes");
const SYSLOG_FACILITY: Attribute = attribute("syslog_facility", Values::Words(FACILITIES), "").default("local4");
const SYSLOG_PRIORITY: Attribute =
    attribute("syslog_priority", Values::Words(PRIORITIES), "Messages with a lower priority are not logged.")
        .default("info");
const TO_LOGFILE: Attribute = attribute("to_logfile", Values::OnOff("yes", "no"), "").default("yes");
const LOGFILE: Attribute =
    attribute("logfile", Values::Path, "A node that cannot write to this file uses the default.")
        .default("/var/log/cluster/corosync.log");
const LOGFILE_PRIORITY: Attribute = attribute("logfile_priority", Values::Words(PRIORITIES), "").default("info");
const DEBUG: Attribute = attribute("debug", Values::OnOff("on", "off"), "").default("off");

/// Attributes of `<service>` and `<vm>`, in RHEL 6 order.
const SERVICE: &[Attribute] = &[
    text("name", "The service is addressed as service:NAME, a virtual machine as vm:NAME.").required(),
    text("domain", "The failover domain. Without one, the service can run on any node."),
    attribute("autostart", Values::OnOff("1", "0"), "0: the service is disabled until it is enabled once.")
        .default("1"),
    attribute("exclusive", Values::OnOff("1", "0"), "1: no other service runs on the same node.").default("0"),
    text("recovery", "What happens after a failure: restart, relocate, restart-disable, disable or fence.")
        .default("restart"),
    number("max_restarts", "After more restarts within restart_expire_time, the service relocates.").default("0"),
    attribute("restart_expire_time", Values::Duration, "Restarts are forgotten after this time.").default("0"),
    text("depend", "The service runs only while these are started: service:NAME or vm:NAME, separated by commas."),
    attribute("depend_mode", Values::Words(&["hard", "soft"]), "soft: only the start needs the other service.")
        .default("hard"),
    number("priority", "With central_processing, services with a lower number start first.").default("0"),
    attribute("nfslock", Values::OnOff("1", "0"), "No effect; use an nfsserver resource.").default("0"),
    attribute("nfs_client_cache", Values::OnOff("1", "0"), "No effect.").default("0"),
    attribute("hardrecovery", Values::OnOff("1", "0"), "1: the node reboots if a resource does not stop.").default("0"),
    text("ref", "Runs the service that is defined in <resources> under this name."),
    text("targets", "The connectivity targets that the service follows. Default: all. none: it stays where it is."),
    attribute("copies", Values::Words(&["one", "all"]), "all: the service runs on every node of its failover domain.")
        .default("one"),
    text(
        "needs",
        "The service runs only on nodes that have an instance of these databases or services with copies=\"all\". \
         Separated by commas.",
    ),
    text("tags", "Words for filters and for operators who manage only some services. Separated by commas."),
    text("instance", "The name that agents see. A rename sets it to the first name; changing it restarts the service."),
    number("data_generation", "Counts the moves of its files into a replicated folder or out of one."),
    text("after", "The start waits for these services while they are starting. Separated by commas."),
    text("memory", "The memory that the service needs on its node: 512M, 8G."),
    number("cpus", "The processors that the service needs on its node."),
    attribute(
        "guard_starts",
        Values::OnOff("1", "0"),
        "1: no boot, package or command starts its units on another node.",
    )
    .default("0"),
    attribute(
        "require_fencing",
        Values::OnOff("1", "0"),
        "0: the service fails over as soon as its addresses stop answering. Only for services without shared data.",
    )
    .default("1"),
    attribute("allow_leftovers", Values::OnOff("1", "0"), "1: processes of its servers may outlive a stop.")
        .default("0"),
    text(
        "files",
        "Changes to these files and folders on the owner are copied to the failover nodes. Separated by commas.",
    ),
    text("files_except", "Paths or names in those that are not copied. An asterisk stands for any text."),
];

/// Without the last five, which concern servers.
const MACHINE: &[Attribute] = SERVICE.split_at(SERVICE.len() - 5).0;

/// Attributes of `<require>` and `<prefer>`.
const CONDITION: &[Attribute] = &[
    text("attribute", "The name of a node attribute. A node without it does not match.").required(),
    text("equals", "The value. Upper and lower case are equal."),
    text("at_least", "Instead of equals: the lowest value, a whole number."),
];
const REQUIRE: &str = "The service runs only on nodes that match.";
const PREFER: &str = "The service starts on a node that matches, if there is one. The first <prefer> counts most.";
const SERVICES: Attribute = text("services", "NAME or vm:NAME, separated by commas or blanks.").required();

/// Attributes that every resource can have.
pub const OF_RESOURCES: &[Attribute] = &[
    attribute(
        "__independent_subtree",
        Values::Words(&["0", "1", "2", "no", "yes", "non-critical"]),
        "1: a failure restarts only this resource and its children. 2: a failure stops only them.",
    )
    .default("0"),
    number("__max_restarts", "With __independent_subtree, more restarts fail the service.").default("0"),
    attribute("__restart_expire_time", Values::Duration, "These restarts are forgotten after this time.").default("0"),
    number("__max_failures", "So many failed checks are ignored.").default("0"),
    attribute("__failure_expire_time", Values::Duration, "Failed checks are forgotten after this time.").default("0"),
    attribute("__enforce_timeouts", Values::OnOff("1", "0"), "0: actions can exceed their timeout.").default("1"),
    attribute(
        "__overlap",
        Values::Words(&["no", "move", "always"]),
        "move: a planned move starts the resource on the new node before it stops on the old one. always: the resource \
         runs on all nodes of the failover domain, ready for a failover.",
    )
    .default("no"),
    text("__instance", "OCF_RESOURCE_INSTANCE for the agent. Changing it restarts the resource."),
];

/// `<action>` below a resource or a service.
pub const ACTION: Element = element(
    "action",
    "Changes the times of an agent's action.",
    &[
        text("name", "The action: start, stop, status.").required(),
        text("depth", "Of status: the depth. *: every depth.").default("*"),
        attribute("interval", Values::Duration, "Time between two checks."),
        attribute("timeout", Values::Duration, "The action fails after this time."),
    ],
)
.repeats();

/// `<database>` below a service.
pub const DATABASE: Element = element(
    databases::ELEMENT,
    "A replicated database. Every node of the service's failover domain has an instance; the owner has the primary.",
    &[
        text("name", "Unique in the cluster. Another name means another database.").required(),
        attribute("type", Values::Words(&DatabaseKind::NAMES), "The server. redis and valkey are always asynchronous.")
            .required(),
        attribute(
            "mode",
            Values::Words(&ReplicationMode::NAMES),
            "sync: a commit waits for one replica, if there is one. strict: it always does. async: it never does.",
        )
        .default("sync"),
        attribute("port", PORT, "Default: the usual port of the server."),
        text("version", "The major version of the server, if several are installed.").example("15"),
        attribute("directory", Values::Path, "The data folder. Default: the folder of the distribution."),
        text("source", "The node whose data is used at the first start. Default: the first node with an instance."),
        text("clients", "The networks from which clients may log in.").example("192.0.2.0/24"),
        text("password", "The password of the replication account."),
        text("user", "An account for clients. It is created with a database of the same name, if it is missing."),
        text("user_password", "The password of that account."),
        attribute(
            "restart",
            COUNT,
            "A higher number restarts the instances one by one. ccs --restartdatabase sets it.",
        ),
        text("backup_repository", "PostgreSQL: where backups and the log are kept: a folder, ssh://… or s3://….")
            .example("/mnt/backup"),
        text("backup_schedule", "When a backup is made, in the time zone of the primary.").default("daily 02:00"),
        text("backup_keep", "How far back a restore must be possible, in days or weeks.").default("14d"),
        text("backup_test", "With weekly, a replica tests a restore. With off, untested backups are accepted."),
        text("backup_cipher_secret", "The passphrase of an encrypted repository."),
        text("backup_endpoint", "The HTTPS server of S3.").example("s3.eu-central-1.amazonaws.com"),
        text("backup_region", "The region of S3.").default("us-east-1"),
        text("backup_key_id", "The ID of the access key of S3."),
        text("backup_secret", "The secret key of S3."),
        attribute("backup_ca_file", Values::Path, "The certificate of a private authority for S3."),
        text("restored", "Set by a restore. Data from before that restore is never promoted. Do not change it."),
        text("data_id", "Set by the cluster. Without this data, the database does not start. Do not change it."),
    ],
);

/// `<setting>` below a database.
pub const DATABASE_SETTING: Element = element(
    databases::SETTING,
    "A setting of the database server, for all instances. If it needs a restart, the instances restart one by one.",
    &[text("name", "As in the manual of the server.").required(), text("value", "Without quotes.").example("64MB")],
)
.repeats();

/// `<access>` below a database.
pub const DATABASE_ACCESS: Element = element(
    database_access::ELEMENT,
    "An access rule of PostgreSQL, for all instances. The first rule that matches a connection applies.",
    &[text("rule", "A line of pg_hba.conf.").required().example("hostssl shop ann 192.0.2.0/24 scram-sha-256")],
)
.repeats();

/// `<clientcheck>` below a service.
pub const CLIENT_CHECK: Element = element(
    client_checks::ELEMENT,
    "Sends requests to its service as a client would, from the owner and from another node.",
    &[
        attribute("type", Values::Words(&CheckKind::NAMES), "The protocol.").required(),
        text("name", "Default: the type."),
        text("address", "Default: the first IP address of the service."),
        attribute("port", PORT, "Default: the port of the service's server, or the usual port of the protocol."),
        text("path", "The page to request.").default("/"),
        text("host", "The name that clients use, for virtual hosts and certificates.").example("www.example.com"),
        text("status", "The status codes that pass.").default("200-399"),
        text("text", "The first 256 KiB of the page must contain this text."),
        attribute("verify", Values::OnOff("1", "0"), "1: the certificate must be trusted and match the host name.")
            .default("0"),
        text(
            "user",
            "Log in as this user. Without a login, the client check passes if the server asks for a password.",
        ),
        text("password", "The password of the user."),
        text("database", "The database to open."),
        text("query", "This name must exist. Without it, any DNS answer passes.").example("www.example.com"),
        attribute(
            "program",
            Values::Path,
            "Full path and arguments. Exit code 0: passed; 2: no answer; others: error.",
        )
        .example("/usr/local/bin/check-shop"),
        attribute("interval", Values::Duration, "Time between two requests.").default("10"),
        attribute("timeout", Values::Duration, "A request fails after this time.").default("5"),
        attribute("recover_after", Values::Duration, "The service fails when the check has failed for this time.")
            .default("15"),
        attribute("on_failure", Values::Words(&["recover", "report"]), "report: the check never causes a recovery.")
            .default("recover"),
        attribute("on_error", Values::Words(&["report", "recover"]), "recover: error answers cause a recovery, too.")
            .default("report"),
    ],
)
.repeats();

/// All elements outside the services' resource trees.
pub const ELEMENTS: &[Element] = &[
    element(
        "/cluster",
        "The whole configuration.",
        &[
            text("name", "The name of the cluster. It cannot change.").required(),
            number("config_version", "Increases with every change.").required(),
            unused("alias", Values::Text, "a cluster has only one name"),
        ],
    ),
    element(
        "/cluster/cman",
        "Quorum and the port of the cluster.",
        &[
            switch(
                "two_node",
                "For clusters with exactly two nodes: one vote is enough for quorum, and fencing decides which node \
                    continues.",
            ),
            attribute("expected_votes", FROM_ONE, "Default: the sum of all node votes."),
            switch(
                "wait_for_all",
                "After a full cluster start, wait until all nodes have joined before services start. Default: on in \
                    two-node mode, otherwise off.",
            )
            .default(""),
            attribute("port", PORT, "Port of the first link. The second link uses the next port.").default("5405"),
            unused("transport", Values::Words(&["udp", "udpb", "udpu", "rdma", "knet"]), ENCRYPTED),
            unused("broadcast", Values::OnOff("yes", "no"), ENCRYPTED),
            unused("keyfile", Values::Path, ENCRYPTED),
            unused("upgrading", Values::OnOff("yes", "no"), NO_CMAN),
            unused("disallowed", COUNT, NO_CMAN),
            unused("quorum_dev_poll", COUNT, NO_CMAN),
            unused("shutdown_timeout", COUNT, NO_CMAN),
            unused("ccsd_poll", COUNT, NO_CMAN),
            unused("debug_mask", Values::Text, NO_CMAN),
            unused("cluster_id", COUNT, NO_CMAN),
            unused("hash_cluster_id", Values::Text, NO_CMAN),
            unused("nodename", Values::Text, NO_CMAN),
            unused("disable_openais", Values::Text, NO_CMAN),
        ],
    ),
    without_effect("/cluster/cman/multicast", false, NO_MULTICAST),
    without_effect("/cluster/cman/altmulticast", false, NO_MULTICAST),
    element(
        "/cluster/totem",
        "How corosync detects failures.",
        &[
            attribute(
                "token",
                Values::Milliseconds,
                "A node that does not respond within this time is considered failed.",
            )
            .default("10000"),
            attribute(
                "consensus",
                Values::Milliseconds,
                "Default: 1.2 times the token timeout; a fifth of it with two nodes.",
            ),
            attribute("join", Values::Milliseconds, "Time to wait for join messages when the membership forms.")
                .default("50"),
            number("token_retransmits_before_loss_const", "Attempts to pass on the token within the token timeout.")
                .default("4"),
            attribute(
                "rrp_mode",
                Values::Words(&["passive", "active", "rr", "none"]),
                "Passive: use the working link with the highest priority. Active: use both links at once.",
            )
            .default("passive"),
            number("work_interruption", "Planned work on the network: the longest interruption, in seconds."),
            number("work_until", "The planned end of that work, in seconds since 1970."),
            unused("secauth", Values::OnOff("on", "off"), ENCRYPTED),
            unused("keyfile", Values::Path, ENCRYPTED),
            unused("fail_recv_const", Values::Text, TUNED),
            unused("seqno_unchanged_const", Values::Text, TUNED),
            unused("netmtu", Values::Text, TUNED),
            unused("window_size", Values::Text, TUNED),
            unused("max_messages", Values::Text, TUNED),
            unused("miss_count_const", Values::Text, TUNED),
            unused("rrp_problem_count_threshold", Values::Text, TUNED),
        ],
    ),
    element(
        "/cluster/totem/interface",
        "Settings of one link.",
        &[
            number("ringnumber", "The link: 0 for the node names, 1 for the altnames.").default("0"),
            attribute("mcastport", PORT, "Default: derived from the port of the first link."),
            number("knet_link_priority", "In passive mode, the working link with the highest priority is used.")
                .default("0"),
            attribute(
                "knet_ping_interval",
                Values::Milliseconds,
                "Default: a quarter of the token timeout. Set it together with the ping timeout.",
            ),
            attribute(
                "knet_ping_timeout",
                Values::Milliseconds,
                "A link without a response within this time is considered down. Default: half of the token timeout.",
            ),
            number("knet_pong_count", "Number of consecutive responses before a link is considered up again.")
                .default("2"),
            unused("bindnetaddr", Values::Text, BY_NAMES),
            unused("mcastaddr", Values::Text, BY_NAMES),
            unused("broadcast", Values::OnOff("yes", "no"), BY_NAMES),
        ],
    )
    .repeats(),
    element("/cluster/clusternodes", "The nodes.", &[]),
    element(
        "/cluster/clusternodes/clusternode",
        "One node.",
        &[
            text("name", "Hostname or address on the first link.").required(),
            attribute("nodeid", NODE_ID, "A number that no other node has.").required(),
            attribute("votes", FROM_ONE, "Votes for quorum.").default("1"),
            text("memory", "The memory for services: 256G. Default: no limit."),
            number("cpus", "The processors for services. Default: no limit."),
            unused("weight", Values::Text, OF_DLM),
        ],
    )
    .repeats(),
    element(
        "/cluster/clusternodes/clusternode/attribute",
        "A property of the node, for <require> and <prefer>.",
        &[text("name", "A name that no other attribute of the node has.").required(), text("value", "").required()],
    )
    .repeats(),
    element(
        "/cluster/clusternodes/clusternode/altname",
        "The second link. All nodes have one, or none.",
        &[
            text("name", "Hostname or address on the second link.").required(),
            unused("port", Values::Text, "set mcastport in <interface ringnumber=\"1\">"),
            unused("mcast", Values::Text, NO_MULTICAST),
            unused("ttl", Values::Text, NO_MULTICAST),
        ],
    )
    .repeats(),
    element("/cluster/clusternodes/clusternode/fence", "How the node is fenced.", &[]),
    element(
        "/cluster/clusternodes/clusternode/fence/method",
        "One way to fence the node. Methods are tried in document order until one succeeds.",
        &[text("name", "A name that no other method of the node has.").required()],
    )
    .repeats(),
    element(
        "/cluster/clusternodes/clusternode/fence/method/device",
        "A fence device. All devices of a method must succeed.",
        &[text("name", "The name of a <fencedevice>.").required()],
    )
    .repeats()
    .others(OtherAttributes::Arguments),
    element("/cluster/clusternodes/clusternode/unfence", "What turns on the node's access to storage.", &[]),
    element(
        "/cluster/clusternodes/clusternode/unfence/device",
        "A fence device that runs when the node boots, with action=\"on\".",
        &[text("name", "The name of a <fencedevice>.").required()],
    )
    .repeats()
    .others(OtherAttributes::Arguments),
    element("/cluster/fencedevices", "The fence devices.", &[]),
    element(
        "/cluster/fencedevices/fencedevice",
        "One fence device.",
        &[
            text("name", "A name that no other fence device has.").required(),
            text("agent", "The fence agent, for example fence_ipmilan.").required(),
        ],
    )
    .repeats()
    .others(OtherAttributes::Arguments),
    element(
        "/cluster/fence_daemon",
        "When nodes are fenced.",
        &[
            attribute("post_fail_delay", Values::Seconds, "Delay before a failed member is fenced.").default("0"),
            attribute(
                "post_join_delay",
                Values::Seconds,
                "Delay at startup before missing nodes are fenced. -1: wait forever.",
            )
            .default("6"),
            attribute(
                "override_time",
                Values::Seconds,
                "Delay before fencing is retried after all methods have failed.",
            )
            .default("3"),
            switch("clean_start", "Assume at startup that missing nodes are off. Dangerous: can corrupt data."),
            switch(
                "skip_undefined",
                "Assume at startup that nodes without a fence method are off. Dangerous: can corrupt data.",
            ),
            switch(
                "require_witness",
                "Recover services only after a fenced node has rebooted or an administrator confirms that it is off.",
            ),
            attribute(
                "witness_timeout",
                Values::Seconds,
                "If a fenced node does not reboot within this time, it is fenced again.",
            )
            .default("600"),
            attribute(
                "fast_detection",
                Values::OnOff("1", "0"),
                "Skip the token timeout if the fence device reports a silent node as off, or if a node's corosync has died.",
            )
            .default("1"),
            unused("override_path", Values::Path, "fence_ack_manual needs no file"),
        ],
    ),
    element(
        "/cluster/qdevice",
        "A quorum device: a host outside the cluster that runs corosync-qnetd.",
        &[
            text("host", "A host outside the cluster that every node can reach.")
                .required()
                .example("witness.example.com"),
            attribute("port", PORT, "").default("5403"),
            attribute(
                "algorithm",
                Values::Words(&["ffsplit", "lms"]),
                "ffsplit: one vote for the larger partition or for one of two halves. lms (last man standing): a \
                    single remaining node can continue.",
            )
            .default("ffsplit"),
            number("votes", "Default: set by the algorithm."),
            attribute(
                "tie_breaker",
                Values::WordsOrNode(&["lowest", "highest"]),
                "The half that continues if both are equal: lowest, highest or a node ID.",
            )
            .default("lowest"),
            attribute(
                "tls",
                Values::Words(&["on", "off", "required"]),
                "With \"on\" or \"required\", every node needs certificates. Create them with \
                    corosync-qdevice-net-certutil.",
            ),
            attribute("timeout", Values::Milliseconds, "Time that corosync waits for the quorum device.")
                .default("10000"),
            attribute("sync_timeout", Values::Milliseconds, "").default("30000"),
            attribute(
                "heuristics",
                Values::Words(&["sync", "on", "off"]),
                "If the heuristics fail on a node, the node does not get the votes of the quorum device.",
            )
            .default("sync"),
        ],
    ),
    element(
        "/cluster/qdevice/heuristic",
        "A program that must succeed for the node to get the votes of the quorum device.",
        &[
            text("name", "Letters, digits, - and _.").required(),
            text("program", "Full path and arguments.").required().example("/usr/bin/ping -c1 -w1 192.0.2.254"),
        ],
    )
    .repeats(),
    element(
        "/cluster/logging",
        "Logging of all daemons. rgmanager logs to the journal and uses only syslog_priority and debug.",
        &[TO_SYSLOG, SYSLOG_FACILITY, SYSLOG_PRIORITY, TO_LOGFILE, LOGFILE, LOGFILE_PRIORITY, DEBUG],
    ),
    element(
        "/cluster/logging/logging_daemon",
        "Logging of one daemon. What is not set is taken from <logging>.",
        &[
            text("name", "corosync or rgmanager.").required(),
            text("subsys", "A part of corosync, for example TOTEM."),
            TO_SYSLOG,
            SYSLOG_FACILITY,
            SYSLOG_PRIORITY,
            TO_LOGFILE,
            LOGFILE,
            LOGFILE_PRIORITY,
            DEBUG,
        ],
    )
    .repeats(),
    element(
        "/cluster/rm",
        "The services.",
        &[
            switch("disabled", "The cluster runs no services."),
            switch(
                "central_processing",
                "Treat the number in exclusive as a priority: a service is stopped if one with a higher \
                    priority needs its node.",
            ),
            attribute(
                "log_level",
                Values::Words(&["7", "6", "5", "4", "3", "2", "1", "0"]),
                "As in RHEL 6. The priorities in <logging> take precedence.",
            )
            .default("6"),
            attribute("watchdog", Values::Path, "The watchdog resets the node if rgmanager hangs.")
                .example("/dev/watchdog"),
            attribute(
                "quorum_loss_reboot",
                Values::Duration,
                "After quorum is lost, a node reboots if its services have not stopped within this time. Default: \
                    never.",
            ),
            attribute(
                "start_alone_after",
                Values::Duration,
                "If one of two nodes boots alone, it starts the services with require_fencing=\"0\" after this time.",
            )
            .default("30"),
            attribute(
                "retry_starts",
                Values::OnOff("1", "0"),
                "0: as in RHEL 6, a service that failed to start on every node is not tried again after a pause.",
            )
            .default("1"),
            unused("log_facility", Values::Text, "rgmanager logs to the journal"),
            unused("status_child_max", COUNT, BY_AGENT),
            unused("status_poll_interval", COUNT, BY_AGENT),
            unused("transition_throttling", COUNT, BY_AGENT),
        ],
    ),
    element("/cluster/rm/failoverdomains", "The failover domains.", &[]),
    element(
        "/cluster/rm/failoverdomains/failoverdomain",
        "The nodes that a service prefers.",
        &[
            text("name", "Upper and lower case are equal.").required(),
            switch("ordered", "1: prefer the node with the lowest priority number."),
            switch("restricted", "1: only these nodes can run the service."),
            switch("nofailback", "1: a running service does not move to a better node."),
        ],
    )
    .repeats(),
    element(
        "/cluster/rm/failoverdomains/failoverdomain/failoverdomainnode",
        "One node of the domain.",
        &[
            text("name", "The name of a node.").required(),
            attribute("priority", Values::Number { least: 0, most: 100 }, "1 is preferred to 100.").default("0"),
        ],
    )
    .repeats(),
    element(
        "/cluster/rm/connectivity",
        "A service moves to a node that reaches more connectivity targets. Replaces the ping nodes of Heartbeat.",
        &[
            attribute(
                "action",
                Values::Words(&["move", "watch"]),
                "watch: show the targets, but do not move services.",
            )
            .default("move"),
            attribute("interval", Values::Duration, "Time between two checks of a target.").default("2"),
            attribute(
                "lost_after",
                Values::Duration,
                "A target that does not respond for this time is considered lost.",
            )
            .default("10"),
            attribute(
                "hold",
                Values::Duration,
                "A service moves only after the other node has reached more targets for this time.",
            )
            .default("5"),
            number("max_moves", "The maximum number of moves of a service within the window.").default("3"),
            attribute("window", Values::Duration, "Time window for counting moves.").default("600"),
        ],
    ),
    element(
        "/cluster/rm/connectivity/target",
        "A router or server outside the cluster that all nodes should reach.",
        &[
            text("name", "A name that no other target has.").required(),
            text("address", "IP addresses, separated by commas. One that responds is enough.")
                .example("192.0.2.254"),
            attribute("port", PORT, "Open a TCP connection to this port. Default: ping."),
            attribute(
                "probe",
                Values::Words(&["ping", "arp"]),
                "arp: for a router in the same network that drops pings.",
            ),
            text("command", "Instead of address: a shell command that must exit with 0 within the interval."),
            text("user", "Runs the command. Default: root."),
            attribute(
                "weight",
                Values::Number { least: 1, most: u16::MAX as i64 },
                "Makes the target a preference that counts this many times. Default for a command: 1.",
            ),
        ],
    )
    .repeats(),
    element("/cluster/rm/resources", "Resources that services use by ref.", &[]),
    element("/cluster/rm/service", "A service. It contains resources.", SERVICE).repeats(),
    element("/cluster/rm/vm", "A virtual machine. It is a service without other resources.", MACHINE)
        .repeats()
        .others(OtherAttributes::OfMachine),
    element("/cluster/rm/service/require", REQUIRE, CONDITION).repeats(),
    element("/cluster/rm/service/prefer", PREFER, CONDITION).repeats(),
    element("/cluster/rm/vm/require", REQUIRE, CONDITION).repeats(),
    element("/cluster/rm/vm/prefer", PREFER, CONDITION).repeats(),
    element(
        "/cluster/rm/apart",
        "The services run on different nodes if possible. A later name gives way to an earlier one.",
        &[SERVICES, attribute("always", Values::OnOff("1", "0"), "1: they never share a node.").default("0")],
    )
    .repeats(),
    element("/cluster/rm/together", "The services run on one node and move together.", &[SERVICES]).repeats(),
    without_effect("/cluster/quorumd", true, "quorum disks are no longer supported; use <qdevice> instead"),
    without_effect("/cluster/dlm", false, OF_DLM),
    without_effect("/cluster/gfs_controld", false, "GFS2 no longer needs its own daemon"),
    without_effect("/cluster/group", false, "groupd no longer exists"),
    without_effect("/cluster/clvmd", false, "use lvmlockd"),
    without_effect("/cluster/uidgid", false, "use a file in /etc/corosync/uidgid.d").repeats(),
    without_effect("/cluster/fence_xvmd", false, "fence_virtd is configured in /etc/fence_virt.conf"),
    without_effect("/cluster/rm/events", true, "event scripts are not supported"),
    without_effect("/cluster/rm/resource-defaults", true, "set the attribute on each resource instead"),
];
