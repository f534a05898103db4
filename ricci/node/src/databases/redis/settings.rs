//! Which lines of the distribution's configuration a replicated Redis needs in cluster.conf, and which it cannot have.

use std::collections::{BTreeMap, BTreeSet};

use super::Layout;

/// Only the cluster sets the names that start with one of these.
const RESERVED: &str = "aclfile append bind cluster- daemonize dbfilename dir include logfile master min-replicas-max \
    min-slaves pidfile port primary proc-title rename-command repl-backlog-ttl repl-diskless-load replica-announce \
    replica-read-only replica-serve replicaof requirepass shutdown- slave supervised tls- unixsocket user";

/// The lines of the packages' files that no administrator has written.
const SUPPLIED: &str = "acllog-max-len 128,activerehashing yes,always-show-logo no,always-show-logo yes,\
    aof-load-truncated yes,aof-rewrite-incremental-fsync yes,aof-timestamp-enabled no,aof-use-rdb-preamble yes,\
    appendfsync everysec,auto-aof-rewrite-min-size 64mb,auto-aof-rewrite-percentage 100,\
    client-output-buffer-limit normal 0 0 0,client-output-buffer-limit pubsub 32mb 8mb 60,\
    client-output-buffer-limit replica 256mb 64mb 60,databases 16,disable-thp yes,\
    dynamic-hz yes,hash-max-listpack-entries 512,hash-max-listpack-value 64,hash-max-ziplist-entries 512,\
    hash-max-ziplist-value 64,hll-sparse-max-bytes 3000,hz 10,jemalloc-bg-thread yes,latency-monitor-threshold 0,\
    lazyfree-lazy-eviction no,lazyfree-lazy-expire no,lazyfree-lazy-server-del no,lazyfree-lazy-user-del no,\
    lazyfree-lazy-user-flush no,list-compress-depth 0,list-max-listpack-size -2,list-max-ziplist-size -2,\
    loglevel notice,no-appendfsync-on-rewrite no,oom-score-adj no,oom-score-adj-values 0 200 800,protected-mode yes,\
    rdb-del-sync-files no,rdb-save-incremental-fsync yes,rdbchecksum yes,rdbcompression yes,\
    repl-disable-tcp-nodelay no,repl-diskless-sync no,repl-diskless-sync yes,repl-diskless-sync-delay 5,\
    repl-diskless-sync-max-replicas 0,replica-lazy-flush no,replica-priority 100,set-max-intset-entries 512,\
    set-max-listpack-entries 128,set-max-listpack-value 64,set-proc-title yes,slowlog-log-slower-than 10000,\
    slowlog-max-len 128,stop-writes-on-bgsave-error yes,stream-node-max-bytes 4096,stream-node-max-entries 100,\
    tcp-backlog 511,tcp-keepalive 300,timeout 0,zset-max-listpack-entries 128,zset-max-listpack-value 64,\
    zset-max-ziplist-entries 128,zset-max-ziplist-value 64";

/// The cluster sets a password and an append-only file, which make these pointless.
const SUPERSEDED: &str = "protected-mode no,appendfsync no";

/// Whether only the cluster may set this name, which is in lower case.
pub fn is_reserved(name: &str) -> bool {
    name != "appendfsync" && RESERVED.split(' ').any(|start| name.starts_with(start))
}

impl Layout {
    /// The name in lower case and the value of each line.
    fn lines(&self) -> impl Iterator<Item = (String, String)> {
        self.config.lines().filter(|line| !line.trim_start().starts_with('#')).filter_map(|line| {
            let mut words = line.split_whitespace();
            let name = words.next()?.to_ascii_lowercase();
            let value = Vec::from_iter(words).join(" ");
            let value = if value.contains(' ') { &value } else { value.trim_matches(['"', '\'']) };
            Some((name, value.to_owned()))
        })
    }

    /// The settings that an administrator has made, as cluster.conf needs them.
    pub fn own_settings(&self) -> BTreeMap<String, String> {
        let usual = Vec::from_iter([SUPPLIED, SUPERSEDED].into_iter().flat_map(|lines| lines.split(',')));
        let mut settings = BTreeMap::new();
        for (name, value) in self.lines().filter(|(name, _)| !is_reserved(name)) {
            let is_usual = value.is_empty() || usual.contains(&format!("{name} {value}").as_str());
            // The lines of these settings add up.
            let adds = matches!(name.as_str(), "save" | "client-output-buffer-limit") && !value.is_empty();
            match (settings.remove(&name).filter(|_| adds), is_usual) {
                (Some(earlier), _) => settings.insert(name, format!("{earlier} {value}")),
                (None, false) => settings.insert(name, value),
                (None, true) => None,
            };
        }
        settings
    }

    /// The names of the settings on which clients can depend, and that a replicated server cannot have.
    pub fn unsupported_settings(&self) -> Vec<String> {
        let modules = self.lines().filter(|(name, _)| name == "loadmodule").count();
        let is_unsupported = |(name, value): &(String, String)| match name.as_str() {
            "aclfile" | "rename-command" | "replicaof" | "slaveof" => true,
            // `CONFIG REWRITE` writes a line for the default user.
            "user" => !value.starts_with("default "),
            "unixsocket" => !value.is_empty(),
            "tls-port" => value != "0",
            "cluster-enabled" => value == "yes",
            "loadmodule" => modules > 1,
            _ => false,
        };
        BTreeSet::from_iter(self.lines().filter(is_unsupported).map(|(name, _)| name)).into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_lines_of_the_administrator_are_carried_over() {
        let config = "port 6380\nhz 10\n# hz 11\nMaxMemory \"2gb\"\ntimeout 5\ntimeout 0\nsave 60 1\nsave \"\"\n\
            save 900 1\nsave 300  10\nnotify-keyspace-events \"\"\nrequirepass secret\nappendfsync always\n\
            user default on\nrename-command FLUSHALL \"\"\ntls-port 0\n";
        let layout =
            Layout { name: "redis", data: "/".into(), unit: None, config_file: "/".into(), config: config.into() };
        let lines = Vec::from_iter(layout.own_settings().into_iter().map(|(name, value)| format!("{name}={value}")));
        assert_eq!(lines, ["appendfsync=always", "maxmemory=2gb", "save=900 1 300 10"]);
        assert_eq!(layout.unsupported_settings(), ["rename-command"]);
    }
}
