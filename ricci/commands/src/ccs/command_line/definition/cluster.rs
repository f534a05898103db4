//! The commands for the cluster, its nodes and their fencing.

use super::{ACCEPT, DEVICE, MANAGER, NODE, NOTHING, Topic};
use crate::command_line::definition::{CompletionSource, Key, Keys, key, long, long_value};

pub(super) const CLUSTER: Topic = Topic {
    name: "cluster",
    title: "Create, start and stop a cluster",
    about: "On every node, install the package ricci and run: passwd ricci. The nodes must resolve each other's \
            names. Then one --setup creates the cluster.",
    options: &[
        long_value("setup", "NAME", NOTHING, "create and start a cluster, and set up its fencing")
            .then("OPTIONS")
            .about(
                "Before it, run on every node: passwd ricci. It checks the nodes, queries each fence device from \
                 another node, and ends with what a failover still needs. Repeat it to continue after a failure, or \
                 to add fencing later. Other options go to the agent; --lsfenceopts AGENT lists them.",
            )
            .keys(Keys::Open(SETUP))
            .examples(&[
                "prod nodes=node1,node2 agent=fence_ipmilan ip=192.0.2.11,192.0.2.12 username=admin",
                "prod nodes=node1,node2 agent=fence_pve ip=pve1 plug=101,102 username=fence@pve",
                "prod nodes=node1,node2 watchdog=1 voter=pi",
                "prod nodes=node1,node2 fencing=none",
            ]),
        long_value("createcluster", "NAME", NOTHING, "create a new configuration")
            .about("It is empty, and overwrites an existing file. For a running cluster, use --setup.")
            .examples(&["ccs -f cluster.conf --createcluster prod"]),
        long("start", "start the cluster on the host").about("It also enables the start at boot."),
        long("stop", "stop the cluster on the host")
            .about("Its services move away first. It also disables the start at boot."),
        long("startall", "start the cluster on all nodes"),
        long("stopall", "stop the cluster on all nodes, and disable it at boot")
            .about("Each service stops where it runs. With --nodisable, the cluster starts again at the next boot."),
        long("poweroffall", "stop the cluster, and power off all nodes")
            .about("Each service stops where it runs. The cluster starts again when the nodes boot, in any order.")
            .examples(&["ccs -h node1 --poweroffall"]),
        long("noenable", "with --start: do not enable at boot").examples(&["ccs -h node1 --start --noenable"]),
        long("nodisable", "with --stop or --stopall: do not disable at boot")
            .examples(&["ccs -h node1 --stop --nodisable"]),
        long_value("backupcluster", "FILE", CompletionSource::File, "save all that fresh nodes need in one archive")
            .about(
                "The archive has cluster.conf, the keys, the secrets, the certificate of the witness, and the \
                 synchronized files. It is not encrypted, and only its owner can read it. If FILE is a folder, the \
                 archive gets a name with the time. The cluster must have quorum. The command lists the data that the \
                 archive cannot bring back.",
            )
            .examples(&["/mnt/backup/prod.tar.gz"]),
        long_value("rebuildcluster", "FILE", CompletionSource::File, "create the cluster again from its archive")
            .then("[OPTIONS]")
            .about(
                "Before it, install the packages on fresh nodes with the former names, and run there: passwd ricci. \
                 It installs the contents of the archive, starts the cluster, and restores each PostgreSQL database \
                 from its repository before it serves. It refuses nodes that belong to a cluster, and addresses that \
                 are in use. Repeat it to continue after a failure. With -f, the nodes get that cluster.conf instead \
                 of the archived one. With -i, servers that are not installed are only a warning.",
            )
            .keys(Keys::Only(&[&[ACCEPT]]))
            .examples(&["prod.tar.gz --dry-run", "prod.tar.gz"]),
        long("lsmanagers", "list each luci and ccs that is paired with the nodes"),
        long_value("revokemanager", "FINGERPRINT", NOTHING, "end the access of a lost luci or ccs")
            .about("Its connections close. A node that is off follows when it joins. It lists the secrets to replace.")
            .examples(&["3f9c2a71b0de"]),
        long_value(
            "destroycluster",
            "NAME",
            NOTHING,
            "stop the cluster, and delete its configuration and key on all nodes",
        )
        .about("NAME must be the name of the host's cluster. Data on disks is not touched.")
        .examples(&["prod"]),
    ],
};

