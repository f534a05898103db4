//! The options that accompany a command, and the commands for the whole configuration.

use super::{NODE, NOTHING, Topic};
use crate::command_line::definition::{CompletionSource, Keys, long, long_value, value};

pub(super) const OPTIONS: Topic = Topic {
    name: "options",
    title: "Options of all commands",
    about: "Without -h and -f, ccs manages this node's cluster; that needs root, but no password. Long options \
            can be abbreviated, and an abbreviation keeps its meaning when a later release adds options.",
    options: &[
        long_value("host", "HOST", NODE, "edit the cluster of this node through ricci")
            .or('h')
            .about(
                "HOST:PORT selects another port than 11111. The first connection asks for the password of the user \
                 ricci, which is set on that host with: passwd ricci. Root on a node of the same cluster needs no \
                 password.",
            )
            .examples(&["ccs -h node1 --lsnodes"]),
        long_value("file", "FILE", CompletionSource::File, "edit a file")
            .or('f')
            .examples(&["ccs -f cluster.conf --lsnodes"]),
        long_value("password", "PASSWORD", NOTHING, "password of the user ricci on the host")
            .or('p')
            .about("Only the first connection needs it."),
        long_value("token", "TOKEN", NOTHING, "one-time token from 'ricci token' instead of a password"),
        long("ignore", "save despite errors in the configuration").or('i').about(
            "A running cluster still refuses such a configuration. With a drill or maintenance, it accepts \
                 untested fencing.",
        ),
        long("despiteagents", "save despite errors reported by resource agents")
            .about("The errors are printed as warnings."),
        long("backup", "back up the configuration before changing it")
            .or('b')
            .about(
                "The copy goes to ~/.ccs/backup. Without another command, ccs only makes the copy. To restore it, \
                 use --apply.",
            )
            .examples(&["ccs --backup"]),
        long("dry-run", "show a change and its effect, without making it")
            .about("It runs the checks of the real command, and fails if they do.")
            .examples(&["ccs --setservice web recovery=relocate --dry-run"]),
        value('o', "FORMAT", CompletionSource::Words(&["text", "json"]), "output format")
            .about(
                "With json, standard output is one object. It has ok, the error if ok is false, and the text as \
                 output. A list adds items, a preview adds findings and changes, and a task adds task with its ID and \
                 its steps. Progress goes to standard error.",
            )
            .examples(&["ccs --lsservices -o json"]),
        long("usealt", "connect to nodes by their second address").about("Use it when the first network is down."),
        long("debug", "log requests to ricci").or('d').about("It logs their duration, but not their content."),
        long("help", "show the usual jobs, or explain the command before it"),
        long("version", "show the version"),
        long("getschema", "not supported").hidden(),
    ],
};

pub(super) const CONFIGURATION: Topic = Topic {
    name: "configuration",
    title: "The whole configuration",
    about: "Every change raises config_version by one, and keeps comments and unknown elements. A running cluster \
            activates it at once.",
    options: &[
        long("getconf", "print the configuration").about("It includes the passwords that --movesecrets has not moved."),
        long_value("apply", "FILE", CompletionSource::File, "make the configuration, or one service, match a file")
            .about(
                "If the file has one <service>, <vm> or <rm>, only the elements with these names are replaced or \
                 added. The version is set for you. It prints \"No change.\" if only comments, white space and the \
                 version differ.",
            )
            .examples(&["web.xml"]),
        long("export", "print the commands that create the configuration")
            .about("They create a new file, and contain no passwords."),
        long("setconf", "replace the configuration of -h with the file of -f")
            .about(
                "Without -h, it replaces that of this node's cluster. The version in the file must be higher than \
                 the active one.",
            )
            .examples(&["ccs -h node1 -f cluster.conf --setconf"]),
        long("checkconf", "check the configuration and whether all nodes have the same version")
            .about("On a running node, it needs -h to compare more than the members.")
            .examples(&["ccs -h node1 --checkconf"]),
        long("sync", "copy the configuration to all nodes")
            .about(
                "It also copies the key and the passwords, whatever the files of the nodes hold. A node without \
                 quorum is restarted for this. A node that has quorum in another cluster is left alone, and only a \
                 quorate cluster replaces a higher version. Replaced files that were not just an earlier version \
                 are kept with the suffix .before-sync. On a running node, it copies nothing without -h: the members \
                 have cluster.conf already. \
                 On a stopped node, it needs -h if another node may have newer files.",
            )
            .examples(&["ccs -h node1 --sync"]),
        long("defer", "collect this change and the following ones in a draft")
            .about("A service that is removed and added again in one draft keeps running. A file has no draft.")
            .examples(&["ccs -h node1 --addservice mail --defer"]),
        long("activate", "activate the changes that --defer has collected").examples(&["ccs -h node1 --activate"]),
        long("discard", "delete the draft").examples(&["ccs -h node1 --discard"]),
        long("movesecrets", "move passwords from the configuration to a file on each node")
            .about("Only root can read that file. The configuration changes only if all nodes have saved it."),
        long("getversion", "print the configuration version"),
        long_value("setversion", "NUMBER", NOTHING, "set the configuration version").examples(&["42"]),
        long("incversion", "increase the configuration version by one"),
    ],
};

