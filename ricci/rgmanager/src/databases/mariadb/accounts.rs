//! The accounts that the cluster keeps in each copy. They are not replicated: every driver maintains its own.
//!
//! Any standby that connects in semi-synchronous mode can confirm a commit. Each node therefore streams with one of two
//! accounts, and uses that mode only with the second. The primary unlocks the second account of its acknowledgers and
//! the first account of all other nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use engine::database::{Job, Role};
use model::ids::NodeId;
use sha1::{Digest as _, Sha1};

use super::files::Files;
use super::session::{NO_LIMITS, Row, identifier, literal};
use super::{ANSWER_WAIT, Mariadb, PollDeadline};
use crate::databases::DriverResult;
use crate::databases::server::Context;

/// The driver's account for the local socket. It gets a new password at every start.
pub(super) const ADMINISTRATOR: &str = "rgmanager";
/// Reads positions and data of other copies.
pub(super) const REPLICATOR: &str = "rgmanager_replication";
/// A dump needs `EXECUTE` for a view that calls a function.
const READ_PRIVILEGES: &str =
    "SELECT, SHOW VIEW, EXECUTE, TRIGGER, EVENT, RELOAD, LOCK TABLES, BINLOG MONITOR, SLAVE MONITOR";
/// Overrides the server's limit also for sessions that cannot set their own, such as the login of a stream. 0 would not.
const NO_TIME_LIMIT: &str = "MAX_STATEMENT_TIME 31536000";

const ACCOUNTS: &str = "SELECT User, Host, JSON_VALUE(Priv, '$.authentication_string') AS hash, \
    JSON_VALUE(Priv, '$.account_locked') IN ('1', 'true') AS locked, JSON_EXISTS(Priv, '$.rgmanager') AS marked, \
    JSON_VALUE(Priv, '$.rgmanager_secret') AS secret, JSON_VALUE(Priv, '$.rgmanager_hash') AS secret_hash FROM mysql.global_priv";

/// The first access to a MEMORY table after a start logs a `TRUNCATE`, also on a standby. It must be one line.
const OPEN_MEMORY_TABLES: &str = "BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END; \
    FOR t IN (SELECT REPLACE(table_schema, '`', '``') AS d, REPLACE(table_name, '`', '``') AS n \
        FROM information_schema.tables WHERE engine = 'MEMORY' \
        AND table_schema NOT IN ('information_schema', 'performance_schema', 'sys', 'mysql')) \
    DO EXECUTE IMMEDIATE CONCAT('DO (SELECT 1 FROM `', t.d, '`.`', t.n, '` LIMIT 1)'); END FOR; END;";

/// The password of the accounts for replication, and whether each is locked.
pub(super) type Admission = (String, BTreeMap<String, bool>);

/// The account with which a node streams.
pub(super) fn stream_user(node: NodeId, confirms: bool) -> String {
    format!("rgmanager_{node}{}", if confirms { "_sync" } else { "" })
}

fn hexadecimal(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02X}")).collect()
}

/// Derived from the secret, because `CHANGE MASTER` limits the length of a password.
pub(super) fn replication_password(ctx: &Context) -> DriverResult<String> {
    Ok(hexadecimal(&Sha1::digest(ctx.password("password")?)[..16]))
}

/// What `mysql_native_password` stores.
fn hash(password: &str) -> String {
    format!("*{}", hexadecimal(&Sha1::digest(Sha1::digest(password))))
}

/// The statements that the server runs before it accepts connections.
pub(super) fn init_file(password: &str) -> String {
    format!(
        "SET sql_log_bin = 0, {};\n\
        CREATE OR REPLACE USER {ADMINISTRATOR}@localhost IDENTIFIED BY PASSWORD '{}' PASSWORD EXPIRE NEVER;\n\
        GRANT ALL ON *.* TO {ADMINISTRATOR}@localhost WITH GRANT OPTION {NO_TIME_LIMIT};\n{OPEN_MEMORY_TABLES}\n",
        NO_LIMITS.join(", "),
        hash(password)
    )
}

/// A standby confirms nothing, so it admits all accounts.
fn locks(job: &Job) -> BTreeMap<String, bool> {
    let mut locks = BTreeMap::from([(REPLICATOR.to_owned(), false)]);
    for (id, node) in &job.copies {
        for confirms in [false, true] {
            let is_locked =
                matches!(&job.role, Role::Primary { acknowledgers, .. } if acknowledgers.contains(node) != confirms);
            locks.insert(stream_user(*id, confirms), is_locked);
        }
    }
    locks
}