pub(super) const NODES: Topic = Topic {
    name: "nodes",
    title: "Nodes, the voter and the witness",
    about: "",
    options: &[
        long("lsnodes", "list the nodes"),
        long_value("addnode", "NODE", NOTHING, "add a node")
            .then("[--nodeid NUMBER] [--votes NUMBER]")
            .about(
                "The default ID is the lowest unused number. ccs sets two_node and expected_votes for two nodes, \
                 and removes them with the third. Afterwards, use --sync, and --start on the new node.",
            )
            .examples(&["node3"]),
        long_value("nodeid", "NUMBER", NOTHING, "with --addnode: node ID")
            .examples(&["ccs --addnode node3 --nodeid 7"]),
        long_value("votes", "NUMBER", NOTHING, "with --addnode: number of votes")
            .examples(&["ccs --addnode node3 --votes 2"]),
        long_value("rmnode", "NODE", NODE, "remove a node")
            .about(
                "The services of the node move away, and the node stops and loses its cluster key and its \
                 cluster.conf. It also leaves its failover domains. A node that does not respond is only removed \
                 from the configuration, as with -f and --defer, and deletes these files when it reaches the \
                 cluster. A running cluster refuses to remove a node that waits to be fenced: fence it first, or run \
                 fence_ack_manual. It also refuses to remove the only instance of a database until you have \
                 accepted the loss.",
            )
            .examples(&["node2"]),
        long_value("addalt", "NODE", NODE, "add a second address to a node")
            .then("ALTNAME")
            .examples(&["node2 node2-b"]),
        long_value("rmalt", "NODE", NODE, "remove the second address of a node")
            .then("ALTNAME")
            .examples(&["node1 node1-b"]),
        long_value("setvoter", "HOST", NOTHING, "add a member that votes and runs no services")
            .then("[OPTIONS]")
            .about(
                "The machine needs the same packages as a node, but no fence device and no watchdog. All nodes must \
                 be online; services keep running. The voter replaces a witness. Remove it with --rmnode.",
            )
            .keys(Keys::Only(&[SETVOTER]))
            .examples(&["pi"]),
        long_value("setwitness", "HOST", NOTHING, "make a machine outside the cluster its quorum device")
            .then("[OPTIONS]")
            .about(
                "The machine needs the package cluster-witness. All nodes must be online; services keep running. \
                 The command waits until every node has the vote.",
            )
            .keys(Keys::Only(&[SETWITNESS]))
            .examples(&["host3"]),
        long("rmwitness", "remove the quorum device").about("Its certificates are deleted. All nodes must be online."),
    ],
};

