//! The commands for replicated databases and their backups.

use super::{ACCEPT, NOTHING, PROBE_PORT, SERVICE, Topic};
use crate::command_line::definition::{Key, Keys, key, long_value};

pub(super) const DATABASES: Topic = Topic {
    name: "databases",
    title: "Replicated databases",
    about: "Each node has an instance on its local disk. Install the server on every node first.",
    options: &[
        long_value("adddatabase", "NAME", NOTHING, "check the nodes, and add a replicated database")
            .then("OPTIONS")
            .about(
                "Install the server on every node first. The command creates replicas, prints the login, and waits \
                 until a client gets an answer. It needs address, or probe_port and clients. Redis and Valkey take \
                 no clients, and need mode=async because a failover can lose their last writes.",
            )
            .keys(Keys::Only(&[ADDDATABASE, &[ACCEPT]]))
            .examples(&["db type=postgresql address=192.0.2.81/24"]),
        long_value("setdatabase", "SERVICE", SERVICE, "change the options of a database")
            .then("OPTIONS")
            .keys(Keys::Only(&[SETDATABASE]))
            .examples(&["db mode=strict"]),
        long_value("setparameter", "SERVICE", SERVICE, "list or change the server settings of a database")
            .then("[OPTIONS]")
            .about(
                "They apply to all instances. An empty value removes a setting. If the instances must restart, the \
                 command waits for that. A value with which the server cannot run is taken back.",
            )
            .examples(&["db work_mem=64MB"]),
        long_value("setpassword", "SERVICE", SERVICE, "save the new password of the user of a database")
            .about("For PostgreSQL, change it in the server first. ccs asks for it, or reads it from its input.")
            .examples(&["db"]),
        long_value("lsaccess", "SERVICE", SERVICE, "list the access rules of a PostgreSQL database").examples(&["db"]),
        long_value("setaccess", "SERVICE", SERVICE, "replace the access rules of a PostgreSQL database")
            .then("RULES")
            .about("Each argument has one or more lines of pg_hba.conf. An empty argument removes all rules.")
            .examples(&["db 'host shop shop 192.0.2.0/24 scram-sha-256'"]),
        long_value("addpooler", "SERVICE", SERVICE, "pause a PgBouncer during switchovers of a database")
            .then("OPTIONS")
            .about("Its clients then wait for the new primary instead of getting errors. It needs host and user.")
            .keys(Keys::Only(&[POOLER_ADDRESS, POOLER_LOGIN]))
            .examples(&["db host=localhost user=cluster password=secret"]),
        long_value("lspoolers", "SERVICE", SERVICE, "list the PgBouncers of a database").examples(&["db"]),
        long_value("rmpooler", "SERVICE", SERVICE, "stop pausing a PgBouncer during switchovers")
            .then("OPTIONS")
            .keys(Keys::Only(&[POOLER_ADDRESS]))
            .examples(&["db host=localhost"]),
        long_value("restartdatabase", "SERVICE", SERVICE, "restart the instances of a database one by one")
            .about("The primary comes last.")
            .examples(&["db"]),
        long_value("addcopy", "SERVICE", SERVICE, "give a node a replica of a database")
            .then("NODE [OPTIONS]")
            .keys(Keys::Only(&[ADDCOPY]))
            .examples(&["db node3"]),
        long_value("rmcopy", "SERVICE", SERVICE, "remove the replica of a database on a node")
            .then("NODE")
            .about("Its data folder stays.")
            .examples(&["ccs -h node1 --rmcopy db node3"]),
        long_value("rmdatabase", "SERVICE", SERVICE, "remove a database from the cluster; its data stays")
            .about("Its service, its second address and its failover domain are removed, too.")
            .examples(&["db"]),
    ],
};

