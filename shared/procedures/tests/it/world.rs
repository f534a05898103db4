//! Nodes that answer the calls of ricci, and a manager that moves services at once.

use std::collections::BTreeMap;
use std::sync::Arc;

use calls::Exchange;
use calls::claims::Leases;
use imports::take_over::{PacemakerForecast, TakeOverFacts, TakeOverStep};
use management::setup::databases::backups::{BackupWorkRequest, Catalog, RepositoryFacts, WorkKind, WorkState};
use management::setup::databases::{Contents, CopyFacts, InstalledServer};
use management::setup::folders::{self, DataState};
use management::setup::storage::{Disk, NodeStorage, Session};
use management::wire::api::{CheckConf, FenceTest, ProblemCode, Secret, WatchdogTest};
use management::wire::servers::{self, ServerFacts};
use model::conf::types::{Conf, Service};
use model::conf::{digest, load};
use model::ids::{NodeName, ServiceName, Time};
use model::placement::why::{Assumption, PredictedChange, Prediction};
use model::rhel6_text::{ResultCode, ServiceState};
use model::status::{
    BackupStatus, ClientCheckState, ClientCheckStatus, ClusterStatus, Command, CopyRole, CopyStatus, DatabaseStatus,
    Fact, FactKind, FactSeverity, FenceConfirmationKind, FenceOutcome, Protection, Reason, Refusal, RestorablePeriod,
    StoredBackup, Subject,
};
use procedures::Event;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::administrator::shop;
use crate::applications;
use crate::data::ServiceData;

