//! The options of `ccs` (rhel6.md#ccs). Pure: arguments in, action out. Exactly one command may be given; `--sync` and
//! `--activate` may accompany it or stand alone.

use std::path::PathBuf;

use super::fault::Fault;
use crate::definition::{Completes, Definition, Live, Operands, OptionDefinition, long, long_value};
use crate::getopt::{Getopt, Item};

/// The parsed command line.
#[derive(Debug, Default)]
pub(super) struct Options {
    pub(super) host: Option<String>,
    pub(super) file: Option<PathBuf>,
    pub(super) password: Option<String>,
    pub(super) token: Option<String>,
    pub(super) ignore: bool,
    pub(super) despite_agents: bool,
    pub(super) backup: bool,
    /// Connect to the other nodes at their alternate address.
    pub(super) use_alt: bool,
    pub(super) debug: bool,
    pub(super) sync: bool,
    pub(super) activate: bool,
    /// Collect changes until `--activate`.
    pub(super) defer: bool,
    /// Only show what a change would do.
    pub(super) dry_run: bool,
    pub(super) nodeid: Option<u32>,
    pub(super) votes: Option<u32>,
    pub(super) nounfence: bool,
    /// `--noenable`, `--nodisable`: do not change whether the cluster starts at boot.
    pub(super) keep_boot: bool,
    pub(super) command: Option<&'static str>,
    /// The arguments after the command.
    pub(super) words: Vec<String>,
}

impl Options {
    pub(super) fn credentials(&self) -> Credentials {
        Credentials { password: self.password.clone(), token: self.token.clone(), debug: self.debug }
    }

    /// The error for words that do not fit the command.
    pub(super) fn misused(&self) -> Fault {
        Fault::usage(format!("invalid use of --{}", self.command.unwrap_or_default()))
    }
}

/// Credentials for pairing this user with a node.
#[derive(Clone, Default)]
pub(super) struct Credentials {
    pub(super) password: Option<String>,
    pub(super) token: Option<String>,
    pub(super) debug: bool,
}

pub(super) enum Parsed {
    Run(Box<Options>),
    Help,
    Version,
}

const NODE: Completes = Completes::Live(Live::Nodes);
const SERVICE: Completes = Completes::Live(Live::Services);
const DEVICE: Completes = Completes::Live(Live::Devices);
const DOMAIN: Completes = Completes::Live(Live::Domains);
const RULE: Completes = Completes::Words(&["apart", "together", "require", "prefer"]);
const MANAGER: Completes = Completes::Words(&["pacemaker", "keepalived"]);
const NOTHING: Completes = Completes::Nothing;

/// The output of `--help`.
pub(super) const USAGE: &str = "\
usage: ccs [-h HOST | -f FILE] [-i] [-p PASSWORD] COMMAND

Without -h and -f, ccs edits the configuration of this node's cluster.
  -h, --host HOST[:PORT]  edit the cluster of HOST through ricci
  -f, --file FILE         edit FILE
  -i, --ignore            save despite errors in the configuration
      --despiteagents     save despite errors reported by resource agents
  -b, --backup            back up the configuration to ~/.ccs/backup first
      --usealt            connect to nodes by their second address
  -p, --password PASSWORD password of the user ricci on HOST (first connection)
      --token TOKEN       one-time token from 'ricci token' instead
  -d, --debug             log requests to ricci
      --help, --version

New cluster:
  --setup NAME nodes=NODE,... [agent=AGENT ip=ADDRESS,... [plug=PLUG,...]
          OPTIONS] [watchdog=1] [witness=HOST [certificate=FILE]] [--dry-run]
Whole configuration:
  --getconf  --setconf (replace the configuration of -h with the file of -f)
  --apply FILE (a whole configuration, or one service)  --export (as commands)
  --dry-run (show a change and its effect, without making it)
  --checkconf  --sync
  --defer (collect changes in a draft)  --activate  --discard
  --movesecrets (move passwords to a file on each node)
  --createcluster NAME  --getversion  --setversion N  --incversion
  --import-heartbeat DIR [OLDNODE=NEWNODE...] (with -f FILE: create FILE)
  --import-pacemaker CIB [COROSYNC_CONF] [OLDNODE=NEWNODE...] [KEY=ANSWER...]
  --import-keepalived NODE=FILE... [KEY=ANSWER...]
  --take-over pacemaker [KEY=ANSWER...] [--dry-run]  --hand-back
  --take-over keepalived (with -h HOST and -f FILE)
  --start  --stop  --startall  --stopall  [--noenable | --nodisable]
  --destroycluster NAME
