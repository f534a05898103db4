//! The cluster.conf schema: its elements, where they can appear, and each attribute's values, default and effect.
//! Resource types have their own table, `agents::kinds`.
//!
//! Read by the checks. `docs/reference/cluster-conf.md` is generated from it.

use super::cluster::logging::{FACILITIES, PRIORITIES};
use super::duration::is_duration;
use super::services::client_checks::{self, CheckKind};
use super::services::database_access;
use super::services::databases::{self, DatabaseKind, ReplicationMode};
use super::services::{overlap, poolers};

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

const NO_CMAN: &str = "this is a setting of cman, which no longer exists";
const TUNED: &str = "corosync chooses this value itself";
const ENCRYPTED: &str = "cluster traffic uses knet with encryption";
const BY_AGENT: &str = "each resource is checked at the intervals that its resource agent defines";
const NO_MULTICAST: &str = "knet sends to each node directly; multicast is not used";
const BY_NAMES: &str = "links are defined by the node names and altnames";
const OF_DLM: &str = "the lock manager is configured in /etc/dlm/dlm.conf";

const TO_SYSLOG: Attribute = attribute("to_syslog", Values::OnOff("yes", "no"), "").default("yes");
const SYSLOG_FACILITY: Attribute = attribute("syslog_facility", Values::Words(FACILITIES), "").default("local4");
const SYSLOG_PRIORITY: Attribute =
    attribute("syslog_priority", Values::Words(PRIORITIES), "Messages with a lower priority are not logged.")
        .default("info");
const TO_LOGFILE: Attribute = attribute("to_logfile", Values::OnOff("yes", "no"), "").default("yes");
const LOGFILE: Attribute = attribute(
    "logfile",
    Values::Path,
    "The path of the log file. A node that cannot write to this file uses the default file instead.",
)
.default("/var/log/cluster/corosync.log");
const LOGFILE_PRIORITY: Attribute = attribute("logfile_priority", Values::Words(PRIORITIES), "").default("info");
const DEBUG: Attribute = attribute("debug", Values::OnOff("on", "off"), "").default("off");

