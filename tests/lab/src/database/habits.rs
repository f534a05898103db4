//! What administrators and their clients do to a running database. For tests and chaos.

use anyhow::Result;

use super::DatabaseCluster;
use crate::{BackgroundCommand, Endpoint, wait_for};

const SMALL_DISK: &str = "/srv/small";

impl DatabaseCluster {
    /// Waits until a query on a host has this result.
    pub fn wait_answer(&self, host: usize, statement: &str, expected: &str) -> Result<()> {
        let answers = || self.local(host, statement).ok().filter(|it| it == expected).map(drop);
        self.explained(wait_for(&format!("{expected} from `{statement}` on node{host}"), self.limit, answers))
    }

    /// Starts a shell command on a host. It ends with the result.
    pub fn begin(&self, host: usize, script: &str) -> Result<BackgroundCommand> {
        let lab = &self.cluster.lab;
        lab.spawn(Endpoint::Host(host), &["sh", "-c", script], &lab.folder().join("habits.out"))
    }

    /// Runs a script in which `$data` is the data folder, while the node is out of the cluster.
    pub fn while_stopped(&self, host: usize, script: &str) -> Result<()> {
        let folder = self.dialect.folder;
        self.sh(
            host,
            &format!("set -e; systemctl stop rgmanager; data=$(echo {folder}); {script}; systemctl start rgmanager"),
        )?;
        self.cluster.wait_members(host, &self.hosts(), self.limit)?;
        self.wait_copies(&[&[host][..], &self.cluster.others(host)].concat()).map(drop)
    }

    /// Moves the copy of a host to a disk of its own, which a power cut would empty.
    pub fn use_small_disk(&self, host: usize) -> Result<()> {
        let mount =
            format!("mount -t tmpfs -o size=$(($(du -sm $data | cut -f1) * 2 + 400))m,mode=755 small {SMALL_DISK}");
        self.while_stopped(
            host,
            &format!("mkdir -p {SMALL_DISK}; {mount}; mv $data {SMALL_DISK}/data; ln -s {SMALL_DISK}/data $data"),
        )
    }

    pub fn leave_small_disk(&self, host: usize) -> Result<()> {
        self.while_stopped(host, &format!("rm $data; mv {SMALL_DISK}/data $data; umount -l {SMALL_DISK}"))
    }

    /// Fills the small disk until this many megabytes are left. `None` frees it.
    pub fn fill_small_disk(&self, host: usize, left_mb: Option<u32>) -> Result<()> {
        let script = match left_mb {
            None => "rm -f filler".to_owned(),
            Some(0) => "cat /dev/zero >> filler 2> /dev/null || true".to_owned(),
            Some(left) => format!("fallocate -l $(($(df -m --output=avail . | tail -1) - {left}))M filler"),
        };
        self.sh(host, &format!("cd {SMALL_DISK} && {script}")).map(drop)
    }

    pub fn empty_folder(&self, host: usize) -> Result<()> {
        let folder = self.dialect.folder;
        // The server may create files meanwhile.
        let delete = format!("find {folder}/ -mindepth 1 -delete && test -z \"$(ls -A {folder})\"");
        self.sh(host, &format!("for attempt in 1 2 3 4 5; do {delete} && exit; done; exit 1")).map(drop)
    }

    /// PostgreSQL: opens a transaction with 100 subtransactions on the primary, and makes every copy start from there.
    pub fn begin_batch(&self, primary: usize) -> Result<BackgroundCommand> {
        self.local(primary, "create table if not exists batch (n int);")?;
        let block = "begin for i in 1..100 loop begin insert into batch values (i); exception when others then end; \
            end loop; perform pg_sleep(600); end";
        let batch = self.begin(primary, &format!("cd /; {} -c \"do '{block}'\"", self.dialect.local_client))?;
        self.wait_answer(primary, "select count(*) from pg_stat_activity where wait_event = 'PgSleep';", "1")?;
        let end = self.local(primary, "checkpoint; select pg_current_wal_flush_lsn();")?;
        for host in self.cluster.others(primary) {
            self.wait_answer(host, &format!("select pg_last_wal_replay_lsn() >= '{end}';"), "t")?;
            self.local(host, "checkpoint;")?;
        }
        Ok(batch)
    }

    /// PostgreSQL with `wal_level=logical`: a client of a logical slot that stops confirming. The loss of its slot is
    /// accepted.
    pub fn begin_logical_client(&self, primary: usize) -> Result<BackgroundCommand> {
        self.local(
            primary,
            "select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = 'reader';",
        )?;
        // From version 17 on, the cluster would disconnect the client of any other slot than a failover slot.
        let failover = if self.local(primary, "show server_version_num;")?.as_str() < "170000" {
            ""
        } else {
            ", failover => true"
        };
        self.local(
            primary,
            &format!("select pg_create_logical_replication_slot('reader', 'test_decoding'{failover});"),
        )?;
        let command = "setpriv --reuid postgres pg_recvlogical -d app -S reader --start --no-loop -f /dev/null";
        let client = self.begin(primary, &format!("cd /; exec {command}"))?;
        let streams = "select count(*) from pg_stat_replication where application_name = 'pg_recvlogical' and state = 'streaming';";
        self.wait_answer(primary, streams, "1")?;
        self.sh(primary, "pkill -STOP -n -x pg_recvlogical")?;
        self.wait(primary, "the slot", |status| status.primary_slots()?.first().map(drop))?;
        let accept = "! clustat --problems | grep -q lost-slots || \
            { clusvcadm --accept-risk failover/service:db/lost-slots --reason test; false; }";
        let is_accepted = || self.cluster.lab.sh_ok(Endpoint::Host(primary), accept).ok();
        self.explained(wait_for("the acceptance of the risk", self.limit, is_accepted))?;
        Ok(client)
    }
}