pub(super) const FENCING: Topic = Topic {
    name: "fencing",
    title: "Fencing",
    about: "--setup sets up the usual kinds of fencing in one step. By hand, add a device, give each node a method, \
            and add the device to that method.",
    options: &[
        long_value("runfencetest", "NODES", NODE, "test the fence methods of nodes")
            .then("[powercycle]")
            .about(
                "It queries the fence devices from all other nodes. With powercycle, it also moves the services \
                 away from one node after the other, fences it, and checks that it has rebooted. A watchdog behind \
                 a device resets its node first. The command does not reboot the machine on which it runs.",
            )
            .examples(&["node2", "ccs -h node1 --runfencetest node1,node2 powercycle"]),
        long("lsfenceopts", "list fence agents, or the options of an agent")
            .then("[AGENT]")
            .about("They are those of the host, or else of this machine.")
            .examples(&["ccs -h node1 --lsfenceopts fence_ipmilan"]),
        long("lsfencedev", "list fence devices"),
        long("lsfenceinst", "list fence methods").then("[NODE]").about("Passwords are masked.").examples(&["node1"]),
        long_value("addfencedev", "DEVICE", NOTHING, "add a fence device")
            .then("OPTIONS")
            .about("--lsfenceopts AGENT lists its other options.")
            .keys(Keys::Open(ADDFENCEDEV))
            .examples(&["pdu2 agent=fence_apc ip=192.0.2.10 username=apc password=secret"]),
        long_value("setfencedev", "DEVICE", DEVICE, "change the password or other options of a fence device")
            .then("[OPTIONS]")
            .about(
                "Without options, ccs asks for the new password. DEVICE can be several names, separated by commas. \
                 Other options stay as they are, and an empty value removes one. The command also works while a \
                 node is down, and a fencing that waits uses the change at once.",
            )
            .keys(Keys::Open(&[]))
            .examples(&["pdu password=secret", "pdu login_timeout=10"]),
        long_value("rmfencedev", "DEVICE", DEVICE, "remove a fence device").examples(&["old-pdu"]),
        long_value("addmethod", "METHOD", NOTHING, "add a fence method to a node")
            .then("NODE")
            .examples(&["spare node1"]),
        long_value("rmmethod", "METHOD", NOTHING, "remove a fence method from a node")
            .then("NODE")
            .examples(&["power node1"]),
        long_value("addfenceinst", "DEVICE", DEVICE, "add a fence device to a method")
            .then("NODE METHOD [OPTIONS] [--nounfence]")
            .about(
                "The options are those of the agent that differ between nodes. For agents that block access instead \
                 of switching power, such as fence_scsi, ccs also adds an unfence device.",
            )
            .examples(&["pdu node2 power plug=2"]),
        long("nounfence", "with --addfenceinst: do not add an unfence device")
            .examples(&["ccs --addfenceinst san node1 power --nounfence"]),
        long_value("rmfenceinst", "DEVICE", DEVICE, "remove a fence device from a method")
            .then("NODE METHOD")
            .examples(&["pdu node1 power"]),
        long_value("addunfenceinst", "DEVICE", DEVICE, "add an unfence device to a node")
            .then("NODE [OPTIONS]")
            .examples(&["san node2 action=on"]),
        long_value("rmunfenceinst", "DEVICE", DEVICE, "remove an unfence device from a node")
            .then("NODE")
            .examples(&["san node1"]),
        long("addwatchdog", "make the watchdog the last fence method of every node")
            .then("[OPTIONS]")
            .about("Two nodes need a voter or a witness for this.")
            .keys(Keys::Open(ADDWATCHDOG))
            .examples(&["timeout=10"]),
        long("rmwatchdog", "remove the watchdog from the fence methods"),
        long_value("addsbd", "DISKS", NOTHING, "set up fencing through shared disks")
            .then("[OPTIONS]")
            .about(
                "Name one or three disks from --lsstorage, separated by commas. SBD becomes the last fence method \
                 of every node. Repeat the command after you add a node.",
            )
            .keys(Keys::Only(&[ADDSBD]))
            .examples(&["DISK timeout=20"]),
    ],
};