/// Attributes of `<service>` and `<vm>`, in RHEL 6 order.
const SERVICE: &[Attribute] = &[
    text(
        "name",
        "The name of the service or virtual machine. Commands and other attributes refer to it as service:NAME or \
         vm:NAME.",
    )
    .required(),
    text(
        "domain",
        "The failover domain, which lists the nodes on which the service should run. Without one, the service can \
         run on any node.",
    ),
    attribute(
        "autostart",
        Values::OnOff("1", "0"),
        "Whether the service starts automatically. With 0, it stays disabled until you enable it for the first time.",
    )
    .default("1"),
    attribute("exclusive", Values::OnOff("1", "0"), "With 1, the service never shares its node with another service.")
        .default("0"),
    text(
        "recovery",
        "What the cluster does when a resource of the service fails: restart, relocate, restart-disable, disable \
         or fence.",
    )
    .default("restart"),
    number(
        "max_restarts",
        "How many times the service may be restarted on the same node within restart_expire_time. After one \
             more failure, the cluster moves it to another node, or disables it if recovery is restart-disable. \
             With 0, there is no fixed limit.",
    )
    .default("0"),
    attribute("restart_expire_time", Values::Duration, "How long a restart counts toward the limit in max_restarts.")
        .default("0"),
    text(
        "depend",
        "The services that this service depends on, as service:NAME or vm:NAME, separated by commas. It runs only \
         while all of them are running.",
    ),
    attribute(
        "depend_mode",
        Values::Words(&["hard", "soft"]),
        "With hard, the service stops when a service listed in depend stops. With soft, it needs those services \
         only to start, and keeps running without them.",
    )
    .default("hard"),
    number(
        "priority",
        "The start order of the service: services with a lower number start first. It applies only if \
         central_processing is set in <rm>.",
    )
    .default("0"),
    attribute(
        "nfslock",
        Values::OnOff("1", "0"),
        "This RHEL 6 attribute has no effect. To move the locks of NFS clients with the service, use an nfsserver \
         resource.",
    )
    .default("0"),
    attribute("nfs_client_cache", Values::OnOff("1", "0"), "No effect.").default("0"),
    attribute(
        "hardrecovery",
        Values::OnOff("1", "0"),
        "With 1, the node reboots if a resource of the service fails to stop.",
    )
    .default("0"),
    text(
        "ref",
        "The name of a service that is defined in <resources>. The cluster uses that definition for this service.",
    ),
    text(
        "targets",
        "The connectivity targets (outside routers or servers) that the service's node should be able to \
             reach; the default is all of them. Enter none if an unreachable target should never cause the \
             service to move.",
    ),
    attribute(
        "copies",
        Values::Words(&["one", "all"]),
        "With \"one\", the service runs on one node at a time. With \"all\", it runs on every node of its \
             failover domain at once.",
    )
    .default("one"),
    text(
        "needs",
        "The databases, or services with copies=\"all\", that must run on the same node as this service, \
             separated by commas. This service runs only on nodes that have an instance of each.",
    ),
    text(
        "tags",
        "Labels for the service, separated by commas. You can use them to filter lists, and to limit an operator \
         to certain services.",
    ),
    text(
        "instance",
        "The service name that is passed to resource agents; when you rename a service, the cluster keeps the \
         original name here. Changing it restarts the service.",
    ),
    number(
        "data_generation",
        "A counter that increases whenever the service's files are moved into or out of a replicated folder. It \
         keeps an older configuration from pointing the service at outdated files.",
    ),
    text(
        "after",
        "Services that should start before this one, separated by commas. This service waits while they are \
         starting, but also starts if they are not running.",
    ),
    text("memory", "The amount of memory that the service needs on its node, for example 512M or 8G."),
    number("cpus", "The number of processors that the service needs on its node."),
    attribute(
        "guard_starts",
        Values::OnOff("1", "0"),
        "With 1, the service's systemd units cannot be started on a node that does not run the service, \
             whether at boot, by a package or by hand. The cluster sets it to 1 in each new service that has a \
             unit, unless you specify 0.",
    ),
    attribute(
        "local_data",
        Values::OnOff("1", "0"),
        "With 1, the cluster does not report that the data of the service's database or file server stays on \
             each node.",
    )
    .default("0"),
    attribute(
        "require_fencing",
        Values::OnOff("1", "0"),
        "With 0, the service fails over as soon as its IP addresses stop responding, without waiting for \
             fencing. Use 0 only for services without shared data.",
    )
    .default("1"),
    attribute(
        "overlap",
        Values::Words(&["no", "move", "always"]),
        "With \"move\", a planned move starts the service's servers on the new node before they stop on the old \
             node. With \"always\", they run on all nodes, ready for a failover. It has no effect on a service \
             with storage.",
    ),
    attribute(
        "allow_leftovers",
        Values::OnOff("1", "0"),
        "With 1, the cluster does not kill processes that are left over after the service has stopped.",
    )
    .default("0"),
    attribute(
        overlap::DRAIN,
        Values::Duration,
        "How long open connections may continue on the old node after a planned move, up to 10 minutes. This \
             applies if all resources except the IP addresses overlap. With 0, connections are closed.",
    )
    .default("30"),
    text(
        "files",
        "Files and folders to keep synchronized, separated by commas. When they change on the node that runs \
             the service, the cluster copies them to the failover nodes.",
    ),
    text(
        "files_except",
        "Paths or file names to exclude from the synchronization that the files attribute sets up. An asterisk \
         matches any text.",
    ),
];

/// Without the last six, which concern servers.
const MACHINE: &[Attribute] = SERVICE.split_at(SERVICE.len() - 6).0;

/// Attributes of `<require>` and `<prefer>`.
const CONDITION: &[Attribute] = &[
    text(
        "attribute",
        "The name of the node attribute to test. A node that does not have this attribute does not match.",
    )
    .required(),
    text("equals", "The value that the node attribute must have. The comparison is not case-sensitive."),
    text(
        "at_least",
        "The minimum value that the node attribute must have, as a whole number. Use it instead of equals.",
    ),
];
const REQUIRE: &str = "A condition on a node attribute. The service runs only on nodes that meet the condition.";
const PREFER: &str = "A condition on a node attribute: the service starts on a node that meets it, if there is \
    one. If there are several <prefer> elements, the first has the highest priority.";
const SERVICES: Attribute = text(
    "services",
    "The services that the rule applies to, separated by commas or spaces. Write a service as NAME and a virtual \
     machine as vm:NAME.",
)
.required();

