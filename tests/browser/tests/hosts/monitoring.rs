//! Debian's Prometheus scrapes luci and the nodes as documented in the manual, with the rules that come with luci.

use std::fs;
use std::path::Path;

use anyhow::{Context, Result, ensure};
use browser::person::{SOON, until};
use browser::stage::{FAILOVER, PASSWORD, Stage, USER, host_of, tell};
use demo::suite::LUCI_PORT;
use lab::{BackgroundCommand, BmcMode, Endpoint, host_name};
use serde_json::Value;

const CONFIGURATION: &str = "
global: {scrape_interval: 1s, evaluation_interval: 1s}
rule_files: [FOLDER/alerts.yml]
scrape_configs:
  - job_name: luci
    scheme: https
    authorization: {credentials_file: FOLDER/luci-token}
    tls_config: {ca_file: FOLDER/luci.crt}
    static_configs: [{targets: ['luci:LUCI_PORT']}]
  - job_name: ricci
    scheme: https
    tls_config: {cert_file: FOLDER/ricci.crt, key_file: FOLDER/ricci.key, insecure_skip_verify: true}
    static_configs: [{targets: ['node1:11111', 'node2:11111', 'node3:11111']}]
";
const CERTIFICATE: &str = "openssl req -x509 -newkey rsa:2048 -nodes -days 3650 -subj /CN=prometheus \
    -keyout FOLDER/ricci.key -out FOLDER/ricci.crt 2>&1";

/// Starts Prometheus in the client's namespace with its own token and certificate.
async fn start(stage: &Stage, folder: &Path) -> Result<BackgroundCommand> {
    let lab = &stage.suite.lab;
    let place = folder.to_str().context("a folder with a plain name")?;
    let here = |text: &str| text.replace("FOLDER", place).replace("LUCI_PORT", &LUCI_PORT.to_string());
    let rules = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../packaging/monitoring");
    for file in ["alerts.yml", "alerts.test.yml"] {
        fs::copy(rules.join(file), folder.join(file))?;
    }
    lab.sh_ok(Endpoint::Client, &here("promtool test rules FOLDER/alerts.test.yml 2>&1"))?;

    let console = stage.console()?;
    console.log_in(USER, PASSWORD).await?;
    fs::write(folder.join("luci-token"), console.create_token("prometheus", "viewer").await?)?;
    fs::copy(stage.suite.luci_state().join("server.crt"), folder.join("luci.crt"))?;

    lab.sh_ok(Endpoint::Client, &here(CERTIFICATE))?;
    let certificate = fs::read(folder.join("ricci.crt"))?;
    for host in 1..=lab.hosts() {
        lab.put(host, "/etc/cluster/monitoring.pem", &certificate, 0o644)?;
    }
    fs::write(folder.join("prometheus.yml"), here(CONFIGURATION))?;
    let words = [
        "/usr/bin/prometheus".to_owned(),
        here("--config.file=FOLDER/prometheus.yml"),
        here("--storage.tsdb.path=FOLDER/data"),
        "--web.listen-address=127.0.0.1:9090".to_owned(),
    ];
    lab.spawn(Endpoint::Client, &words, &folder.join("prometheus.log"))
}

/// The series that this query finds now.
fn found(stage: &Stage, query: &str) -> Option<Vec<Value>> {
    let call = format!("curl -sG http://127.0.0.1:9090/api/v1/query --data-urlencode 'query={query}'");
    let said = stage.suite.lab.sh_ok(Endpoint::Client, &call).ok()?;
    let answer: Value = serde_json::from_str(&said).ok()?;
    answer["data"]["result"].as_array().cloned()
}

/// Names of the firing alerts.
fn firing(stage: &Stage) -> Option<Vec<String>> {
    let alerts = found(stage, "ALERTS{alertstate=\"firing\", severity=~\"critical|warning\"}")?;
    Some(alerts.iter().filter_map(|alert| alert["metric"]["alertname"].as_str().map(str::to_owned)).collect())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_alert_fires_on_a_power_cut_and_ends_on_recovery() -> Result<()> {
    tell(Stage::with_service(|_| ()), async |stage| {
        let folder = tempfile::tempdir()?;
        let _prometheus = start(stage, folder.path()).await?;
        let log = || fs::read_to_string(folder.path().join("prometheus.log")).unwrap_or_default();
        let all = until("luci and three nodes to be read", SOON, async || {
            found(stage, "up == 1").filter(|read| read.len() == 4)
        });
        all.await.with_context(|| format!("up: {:?}\n{}", found(stage, "up"), log()))?;
        let own = found(stage, "{__name__=~\"ricci_.+\", job=\"ricci\"}").unwrap_or_default();
        ensure!(!own.is_empty(), "the nodes say nothing of their own");
        let failures = ["ClusterNodeFailed", "ClusterServiceDown"];
        let fires = |wanted: &str| firing(stage).map(|firing| firing.iter().any(|name| name == wanted));
        ensure!(
            failures.iter().all(|alert| fires(alert) == Some(false)),
            "fires while all is well: {:?}",
            firing(stage)
        );

        let owner = host_of(&stage.wait_matrix("web runs", |row| row.state == "started").await?.owner)?;
        // Otherwise the failover can end between two scrapes.
        stage.suite.lab.set_bmc(owner, BmcMode::Silent)?;
        stage.suite.lab.power_off(owner)?;
        until("an alert", FAILOVER, async || failures.iter().find(|alert| fires(alert) == Some(true))).await?;
        stage.suite.lab.set_bmc(owner, BmcMode::Works)?;
        let moved = |row: &browser::stage::ClustatService| row.state == "started" && row.owner != host_name(owner);
        stage.wait_matrix("web runs elsewhere", moved).await?;
        stage.wait_badge(owner, "Cluster member").await?;
        until("the alerts to end", SOON, async || {
            failures.iter().all(|alert| fires(alert) == Some(false)).then_some(())
        })
        .await
    })
    .await
}
