//! The directives of `ha.cf`: their value syntax, and why those without an equivalent are dropped.

/// The syntax of a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    Time,
    Word,
    Words,
}

/// One directive.
#[derive(Debug)]
pub(super) struct Directive {
    pub(super) name: &'static str,
    pub(super) form: Form,
    /// `None` if `cluster` and `decisions` handle the directive.
    pub(super) dropped: Option<&'static str>,
}

const fn time(name: &'static str) -> Directive {
    Directive { name, form: Form::Time, dropped: None }
}

const fn word(name: &'static str) -> Directive {
    Directive { name, form: Form::Word, dropped: None }
}

const fn words(name: &'static str) -> Directive {
    Directive { name, form: Form::Words, dropped: None }
}

const fn dropped(name: &'static str, reason: &'static str) -> Directive {
    Directive { name, form: Form::Words, dropped: Some(reason) }
}

const CORE: &str = "internal Heartbeat setting";
const CRM: &str = "applies only to Heartbeat clusters with the setting crm on";
const LOGS: &str = "logs go to the journal: journalctl -u rgmanager -u corosync";
const SCHEDULING: &str = "corosync sets its own priority";
const SIZES: &str = "cluster messages are small and need no compression";
const PORT: &str = "corosync uses UDP ports 5405 and up";

pub(super) const DIRECTIVES: &[Directive] = &[
    words("node"),
    time("keepalive"),
    time("deadtime"),
    time("warntime"),
    time("initdead"),
    time("deadping"),
    dropped("udpport", PORT),
    dropped("baud", "corosync has no serial links"),
    words("bcast"),
    words("udp"),
    words("ucast"),
    words("ucast6"),
    words("mcast"),
    words("mcast6"),
    words("serial"),
    words("tipc"),
    words("rds"),
    words("ping"),
    words("ping6"),
    words("ping_group"),
    dropped("hbaping", "Heartbeat never completed this feature"),
    dropped("hopfudge", "only for serial links"),
    word("auto_failback"),
    word("nice_failback"),
    words("respawn"),
    words("failfast"),
    dropped("apiauth", "users and roles are set in luci"),
    words("stonith"),
    words("stonith_host"),
    words("watchdog"),
    dropped("logfile", LOGS),
    dropped("debugfile", LOGS),
    word("logfacility"),
    dropped("use_logd", LOGS),
    dropped("conn_logd_time", LOGS),
    dropped("debug", LOGS),
    dropped("realtime", SCHEDULING),
    dropped("rtprio", SCHEDULING),
    dropped("compression", SIZES),
    dropped("compression_threshold", SIZES),
    dropped("traditional_compression", SIZES),
    word("crm"),
    word("pacemaker"),
    dropped("crm_daemon_dir", CRM),
    dropped("crmd_spawns_pengine", CRM),
    dropped("record_config_changes", CRM),
    dropped("record_pengine_inputs", CRM),
    dropped("enable_config_writes", CRM),
    word("autojoin"),
    word("cluster"),
    words("quorum_server"),
    dropped("hbgenmethod", CORE),
    dropped("uuidfrom", CORE),
    dropped("msgfmt", CORE),
    dropped("coredumps", CORE),
    dropped("coreroot", CORE),
    dropped("normalpoll", CORE),
    dropped("memreserve", CORE),
    dropped("max_rexmit_delay", CORE),
    dropped("log_badpack", CORE),
    dropped("syslogmsgfmt", CORE),
    dropped("use_apphbd", CORE),
    dropped("env", "set environment variables in the systemd unit or script of the service"),
];

/// Looks up a directive.
pub(super) fn find(name: &str) -> Option<&'static Directive> {
    DIRECTIVES.iter().find(|directive| directive.name == name)
}