const BOOT_MS: u64 = 8_000;
pub(crate) const PORTAL: &str = "192.0.2.9:3260";
pub(crate) const TARGET: &str = "iqn.2026-01.com.example:disk";

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Manager {
    #[default]
    None,
    Pacemaker,
    Rgmanager,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Keepalived {
    #[default]
    Absent,
    Running,
    Paused,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Node {
    pub(crate) manager: Manager,
    /// The node is down until then.
    pub(crate) back_at: Option<u64>,
    pub(crate) standby: bool,
    /// All services move there when its standby ends.
    pub(crate) is_preferred: bool,
    /// The manager would refuse a relocation to it.
    pub(crate) is_outdated: bool,
    pub(crate) has_conf: bool,
    pub(crate) files: crate::service_files::Files,
    pub(crate) keepalived: Keepalived,
    pub(crate) record: Option<String>,
    pub(crate) secrets: BTreeMap<String, String>,
    pub(crate) leases: Leases,
    boots: u32,
    fenced: Option<FenceOutcome>,
    update: Option<Value>,
    pub(crate) sessions: Vec<Session>,
}

/// The repository of the database, and what its restores have left on the nodes.
#[derive(Debug, Clone, Default)]
pub(crate) struct Backups {
    pub(crate) is_prepared: bool,
    pub(crate) last: Option<StoredBackup>,
    /// The last commit before a hole.
    pub(crate) hole_after: Option<Time>,
    /// What only the catalog of the repository shows.
    pub(crate) catalog: Catalog,
    /// The time of the last WAL file, unless that is the present.
    pub(crate) archived: Option<Time>,
    pub(crate) tests: usize,
    /// The node and the number of restored data that is released.
    pub(crate) released: Option<(NodeName, u64)>,
    /// Work of this kind fails.
    pub(crate) fails: Option<fn(WorkKind) -> bool>,
    /// The restored database waits for its former primary.
    pub(crate) awaits_loss: bool,
    /// The promotions after the first one.
    pub(crate) promotions: u64,
    /// No other node has the last commits.
    pub(crate) only_copy: Option<NodeName>,
}

#[derive(Debug, Clone)]
pub(crate) struct World {
    pub(crate) backups: Backups,
    pub(crate) data: ServiceData,
    /// The version before the present one.
    pub(crate) earlier: String,
    pub(crate) storage_steps: Vec<Value>,
    /// Completes the storage that a node reports.
    pub(crate) more_storage: fn(&World, &mut NodeStorage),
    /// Enables `shop` as soon as this holds.
    pub(crate) colleague: Option<fn(&World) -> bool>,
    /// Gives each service a client check, and says whether it passes on a node.
    pub(crate) serves: Option<fn(&World, &str) -> bool>,
    /// What a node reports of the connections that it keeps for a drill.
    pub(crate) connections: Value,
    /// Against the prediction, no node takes the services of a node in standby.
    pub(crate) loses_successor: bool,
    /// The services that wait for that reason.
    stranded: Vec<ServiceName>,
    last_owners: BTreeMap<ServiceName, NodeName>,
    disabled: Vec<ServiceName>,
    pub(crate) now: u64,
    pub(crate) nodes: BTreeMap<NodeName, Node>,
    pub(crate) text: String,
    pub(crate) conf: Conf,
    pub(crate) owners: BTreeMap<ServiceName, NodeName>,
    pub(crate) events: Vec<Event>,
    /// What has happened that must not happen twice, such as `reboot n1`.
    pub(crate) deeds: Vec<String>,
    pub(crate) most_down: usize,
    pub(crate) is_in_maintenance: bool,
    pub(crate) fencing_works: bool,
    /// Of the oldest member.
    pub(crate) revision: u64,
    status: Option<Arc<ClusterStatus>>,
}

/// The nodes `n1`, `n2` and so on, each with a fence method.
pub(crate) fn conf(nodes: usize, services: &str) -> String {
    let node = |id| {
        let fence = format!("<fence><method name='power'><device name='apc' port='{id}'/></method></fence>");
        format!("<clusternode name='n{id}' nodeid='{id}'>{fence}</clusternode>")
    };
    let nodes: String = (1..=nodes).map(node).collect();
    let device = "<fencedevice name='apc' agent='fence_apc' ipaddr='192.0.2.200' login='apc'/>";
    format!(
        "<cluster name='alpha' config_version='1'><clusternodes>{nodes}</clusternodes>\
         <fencedevices>{device}</fencedevices><rm>{services}</rm></cluster>"
    )
}

pub(crate) const WEB: &str = "<service name='web'><ip address='10.0.0.5'/></service>";

fn body<T: DeserializeOwned>(exchange: &Exchange) -> T {
    serde_json::from_slice(exchange.body.as_deref().expect("a body")).expect("the type of the call")
}

fn to_json(value: impl Serialize) -> Value {
    serde_json::to_value(value).expect("JSON")
}

impl World {
    /// A running cluster; its services are on `n1`.
    pub(crate) fn new(text: String) -> Self {
        let conf = load(&text).accept().expect("a valid configuration");
        let node = || Node { manager: Manager::Rgmanager, has_conf: true, ..Node::default() };
        let mut world = Self {
            backups: Backups::default(),
            data: ServiceData::default(),
            earlier: String::new(),
            storage_steps: Vec::new(),
            more_storage: |_, _| {},
            colleague: None,
            serves: None,
            connections: json!({}),
            loses_successor: false,
            stranded: Vec::new(),
            last_owners: BTreeMap::new(),
            disabled: Vec::new(),
            now: 1_800_000_000_000,
            nodes: conf.nodes.iter().map(|it| (it.name.clone(), node())).collect(),
            text: String::new(),
            conf,
            owners: BTreeMap::new(),
            events: Vec::new(),
            deeds: Vec::new(),
            most_down: 0,
            is_in_maintenance: false,
            fencing_works: true,
            revision: 0,
            status: None,
        };
        world.install(text);
        world
    }

    pub(crate) fn node(&mut self, name: &str) -> &mut Node {
        self.nodes.get_mut(&NodeName::from(name)).expect("a node")
    }

    pub(crate) fn install(&mut self, text: String) {
        let before = self.restored();
        self.earlier.clone_from(&self.text);
        let conf = load(&text).accept().or_else(|_| load(&text).accept_after(&self.text).map(|(conf, _)| conf));
        (self.conf, self.text) = (conf.expect("no new errors"), text);
        self.nodes.iter_mut().for_each(|(name, node)| node.standby &= self.conf.node(name).is_some());
        self.owners.retain(|service, _| self.conf.service(service).is_some());
        if self.restored() != before && self.conf.services.iter().any(|service| service.database.is_some()) {
            let is_released = self.backups.released.as_ref().is_some_and(|(_, number)| *number == self.restored());
            assert!(is_released && !self.disabled.is_empty(), "data is replaced while it is in use, or by nothing");
            self.backups.awaits_loss = true;
        }
        for service in self.conf.services.iter().filter(|it| it.autostart && !self.disabled.contains(&it.name)) {
            self.owners.entry(service.name.clone()).or_insert_with(|| "n1".into());
        }
        self.changed();
    }

    pub(crate) fn restored(&self) -> u64 {
        self.conf.services.iter().filter_map(|service| Some(service.database.as_ref()?.restored())).sum()
    }

    pub(crate) fn is_online(&self, name: &NodeName) -> bool {
        self.nodes.get(name).is_some_and(|node| node.manager == Manager::Rgmanager && node.back_at.is_none())
    }

    pub(crate) fn changed(&mut self) {
        let has = |manager| self.nodes.values().any(|node| node.manager == manager);
        assert!(!(has(Manager::Pacemaker) && has(Manager::Rgmanager)), "two managers run at once");
        if self.colleague.is_some_and(|is_due| is_due(self)) {
            self.colleague = None;
            self.carry_out(Command::Enable { service: shop(), on: None, by_domain: true });
        }
        self.last_owners.extend(self.owners.clone());
        self.data.serve(self.owners.get(&shop()), self.has_storage());
        let down = self.conf.nodes.iter().filter(|node| !self.is_online(&node.name)).count();
        (self.most_down, self.revision, self.status) = (self.most_down.max(down), self.revision + 1, None);
    }

    pub(crate) fn advance(&mut self, now: u64) {
        self.now = now;
        while let Some(node) = self.nodes.values_mut().find(|node| node.back_at.is_some_and(|at| at <= now)) {
            node.back_at = None;
            self.changed();
        }
    }

    pub(crate) fn status(&mut self) -> Option<Arc<ClusterStatus>> {
        let online = self.conf.nodes.iter().filter(|node| self.is_online(&node.name)).count();
        if self.status.is_none() && online > 0 {
            let nodes = self.conf.nodes.iter().map(|node| {
                let (own, online) = (&self.nodes[&node.name], self.is_online(&node.name));
                json!({
                    "id": node.id, "name": node.name, "configured": true, "local": false, "online": online,
                    "member": if online { "member" } else { "absent" }, "boot_id": format!("boot-{}", own.boots),
                    "last_fenced": own.fenced, "standby": own.standby,
                })
            });
            let services = self.conf.services.iter().map(|service| {
                let owner = self.owners.get(&service.name);
                let waits_for = self.stranded.contains(&service.name).then_some(Reason::NoNodeAllowed);
                let waits = waits_for.is_some() || (self.can_accept_loss() && service.database.is_some());
                let idle = if waits { "stopped" } else { "disabled" };
                json!({
                    "name": service.name, "state": if owner.is_some() { "started" } else { idle }, "owner": owner,
                    "frozen": false, "partial": false, "restarts": 0, "reason": Reason::New, "resources": applications::resources(self, service),
                    "last_owner": self.last_owners.get(&service.name), "waits_for": waits_for,
                    "database": self.database(service), "checks": Vec::from_iter(self.check(owner)),
                })
            });
            let status = json!({
                "cluster": "alpha", "at": self.now, "local": 1, "phase": "member", "locked": false,
                "conf": { "version": self.conf.version, "digest": digest(&self.text) },
                "quorum": { "quorate": 2 * online > self.conf.nodes.len() }, "waits_for_fencing_of": [],
                "protocol": if self.data.is_old { model::feature::OLDEST_PROTOCOL } else { model::feature::PROTOCOL },
                "nodes": Vec::from_iter(nodes), "services": Vec::from_iter(services),
            });
            self.status = Some(Arc::new(serde_json::from_value(status).expect("a status")));
        }
        self.status.clone()
    }

    fn check(&self, owner: Option<&NodeName>) -> Option<ClientCheckStatus> {
        let (state, cause) = match self.serves?(self, owner?.as_str()) {
            true => (ClientCheckState::Passed, None),
            false => (ClientCheckState::ErrorAnswer, Some("status 500".into())),
        };
        Some(ClientCheckStatus { name: "http".into(), state, cause, ..ClientCheckStatus::default() })
    }

    fn can_accept_loss(&self) -> bool {
        self.backups.awaits_loss && self.disabled.is_empty()
    }

    fn database(&self, service: &Service) -> Option<DatabaseStatus> {
        let restart = service.database.as_ref()?.restart();
        let primary = self.owners.get(&service.name).cloned();
        let backup = Some(Box::new(BackupStatus { last: self.backups.last.clone(), ..BackupStatus::default() }));
        let copy = |node: &NodeName| {
            let role = if primary.as_ref() == Some(node) { CopyRole::Primary } else { CopyRole::Streaming };
            let figures = model::status::CopyFigures { restart, backup: backup.clone(), ..Default::default() };
            CopyStatus { node: node.clone(), role, figures, ..CopyStatus::default() }
        };
        let copies = self.conf.copy_nodes(service).map(|node| copy(&node.name)).collect();
        Some(DatabaseStatus {
            primary,
            protection: Protection::TwoNodes,
            copies,
            term: 1 + self.backups.promotions,
            can_accept_loss: self.can_accept_loss(),
            irreplaceable: Vec::from_iter(self.backups.only_copy.clone()),
            ..DatabaseStatus::default()
        })
    }

    fn event(&mut self, kind: &str, subject: &str, node: Option<NodeName>) {
        self.events.push(Event { at: self.now.cast_signed(), kind: kind.into(), subject: subject.into(), node });
    }

    fn successor(&self, lost: &NodeName) -> Option<NodeName> {
        let fits = |(name, node): &(&NodeName, &Node)| *name != lost && self.is_online(name) && !node.standby;
        self.nodes.iter().find(fits).map(|(name, _)| name.clone())
    }

    fn vacate(&mut self, node: &NodeName) {
        let Some(to) = self.successor(node) else { return };
        for (service, _) in self.owners.clone().into_iter().filter(|(_, owner)| owner == node) {
            self.event("service-started", service.as_str(), Some(to.clone()));
            self.owners.insert(service, to.clone());
        }
    }

    fn restart(&mut self, name: &NodeName, how: &str) {
        self.deeds.push(format!("{how} {name}"));
        self.vacate(name);
        let back_at = Some(self.now + BOOT_MS);
        let node = self.node(name.as_str());
        (node.back_at, node.boots, node.leases) = (back_at, node.boots + 1, Leases::default());
    }

    pub(crate) fn carry_out(&mut self, command: Command) {
        match command {
            Command::Standby { node } => {
                self.node(node.as_str()).standby = true;
                let stranded = self.owners.extract_if(.., |_, owner| self.loses_successor && *owner == node);
                self.stranded.extend(stranded.map(|(service, _)| service));
                self.vacate(&node);
            }
            Command::Unstandby { node } => {
                self.node(node.as_str()).standby = false;
                self.owners.extend(self.stranded.drain(..).map(|service| (service, node.clone())));
                if self.nodes[&node].is_preferred {
                    self.owners.values_mut().for_each(|owner| owner.clone_from(&node));
                }
            }
            Command::Fence { node } => {
                let (at, how) =
                    (Time(self.now), FenceConfirmationKind::Agent { by: "n3".into(), method: "power".into() });
                let outcome = FenceOutcome { at, how, witnessed_gone: true, witnessed_reboot: None };
                self.node(node.as_str()).fenced = Some(outcome);
                self.event("fenced", node.as_str(), None);
                self.restart(&node, "fence");
            }
            Command::Disable { service } => {
                self.owners.remove(&service);
                self.disabled.push(service);
            }
            Command::Enable { service, .. } if self.conf.service(&service).is_none() => {}
            Command::Enable { .. } if self.backups.awaits_loss => self.disabled.clear(),
            Command::AcceptLoss { service } => {
                assert!(std::mem::take(&mut self.backups.awaits_loss), "a loss is accepted without a restore");
                self.owners.extend(self.backups.released.clone().map(|(node, _)| (service, node)));
            }
            Command::Enable { service, on: to, .. } | Command::Relocate { service, to } => {
                self.disabled.clear();
                self.owners.insert(service, to.unwrap_or_else(|| "n1".into()));
            }
            other => panic!("no procedure sends {other:?}"),
        }
        self.changed();
    }

    fn predict(&self, assumption: Assumption) -> Prediction {
        let fact = |subject, kind| Fact {
            at: Time(self.now),
            subject,
            severity: FactSeverity::Info,
            kind,
            text: "".into(),
            reason: None,
            detail: None,
        };
        let (mut steps, mut changes) = (Vec::new(), Vec::new());
        match assumption {
            Assumption::NodeLost { node } | Assumption::Request { command: Command::Standby { node } } => {
                let left = self.conf.nodes.iter().filter(|other| other.name != node && self.is_online(&other.name));
                if 2 * left.count() <= self.conf.nodes.len() {
                    steps.push(fact(Subject::Node(node.clone()), FactKind::QuorumLost));
                }
                changes.extend(self.owners.iter().filter(|(_, owner)| **owner == node).map(|(service, _)| {
                    PredictedChange {
                        service: service.clone(),
                        from: (ServiceState::Started, Some(node.clone())),
                        to: (ServiceState::Started, self.successor(&node)),
                        reason: Reason::New,
                    }
                }));
            }
            Assumption::Request { command: Command::Relocate { to: Some(to), .. } } if self.nodes[&to].is_outdated => {
                let refused = Some(Refusal { code: ResultCode::Failure, text: "the copy is outdated".into() });
                return Prediction { refused, steps, changes };
            }
            Assumption::ServiceFails { service } => {
                steps.push(fact(Subject::Service(service), FactKind::ServiceStarted))
            }
            _ => {}
        }
        Prediction { refused: None, steps, changes }
    }

    /// The response of a node that is up.
    pub(crate) fn answer(&mut self, name: &NodeName, exchange: &Exchange) -> Result<Value, ProblemCode> {
        let (spec, now) = (exchange.spec, self.now);
        let is = |other: calls::Spec| (spec.verb, spec.path) == (other.verb, other.path);
        let secret = exchange.address.rsplit('/').next().unwrap_or_default().to_owned();
        let runs = self.is_online(name);
        let node = self.nodes.get_mut(name).expect("a node");
        if !runs && (is(calls::STATUS.spec) || is(calls::PREDICT.spec)) {
            return Err(ProblemCode::ClusterNotRunning);
        }
        Ok(match () {
            () if is(calls::CLAIM.spec) => to_json(node.leases.handle(&body(exchange), now)),
            () if is(calls::NODE.spec) => {
                let daemon = json!({ "installed": true, "running": runs, "enabled_at_boot": runs });
                json!({
                    "hostname": name, "boot_id": format!("boot-{}", node.boots), "ricci_version": "", "uptime_s": 1,
                    "corosync": daemon, "rgmanager": daemon, "has_corosync_key": true,
                })
            }
            () if is(calls::CONF.spec) && node.has_conf => {
                json!({ "version": self.conf.version, "digest": digest(&self.text), "text": self.text })
            }
            () if is(calls::STATUS.spec) => to_json(self.status().as_deref()),
            () if is(calls::PREDICT.spec) => to_json(self.predict(body(exchange))),
            () if is(calls::PACKAGES.spec) => json!({ "allowed": true, "manager": "apt", "update": node.update }),
            () if is(calls::SECRET.spec) => json!({ "value": node.secrets.get(&secret).ok_or(ProblemCode::NotFound)? }),
            () if is(calls::PUT_SECRET.spec) => to_json(node.secrets.insert(secret, body::<Secret>(exchange).value)),
            () if is(calls::COROSYNC_KEY.spec) || is(calls::MAKE_COROSYNC_KEY.spec) => json!({ "key_base64": "a2V5" }),
            () if is(calls::PUT_COROSYNC_KEY.spec) || is(calls::PUT_WITNESS_CERTIFICATE.spec) => Value::Null,
            () if is(calls::DELETE_WITNESS_CERTIFICATE.spec) => Value::Null,
            () if is(calls::COROSYNC_TIMES.spec) => json!({ "token_ms": self.conf.totem.token_ms }),
            () if is(calls::WITNESS_VOTE.spec) => json!({ "votes": true, "needs_restart": false, "log": "" }),
            () if is(calls::TEST_WATCHDOG.spec) => {
                self.restart(&body::<WatchdogTest>(exchange).node, "watchdog");
                self.changed();
                json!({"succeeded": true, "code": 0, "output": "", "duration_ms": 1})
            }
            () if is(calls::TEST_FENCE.spec) => {
                let is_wrong =
                    body::<FenceTest>(exchange).arguments.iter().any(|(_, value)| value.starts_with("no-such"));
                let succeeded = self.fencing_works && !is_wrong;
                json!({ "succeeded": succeeded, "code": i32::from(!succeeded), "output": "1\n2\n3", "duration_ms": 1 })
            }
            () if is(calls::STORAGE.spec) => {
                let mut storage = NodeStorage { drbd: Vec::from_iter(self.data.drbd(name)), ..storage(name, node) };
                (self.more_storage)(self, &mut storage);
                to_json(storage)
            }
            () if is(calls::INSPECT_STORAGE.spec) => {
                let mountpoint = if self.data.facts(name).bytes > 0 { "has-files" } else { "empty" };
                json!({ "sector_bytes": 512, "clock_ms": now, "mountpoint": mountpoint, "copies_files": !self.data.is_old })
            }
            () if is(calls::INSPECT_FOLDER.spec) => to_json(self.data.facts(name)),
            () if is(calls::FOLDER_DATA.spec) => to_json(self.data.report(name)),
            () if is(calls::READ_PROJECT.spec) => to_json(applications::project(name)),
            () if is(calls::INSPECT_APPLICATION.spec) => json!({ "is_attached": true, "store": {} }),
            () if is(calls::INSPECT_SERVER.spec) => {
                let asked: servers::InspectServer = body(exchange);
                to_json(ServerFacts { settings: asked.server.and(server().settings), ..server() })
            }
            () if is(calls::KEEP_CONNECTIONS.spec) || is(calls::KEPT_CONNECTIONS.spec) => self.connections.clone(),
            () if is(calls::PROPOSE_FILES.spec) => json!({ "paths": ["/etc/web"], "except": [] }),
            () if is(calls::COMPARE_FILES.spec) => crate::service_files::compare(self, name, &body(exchange)),
            () if is(calls::FILES_STEP.spec) => crate::service_files::step(self, name, body(exchange))?,
            () if is(calls::INSPECT_COPY.spec) => {
                to_json(copy(if name.as_str() == "n3" { Contents::Data } else { Contents::Fresh }))
            }
            () if is(calls::INSPECT_REPOSITORY.spec) => to_json(self.repository()),
            () if is(calls::BACKUP_WORK.spec) => to_json(self.work(name, &body(exchange))),
            () if is(calls::TAKE_OVER_RECORD.spec) => json!({ "text": node.record }),
            () if is(calls::PACEMAKER_FILES.spec) => json!({ "cib_xml": "", "corosync_conf": "" }),
            () if is(calls::ADOPTION_FORECAST.spec) => to_json(model::adoption::AdoptionForecast::default()),
            () if is(calls::PACEMAKER_FORECAST.spec) => {
                let mut forecast = PacemakerForecast::default();
                forecast.now.is_in_maintenance = self.is_in_maintenance;
                to_json(forecast)
            }
            () if is(calls::INSPECT_TAKE_OVER.spec) => {
                let mut facts =
                    TakeOverFacts { runs_pacemaker: node.manager == Manager::Pacemaker, ..Default::default() };
                if name.as_str() == "n2" && self.conf.services.iter().all(|service| !service.autostart) {
                    let conf = load(&body::<CheckConf>(exchange).text).conf.expect("a configuration");
                    facts.running = conf.services.iter().flat_map(|it| &it.tree).map(|it| it.name.clone()).collect();
                }
                to_json(facts)
            }
            () => return self.act(name, exchange, &is).inspect(|_| self.changed()),
        })
    }

    /// Whether `shop` has its folder, or a volume.
    pub(crate) fn has_storage(&self) -> bool {
        folders::find(&self.conf, "shop").is_some() || self.text.contains("vg_name=\"g\"")
    }

    fn repository(&self) -> RepositoryFacts {
        let (system, version, now) = ("77".to_owned(), "15".to_owned(), Time(self.now));
        let backups = Vec::from_iter(self.backups.last.clone());
        let periods = |until| backups.iter().map(|backup| RestorablePeriod { from: backup.finished, until }).collect();
        let archived = self.backups.archived.unwrap_or(now);
        let catalog = Catalog {
            system: system.clone(),
            version: version.clone(),
            periods: periods(self.backups.hole_after.unwrap_or(archived)),
            archived_periods: periods(archived),
            backups,
            ..self.backups.catalog.clone()
        };
        let (program, catalog) = (Some("2.45".into()), self.backups.is_prepared.then_some(catalog));
        RepositoryFacts {
            program,
            catalog,
            version,
            system: Some(system),
            free_bytes: 90 << 30,
            now,
            ..Default::default()
        }
    }

    fn work(&mut self, name: &NodeName, work: &BackupWorkRequest) -> WorkState {
        if self.backups.fails.is_some_and(|fails| fails(work.kind)) {
            return WorkState::Failed { text: "the disk is full".into() };
        }
        let (now, backups) = (Time(self.now), &mut self.backups);
        match work.kind {
            WorkKind::Prepare => backups.is_prepared = true,
            WorkKind::BackUp => backups.last = Some(StoredBackup { started: now, finished: now, ..Default::default() }),
            WorkKind::Test { .. } => backups.tests += 1,
            WorkKind::Release { .. } => {
                assert!(!self.disabled.is_empty(), "restored data is released while the database runs");
                backups.released = Some((name.clone(), work.number));
            }
            WorkKind::Discard => backups.released = None,
            WorkKind::Flush | WorkKind::Survey | WorkKind::Restore { .. } => {}
        }
        self.changed();
        WorkState::Done { text: "done".into(), at: now }
    }

    /// The calls that change something.
    fn act(
        &mut self,
        name: &NodeName,
        exchange: &Exchange,
        is: &dyn Fn(calls::Spec) -> bool,
    ) -> Result<Value, ProblemCode> {
        let node = self.nodes.get_mut(name).expect("a node");
        match () {
            () if is(calls::PUT_CONF.spec) => {
                node.has_conf = true;
                return Ok(json!({ "version": self.conf.version, "digest": digest(&self.text) }));
            }
            () if is(calls::START_CLUSTER.spec) => node.manager = Manager::Rgmanager,
            () if is(calls::STOP_CLUSTER.spec) => {
                node.manager = Manager::None;
                self.vacate(name);
            }
            () if is(calls::FORGET_CLUSTER.spec) => node.has_conf = false,
            () if is(calls::REBOOT.spec) => self.restart(name, "reboot"),
            () if is(calls::UPDATE_PACKAGES.spec) => {
                node.update = Some(json!({ "id": body::<Value>(exchange)["id"], "state": "done", "output": "" }));
                self.deeds.push(format!("update {name}"));
            }
            () if is(calls::FAIL_SERVICE.spec) => {
                self.deeds.push("fail web".into());
                self.event("resource-failed", "service:web", None);
                self.event("service-started", "service:web", Some(name.clone()));
                return Ok(json!({ "answer": "accepted" }));
            }
            () if is(calls::STORAGE_STEP.spec) => {
                self.storage_steps.push(body::<Value>(exchange)["step"].take());
                node.sessions = vec![Session { portal: PORTAL.into(), target: TARGET.into() }]
            }
            () if is(calls::FOLDER_STEP.spec) => return Ok(json!({ "text": self.data.step(name, body(exchange))? })),
            () if is(calls::APPLICATION_STEP.spec) => return Ok(applications::step(self, &body(exchange))),
            () if is(calls::SERVER_STEP.spec) => {
                // ricci asks for a running server to be stopped, and the administrator complies.
                self.data.runs_by_hand &= name.as_str() != "n1";
                let servers::ServerStep { step, setup } = body(exchange);
                if step == servers::Step::Data && setup.device.is_some() {
                    self.data.fill(name, DataState::Filled);
                }
            }
            () if is(calls::SET_COPY_ASIDE.spec) => {
                let mut databases = self.conf.services.iter().filter(|service| service.database.is_some());
                let is_copy = databases.any(|service| self.conf.copy_nodes(service).any(|node| node.name == *name));
                assert!(!is_copy, "a copy of the database is set aside");
            }
            () if is(calls::TAKE_OVER_STEP.spec) => match body(exchange) {
                TakeOverStep::Prepare { text } => (node.record, node.has_conf) = (Some(text), true),
                TakeOverStep::BeginMaintenance => self.is_in_maintenance = true,
                TakeOverStep::EndMaintenance => self.is_in_maintenance = false,
                TakeOverStep::StopPacemaker | TakeOverStep::ReleaseServices => node.manager = Manager::None,
                TakeOverStep::StartRgmanager => node.manager = Manager::Rgmanager,
                TakeOverStep::StartPacemaker => (node.manager, node.has_conf) = (Manager::Pacemaker, false),
                TakeOverStep::DeleteRecord => node.record = None,
                TakeOverStep::EndKeepalived => node.keepalived = Keepalived::Absent,
                _ if node.keepalived == Keepalived::Absent => {}
                TakeOverStep::PauseKeepalived => node.keepalived = Keepalived::Paused,
                _ => node.keepalived = Keepalived::Running,
            },
            () => return Err(ProblemCode::NotFound),
        }
        Ok(json!({ "text": "done" }))
    }
}

fn storage(name: &NodeName, node: &Node) -> NodeStorage {
    let disk = json!({ "id": "0x1", "name": "sda", "size_bytes": 1 << 30, "model": "", "content": [], "users": [], "paths": 1 });
    let disks: Vec<Disk> =
        node.sessions.iter().map(|_| serde_json::from_value(disk.clone()).expect("a disk")).collect();
    NodeStorage {
        initiator: Some(format!("iqn.2026-01.com.example:{name}")),
        hostname: name.to_string(),
        addresses: vec![name.as_str().replace('n', "10.0.1.")],
        sessions: node.sessions.clone(),
        disks,
        ..Default::default()
    }
}

/// Redis as its package installs it.
fn server() -> ServerFacts {
    let settings = servers::Settings {
        config: "/etc/redis/redis.conf".into(),
        port: 6379,
        addresses: vec![[127, 0, 0, 1].into()],
        data: None,
        login: servers::Login::NewAccount,
        loses_writes: false,
    };
    let program = servers::Program { name: "redis.service".into(), starts_at_boot: true, is_running: true };
    ServerFacts {
        program: Some(program),
        settings: Some(settings),
        network: Some("10.0.0.0/24".into()),
        ..Default::default()
    }
}

fn copy(contents: Contents) -> CopyFacts {
    let (version, directory) = ("15".into(), "/var/lib/postgresql/15/main".into());
    let installed =
        InstalledServer { version, directory, contents, free_bytes: 90 << 30, port: 5432, ..Default::default() };
    CopyFacts { installed: Some(installed), network: Some("10.0.0.0/24".into()), ..Default::default() }
}