pub(super) const BACKUPS: Topic = Topic {
    name: "backups",
    title: "PostgreSQL backups",
    about: "Install pgbackrest on every node. A database can then be restored to any second.",
    options: &[
        long_value("setbackup", "SERVICE", SERVICE, "set up or change the backups of a database")
            .then("OPTIONS")
            .about(
                "Install pgbackrest on every node first. A folder must be writable for the user postgres. The first \
                 command needs repository, and makes the first backup. Later ones change only the options that they \
                 name. For ssh://, the host needs the same version of pgbackrest. The user postgres of each node \
                 must log in there with an SSH key, and USER from there as postgres on each node. Accept the host \
                 keys in both directions.",
            )
            .keys(Keys::Only(&[REPOSITORY]))
            .examples(&["db repository=/mnt/backup", "db keep=30d"]),
        long_value("lsbackups", "SERVICE", SERVICE, "list the backups of a database, and what can be restored")
            .then("[OPTIONS]")
            .about("It also works while the database is down. The options name another repository.")
            .keys(Keys::Only(&[REPOSITORY]))
            .examples(&["db"]),
        long_value("runbackup", "SERVICE", SERVICE, "make a full backup of a database now").examples(&["db"]),
        long_value("testrestore", "SERVICE", SERVICE, "restore a database into a scratch folder")
            .then("[OPTIONS]")
            .about(
                "It verifies the repository, reads every database, and records the result. With stay, it only \
                 restores, and prints the command that dumps a table: that gets one table back without losing later \
                 commits.",
            )
            .keys(Keys::Only(&[RESTORE, REPOSITORY]))
            .examples(&["db", "db time=10m stay=2h"]),
        long_value("restoredatabase", "SERVICE", SERVICE, "restore a database to a point in time")
            .then("OPTIONS")
            .about(
                "It replaces the data of all instances, so later commits are lost; the current data is renamed and \
                 kept. For one table, see --testrestore. On fresh nodes, also name the repository.",
            )
            .keys(Keys::Only(&[RESTORE, REPOSITORY, &[ACCEPT]]))
            .examples(&["db time='2026-11-21 09:14:59'"]),
        long_value("rmbackup", "SERVICE", SERVICE, "end the backups of a database; the repository stays")
            .examples(&["db"]),
    ],
};

const REPOSITORY: &[Key] = &[
    key("repository", "PLACE", "A /FOLDER that all nodes share, ssh://USER@HOST/FOLDER or s3://BUCKET/FOLDER."),
    key("schedule", "WHEN", "Also 'weekly sunday 02:00', hourly or 'every 6h'.").by_default("'daily 02:00'"),
    key("keep", "TIME", "How far back a restore must be possible.").by_default("as before; 14d for a new repository"),
    key("test", "weekly|off", "Whether a replica tests restores.").by_default("weekly for new backups"),
    key("encrypt", "yes|no", "Encrypt a new repository. No restore works without the passphrase.").by_default("no"),
    key("passphrase", "TEXT", "Keep it outside of the cluster.").by_default("ccs asks"),
    key("replace_archive_command", "yes|no", "Replace an existing archive_command.").by_default("no"),
    key("endpoint", "HOST", "For S3: the server."),
    key("region", "NAME", "For S3: the region."),
    key("key_id", "ID", "For S3: the access key."),
    key("secret", "KEY", "For S3: the secret key.").by_default("ccs asks"),
    key("ca_file", "PATH", "For S3: a private certificate authority, as a file on the nodes."),
];

const RESTORE: &[Key] = &[
    key("time", "TIME", "Such as '2026-11-21 03:00:15', an age such as 10m, or latest. Optional for a test."),
    key("node", "NODE", "The node that restores.").by_default("the primary; for a test, a replica"),
    key("clone", "yes|no", "Only read the repository of another cluster.").by_default("no"),
    key("stay", "TIME", "Only for a test: keep the data readable for this time, such as 2h."),
];

const ADDDATABASE: &[Key] = &[
    key("type", "postgresql|mariadb|redis|valkey", "The server.").required(),
    key("address", "ADDRESS/PREFIX", "An unused address for clients, which moves with the primary."),
    PROBE_PORT,
    key("clients", "NETWORK,...", "They may log in with a password.").by_default("the network of the address"),
    key("nodes", "NODE,...", "Each gets an instance.").by_default("all"),
    key("source", "NODE", "It supplies the data.").by_default("the only node that has any"),
    key("read_address", "ADDRESS/PREFIX", "A second floating IP, on a replica."),
    key("mode", "sync|strict|async", "Commits wait for a replica if there is one, always, or never.")
        .by_default("sync"),
    key("replace", "NODE,...", "Other data on these nodes may be renamed."),
];

const POOLER_ADDRESS: &[Key] = &[
    key("host", "HOST", "The machine on which PgBouncer runs. localhost stands for the PgBouncer of each node."),
    key("port", "PORT", "The port on which it listens. Default: 6432."),
];

const POOLER_LOGIN: &[Key] = &[
    key("user", "USER", "A user from PgBouncer's admin_users."),
    key("password", "PASSWORD", "The password of that user."),
];

const SETDATABASE: &[Key] = &[
    key("drain", "TIME", "How long open transactions may take to finish before a switchover. Default: 2s."),
    key("switchover_lag", "TIME", "How far behind the replica may be when a switchover begins. Default: 1s."),
    key("clients", "NETWORK,...", "They may log in with a password."),
    key("mode", "sync|strict|async", "Commits wait for a replica if there is one, always, or never."),
];

const ADDCOPY: &[Key] = &[key("replace", "NODE", "Other data on that node may be renamed.")];
