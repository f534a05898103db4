//! The console with a cluster of fake nodes, for `cargo xtask demo` on a machine that cannot run the lab. Every page
//! says that the nodes are simulated.

use std::path::Path;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::http::{StatusCode, header};
use axum::middleware::map_response;
use axum::response::{IntoResponse, Response};
use backend::app::App;
use backend::ids::ClusterId;
use backend::repo::clusters::ClusterState;
use backend::repo::nodes::NewNode;
use backend::tls::{self, Purpose};
use model::conf::{agent_validation, load};
use model::ids::Time;
use model::rhel6_text::ServiceState;
use model::status::Reason;

use crate::fake::{Fake, FakeService, now};

const NODES: [&str; 3] = ["node1", "node2", "node3"];
const SERVICES: &str = include_str!("../../../tests/demo/src/services.xml");
const DATABASE: &str = r#"    <service name="reports">
      <database name="reports" type="postgresql" clients="10.77.0.0/24"/>
      <ip address="10.77.0.104/24"/>
      <clientcheck type="postgresql"/>
    </service>
"#;
const FENCE_AGENT: &str = r#"<resource-agent name="fence_ipmilan" shortdesc="Simulated IPMI"><parameters>
<parameter name="ip" required="1"><content type="string"/></parameter></parameters>
<actions><action name="off"/><action name="reboot"/><action name="status"/></actions></resource-agent>"#;
const RESOURCE_AGENT: &str = r#"<resource-agent name="simulated"><parameters/>
<actions><action name="start"/><action name="stop"/><action name="monitor"/></actions></resource-agent>"#;

const NOTICE: &str = "<p class=\"note\" lang=\"en\" data-test=\"simulated\"><strong>Simulated nodes.</strong> \
    No service really runs, and failures and figures are not real.</p>";
const PAGE_MAX_BYTES: usize = 16 * 1024 * 1024;

fn conf() -> String {
    let (mut nodes, mut devices) = (String::new(), String::new());
    for (id, name) in (1..).zip(NODES) {
        let fence = format!(r#"<fence><method name="power"><device name="bmc-{name}"/></method></fence>"#);
        nodes += &format!("    <clusternode name=\"{name}\" nodeid=\"{id}\">{fence}</clusternode>\n");
        devices += &format!("    <fencedevice name=\"bmc-{name}\" agent=\"fence_ipmilan\" ip=\"192.0.2.{id}\"/>\n");
    }
    format!(
        "<cluster name=\"simulated\" config_version=\"1\">\n  <clusternodes>\n{nodes}  </clusternodes>\n  \
         <fencedevices>\n{devices}  </fencedevices>\n  <rm>\n{SERVICES}{DATABASE}  </rm>\n</cluster>\n"
    )
}

/// Starts the fake nodes with the services of the demo, and adds their cluster `simulated` to luci.
pub(crate) async fn add_cluster(app: &App, state_dir: &Path) -> anyhow::Result<()> {
    let cluster = add_fake_cluster(app, state_dir, &Fake::new(), "simulated", &conf()).await?;
    Ok(app.watchers.start(cluster).await?)
}

/// Starts three paired nodes with this configuration, proven fencing and running services. luci does not watch their
/// cluster yet.
pub(crate) async fn add_fake_cluster(
    app: &App,
    state_dir: &Path,
    fake: &Fake,
    name: &str,
    text: &str,
) -> anyhow::Result<ClusterId> {
    let luci = tls::fingerprint(&tls::load_or_make(state_dir, "client", "localhost", Purpose::Client)?.certificate);
    let loaded = load(text);
    anyhow::ensure!(!loaded.has_errors(), "{:?}", loaded.findings);
    let cluster = app.repo.add_cluster(name, ClusterState::Managed).await?.expect("a new cluster");
    for name in NODES {
        let node = fake.node(name).await;
        let new = NewNode { name: name.into(), host: node.address.ip().to_string(), port: node.address.port() };
        let row = app.repo.add_node(Some(cluster), &new).await?.expect("a new node");
        app.repo.set_fingerprint(row, &node.fingerprint).await?;
        app.repo.set_paired(row, backend::clock::now_ms()).await?;
    }
    fake.change(|world| {
        for node in world.nodes.values_mut() {
            node.pinned.insert(luci.clone());
            (node.conf, node.key) = (Some(text.to_owned()), Some("a2V5".into()));
            (node.running, node.enabled, node.allows_updates) = (true, true, true);
        }
        world.proven.extend(NODES.map(|name| (name.to_owned(), Time(now().0 - 3_600_000))));
        world.fence_agents.insert("fence_ipmilan".into(), FENCE_AGENT.into());
        for question in agent_validation::questions(&loaded, None) {
            world.resource_agents.insert(question.runner(), RESOURCE_AGENT.into());
        }
        for (service, owner) in loaded.conf.iter().flat_map(|conf| &conf.services).zip(NODES.into_iter().cycle()) {
            let (state, owner, reason) = (ServiceState::Started, Some(owner.into()), Reason::Autostart);
            let running = FakeService { state, owner, last: None, frozen: false, reason, at: now() };
            world.services.insert(service.name.to_string(), running);
        }
    });
    Ok(cluster)
}

/// luci's router, with the notice on every page.
pub(crate) fn router(app: App) -> Router {
    luci::http::router(app).layer(map_response(add_notice))
}

async fn add_notice(response: Response) -> Response {
    if !response.headers().get(header::CONTENT_TYPE).is_some_and(|kind| kind.as_bytes().starts_with(b"text/html")) {
        return response;
    }
    let (mut parts, body) = response.into_parts();
    let Ok(bytes) = to_bytes(body, PAGE_MAX_BYTES).await else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let mut page = String::from_utf8_lossy(&bytes).into_owned();
    if let Some(end) = page.find("<main").and_then(|main| Some(main + page[main..].find('>')?)) {
        page.insert_str(end + 1, NOTICE);
    }
    parts.headers.remove(header::CONTENT_LENGTH);
    Response::from_parts(parts, Body::from(page))
}