Nodes:
  --lsnodes  --addnode NODE [--nodeid N] [--votes N]  --rmnode NODE
  --addalt NODE ALTNAME  --rmalt NODE ALTNAME
Fencing:
  --lsfenceopts [AGENT]  --lsfencedev  --lsfenceinst [NODE]
  --addmethod METHOD NODE  --rmmethod METHOD NODE
  --addfencedev DEVICE agent=AGENT [OPTIONS]  --rmfencedev DEVICE
  --addwatchdog [OPTIONS]  --rmwatchdog
  --addfenceinst DEVICE NODE METHOD [OPTIONS] [--nounfence]
  --rmfenceinst DEVICE NODE METHOD
  --addunfenceinst DEVICE NODE [OPTIONS]  --rmunfenceinst DEVICE NODE
Failover domains:
  --lsfailoverdomain
  --addfailoverdomain NAME [restricted] [ordered] [nofailback]
  --rmfailoverdomain NAME
  --addfailoverdomainnode NAME NODE [PRIORITY]
  --rmfailoverdomainnode NAME NODE
Services:
  --lsserviceopts [TYPE]  --lsresourceopts [TYPE]  --lsservices
  --addresource TYPE [OPTIONS]  --rmresource TYPE OPTIONS
  --addservice NAME [OPTIONS]  --rmservice NAME
  --setservice NAME OPTIONS  --renameservice NAME NEWNAME
  --addvm NAME [OPTIONS]  --rmvm NAME
  --addsubservice SERVICE PATH [OPTIONS]  --rmsubservice SERVICE PATH
  --addaction NAME ACTION [OPTIONS]  --rmaction NAME [ACTION [OPTIONS]]
Placement rules:
  --lsrules  --addrule RULE  --rmrule RULE, where RULE is one of:
      apart SERVICE SERVICE... [always]    together SERVICE SERVICE...
      require|prefer SERVICE attribute=NAME equals=VALUE|at_least=NUMBER
  --setnode NODE [memory=SIZE] [cpus=N]  --setnodeattr NODE OPTIONS
Replicated databases (--adddatabase and --addcopy require -h):
  --adddatabase NAME type=postgresql|mariadb|redis|valkey
                address=ADDRESS|probe_port=PORT [clients=NETWORK,...]
                [nodes=NODE,...] [source=NODE] [read_address=ADDRESS]
                [mode=sync|strict|async] [replace=NODE,...]
  --setdatabase NAME [clients=NETWORK,...] [mode=MODE]  --rmdatabase NAME
  --setparameter NAME [OPTIONS] (settings of the server, for all copies)
  --lsaccess NAME  --setaccess NAME RULE... (lines of pg_hba.conf)
  --restartdatabase NAME (one copy after the other; requires -h)
  --addcopy NAME NODE [replace=NODE]  --rmcopy NAME NODE
