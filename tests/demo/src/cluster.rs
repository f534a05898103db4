//! The cluster of `cargo xtask demo` and of the pictures in the documents: two links, tested fencing with the
//! watchdog behind it, and five services of different kinds with client checks. The hosts share no disk: PostgreSQL is
//! replicated, and each other server has its own data on every host.

use std::time::Duration;

use anyhow::{Context as _, Result};
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, bmc_address, host_name};
use serde_json::Value;

use crate::console::Console;
use crate::polling::until;
use crate::suite::{RICCI_PASSWORD, Suite};

/// Name of the cluster.
pub const CLUSTER: &str = "demo";

const SERVICES: &str = include_str!("services.xml");
const PATIENCE: Duration = Duration::from_secs(180);

/// Lets the servers answer other hosts. nginx leaves port 80 to Apache.
const PREPARE_SERVERS: &str = r#"
set -eu
echo 'server { listen 8080; location / { return 200 "ok from $hostname\n"; } }' >/etc/nginx/sites-available/default
printf 'bind 0.0.0.0\nprotected-mode no\n' >>/etc/redis/redis.conf
"#;

/// Creates the cluster through luci, and returns when every service answers its clients. `progress` receives each step.
pub async fn create(suite: &Suite, console: &Console, progress: impl Fn(&str)) -> Result<()> {
    let (lab, hosts) = (&suite.lab, suite.lab.hosts());
    for host in 1..=hosts {
        lab.sh_ok(Endpoint::Host(host), PREPARE_SERVERS)?;
    }
    progress("creating the cluster through luci");
    let nodes: Vec<String> = (1..=hosts).map(host_name).collect();
    let second_link =
        nodes.iter().enumerate().map(|(row, node)| (format!("setup-address-{row}"), format!("{node}-r1")));
    console.create_cluster_with(CLUSTER, &nodes, RICCI_PASSWORD, second_link.collect()).await?;
    // A single node has no peer to fence it.
    if hosts > 1 {
        progress("setting up fencing, and testing each fence method with a reboot");
        set_up_fencing(console, hosts).await?;
        wait_until(suite, "all nodes to be members", |status| {
            all(&status["nodes"], |node| node["member"] == "member" && node["standby"] != true)
        })
        .await?;
    }
    progress("starting the services");
    // The fence devices stay as they are: a new password would void their tests.
    let services = format!("<rm>\n{SERVICES}");
    let conf = |text: &str| {
        let number = |version: u64| format!("config_version=\"{version}\"");
        text.replace(&number(version(text)), &number(version(text) + 1)).replace("<rm>", services.trim_end())
    };
    console.change_conf(CLUSTER, "four services with client checks", conf).await?;
    if hosts > 1 {
        progress("adding a replicated PostgreSQL");
        add_database(console, &nodes).await?;
    }
    wait_until(suite, "every service to answer its clients", |status| {
        all(&status["services"], |service| all(&service["checks"], |check| check["state"] == "passed"))
    })
    .await
}

async fn set_up_fencing(console: &Console, hosts: usize) -> Result<()> {
    let form = format!("/clusters/{CLUSTER}/set-up-fencing");
    let boards =
        Vec::from_iter((1..=hosts).map(|it| (format!("address-{}", host_name(it)), bmc_address(it).to_string())));
    let mut fields = vec![("agent", "fence_ipmilan"), ("a-username", BMC_USER), ("a-password", BMC_PASSWORD)];
    fields.extend([("a-cipher", "3"), ("power", "on")]);
    fields.extend(boards.iter().map(|(field, address)| (field.as_str(), address.as_str())));
    // Two nodes would need a witness for it.
    fields.extend((hosts > 2).then_some(("watchdog", "on")));
    console.see_task_through(&console.submit(&form, &form, &fields).await?.path).await
}

async fn add_database(console: &Console, nodes: &[String]) -> Result<()> {
    let form = format!("/clusters/{CLUSTER}/add-database");
    let mut fields = vec![("type", "postgresql"), ("a-name", "reports"), ("a-address", "10.77.0.104/24")];
    fields.extend(nodes.iter().map(|node| ("node", node.as_str())));
    let digest = console.submit(&form, &form, &fields).await?.hidden("accept").context("no review of the nodes")?;
    fields.push(("accept", digest.as_str()));
    console.see_task_through(&console.submit(&form, &form, &fields).await?.path).await
}

/// Whether a list is not empty and each item satisfies `wish`.
fn all(list: &Value, wish: impl Fn(&Value) -> bool) -> bool {
    list.as_array().is_some_and(|list| !list.is_empty() && list.iter().all(wish))
}

async fn wait_until(suite: &Suite, what: &str, wish: impl Fn(&Value) -> bool) -> Result<()> {
    let status = || suite.lab.sh_ok(Endpoint::Host(1), "clustat -o json").ok();
    let is_so = async || serde_json::from_str::<Value>(&status()?).ok().filter(|status| wish(status)).map(drop);
    until(what, PATIENCE, is_so).await.with_context(|| status().unwrap_or_default())
}

/// The version of a cluster.conf.
pub fn version(text: &str) -> u64 {
    let number = text.split_once("config_version=\"").and_then(|(_, rest)| rest.split_once('"'));
    number.and_then(|(number, _)| number.parse().ok()).unwrap_or(1)
}