/// Attributes that every resource can have.
pub const OF_RESOURCES: &[Attribute] = &[
    attribute(
        "__independent_subtree",
        Values::Words(&["0", "1", "2", "no", "yes", "non-critical"]),
        "With 1, a failure of this resource restarts only the resource and its children, not the whole \
             service. With 2, a failure stops the resource and its children, and the rest of the service keeps \
             running.",
    )
    .default("0"),
    number(
        "__max_restarts",
        "How many times a resource with __independent_subtree may be restarted within __restart_expire_time. \
         After that, the whole service fails, unless the resource is non-critical.",
    )
    .default("0"),
    attribute(
        "__restart_expire_time",
        Values::Duration,
        "How long a restart of the resource counts toward the limit in __max_restarts.",
    )
    .default("0"),
    number(
        "__max_failures",
        "How many failed status checks the cluster tolerates within __failure_expire_time before it treats the \
         resource as failed.",
    )
    .default("0"),
    attribute(
        "__failure_expire_time",
        Values::Duration,
        "How long a failed status check counts toward the limit in __max_failures.",
    )
    .default("0"),
    attribute(
        "__enforce_timeouts",
        Values::OnOff("1", "0"),
        "With 0, the actions of the resource, such as start and stop, may run longer than their timeouts.",
    )
    .default("1"),
    attribute(
        "__overlap",
        Values::Words(&["no", "move", "always"]),
        "With \"move\", a planned move of the service starts this resource on the new node before stopping it \
             on the old node. With \"always\", the resource runs on all nodes of the failover domain, ready for a \
             failover.",
    )
    .default("no"),
    text(
        "__instance",
        "The instance name that is passed to the resource agent in OCF_RESOURCE_INSTANCE. Changing it restarts \
         the resource.",
    ),
];

/// `<action>` below a resource or a service.
pub const ACTION: Element = element(
    "action",
    "Overrides the timeout or interval of one action of a resource agent, such as start, stop or status.",
    &[
        text("name", "The action to configure: start, stop or status.").required(),
        text(
            "depth",
            "For the status action, the depth (thoroughness) of the check that these settings apply to. An \
             asterisk means every depth.",
        )
        .default("*"),
        attribute("interval", Values::Duration, "The time between two status checks. With 0, the check is turned off."),
        attribute(
            "timeout",
            Values::Duration,
            "The action is treated as failed if it does not finish within this time.",
        ),
    ],
)
.repeats();

/// `<database>` below a service.
pub const DATABASE: Element = element(
    databases::ELEMENT,
    "A replicated database. An instance runs on every node of the service's failover domain, and the primary \
         is on the node that runs the service.",
    &[
        text(
            "name",
            "The name of the database, which must be unique in the cluster. If you change it, the cluster treats \
             the element as a different database.",
        )
        .required(),
        attribute(
            "type",
            Values::Words(&DatabaseKind::NAMES),
            "The type of database server. With redis and valkey, replication is always asynchronous.",
        )
        .required(),
        attribute(
            "mode",
            Values::Words(&ReplicationMode::NAMES),
            "The replication mode. With sync, a commit waits for one replica if one is available; with \
                 strict, it always waits for a replica; with async, it never waits.",
        )
        .default("sync"),
        attribute(
            "port",
            PORT,
            "The TCP port on which the database listens. Default: the standard port for this type of server.",
        ),
        text("version", "The major version of the database server to use, if several versions are installed.")
            .example("15"),
        attribute(
            "directory",
            Values::Path,
            "The folder in which the database stores its data. Default: the folder that the Linux distribution \
             uses for this server.",
        ),
        text(
            "source",
            "The node whose existing data the database uses when it starts for the first time. Default: the first \
             node that has an instance.",
        ),
        text("clients", "The networks from which clients may log in.").example("192.0.2.0/24"),
        text("password", "The password of the account that the instances use for replication."),
        text(
            "user",
            "The name of a database account for clients. If the account does not exist, the cluster creates it, \
             together with a database of the same name.",
        ),
        text("user_password", "The password of the client account that is set in the user attribute."),
        attribute(
            overlap::DRAIN,
            Values::Duration,
            "How long open transactions may take to finish before a switchover or a restart, up to 10 minutes. \
                 New connections wait during this time.",
        )
        .default("2"),
        attribute(
            databases::SWITCHOVER_LAG,
            Values::Duration,
            "A switchover begins only when the replica is no further behind than this. Clients wait while the \
                 replica applies the rest.",
        )
        .default("1"),
        attribute(
            "restart",
            COUNT,
            "A counter: when it increases, the cluster restarts the instances one by one. The command ccs \
                 --restartdatabase increases it for you.",
        ),
        text(
            "backup_repository",
            "Where PostgreSQL backups and the archived write-ahead log (WAL) are stored: a folder, or a URL that \
             starts with ssh:// or s3://.",
        )
        .example("/mnt/backup"),
        text("backup_schedule", "The schedule for backups, in the time zone of the node that runs the primary.")
            .default("daily 02:00"),
        text("backup_keep", "How far back in time you want to be able to restore, in days or weeks.").default("14d"),
        text(
            "backup_test",
            "With weekly, the cluster tests the backups every week by restoring one on a replica node. With off, \
             you accept the risk of untested backups.",
        ),
        text("backup_cipher_secret", "The passphrase with which the backup repository is encrypted."),
        text("backup_endpoint", "The host name of the S3 server that stores the backups. The connection uses HTTPS.")
            .example("s3.eu-central-1.amazonaws.com"),
        text("backup_region", "The region of the S3 bucket that stores the backups.").default("us-east-1"),
        text("backup_key_id", "The access key ID for the S3 bucket that stores the backups."),
        text("backup_secret", "The secret access key for the S3 bucket that stores the backups."),
        attribute(
            "backup_ca_file",
            Values::Path,
            "The file with the CA certificate for verifying the S3 server, if that server uses a private \
             certificate authority.",
        ),
        text(
            "restored",
            "The cluster sets this value when you restore a backup, so that an instance with data from before the \
             restore never becomes the primary. Do not change it.",
        ),
        text(
            "data_id",
            "An ID that the cluster assigns to the database's data; the database does not start if no node has \
             the data with this ID. Do not change it.",
        ),
    ],
);

