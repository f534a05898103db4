//! Pacemaker's own tools, as a take-over and a hand-back use them.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use imports::pacemaker::{PacemakerFiles, ping_resources};
use imports::take_over::{PacemakerForecast, PacemakerStatus, agent_attributes};
use machine::atomic_files;
use machine::systemd::systemctl;
use model::attributes::{AttributeChange, Attributes};
use model::conf::cluster::corosync;
use tokio::time::{Instant, sleep};

use crate::host::programs::{QUERY_WAIT, output, query, run, run_systemctl};
use crate::http::problem::ApiError;

/// Pacemaker elects its coordinator within about 20 s.
const START_LIMIT: Duration = Duration::from_secs(120);
const POLL: Duration = Duration::from_millis(500);

/// `file`: a saved CIB instead of the running cluster.
async fn status(file: Option<&str>) -> Result<PacemakerStatus, ApiError> {
    let cib = file.map(|file| format!("CIB_file={file}"));
    let arguments: Vec<&str> = cib.as_deref().into_iter().chain(["crm_mon", "--output-as=xml"]).collect();
    let unreadable = || ApiError::refused("cannot read the output of crm_mon; Pacemaker 2.0.3 or later is required");
    PacemakerStatus::parse(&output("env", &arguments).await?).ok_or_else(unreadable)
}

/// Asks `crm_simulate`, with copies of the CIB in a folder below `run_dir`.
pub(super) async fn forecast(run_dir: &Path) -> Result<PacemakerForecast, ApiError> {
    // The CIB contains passwords.
    let folder = run_dir.join(format!("simulation-{}", uuid::Uuid::new_v4()));
    atomic_files::create_folder(&folder, 0o700)?;
    let forecast = simulate(&folder).await;
    atomic_files::remove_all(&folder)?;
    forecast
}

async fn simulate(folder: &Path) -> Result<PacemakerForecast, ApiError> {
    let [before, after] = ["before.xml", "after.xml"].map(|name| folder.join(name).display().to_string());
    run("crm_simulate", &["--live-check", "--save-input", &before]).await?;
    let now = status(Some(&before)).await?;
    let copy = format!("CIB_file={before}");
    run("env", &[&copy, "crm_attribute", "--type", "crm_config", "--name", "maintenance-mode", "--update", "false"])
        .await?;
    let simulation = ["--xml-file", &before, "--simulate", "--save-output", &after];
    run("crm_simulate", &simulation).await?;
    let planned = status(Some(&after)).await?;
    let mut after_loss = BTreeMap::new();
    for node in now.nodes.keys() {
        run("crm_simulate", &[&simulation[..], &["--node-fail", node]].concat()).await?;
        after_loss.insert(node.clone(), status(Some(&after)).await?);
    }
    Ok(PacemakerForecast { now, planned, after_loss })
}

pub(super) async fn is_enabled() -> Result<bool, ApiError> {
    Ok(systemctl::run(&["is-enabled", "--quiet", "pacemaker"], QUERY_WAIT).await?.is_success())
}

pub(super) async fn set_maintenance(is_on: bool) -> Result<(), ApiError> {
    let value = if is_on { "true" } else { "false" };
    run("crm_attribute", &["--type", "crm_config", "--name", "maintenance-mode", "--update", value]).await?;
    come_to_rest().await
}

async fn come_to_rest() -> Result<(), ApiError> {
    run("crm_resource", &["--wait", "--timeout=120"]).await
}

pub(super) async fn stop(is_running: bool) -> Result<(), ApiError> {
    if is_running && !status(None).await?.is_in_maintenance {
        return Err(ApiError::refused("Pacemaker is not in maintenance mode, so it would stop its resources"));
    }
    run_systemctl(&["disable", "--now", "pacemaker"]).await
}

pub(super) async fn start(at_boot: bool) -> Result<(), ApiError> {
    if at_boot {
        run_systemctl(&["enable", "pacemaker"]).await?;
    }
    run_systemctl(&["start", "pacemaker"]).await?;
    start_pings().await
}

/// A reboot has ended the ping resources and their attributes, and Pacemaker starts nothing in maintenance mode. When
/// that ends, it would stop every resource with a rule on these attributes until they are set again.
async fn start_pings() -> Result<(), ApiError> {
    let deadline = Instant::now() + START_LIMIT;
    let cib_xml = loop {
        match output("cibadmin", &["--query", "--scope", "configuration"]).await {
            Err(_) if Instant::now() < deadline => sleep(POLL).await,
            result => break result?,
        }
    };
    for id in ping_resources(&PacemakerFiles { cib_xml, ..PacemakerFiles::default() }) {
        // If it fails, the comparison before the end of maintenance mode shows the consequences.
        query("crm_resource", &["--resource", &id, "--force-start", "--force"]).await?;
    }
    Ok(())
}

/// What the agents have set on this node and for the cluster.
pub(super) async fn attributes() -> Result<Vec<AttributeChange>, ApiError> {
    let mut parts = Vec::new();
    // The operation history and the resources are large, and not needed.
    let node = output("crm_node", &["--name"]).await?.trim().to_owned();
    for path in
        ["/cib/configuration/crm_config".to_owned(), format!("//node_state[@uname='{node}']/transient_attributes")]
    {
        let found = query("cibadmin", &["--query", "--xpath", &path]).await?;
        parts.push(if found.is_success() { found.stdout } else { String::new() });
    }
    let cib = format!(
        "<cib><configuration>{}</configuration><status><node_state uname=\"{node}\">{}</node_state></status></cib>",
        parts[0], parts[1]
    );
    Ok(agent_attributes(&cib, &node))
}

/// Gives Pacemaker the attributes of the agents. Ours begin with `#`.
async fn restore(Attributes { of_boots, kept }: &Attributes) -> Result<(), ApiError> {
    let mut scopes = vec![(vec!["--type", "crm_config"], &kept.cluster)];
    for (lifetime, nodes) in [("reboot", of_boots), ("forever", &kept.nodes)] {
        scopes.extend(nodes.iter().map(|(node, all)| (vec!["--lifetime", lifetime, "--node", node.as_str()], all)));
    }
    for (scope, values) in scopes {
        for (name, value) in values.iter().filter(|(name, _)| !name.starts_with('#')) {
            let change = [format!("--name={name}"), format!("--update={value}")];
            run("crm_attribute", &[&scope[..], &[&change[0], &change[1]]].concat()).await?;
        }
    }
    Ok(())
}

pub(super) async fn reprobe(attributes: &Attributes) -> Result<(), ApiError> {
    let deadline = Instant::now() + START_LIMIT;
    while !status(None).await.is_ok_and(|status| status.nodes.values().all(|is_ready| *is_ready)) {
        if Instant::now() > deadline {
            return Err(ApiError::refused("not all nodes have come online in Pacemaker; see: crm_mon -1"));
        }
        sleep(POLL).await;
    }
    if node::corosync::query::values(corosync::DIGEST_KEY, POLL * 10).await.is_ok_and(|it| !it.is_empty()) {
        // corosync has loaded a file of rgmanager since the take-over.
        run("corosync-cfgtool", &["-R"]).await?;
    }
    restore(attributes).await?;
    run("crm_resource", &["--refresh"]).await?;
    come_to_rest().await
}