pub(super) const MIGRATION: Topic = Topic {
    name: "migration",
    title: "Come from Pacemaker, keepalived or Heartbeat",
    about: "An import prints what becomes of each line, and what you should decide. With -f, it also creates that \
            file, which must not exist. After an error nothing is created; with -i, incomplete services are \
            created but do not start. OLD=NEW renames a node, and the report shows a KEY=ANSWER for each open \
            question. With without-fencing=yes, the services without shared data fail over without fencing, and \
            gateway=ADDRESS adds their connectivity target.",
    options: &[
        long_value(
            "import-heartbeat",
            "DIR",
            CompletionSource::File,
            "create a configuration from the files of Heartbeat",
        )
        .then("[OPTIONS]")
        .about("It reads ha.cf, authkeys, and haresources or, with \"crm on\", cib.xml.")
        .examples(&["ccs -f new.conf --import-heartbeat /etc/ha.d"]),
        long_value(
            "import-pacemaker",
            "CIB",
            CompletionSource::File,
            "create a configuration from the CIB of Pacemaker",
        )
        .then("[OPTIONS]")
        .about(
            "CIB is the output of cibadmin --query. The path of corosync.conf can follow. A service with a part \
                 that is not translated does not start.",
        )
        .examples(&["ccs -f new.conf --import-pacemaker cib.xml corosync.conf"]),
        long_value("import-keepalived", "NODE=FILE", NOTHING, "create a configuration from the files of keepalived")
            .then("[OPTIONS]")
            .about(
                "Name the keepalived.conf of every node, or a copy of its /etc/keepalived if the file includes \
                 others.",
            )
            .examples(&["ccs -f new.conf --import-keepalived node1=one.conf node2=two.conf"]),
        long_value("take-over", "MANAGER", MANAGER, "take the running services over from another cluster manager")
            .then("[OPTIONS]")
            .about(
                "The services keep running. Pacemaker's configuration is imported from the host, or is the file of \
                 -f; --dry-run compares the placements of both managers. For keepalived, -f names the result of \
                 --import-keepalived. Services without fencing get the default gateway of the nodes as a connectivity \
                 target, unless you add gateway=none. Repeat the command to continue after a failure.",
            )
            .examples(&["pacemaker --dry-run", "keepalived -f new.conf"]),
        long("hand-back", "hand the running services back to Pacemaker")
            .about("It also undoes an incomplete take-over. The services keep running."),
    ],
};

const SETUP: &[Key] = &[
    key("nodes", "NODE,...", "The host names of the nodes.").required(),
    key("agent", "AGENT", "A fence agent that switches power."),
    key("ip", "ADDRESS,...", "The fence device, or one for each node in the order of nodes."),
    key("plug", "PLUG,...", "The outlet or guest of each node. Without it, the guests are listed."),
    key("username", "USER", "The login of the fence device."),
    key("password", "PASSWORD", "It is stored outside of cluster.conf.").by_default("ccs asks"),
    key("watchdog", "1|0", "Make the watchdog the last fence method. Two nodes need a voter or a witness.")
        .by_default("0"),
    key("softdog_in_vm", "1|0", "As for --addwatchdog.").by_default("0"),
    key("voter", "HOST", "A third machine that votes and runs no services."),
    key("witness", "HOST", "A machine outside the cluster with the package cluster-witness."),
    key("certificate", "FILE", "As for --setwitness."),
    key("fencing", "none", "Instead of agent and watchdog. Only services with require_fencing=0 fail over."),
];

const SETVOTER: &[Key] = &[key("altname", "ADDRESS", "Its address on the second link, if the nodes have one.")];

const SETWITNESS: &[Key] = &[key("certificate", "FILE", "From: cluster-witness certificate CLUSTER.")
    .by_default("ccs gets it with SSH, as root")];

const ADDFENCEDEV: &[Key] = &[key("agent", "AGENT", "The program that operates the device.").required()];

const ADDWATCHDOG: &[Key] = &[
    key("device", "PATH", "The watchdog.").by_default("one in hardware, else softdog"),
    key("timeout", "SECONDS", "From the last keepalive to the reset, 3 to 600.").by_default("5"),
    key("softdog_in_vm", "1|0", "Accept that the watchdog of a virtual machine pauses with it.").by_default("0"),
];

const ADDSBD: &[Key] = &[
    key("timeout", "SECONDS", "Of the watchdog. Fencing takes twice as long.").by_default("15"),
    key("erase", "DISK,...", "Erase these disks although they contain data."),
    key("softdog", "1|0", "Accept that the watchdog of a virtual machine pauses with it.").by_default("0"),
];