Backups of PostgreSQL (all but --rmbackup require -h):
  --setbackup NAME repository=FOLDER|ssh://USER@HOST/FOLDER|s3://BUCKET/FOLDER
              [schedule=\"daily 02:00\"] [keep=14d] [OPTIONS] [--dry-run]
  --lsbackups NAME  --runbackup NAME  --rmbackup NAME
  --restoredatabase NAME time=TIME|latest [node=NODE] [OPTIONS] [--dry-run]
  --testrestore NAME [time=TIME] [node=NODE] [stay=2h]
Replicated folders and Compose applications (require -h; all have --dry-run):
  --addfolder NAME mountpoint=DIR size=SIZE [service=SERVICE] [source=NODE]
              [nodes=NODE,NODE] [space=NODE/GROUP|DISK|file,...] [erase=DISK]
  --growfolder NAME SIZE  --rmfolder NAME [discard=NAME]
  --addapp NAME directory=DIR address=ADDRESS size=SIZE|data=shared [OPTIONS]
  --updateapp NAME [images=pull|local|former|same] [project=NAME]
  --rmapp NAME (plain Compose runs it on one node)
Shared storage (requires -h):
  --lsstorage  --loginiscsi SERVER [TARGET [user=NAME]]
  --addvolume DISK group=NAME mountpoint=DIR service=SERVICE
              [volume=NAME] [size=SIZE] [fstype=ext4|xfs|gfs2] [erase=DISK]
  --growvolume GROUP/VOLUME SIZE  --sharevolume GROUP/VOLUME
  --convertgroup GROUP access=shared|exclusive confirm=GROUP
  --adddrbd NAME disks=NODE/DISK,NODE/DISK mountpoint=DIR service=SERVICE
            [fstype=ext4|xfs] [erase=DISK,DISK]
  --resolvedrbd NAME discard=NODE confirm=NODE
  --addsbd DISK[,DISK,DISK] [timeout=SECONDS] [erase=DISK,...] [softdog=1]
Templates, tests and maintenance (require -h):
  --addfromtemplate NAME template=TEMPLATE [OPTIONS] [--dry-run]
  --rehearse SERVICE  --runfencetest NODE[,...] [powercycle]
  --rundrill node=NODE|service=SERVICE [--dry-run]
  --rollingmaintenance [update] [reboot] [nodes=NODE,...]
  --lstasks (the tasks of luci and ccs that run, wait or were interrupted)
  --networkwork [interruption=TIME [duration=TIME] | end] [--dry-run]
  --retry TASK (continue a task that has failed or was interrupted)
Witness (requires -h):
  --setwitness HOST [certificate=FILE]  --rmwitness
Quorum disk and other sections:
  --lsquorum  --setquorumd [OPTIONS]  --addheuristic OPTIONS
  --rmheuristic OPTIONS  --lsmisc  --settotem  --setcman  --setrm
  --setfencedaemon  --setlogging  --setdlm [OPTIONS]
  --addlogging OPTIONS  --rmlogging OPTIONS
  --setmulticast [ADDRESS]  --setaltmulticast [ADDRESS]
  --setuidgid OPTIONS  --rmuidgid OPTIONS
  --exp TAG [PATH] [OPTIONS]  --expset PATH OPTIONS  --exprm PATH
OPTIONS have the form name=value; PATH has the form type[index]:type[index].
";

/// Options of `ccs`.
pub const DEFINITION: Definition = Definition {
    program: "ccs",
    purpose: "show and edit the cluster configuration",
    options: OPTIONS,
    operands: Operands::Each(NODE),
};

/// The first of these are settings, the rest are commands.
const OPTIONS: &[OptionDefinition] = &[
    long_value("host", "HOST", NODE, "edit the cluster of this node through ricci").or('h'),
    long_value("file", "FILE", Completes::File, "edit a file").or('f'),
    long_value("password", "PASSWORD", NOTHING, "password of the user ricci on the host").or('p'),
    long_value("token", "TOKEN", NOTHING, "one-time token from 'ricci token' instead of a password"),
    long("ignore", "save despite errors in the configuration").or('i'),
    long("despiteagents", "save despite errors reported by resource agents"),
    long("backup", "back up the configuration before changing it").or('b'),
    long("usealt", "connect to nodes by their second address"),
    long("debug", "log requests to ricci").or('d'),
    long("help", "show this help"),
    long("version", "show the version"),
    long_value("setup", "NAME", NOTHING, "create and start a cluster, and set up its fencing").then("OPTIONS"),
    long("getconf", "print the configuration"),
    long("movesecrets", "move passwords from the configuration to a file on each node"),
    long("setconf", "replace the configuration of -h with the file of -f"),
    long_value("apply", "FILE", Completes::File, "make the configuration, or one service, match a file"),
    long("export", "print the commands that create the configuration"),
    long("dry-run", "show a change and its effect, without making it"),
    long("checkconf", "check the configuration and whether all nodes have the same version"),
    long("sync", "copy the configuration to all nodes"),
    long("defer", "collect this change and the following ones in a draft"),
    long("activate", "activate the changes that --defer has collected"),
    long("discard", "delete the draft"),
    long_value("createcluster", "NAME", NOTHING, "create a new configuration"),
    long_value("import-heartbeat", "DIR", Completes::File, "create a configuration from the files of Heartbeat")
        .then("[OPTIONS]"),
    long_value("import-pacemaker", "CIB", Completes::File, "create a configuration from the CIB of Pacemaker")
        .then("[OPTIONS]"),
    long_value("import-keepalived", "NODE=FILE", NOTHING, "create a configuration from the files of keepalived")
        .then("[OPTIONS]"),
    long_value("take-over", "MANAGER", MANAGER, "take the running services over from another cluster manager")
        .then("[OPTIONS]"),
    long("hand-back", "hand the running services back to Pacemaker"),
    long("getversion", "print the configuration version"),
    long_value("setversion", "NUMBER", NOTHING, "set the configuration version"),
    long("incversion", "increase the configuration version by one"),
    long("start", "start the cluster on the host"),
    long("stop", "stop the cluster on the host"),
    long("startall", "start the cluster on all nodes"),
    long("stopall", "stop the cluster on all nodes"),
    long_value(
        "destroycluster",
        "NAME",
        NOTHING,
        "stop the cluster, and delete its configuration and key on all nodes",
    ),
    long("noenable", "with --start: do not enable at boot"),
    long("nodisable", "with --stop: do not disable at boot"),
    long("lsnodes", "list the nodes"),
    long_value("addnode", "NODE", NOTHING, "add a node").then("[--nodeid NUMBER] [--votes NUMBER]"),
    long_value("rmnode", "NODE", NODE, "remove a node"),
    long_value("nodeid", "NUMBER", NOTHING, "with --addnode: node ID"),
    long_value("votes", "NUMBER", NOTHING, "with --addnode: number of votes"),
    long_value("addalt", "NODE", NODE, "add a second address to a node").then("ALTNAME"),
    long_value("rmalt", "NODE", NODE, "remove the second address of a node").then("ALTNAME"),
    long("lsfenceopts", "list fence agents, or the options of an agent").then("[AGENT]"),
    long("lsfencedev", "list fence devices"),
    long("lsfenceinst", "list fence methods").then("[NODE]"),
    long_value("addmethod", "METHOD", NOTHING, "add a fence method to a node").then("NODE"),
    long_value("rmmethod", "METHOD", NOTHING, "remove a fence method from a node").then("NODE"),
    long_value("addfencedev", "DEVICE", NOTHING, "add a fence device").then("OPTIONS"),
    long_value("rmfencedev", "DEVICE", DEVICE, "remove a fence device"),
    long("addwatchdog", "make the watchdog the last fence method of every node").then("[OPTIONS]"),
    long("rmwatchdog", "remove the watchdog from the fence methods"),
    long_value("addfenceinst", "DEVICE", DEVICE, "add a fence device to a method")
        .then("NODE METHOD [OPTIONS] [--nounfence]"),
    long_value("rmfenceinst", "DEVICE", DEVICE, "remove a fence device from a method").then("NODE METHOD"),
    long("nounfence", "with --addfenceinst: do not add an unfence device"),
    long_value("addunfenceinst", "DEVICE", DEVICE, "add an unfence device to a node").then("NODE [OPTIONS]"),
    long_value("rmunfenceinst", "DEVICE", DEVICE, "remove an unfence device from a node").then("NODE"),
    long("lsfailoverdomain", "list the failover domains"),
    long_value("addfailoverdomain", "NAME", NOTHING, "add a failover domain")
        .then("[restricted] [ordered] [nofailback]"),
    long_value("rmfailoverdomain", "DOMAIN", DOMAIN, "remove a failover domain"),
    long_value("addfailoverdomainnode", "DOMAIN", DOMAIN, "add a node to a failover domain").then("NODE [PRIORITY]"),
    long_value("rmfailoverdomainnode", "DOMAIN", DOMAIN, "remove a node from a failover domain").then("NODE"),
    long("lsserviceopts", "list service types, or the options of a type").then("[TYPE]"),
    long("lsresourceopts", "list resource types, or the options of a type").then("[TYPE]"),
    long("lsservices", "list resources and services"),
    long_value("addresource", "TYPE", NOTHING, "add a shared resource").then("[OPTIONS]"),
    long_value("rmresource", "TYPE", NOTHING, "remove a shared resource").then("OPTIONS"),
    long_value("addservice", "NAME", NOTHING, "add a service").then("[OPTIONS]"),
    long_value("rmservice", "SERVICE", SERVICE, "remove a service"),
    long_value("setservice", "SERVICE", SERVICE, "change options of a service").then("OPTIONS"),
    long_value("renameservice", "SERVICE", SERVICE, "rename a service without stopping it").then("NEWNAME"),
    long_value("addvm", "NAME", NOTHING, "add a virtual machine").then("[OPTIONS]"),
    long_value("rmvm", "NAME", NOTHING, "remove a virtual machine"),
    long_value("addsubservice", "SERVICE", SERVICE, "add a resource to a service").then("PATH [OPTIONS]"),
    long_value("rmsubservice", "SERVICE", SERVICE, "remove a resource from a service").then("PATH"),
    long_value("addaction", "NAME", NOTHING, "set the interval or timeout of an action").then("ACTION [OPTIONS]"),
    long_value("rmaction", "NAME", NOTHING, "reset the interval or timeout of an action").then("[ACTION [OPTIONS]]"),
    long("lsrules", "list the placement rules"),
    long_value("addrule", "KIND", RULE, "add a placement rule").then("SERVICE [OPTIONS]"),
    long_value("rmrule", "KIND", RULE, "remove a placement rule").then("SERVICE [OPTIONS]"),
    long_value("setnode", "NODE", NODE, "set the memory, processors or votes of a node").then("OPTIONS"),
    long_value("setnodeattr", "NODE", NODE, "set attributes of a node for placement rules").then("OPTIONS"),
    long_value("adddatabase", "NAME", NOTHING, "check the nodes, and add a replicated database").then("OPTIONS"),
    long_value("setdatabase", "SERVICE", SERVICE, "change the clients or the mode of a database").then("OPTIONS"),
    long_value("setparameter", "SERVICE", SERVICE, "list or change the server settings of a database")
        .then("[OPTIONS]"),
    long_value("lsaccess", "SERVICE", SERVICE, "list the access rules of a PostgreSQL database"),
    long_value("setaccess", "SERVICE", SERVICE, "replace the access rules of a PostgreSQL database").then("RULES"),
    long_value("restartdatabase", "SERVICE", SERVICE, "restart the copies of a database one by one"),
    long_value("addcopy", "SERVICE", SERVICE, "give a node a copy of a database").then("NODE [OPTIONS]"),
    long_value("rmcopy", "SERVICE", SERVICE, "remove the copy of a database on a node").then("NODE"),
    long_value("rmdatabase", "SERVICE", SERVICE, "remove a database from the cluster; its data stays"),
    long_value("setbackup", "SERVICE", SERVICE, "set up or change the backups of a database").then("OPTIONS"),
    long_value("lsbackups", "SERVICE", SERVICE, "list the backups of a database, and what can be restored")
        .then("[OPTIONS]"),
    long_value("runbackup", "SERVICE", SERVICE, "make a full backup of a database now"),
    long_value("rmbackup", "SERVICE", SERVICE, "end the backups of a database; the repository stays"),
    long_value("restoredatabase", "SERVICE", SERVICE, "restore a database to a point in time").then("OPTIONS"),
    long_value("testrestore", "SERVICE", SERVICE, "restore a database into a scratch folder").then("[OPTIONS]"),
    long_value("addfolder", "NAME", NOTHING, "replicate a folder of a service between two nodes").then("OPTIONS"),
    long_value("growfolder", "NAME", NOTHING, "enlarge a replicated folder").then("SIZE"),
    long_value("rmfolder", "NAME", NOTHING, "end the replication of a folder; one node keeps the files")
        .then("[OPTIONS]"),
    long_value("addapp", "NAME", NOTHING, "make a project of Docker Compose a service").then("OPTIONS"),
    long_value("updateapp", "SERVICE", SERVICE, "give an application new images on all nodes").then("[OPTIONS]"),
    long_value("rmapp", "SERVICE", SERVICE, "hand an application back to plain Compose on one node"),
    long("lsstorage", "list disks, volumes and iSCSI sessions of all nodes"),
    long_value("loginiscsi", "SERVER", NOTHING, "list iSCSI targets, or log in to one on all nodes")
        .then("[TARGET [user=NAME]]"),
    long_value("addvolume", "DISK", NOTHING, "create a volume on a shared disk and add it to a service")
        .then("OPTIONS"),
    long_value("growvolume", "GROUP/VOLUME", NOTHING, "enlarge a volume and its file system").then("SIZE"),
    long_value("sharevolume", "GROUP/VOLUME", NOTHING, "prepare a GFS2 file system for nodes that were added"),
    long_value("convertgroup", "GROUP", NOTHING, "convert a clustered volume group of RHEL 6").then("OPTIONS"),
    long_value("adddrbd", "NAME", NOTHING, "create a DRBD resource and add it to a service").then("OPTIONS"),
    long_value("resolvedrbd", "NAME", NOTHING, "resolve a split brain of a DRBD resource").then("OPTIONS"),
    long_value("addsbd", "DISKS", NOTHING, "set up fencing through shared disks").then("[OPTIONS]"),
    long_value("addfromtemplate", "NAME", NOTHING, "prepare the nodes, and add a service from a template")
        .then("OPTIONS"),
    long_value("rehearse", "SERVICE", SERVICE, "start a service on each of its nodes in turn"),
    long_value("runfencetest", "NODE", NODE, "test the fence methods of a node").then("[powercycle]"),
    long("rundrill", "make a node or a service fail, and compare the result with the prediction").then("OPTIONS"),
    long("rollingmaintenance", "update or reboot one node after the other").then("[update] [reboot] [OPTIONS]"),
    long("lstasks", "list the tasks of luci and ccs that run, wait or were interrupted"),
    long("networkwork", "ride out planned interruptions of the network, or end that").then("[end] [OPTIONS]"),
    long_value("retry", "TASK", NOTHING, "continue a task that has failed or was interrupted"),
    long_value("setwitness", "HOST", NOTHING, "make a machine outside the cluster its quorum device").then("[OPTIONS]"),
    long("rmwitness", "remove the quorum device"),
    long("lsquorum", "show the quorum disk"),
    long("setquorumd", "configure the quorum disk").then("[OPTIONS]"),
    long("addheuristic", "add a quorum disk heuristic").then("OPTIONS"),
    long("rmheuristic", "remove a quorum disk heuristic").then("OPTIONS"),
    long("lsmisc", "show all other sections"),
    long("settotem", "set totem options").then("[OPTIONS]"),
    long("setuidgid", "allow a user or group to access corosync").then("OPTIONS"),
    long("rmuidgid", "revoke access to corosync").then("OPTIONS"),
    long("setdlm", "set dlm options").then("[OPTIONS]"),
    long("setrm", "set rgmanager options").then("[OPTIONS]"),
    long("setcman", "set cman options").then("[OPTIONS]"),
    long("setmulticast", "set the multicast address").then("[ADDRESS]"),
    long("setaltmulticast", "set the second multicast address").then("[ADDRESS]"),
    long("setfencedaemon", "set fence daemon options").then("[OPTIONS]"),
    long("setlogging", "set logging options").then("[OPTIONS]"),
    long("addlogging", "add logging options for a daemon").then("OPTIONS"),
    long("rmlogging", "remove logging options of a daemon").then("OPTIONS"),
    long_value("exp", "TAG", NOTHING, "add any element").then("[PATH] [OPTIONS]"),
    long_value("expset", "PATH", NOTHING, "change options of any element").then("OPTIONS"),
    long_value("exprm", "PATH", NOTHING, "remove any element"),
    long("getschema", "not supported").hidden(),
];

/// Reads the command line.
pub(super) fn parse(arguments: Vec<String>) -> Result<Parsed, Fault> {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut options = Options::default();
    for item in getopt.by_ref() {
        match item {
            Item::Value('h', text) | Item::Long("host", Some(text)) => options.host = Some(text),
            Item::Value('f', text) | Item::Long("file", Some(text)) => options.file = Some(text.into()),
            Item::Value('p', text) | Item::Long("password", Some(text)) => options.password = Some(text),
            Item::Long("token", text) => options.token = text,
            Item::Long("nodeid", Some(text)) => options.nodeid = Some(number("--nodeid", &text)?),
            Item::Long("votes", Some(text)) => options.votes = Some(number("--votes", &text)?),
            Item::Flag('i') | Item::Long("ignore", _) => options.ignore = true,
            Item::Flag('d') | Item::Long("debug", _) => options.debug = true,
            Item::Long("sync", _) => options.sync = true,
            Item::Long("activate", _) => options.activate = true,
            Item::Long("defer", _) => options.defer = true,
            Item::Long("dry-run", _) => options.dry_run = true,
            Item::Long("nounfence", _) => options.nounfence = true,
            Item::Long("noenable" | "nodisable", _) => options.keep_boot = true,
            Item::Long("help", _) => return Ok(Parsed::Help),
            Item::Long("version", _) => return Ok(Parsed::Version),
            Item::Long("despiteagents", _) => options.despite_agents = true,
            Item::Flag('b') | Item::Long("backup", _) => options.backup = true,
            Item::Long("usealt", _) => options.use_alt = true,
            Item::Long("getschema", _) => {
                return Err(Fault::new(
                    "--getschema is not supported; check a cluster.conf with --checkconf or ccs_config_validate, and list options with --lsserviceopts and --lsfenceopts",
                ));
            }
            Item::Long(command, value) => {
                if let Some(first) = options.command {
                    return Err(Fault::usage(format!(
                        "only one command is allowed, not both --{first} and --{command}"
                    )));
                }
                options.command = Some(command);
                options.words.extend(value);
            }
            Item::Unknown(sentence) => return Err(Fault::usage(sentence)),
            Item::Flag(letter) | Item::Value(letter, _) => {
                return Err(Fault::usage(format!("invalid option -- '{letter}'")));
            }
        }
    }
    options.words.extend(getopt.into_operands());
    if options.defer && (options.activate || options.sync) {
        return Err(Fault::usage("--defer cannot be used with --activate or --sync"));
    }
    if options.dry_run && (options.defer || options.activate || options.sync) {
        return Err(Fault::usage("--dry-run cannot be used with --defer, --activate or --sync"));
    }
    if options.command.is_none() {
        if !options.sync && !options.activate && !options.backup {
            return Err(Fault::usage("no command specified"));
        }
        if let Some(word) = options.words.first() {
            return Err(Fault::usage(format!("unexpected argument '{word}'")));
        }
    }
    Ok(Parsed::Run(Box::new(options)))
}

fn number(option: &str, text: &str) -> Result<u32, Fault> {
    text.parse().map_err(|_| Fault::new(format!("{option} requires a number, not '{text}'")))
}

/// `key=value` words as attributes, in the order typed.
pub(super) fn attributes(words: &[String]) -> Result<Vec<(String, String)>, Fault> {
    let attribute = |word: &String| match word.split_once('=') {
        Some((name, value)) if is_name(name) => Ok((name.to_owned(), value.to_owned())),
        _ => Err(Fault::new(format!("Invalid option: {word}"))),
    };
    words.iter().map(attribute).collect()
}

/// Takes the options that a command knows out of `NAME=VALUE` words.
pub(super) fn take<const N: usize>(
    command: &str,
    words: &[String],
    names: [&str; N],
) -> Result<[Option<String>; N], Fault> {
    let mut values: [Option<String>; N] = [const { None }; N];
    for (name, value) in attributes(words)? {
        let Some(place) = names.iter().position(|known| name.replace('-', "_").eq_ignore_ascii_case(known)) else {
            return Err(Fault::usage(format!("{name}= is not an option of --{command}; use {}", names.join(", "))));
        };
        if values[place].replace(value).is_some() {
            return Err(Fault::usage(format!("{name}= is given twice")));
        }
    }
    Ok(values)
}

/// Whether the word is a valid XML name in cluster.conf.
pub(super) fn is_name(word: &str) -> bool {
    word.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_')
        && word.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.'))
}