/// `<setting>` below a database.
pub const DATABASE_SETTING: Element = element(
    databases::SETTING,
    "A setting of the database server that applies to all instances. If a change requires a restart, the \
         cluster restarts the instances one by one.",
    &[
        text("name", "The name of the setting as it appears in the database server's manual, for example work_mem.")
            .required(),
        text("value", "Without quotes.").example("64MB"),
    ],
)
.repeats();

/// `<access>` below a database.
pub const DATABASE_ACCESS: Element = element(
    database_access::ELEMENT,
    "A PostgreSQL access rule that applies to all instances. The first rule that matches a connection is used.",
    &[text("rule", "The rule, written like a line of PostgreSQL's pg_hba.conf.")
        .required()
        .example("hostssl shop ann 192.0.2.0/24 scram-sha-256")],
)
.repeats();

/// `<pooler>` below a database.
pub const DATABASE_POOLER: Element = element(
    poolers::ELEMENT,
    "A PgBouncer in front of a PostgreSQL database. The cluster pauses it during a switchover or a restart, so \
         that its clients wait instead of getting errors.",
    &[
        text("host", "The machine on which PgBouncer runs. With localhost, every node pauses its own PgBouncer.")
            .required(),
        attribute("port", PORT, "The port on which PgBouncer listens.").default("6432"),
        text("user", "A user that is listed in PgBouncer's admin_users setting.").required(),
        text("password", "The password of that user."),
    ],
)
.repeats();