pub(super) const SECTIONS: Topic = Topic {
    name: "sections",
    title: "Timeouts, logging and other sections",
    about: "The commands that begin with --set replace all options of their section, and clear it if none is given. \
            Sections that have no effect any more are kept, and the checks report them. A PATH has the form \
            type[index]:type[index].",
    options: &[
        long("lsmisc", "show all other sections"),
        long("settotem", "set totem options")
            .then("[OPTIONS]")
            .keys(Keys::Element("/cluster/totem"))
            .examples(&["token=5000"]),
        long("setcman", "set cman options")
            .then("[OPTIONS]")
            .keys(Keys::Element("/cluster/cman"))
            .examples(&["two_node=1 expected_votes=1"]),
        long("setrm", "set rgmanager options")
            .then("[OPTIONS]")
            .keys(Keys::Element("/cluster/rm"))
            .examples(&["log_level=7"]),
        long("setfencedaemon", "set fence daemon options")
            .then("[OPTIONS]")
            .keys(Keys::Element("/cluster/fence_daemon"))
            .examples(&["post_join_delay=30"]),
        long("setlogging", "set logging options")
            .then("[OPTIONS]")
            .keys(Keys::Element("/cluster/logging"))
            .examples(&["debug=on"]),
        long("addlogging", "add logging options for a daemon")
            .then("OPTIONS")
            .keys(Keys::Element("/cluster/logging/logging_daemon"))
            .examples(&["name=corosync debug=on"]),
        long("rmlogging", "remove logging options of a daemon").then("OPTIONS").examples(&["name=rgmanager"]),
        long_value("exp", "TAG", NOTHING, "add any element").then("[PATH] [OPTIONS]").examples(&["connectivity rm"]),
        long_value("expset", "PATH", NOTHING, "change options of any element")
            .then("OPTIONS")
            .about("An empty value removes an option.")
            .examples(&["totem token=5000"]),
        long_value("exprm", "PATH", NOTHING, "remove any element").examples(&["totem"]),
    ],
};

pub(super) const OBSOLETE: Topic = Topic {
    name: "obsolete",
    title: "Sections of RHEL 6 without effect",
    about: "These commands keep old scripts working. A witness replaces the quorum disk, and corosync needs no \
            multicast.",
    options: &[
        long("lsquorum", "show the quorum disk"),
        long("setquorumd", "configure the quorum disk").then("[OPTIONS]").examples(&["label=qdisk"]),
        long("addheuristic", "add a quorum disk heuristic").then("OPTIONS").examples(&["program=/bin/true"]),
        long("rmheuristic", "remove a quorum disk heuristic").then("OPTIONS").examples(&["program=/bin/false"]),
        long("setmulticast", "set the multicast address").then("[ADDRESS]").examples(&["239.192.0.1"]),
        long("setaltmulticast", "set the second multicast address").then("[ADDRESS]").examples(&["239.192.0.2"]),
        long("setdlm", "set dlm options").then("[OPTIONS]").examples(&["log_debug=1"]),
        long("setuidgid", "allow a user or group to access corosync").then("OPTIONS").examples(&["uid=nagios"]),
        long("rmuidgid", "revoke access to corosync").then("OPTIONS").examples(&["uid=icinga"]),
    ],
};