/// An address or a network as the host of an account. IPv6 networks can be matched only by their text.
pub(super) fn host(client: &str) -> Option<String> {
    let (address, length) = client.split_once('/').map_or((client, None), |(address, length)| (address, Some(length)));
    let length = length.map(str::parse::<u32>).transpose().ok()?;
    match (address.parse::<IpAddr>().ok()?, length) {
        (_, Some(0)) => Some("%".to_owned()),
        (address, None) | (address @ IpAddr::V4(_), Some(32)) | (address @ IpAddr::V6(_), Some(128)) => {
            Some(address.to_string())
        }
        (IpAddr::V4(address), Some(length @ 1..32)) => {
            let mask = Ipv4Addr::from(u32::MAX << (32 - length));
            Some(format!("{}/{mask}", address & mask))
        }
        (IpAddr::V6(address), Some(length @ 1..128)) if length.is_multiple_of(16) => {
            let groups = address.segments().into_iter().take(length as usize / 16);
            let groups: Option<String> = groups.map(|group| (group != 0).then(|| format!("{group:x}:"))).collect();
            Some(groups? + "%")
        }
        _ => None,
    }
}

/// The networks without a gateway in the text of /proc/net/route.
pub(super) fn attached_networks(routes: &str) -> Vec<String> {
    let network = |route: &str| {
        let words: Vec<&str> = route.split_whitespace().collect();
        let number = |column: usize| u32::from_str_radix(words.get(column)?, 16).ok();
        let address = number(1)?;
        let gateway = number(2)?;
        let mask = number(7)?;
        (gateway == 0 && mask != 0).then(|| format!("{}/{}", Ipv4Addr::from(address.to_ne_bytes()), mask.count_ones()))
    };
    routes.lines().filter_map(network).collect()
}

/// The hosts of the account for clients. Client checks come from all nodes.
fn client_hosts(ctx: &Context) -> BTreeSet<String> {
    let mut clients = attached_networks(&std::fs::read_to_string("/proc/net/route").unwrap_or_default());
    clients.extend(ctx.job.database.clients.iter().cloned());
    let nodes = ctx.job.copies.values().filter_map(|node| ctx.address(node));
    clients.extend(nodes.filter(IpAddr::is_ipv6).map(|address| address.to_string()));
    clients.iter().filter_map(|client| host(client)).collect()
}

impl Mariadb {
    /// Returns when only the accounts that the job admits can stream.
    pub(super) async fn admit(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let wanted: Admission = (replication_password(ctx)?, locks(&ctx.job));
        if self.applied.admitted.as_ref() == Some(&wanted) {
            return Ok(());
        }
        self.applied.admitted = None;
        let hash = hash(&wanted.0);
        let locks = &wanted.1;
        let own = "RLIKE '^rgmanager_(replication|[0-9]+(_sync)?)$'";
        let present = self.ask(files, &format!("{ACCOUNTS} WHERE Host = '%' AND User {own}")).await?;
        for row in &present {
            let user = row.text("User");
            if !locks.contains_key(user) {
                self.ask(files, &format!("DROP USER IF EXISTS {user}")).await?;
            }
        }
        for (user, is_locked) in locks {
            let row = present.iter().find(|row| row.text("User") == user && row.text("hash") == hash);
            if row.is_none() {
                self.ask(files, &format!("CREATE USER IF NOT EXISTS {user} ACCOUNT LOCK")).await?;
            }
            // Earlier releases granted less.
            if row.is_none() || !self.applied.has_granted {
                let privileges = if user == REPLICATOR { READ_PRIVILEGES } else { "REPLICATION SLAVE" };
                self.ask(files, &format!("GRANT {privileges}, CONNECTION ADMIN ON *.* TO {user} WITH {NO_TIME_LIMIT}"))
                    .await?;
            }
            if row.is_none_or(|row| (row.text("locked") == "1") != *is_locked) {
                let lock = if *is_locked { "LOCK" } else { "UNLOCK" };
                let options = format!("REQUIRE SSL PASSWORD EXPIRE NEVER ACCOUNT {lock}");
                self.ask(files, &format!("ALTER USER {user} IDENTIFIED BY PASSWORD '{hash}' {options}")).await?;
            }
        }
        self.applied.has_granted = true;
        let sessions = format!("SELECT DISTINCT User FROM information_schema.processlist WHERE User {own}");
        let patience = PollDeadline::new(ANSWER_WAIT, "disconnect a standby");
        loop {
            let mut shut_out = self.ask(files, &sessions).await?;
            shut_out.retain(|row| locks.get(row.text("User")) != Some(&false));
            if shut_out.is_empty() {
                break;
            }
            for row in &shut_out {
                self.ask(files, &format!("KILL CONNECTION USER {}", literal(row.text("User")))).await?;
            }
            patience.pause().await?;
        }
        self.applied.admitted = Some(wanted);
        Ok(())
    }