/// `<clientcheck>` below a service.
pub const CLIENT_CHECK: Element = element(
    client_checks::ELEMENT,
    "A client check, which tests the service by sending requests as a client would. The requests come from \
         the node that runs the service and from one other node.",
    &[
        attribute("type", Values::Words(&CheckKind::NAMES), "The protocol.").required(),
        text("name", "Default: the type."),
        text("address", "The address to send requests to. Default: the first IP address of the service."),
        attribute(
            "port",
            PORT,
            "The port to connect to. Default: the port of the server in this service, or the standard port of the \
             protocol.",
        ),
        text("path", "The URL path of the page to request.").default("/"),
        text(
            "host",
            "The host name that clients use. It selects the virtual host and is used to verify the certificate.",
        )
        .example("www.example.com"),
        text("status", "The HTTP status codes that are treated as success.").default("200-399"),
        text("text", "The first 256 KiB of the page must contain this text."),
        attribute(
            "verify",
            Values::OnOff("1", "0"),
            "If this is on, the check passes only if the server's certificate is trusted and matches the host name.",
        )
        .default("0"),
        text(
            "user",
            "The user that the check logs in as. If you set no user and no password, the check passes as soon \
                 as the server asks for a password.",
        ),
        text("password", "The password that the check uses to log in."),
        text("database", "The database that the check connects to."),
        text(
            "query",
            "The DNS name to look up, which must exist for the check to pass. If you set no name, any DNS \
             response passes.",
        )
        .example("www.example.com"),
        attribute(
            "program",
            Values::Path,
            "The full path of the check program, followed by its arguments. Exit code 0 means that the check \
                 passed, 2 that the server did not respond, and any other code that it returned an error.",
        )
        .example("/usr/local/bin/check-shop"),
        attribute("interval", Values::Duration, "Time between two requests.").default("10"),
        attribute(
            "timeout",
            Values::Duration,
            "A request is treated as failed if the server does not respond within this time.",
        )
        .default("5"),
        attribute(
            "recover_after",
            Values::Duration,
            "How long the check must keep failing before the cluster treats the service as failed.",
        )
        .default("15"),
        attribute(
            "on_failure",
            Values::Words(&["recover", "report"]),
            "What happens when the client check fails. With \"recover\", the cluster recovers the service; \
                 with \"report\", it only reports a problem.",
        )
        .default("recover"),
        attribute(
            "on_error",
            Values::Words(&["report", "recover"]),
            "What happens when the server responds with an error, such as HTTP status 500. With report, the \
             cluster only reports a problem; with recover, it also recovers the service.",
        )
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
            text("name", "The name of the cluster. It cannot be changed after the cluster is created.").required(),
            number("config_version", "The version number of the configuration. It must increase with every change.")
                .required(),
            unused("alias", Values::Text, "aliases are not supported; a cluster has only one name"),
        ],
    ),
    element(
        "/cluster/cman",
        "Quorum settings, and the network port for cluster traffic.",
        &[
            switch(
                "two_node",
                "For clusters with exactly two nodes: one vote is enough for quorum, and fencing decides which node \
                    continues.",
            ),
            attribute(
                "expected_votes",
                FROM_ONE,
                "The total number of votes from which quorum is calculated. Default: the sum of all node votes.",
            ),
            switch(
                "wait_for_all",
                "After a full cluster start, wait until all nodes have joined before services start. Default: on in \
                    two-node mode, otherwise off.",
            )
            .default(""),
            attribute(
                "port",
                PORT,
                "The network port of the first cluster link. The second link uses the next higher port.",
            )
            .default("5405"),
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
        "The settings that determine how corosync detects failed nodes and links.",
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
                "How long corosync waits for the nodes to agree on a new membership. Default: 1.2 times the \
                     token timeout, or a fifth of the token timeout in a two-node cluster.",
            ),
            attribute(
                "join",
                Values::Milliseconds,
                "How long corosync waits for join messages from other nodes when it forms a new membership.",
            )
            .default("50"),
            number(
                "token_retransmits_before_loss_const",
                "How many times corosync tries to send the token to the next node before the token timeout expires.",
            )
            .default("4"),
            attribute(
                "rrp_mode",
                Values::Words(&["passive", "active", "rr", "none"]),
                "In passive mode, the cluster uses the working link with the highest priority. In active \
                     mode, it uses both links at once.",
            )
            .default("passive"),
            number(
                "work_interruption",
                "During planned network maintenance, the longest interruption that the cluster tolerates, in seconds.",
            ),
            number("work_until", "When the planned network maintenance ends, in seconds since 1970 (Unix time)."),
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
        "The settings of one network link between the nodes.",
        &[
            number(
                "ringnumber",
                "The link that these settings apply to: 0 for the first link, which uses the node names, or 1 for \
                 the second, which uses the altnames.",
            )
            .default("0"),
            attribute(
                "mcastport",
                PORT,
                "The network port of this link. Default: derived from the port of the first link.",
            ),
            number("knet_link_priority", "In passive mode, the working link with the highest priority is used.")
                .default("0"),
            attribute(
                "knet_ping_interval",
                Values::Milliseconds,
                "How often corosync tests the link. Default: a quarter of the token timeout, but at most 750 ms. \
                 If you set it, also set the ping timeout.",
            ),
            attribute(
                "knet_ping_timeout",
                Values::Milliseconds,
                "A link without a response within this time is considered down. Default: half of the token \
                 timeout. With a single link and a token timeout of 3 s or more, it is 1.5 s less than that timeout, \
                 but at least 3 s.",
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
            text("name", "The node's hostname or IP address on the first cluster link.").required(),
            attribute("nodeid", NODE_ID, "The ID of the node, which must be unique in the cluster.").required(),
            attribute("votes", FROM_ONE, "Votes for quorum.").default("1"),
            attribute("role", Values::Words(&["voter"]), "A voter has one vote, runs no services and is never fenced."),
            text(
                "memory",
                "The amount of memory that is available for services on this node, for example 256G. Default: no \
                 limit.",
            ),
            number("cpus", "The number of processors that are available for services on this node. Default: no limit."),
            unused("weight", Values::Text, OF_DLM),
        ],
    )
    .repeats(),
    element(
        "/cluster/clusternodes/clusternode/attribute",
        "A property that you assign to the node. Services can select nodes by such properties with <require> \
             and <prefer>.",
        &[
            text("name", "The name of the attribute, which must be unique on this node.").required(),
            text("value", "").required(),
        ],
    )
    .repeats(),
    element(
        "/cluster/clusternodes/clusternode/altname",
        "The node's address on a second, redundant cluster link. Either all nodes or none must have this element.",
        &[
            text("name", "The node's hostname or IP address on the second cluster link.").required(),
            unused("port", Values::Text, "set mcastport in <interface ringnumber=\"1\">"),
            unused("mcast", Values::Text, NO_MULTICAST),
            unused("ttl", Values::Text, NO_MULTICAST),
        ],
    )
    .repeats(),
    element(
        "/cluster/clusternodes/clusternode/fence",
        "Contains the methods that the cluster uses to fence this node.",
        &[],
    ),
    element(
        "/cluster/clusternodes/clusternode/fence/method",
        "One way to fence the node. The cluster tries the methods in the order in which they are listed, \
             until one succeeds.",
        &[text("name", "The name of the fence method, which must be unique on this node.").required()],
    )
    .repeats(),
    element(
        "/cluster/clusternodes/clusternode/fence/method/device",
        "A fence device that this method uses. The method succeeds only if all of its devices succeed.",
        &[text("name", "The name of the <fencedevice> element that defines the device.").required()],
    )
    .repeats()
    .others(OtherAttributes::Arguments),
    element(
        "/cluster/clusternodes/clusternode/unfence",
        "Contains the devices that restore the node's access to shared storage after it has been fenced (unfencing).",
        &[],
    ),
    element(
        "/cluster/clusternodes/clusternode/unfence/device",
        "A fence device that the cluster runs with action=\"on\" when the node boots, to restore the node's \
             access to storage.",
        &[text("name", "The name of the <fencedevice> element that defines the device.").required()],
    )
    .repeats()
    .others(OtherAttributes::Arguments),
    element("/cluster/fencedevices", "The fence devices.", &[]),
    element(
        "/cluster/fencedevices/fencedevice",
        "One fence device.",
        &[
            text("name", "The name of the fence device, which must be unique in the cluster.").required(),
            text("agent", "The fence agent, for example fence_ipmilan.").required(),
        ],
    )
    .repeats()
    .others(OtherAttributes::Arguments),
    element(
        "/cluster/fence_daemon",
        "The settings that determine when the cluster fences a node.",
        &[
            attribute(
                "post_fail_delay",
                Values::Seconds,
                "How long the cluster waits after a node has failed before it fences the node.",
            )
            .default("0"),
            attribute(
                "post_join_delay",
                Values::Seconds,
                "How long a starting cluster waits for missing nodes before it fences them. With -1, it waits \
                     forever.",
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
                "no_fencing",
                "Records that the cluster was set up without fencing, so that the console proposes failover without \
                 fencing for new services. It does not change how any service fails over.",
            ),
            switch(
                "require_witness",
                "After fencing a node, recover its services only when the node has rebooted or an \
                     administrator has confirmed that it is off.",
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
                "Treat a node as failed immediately, without waiting for the token timeout, in two cases: its \
                     corosync has crashed, or it stops responding and its fence device reports that it is powered \
                     off.",
            )
            .default("1"),
            switch(
                "allow_storage_fencing",
                "Accept fence methods that only cut a node off from its storage, although a service has a floating \
                     IP. Dangerous: the fenced node can keep that address.",
            ),
            unused("override_path", Values::Path, "fence_ack_manual no longer uses this file"),
        ],
    ),
    element(
        "/cluster/qdevice",
        "A quorum device: a host outside the cluster that runs corosync-qnetd.",
        &[
            text(
                "host",
                "The hostname or IP address of the quorum device. It must be outside the cluster and reachable \
                 from every node.",
            )
            .required()
            .example("witness.example.com"),
            attribute("port", PORT, "").default("5403"),
            attribute(
                "algorithm",
                Values::Words(&["ffsplit", "lms"]),
                "With ffsplit, the quorum device gives one vote to the larger partition, or to one of two \
                     equal halves. With lms (last man standing), even a single remaining node can keep quorum.",
            )
            .default("ffsplit"),
            number("votes", "The number of votes that the quorum device has. Default: determined by the algorithm."),
            attribute(
                "tie_breaker",
                Values::WordsOrNode(&["lowest", "highest"]),
                "Which half continues if the cluster splits into equal halves: the one with the lowest node \
                     ID (lowest), the highest node ID (highest), or the node ID that you enter.",
            )
            .default("lowest"),
            attribute(
                "tls",
                Values::Words(&["on", "off", "required"]),
                "With \"on\" or \"required\", every node needs certificates. Create them with \
                    corosync-qdevice-net-certutil.",
            ),
            attribute(
                "timeout",
                Values::Milliseconds,
                "How long corosync waits for a response from the quorum device.",
            )
            .default("10000"),
            attribute("sync_timeout", Values::Milliseconds, "").default("30000"),
            attribute(
                "heuristics",
                Values::Words(&["sync", "on", "off"]),
                "When the nodes run their heuristics (test programs). A node on which they fail does not get \
                     the votes of the quorum device.",
            )
            .default("sync"),
        ],
    ),
    element(
        "/cluster/qdevice/heuristic",
        "A program that must succeed for the node to get the votes of the quorum device.",
        &[
            text("name", "The name of the heuristic. It can contain letters, digits, hyphens and underscores.")
                .required(),
            text("program", "The full path of the program, followed by its arguments.")
                .required()
                .example("/usr/bin/ping -c1 -w1 192.0.2.254"),
        ],
    )
    .repeats(),
    element(
        "/cluster/logging",
        "The log settings for all cluster daemons. rgmanager logs to the journal and uses only \
             syslog_priority and debug.",
        &[TO_SYSLOG, SYSLOG_FACILITY, SYSLOG_PRIORITY, TO_LOGFILE, LOGFILE, LOGFILE_PRIORITY, DEBUG],
    ),
    element(
        "/cluster/logging/logging_daemon",
        "The log settings for one daemon. Settings that you omit here are taken from <logging>.",
        &[
            text("name", "corosync or rgmanager.").required(),
            text("subsys", "The corosync subsystem that these settings apply to, for example TOTEM."),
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
            switch("disabled", "If this is on, the cluster does not run any services."),
            switch(
                "central_processing",
                "Treat the number in each service's exclusive attribute as a priority. The cluster stops a \
                     service if a service with a higher priority needs its node.",
            ),
            attribute(
                "log_level",
                Values::Words(&["7", "6", "5", "4", "3", "2", "1", "0"]),
                "The log level of rgmanager, from 0 (emergencies only) to 7 (everything). A priority that is \
                     set specifically for rgmanager in <logging> takes precedence.",
            )
            .default("6"),
            attribute("watchdog", Values::Path, "The watchdog device that resets the node if rgmanager hangs.")
                .example("/dev/watchdog"),
            attribute(
                "quorum_loss_reboot",
                Values::Duration,
                "If a node loses quorum and its services have not stopped within this time, the node reboots. \
                     By default, it never reboots for this reason.",
            ),
            attribute(
                "start_alone_after",
                Values::Duration,
                "In a two-node cluster, how long a node that boots alone waits for the other node before it \
                     starts the services that have require_fencing=\"0\".",
            )
            .default("30"),
            attribute(
                "arp_rate",
                Values::Number { least: 5, most: 10_000 },
                "How many ARP packets a node may send in a second for floating IP addresses. Set it if your \
                     switches limit that rate. By default, there is no limit.",
            ),
            attribute(
                "retry_starts",
                Values::OnOff("1", "0"),
                "If a service has failed to start on every node, the cluster tries again after a pause. If \
                     this is off, it does not try again, as in RHEL 6.",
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
        "A failover domain: the list of nodes on which a service should run, optionally with priorities. A \
             service selects it with its domain attribute.",
        &[
            text("name", "The name of the failover domain, by which services refer to it. It is not case-sensitive.")
                .required(),
            switch(
                "ordered",
                "If set to 1, services prefer the online node with the lowest priority number. Otherwise, all \
                 nodes of the domain are equally preferred.",
            ),
            switch(
                "restricted",
                "If set to 1, services can run only on the nodes of this domain. Otherwise, they can also run on \
                 other nodes when no node of the domain is available.",
            ),
            switch(
                "nofailback",
                "If set to 1, a running service stays where it is when a node with a higher priority comes back \
                 online.",
            ),
        ],
    )
    .repeats(),
    element(
        "/cluster/rm/failoverdomains/failoverdomain/failoverdomainnode",
        "A node that belongs to the failover domain. Add one such element for each node.",
        &[
            text("name", "The name of the node, as given in its clusternode element.").required(),
            attribute(
                "priority",
                Values::Number { least: 0, most: 100 },
                "The rank of this node in an ordered failover domain. Services prefer the node with the lowest \
                 number, so 1 is preferred to 100.",
            )
            .default("0"),
        ],
    )
    .repeats(),
    element(
        "/cluster/rm/connectivity",
        "Makes every node check whether it can reach routers or servers outside the cluster (connectivity \
             targets), and moves services to a node that reaches more of them. This replaces the ping nodes of \
             Heartbeat.",
        &[
            attribute(
                "action",
                Values::Words(&["move", "watch"]),
                "If set to move, services move away from a node that reaches fewer connectivity targets than \
                     another node. If set to watch, the cluster only shows which targets each node reaches.",
            )
            .default("move"),
            attribute(
                "interval",
                Values::Duration,
                "How often each node checks whether it can reach a connectivity target.",
            )
            .default("2"),
            attribute(
                "lost_after",
                Values::Duration,
                "How long a connectivity target must fail to respond before the node treats it as unreachable.",
            )
            .default("10"),
            attribute(
                "hold",
                Values::Duration,
                "How long the cluster waits before it moves a service to a node that reaches more \
                     connectivity targets than the current node. The delay keeps a brief outage from moving \
                     services.",
            )
            .default("5"),
            number(
                "max_moves",
                "How many times a service may move because of unreachable connectivity targets within the time \
                 window. The limit keeps it from moving back and forth.",
            )
            .default("3"),
            attribute(
                "window",
                Values::Duration,
                "The period over which the moves of a service are counted toward the maximum number of moves \
                 (max_moves).",
            )
            .default("600"),
        ],
    ),
    element(
        "/cluster/rm/connectivity/target",
        "A connectivity target: a router or server outside the cluster that every node checks regularly, to \
             test its own network connection.",
        &[
            text("name", "A unique name for this connectivity target.").required(),
            text(
                "address",
                "The IP addresses of the connectivity target, separated by commas. The target is reachable if at \
                 least one of them responds.",
            )
            .example("192.0.2.254"),
            attribute(
                "port",
                PORT,
                "If set, the nodes check this connectivity target by opening a TCP connection to this port. \
                     By default, they ping the target.",
            ),
            attribute(
                "probe",
                Values::Words(&["ping", "arp"]),
                "How the nodes check that this connectivity target is reachable. Use arp for a router on the \
                     same network that does not answer pings.",
            ),
            text(
                "command",
                "A shell command that every node runs instead of checking an address. The check passes if the \
                 command exits with status 0 within the check interval.",
            ),
            text("user", "The user account under which the check command runs. Default: root."),
            attribute(
                "weight",
                Values::Number { least: 1, most: u16::MAX as i64 },
                "How important this connectivity target is; the default is 1. Each node adds up the weights \
                     of the targets that pass their check, and services prefer the node with the highest total.",
            ),
        ],
    )
    .repeats(),
    element(
        "/cluster/rm/resources",
        "Contains the shared resources. You define such a resource once here, and a service uses it by giving its \
         name in a ref attribute.",
        &[],
    ),
    element(
        "/cluster/rm/service",
        "A service: a set of resources, such as an IP address, a file system and a server, that run together on \
         one node and move together.",
        SERVICE,
    )
    .repeats(),
    element(
        "/cluster/rm/vm",
        "A virtual machine that the cluster runs as a service of its own. It cannot contain other resources.",
        MACHINE,
    )
    .repeats()
    .others(OtherAttributes::OfMachine),
    element("/cluster/rm/service/require", REQUIRE, CONDITION).repeats(),
    element("/cluster/rm/service/prefer", PREFER, CONDITION).repeats(),
    element("/cluster/rm/vm/require", REQUIRE, CONDITION).repeats(),
    element("/cluster/rm/vm/prefer", PREFER, CONDITION).repeats(),
    element(
        "/cluster/rm/apart",
        "A placement rule that runs the listed services on different nodes if possible. In a conflict, the \
             service that is listed earlier takes precedence.",
        &[
            SERVICES,
            attribute(
                "always",
                Values::OnOff("1", "0"),
                "If set to 1, the services never share a node, even if one of them must stay stopped as a result.",
            )
            .default("0"),
        ],
    )
    .repeats(),
    element(
        "/cluster/rm/together",
        "A placement rule that runs the listed services on the same node and moves them together.",
        &[SERVICES],
    )
    .repeats(),
    without_effect("/cluster/quorumd", true, "quorum disks are no longer supported; use <qdevice> instead"),
    without_effect("/cluster/dlm", false, OF_DLM),
    without_effect("/cluster/gfs_controld", false, "GFS2 no longer needs its own daemon"),
    without_effect("/cluster/group", false, "groupd no longer exists"),
    without_effect("/cluster/clvmd", false, "use lvmlockd"),
    without_effect("/cluster/uidgid", false, "put this setting in a file in /etc/corosync/uidgid.d instead").repeats(),
    without_effect("/cluster/fence_xvmd", false, "fence_virtd is configured in /etc/fence_virt.conf"),
    without_effect("/cluster/rm/events", true, "event scripts are not supported"),
    without_effect(
        "/cluster/rm/resource-defaults",
        true,
        "resource defaults are not supported; set each attribute on the individual resources instead",
    ),
];