    /// Data that an earlier database of the cluster has left has the password of that database.
    pub(super) async fn renew_password(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let Some(user) = ctx.job.database.attribute("user") else { return Ok(()) };
        let name = literal(user);
        let hash = hash(&ctx.password("user_password")?);
        for row in self.ask(files, &format!("{ACCOUNTS} WHERE User = {name}")).await? {
            if row.text("marked") == "1" {
                let host = literal(row.text("Host"));
                self.ask(files, &format!("ALTER USER {name}@{host} IDENTIFIED BY PASSWORD '{hash}'")).await?;
            }
        }
        Ok(())
    }

    /// Gives a new password of cluster.conf to the user's accounts: to ours, and to others with the former password.
    /// `SET PASSWORD` changes only the account of its session. Our accounts record the secret that they last got, so a
    /// password that the user has changed stays until cluster.conf has a new one.
    pub(super) async fn follow_password(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let Some(user) = ctx.job.database.attribute("user") else { return Ok(()) };
        let name = literal(user);
        let hash = hash(&ctx.password("user_password")?);
        let secret = model::conf::digest(ctx.job.database.attribute("user_password").unwrap_or_default()).0;
        let present = self.ask(files, &format!("{ACCOUNTS} WHERE User = {name}")).await?;
        if present.iter().all(|row| row.text("marked") != "1" || row.text("secret") == secret) {
            return Ok(());
        }
        let is_outdated = |row: &&Row| !row.text("secret").is_empty() && row.text("secret") != secret;
        let former: BTreeSet<&str> = present.iter().filter(is_outdated).map(|row| row.text("secret_hash")).collect();
        for row in &present {
            let follows = former.contains(row.text("hash")) || (row.text("marked") == "1" && !former.is_empty());
            if follows && row.text("hash") != hash {
                let host = literal(row.text("Host"));
                self.ask(files, &format!("ALTER USER {name}@{host} IDENTIFIED BY PASSWORD '{hash}'")).await?;
            }
        }
        let record = format!(
            "UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '$.rgmanager_secret', '{secret}', \
            '$.rgmanager_hash', '{hash}') WHERE User = {name} AND JSON_EXISTS(Priv, '$.rgmanager')"
        );
        self.ask(files, &record).await.map(drop)
    }

    /// Gives the user of the database one account for each network of its clients. A user that the data had before is
    /// left alone, because a new account could hide its own.
    pub(super) async fn admit_clients(&mut self, ctx: &Context, files: &Files) -> DriverResult<()> {
        let Some(user) = ctx.job.database.attribute("user") else { return Ok(()) };
        let name = literal(user);
        let hash = hash(&ctx.password("user_password")?);
        let present = self.ask(files, &format!("{ACCOUNTS} WHERE User = {name}")).await?;
        let marked: BTreeSet<String> =
            present.iter().filter(|row| row.text("marked") == "1").map(|row| row.text("Host").to_owned()).collect();
        if marked.is_empty() && present.iter().any(|row| row.text("hash") != hash) {
            return Ok(());
        }
        let database = identifier(user);
        if present.is_empty() {
            self.ask(files, &format!("CREATE DATABASE IF NOT EXISTS {database}")).await?;
        }
        // The user may have changed its password.
        let hash = present.iter().find(|row| row.text("marked") == "1").map_or(hash.as_str(), |row| row.text("hash"));
        // In GRANT, the name of the database is a pattern.
        let pattern = database.replace('_', "\\_").replace('%', "\\%");
        let wanted = client_hosts(ctx);
        for host in &wanted - &marked {
            let host = literal(&host);
            let hash = literal(hash);
            let mark = "UPDATE mysql.global_priv SET Priv = JSON_SET(Priv, '$.rgmanager', 1)";
            self.ask(files, &format!("CREATE USER IF NOT EXISTS {name}@{host} IDENTIFIED BY PASSWORD {hash}")).await?;
            self.ask(files, &format!("GRANT ALL ON {pattern}.* TO {name}@{host}")).await?;
            self.ask(files, &format!("{mark} WHERE User = {name} AND Host = {host}")).await?;
        }
        for host in &marked - &wanted {
            self.ask(files, &format!("DROP USER IF EXISTS {name}@{}", literal(&host))).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn networks_become_hosts_that_match_no_other_address() {
        for (client, expected) in [
            ("10.1.3.9/23", Some("10.1.2.0/255.255.254.0")),
            ("10.0.0.1/32", Some("10.0.0.1")),
            ("0.0.0.0/0", Some("%")),
            ("FD00::1", Some("fd00::1")),
            ("2001:db8:5::/48", Some("2001:db8:5:%")),
            ("2001:db8::/64", None),
            ("2001:db8:5::/44", None),
            ("10.0.0.0/33", None),
            ("%", None),
        ] {
            assert_eq!(host(client).as_deref(), expected, "{client}");
        }
    }

    #[test]
    fn hash_is_that_of_the_server() {
        assert_eq!(hash("y"), "*7446F64EFCFB1294A6DE20CAE7E49C2377A9AA25");
    }
}
