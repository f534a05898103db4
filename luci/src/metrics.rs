//! Metrics of all clusters in the OpenMetrics text format, from luci's own copy of their status. Every family and every
//! node and service of the configuration is always present; unknown values are reported as `NaN` or the state
//! `unknown`. Pure functions, used by `http`.

use std::collections::{BTreeMap, BTreeSet};

use backend::app::fencing::fence_tests::{MethodStanding, MethodTestStatus};
use backend::app::health::checks::Checks;
use backend::incidents::{Incident, Outage, Phase};
use backend::watcher::Snapshot;
use management::formats::openmetrics::{Metrics, NODE_STATES, SERVICE_STATES, UNKNOWN, flag, seconds};
use management::health::checks::Check;
use management::health::{Health, ProblemKind, Severity, is_down};
use management::setup::databases::state_text;
use model::conf::types::Conf;
use model::status::{
    ClientCheckState, ClientCheckStatus, ClusterStatus, CopyStatus, DatabaseStatus, FolderProtection, FolderState,
    FolderStatus, NodeStatus, Protection, ServiceStatus,
};

/// The cached data for one cluster.
pub struct MetricsInput<'a> {
    pub name: &'a str,
    pub snapshot: &'a Snapshot,
    pub conf: Option<&'a Conf>,
    pub standings: &'a [MethodStanding],
    /// Newest first.
    pub incidents: &'a [Incident],
    pub checks: &'a Checks,
}

const STANDINGS: [MethodTestStatus; 8] = [
    MethodTestStatus::Proven,
    MethodTestStatus::Expired,
    MethodTestStatus::Changed,
    MethodTestStatus::Claimed,
    MethodTestStatus::Disproved,
    MethodTestStatus::Failed,
    MethodTestStatus::Silent,
    MethodTestStatus::Untried,
];
/// Phases of an outage; `other` covers the remainder, so that the phases add up to the duration.
const PHASES: [(&str, Option<Phase>); 6] = [
    ("noticed", Some(Phase::Noticed)),
    ("waited", Some(Phase::Waited)),
    ("fenced", Some(Phase::Fenced)),
    ("stopped", Some(Phase::Stopped)),
    ("started", Some(Phase::Started)),
    ("other", None),
];

impl MetricsInput<'_> {
    fn live(&self) -> Option<&ClusterStatus> {
        self.snapshot.live()
    }

    fn nodes(&self) -> BTreeSet<&str> {
        let configured = self.conf.iter().flat_map(|conf| &conf.nodes).map(|node| node.name.as_str());
        let reported = self.live().into_iter().flat_map(|status| &status.nodes).map(|node| node.name.as_str());
        configured.chain(reported).chain(self.snapshot.nodes.keys().map(|name| name.as_str())).collect()
    }

    fn node(&self, name: &str) -> Option<&NodeStatus> {
        self.live()?.nodes.iter().find(|node| node.name.as_str() == name)
    }

    /// The configured and the reported services, each with its status if it is known.
    fn services(&self) -> BTreeMap<&str, Option<&ServiceStatus>> {
        let configured = self.conf.iter().flat_map(|conf| &conf.services).map(|service| (service.name.as_str(), None));
        let reported = self.live().into_iter().flat_map(|status| &status.services);
        configured.chain(reported.map(|service| (service.name.as_str(), Some(service)))).collect()
    }

    /// The configured databases: the name of the service, the nodes with a copy, and the status if it is known.
    fn databases(&self) -> Vec<(&str, Vec<&str>, Option<&DatabaseStatus>)> {
        let Some(conf) = self.conf else { return Vec::new() };
        let services = conf.services.iter().filter(|service| service.database.is_some());
        let described = services.map(|service| {
            let status = self.live().and_then(|status| status.service(&service.name)?.database.as_deref());
            (service.name.as_str(), conf.copy_nodes(service).map(|node| node.name.as_str()).collect(), status)
        });
        described.collect()
    }

    /// The latest outage of a service among the recent incidents.
    fn outage(&self, service: &str) -> Option<&Outage> {
        self.incidents.iter().flat_map(|incident| &incident.outages).find(|outage| outage.service == service)
    }
}

/// The output buffer and the clusters to report.
struct Text<'a> {
    out: Metrics,
    clusters: &'a [MetricsInput<'a>],
}

impl<'a> Text<'a> {
    /// A family with one sample for each cluster.
    fn of_clusters(&mut self, name: &'static str, help: &str, value: impl Fn(&MetricsInput<'a>) -> f64) {
        self.out.family(name, help);
        for cluster in self.clusters {
            self.out.sample(&[("cluster", cluster.name)], value(cluster));
        }
    }

    /// A family with one sample for each node.
    fn of_nodes(&mut self, name: &'static str, help: &str, value: impl Fn(&MetricsInput<'a>, &str) -> f64) {
        self.out.family(name, help);
        for cluster in self.clusters {
            for node in cluster.nodes() {
                self.out.sample(&[("cluster", cluster.name), ("node", node)], value(cluster, node));
            }
        }
    }

    /// A family with one sample for each service.
    fn of_services(
        &mut self,
        name: &'static str,
        help: &str,
        value: impl Fn(&MetricsInput<'a>, &str, Option<&ServiceStatus>) -> f64,
    ) {
        self.out.family(name, help);
        for cluster in self.clusters {
            for (service, status) in cluster.services() {
                self.out.sample(&[("cluster", cluster.name), ("service", service)], value(cluster, service, status));
            }
        }
    }
}

/// All metrics.
pub fn render(clusters: &[MetricsInput<'_>], now: i64) -> String {
    let mut text = Text { out: Metrics::default(), clusters };
    text.out.family("luci_build_info", "Version of luci.");
    text.out.sample(&[("version", release::VERSION)], 1.0);
    cluster_families(&mut text, now);
    problem_families(&mut text);
    check_family(&mut text, now);
    node_families(&mut text, now);
    service_families(&mut text, now);
    client_check_families(&mut text, now);
    database_families(&mut text);
    folder_families(&mut text);
    backup_families(&mut text);
    text.out.finish()
}

fn cluster_families(text: &mut Text<'_>, now: i64) {
    text.of_clusters("ha_up", "Whether a cluster member currently reports the status to luci.", |cluster| {
        flag(Some(cluster.live().is_some()))
    });
    text.of_clusters("ha_data_age_seconds", "Time since a member last confirmed the status.", |cluster| {
        cluster.snapshot.status_at.map_or(f64::NAN, |at| seconds((now - at).max(0)))
    });
    text.of_clusters("ha_quorate", "Whether the cluster has quorum.", |cluster| {
        flag(cluster.live().map(|status| status.quorum.quorate))
    });
    text.of_clusters("ha_votes", "Votes of the online nodes and the quorum device.", |cluster| {
        cluster.live().and_then(|status| status.quorum.votes).map_or(f64::NAN, f64::from)
    });
    text.of_clusters("ha_votes_expected", "Votes of all nodes and the quorum device.", |cluster| {
        cluster.live().and_then(|status| status.quorum.votes_expected).map_or(f64::NAN, f64::from)
    });
    text.of_clusters("ha_locked", "Whether services are locked, so that none starts or moves.", |cluster| {
        flag(cluster.live().map(|status| status.locked))
    });
}

fn problem_families(text: &mut Text<'_>) {
    let healths: Vec<(&str, Health)> = text.clusters.iter().map(|one| (one.name, one.snapshot.health())).collect();
    let number = |count: usize| u32::try_from(count).map_or(f64::NAN, f64::from);
    text.out.family("ha_health", "0 without problems, 1 with warnings only, 2 with errors.");
    for (cluster, health) in &healths {
        let level = match health.severity() {
            None => 0.0,
            Some(Severity::Warning) => 1.0,
            Some(Severity::Error) => 2.0,
        };
        text.out.sample(&[("cluster", cluster)], level);
    }
    text.out.family("ha_problems", "Problems of a cluster by kind, without accepted ones.");
    for (cluster, health) in &healths {
        for kind in ProblemKind::ALL {
            let count = health.problems.iter().filter(|problem| problem.kind == kind).count();
            text.out.sample(&[("cluster", cluster), ("kind", kind.key())], number(count));
        }
    }
}

fn check_family(text: &mut Text<'_>, now: i64) {
    text.out.family("ha_check_problems", "Problems that the last check of a cluster found.");
    for cluster in text.clusters {
        for check in Check::ALL {
            let problems = cluster.checks.problems(check, now).and_then(|count| u32::try_from(count).ok());
            let labels = [("cluster", cluster.name), ("check", check.key())];
            text.out.sample(&labels, problems.map_or(f64::NAN, f64::from));
        }
    }
}

fn client_check_families(text: &mut Text<'_>, now: i64) {
    let mut family = |name: &'static str, help: &str, value: &dyn Fn(&ClientCheckStatus) -> Option<f64>| {
        text.out.family(name, help);
        for cluster in text.clusters {
            let reported = cluster.services();
            for service in cluster.conf.iter().flat_map(|conf| &conf.services) {
                let status = reported.get(service.name.as_str()).copied().flatten();
                for check in &service.checks {
                    let result = status.and_then(|status| status.checks.iter().find(|it| it.name == check.name));
                    let labels =
                        [("cluster", cluster.name), ("service", service.name.as_str()), ("check", &check.name)];
                    text.out.sample(&labels, result.and_then(value).unwrap_or(f64::NAN));
                }
            }
        }
    };
    family("ha_client_check_passed", "Whether a started service passes a client check.", &|check| {
        let passed = check.state == ClientCheckState::Passed;
        (passed || check.state.is_failed()).then(|| flag(Some(passed)))
    });
    family("ha_client_check_response_seconds", "Response time of the last request of a client check.", &|check| {
        Some(f64::from(check.probe()?.response_us?) / 1e6)
    });
    family("ha_client_check_age_seconds", "Time since the last reported request of a client check.", &|check| {
        Some(seconds((now - backend::clock::ms(check.probe()?.at)).max(0)))
    });
}

fn database_families(text: &mut Text<'_>) {
    type Copies<'a> = Vec<(&'a str, &'a str, &'a str, Option<&'a CopyStatus>)>;
    const PROTECTIONS: [(&str, Option<Protection>); 6] = [
        ("two-nodes", Some(Protection::TwoNodes)),
        ("alone", Some(Protection::Alone)),
        ("commits-wait", Some(Protection::CommitsWait)),
        ("asynchronous", Some(Protection::Asynchronous)),
        ("no-primary", Some(Protection::NoPrimary)),
        (UNKNOWN, None),
    ];
    let mut copies: Copies<'_> = Vec::new();
    text.out.family("ha_database_protection", "1 for where the acknowledged commits of a database are.");
    for cluster in text.clusters {
        for (service, nodes, status) in cluster.databases() {
            for (state, of) in PROTECTIONS {
                let labels = [("cluster", cluster.name), ("service", service), ("state", state)];
                text.out.sample(&labels, flag(Some(status.map(|status| status.protection) == of)));
            }
            for node in nodes {
                let copy = status.and_then(|status| status.copies.iter().find(|copy| copy.node.as_str() == node));
                copies.push((cluster.name, service, node, copy));
            }
        }
    }
    text.out.family("ha_database_copy_role", "1 for the current role of the copy of a database on a node.");
    for &(cluster, service, node, copy) in &copies {
        for (of, role) in state_text::ROLES.map(|(role, key)| (Some(role), key)).into_iter().chain([(None, UNKNOWN)]) {
            let labels = [("cluster", cluster), ("service", service), ("node", node), ("role", role)];
            text.out.sample(&labels, flag(Some(copy.map(|copy| copy.role) == of)));
        }
    }
    let mut family = |name: &'static str, help: &str, value: fn(&CopyStatus) -> Option<f64>| {
        text.out.family(name, help);
        for &(cluster, service, node, copy) in &copies {
            let labels = [("cluster", cluster), ("service", service), ("node", node)];
            text.out.sample(&labels, copy.and_then(value).unwrap_or(f64::NAN));
        }
    };
    family("ha_database_lag_bytes", "Log that a standby has not replayed yet.", |copy| Some(copy.lag_bytes? as f64));
    family("ha_database_lag_seconds", "Delay of a standby.", |copy| Some(copy.lag_us? as f64 / 1e6));
    family("ha_database_size_bytes", "Size of a copy.", |copy| Some(copy.figures.size_bytes? as f64));
}

/// Without a current status there are no samples, because only the nodes know which of them have a copy.
fn folder_families(text: &mut Text<'_>) {
    let mut folders: Vec<(&str, &str, &FolderStatus)> = Vec::new();
    for cluster in text.clusters {
        for service in cluster.live().into_iter().flat_map(|status| &status.services) {
            folders.extend(service.folders.iter().map(|folder| (cluster.name, service.name.as_str(), folder)));
        }
    }
    text.out.family("ha_folder_protection", "1 for where the writes to a replicated folder go.");
    for &(cluster, service, folder) in &folders {
        let current = match folder.protection() {
            FolderProtection::TwoNodes => "two-nodes",
            FolderProtection::Alone(_) => "alone",
            FolderProtection::NoCopy => "no-copy",
            FolderProtection::Unknown => UNKNOWN,
        };
        for state in ["two-nodes", "alone", "no-copy", UNKNOWN] {
            let labels = [("cluster", cluster), ("service", service), ("folder", &folder.name), ("state", state)];
            text.out.sample(&labels, flag(Some(state == current)));
        }
    }
    let copies = folders.iter().flat_map(|&(cluster, service, folder)| {
        folder.copies.iter().map(move |copy| {
            (
                [("cluster", cluster), ("service", service), ("folder", &*folder.name), ("node", copy.node.as_str())],
                copy.report,
            )
        })
    });
    text.out.family("ha_folder_copy_state", "1 for the current state of the copy of a folder on a node.");
    for (labels, report) in copies.clone() {
        for (of, state) in FolderState::ALL {
            text.out.sample(&[&labels[..], &[("state", state)]].concat(), flag(Some(report.state == of)));
        }
    }
    text.out.family("ha_folder_behind_bytes", "What a node still has to receive of a folder.");
    for (labels, report) in copies {
        text.out.sample(&labels, report.behind_bytes as f64);
    }
}

/// Only databases with backups have samples.
fn backup_families(text: &mut Text<'_>) {
    fn time(at: model::ids::Time) -> f64 {
        at.0 as f64 / 1e3
    }
    let mut family = |name: &'static str, help: &str, value: fn(&DatabaseStatus) -> Option<f64>| {
        text.out.family(name, help);
        for cluster in text.clusters {
            for (service, _, status) in cluster.databases() {
                if let Some(status) = status.filter(|status| status.backup().is_some()) {
                    let labels = [("cluster", cluster.name), ("service", service)];
                    text.out.sample(&labels, value(status).unwrap_or(f64::NAN));
                }
            }
        }
    };
    family("ha_backup_last_timestamp_seconds", "End of the last backup of a database.", |it| {
        Some(time(it.backup()?.last.as_ref()?.finished))
    });
    family("ha_backup_failed", "1 if the last attempt at a backup failed.", |it| {
        Some(flag(Some(it.backup()?.failure.is_some())))
    });
    family("ha_backup_overdue", "1 if a backup is overdue.", |it| Some(flag(Some(it.backup()?.is_overdue))));
    family("ha_backup_restorable_from_timestamp_seconds", "Start of the last period that can be restored.", |it| {
        Some(time(it.backup()?.periods.last()?.from))
    });
    family("ha_backup_restorable_until_timestamp_seconds", "End of the last period that can be restored.", |it| {
        Some(time(it.backup()?.periods.last()?.until))
    });
    family("ha_backup_archive_stuck", "1 if the log does not reach the repository.", |it| {
        Some(flag(Some(it.backup()?.archive_failure.is_some())))
    });
    family("ha_backup_archive_waiting_files", "Files of the log that are not archived yet.", |it| {
        Some(it.backup()?.waiting_files as f64)
    });
    family("ha_backup_test_timestamp_seconds", "End of the last test restore.", |it| {
        Some(time(it.restore_test()?.1.at))
    });
    family("ha_backup_test_passed", "1 if the last test restore passed.", |it| {
        Some(flag(Some(it.restore_test()?.1.failure.is_none())))
    });
}

fn node_families(text: &mut Text<'_>, now: i64) {
    text.out.family("ha_node_state", "1 for the current state of rgmanager on a node.");
    for cluster in text.clusters {
        for node in cluster.nodes() {
            let member = cluster.node(node).map(|node| node.member);
            for (state, of) in NODE_STATES {
                let labels = [("cluster", cluster.name), ("node", node), ("state", state)];
                text.out.sample(&labels, flag(Some(member == of)));
            }
        }
    }
    text.of_nodes("ha_node_standby", "Whether a node is in standby and runs no services.", |cluster, node| {
        flag(cluster.node(node).map(|node| node.standby))
    });
    text.out.family("ha_target_reached", "Whether a node reaches a connectivity target.");
    for cluster in text.clusters {
        let targets = || cluster.conf.iter().flat_map(|conf| &conf.connectivity.targets);
        for (node, target) in cluster.nodes().into_iter().flat_map(|node| targets().map(move |target| (node, target))) {
            let seen = cluster.node(node).and_then(|node| node.targets.iter().find(|one| one.name == target.name));
            let labels = [("cluster", cluster.name), ("node", node), ("target", &target.name)];
            text.out.sample(&labels, flag(seen.map(|target| target.reached)));
        }
    }
    text.of_nodes("ha_node_agent_up", "Whether ricci on a node responds to luci.", |cluster, node| {
        let seen = cluster.snapshot.nodes.iter().find(|(name, _)| name.as_str() == node);
        flag(seen.map(|(_, seen)| seen.paired && seen.report_at.is_some() && seen.silent_since.is_none()))
    });
    text.of_nodes("ha_node_conf_version", "Configuration version stored on a node.", |cluster, node| {
        let version = cluster.node(node).and_then(|node| node.conf_version);
        version.and_then(|version| u32::try_from(version.0).ok()).map_or(f64::NAN, f64::from)
    });
    text.of_nodes("ha_fencing_failing", "Whether the last attempt to fence a failed node failed.", |cluster, node| {
        let last = |node: &NodeStatus| node.fencing.as_ref()?.last.as_ref().map(|last| !last.succeeded);
        flag(cluster.node(node).map(|node| last(node) == Some(true)))
    });
    text.out.family("ha_fence_method_state", "1 for the current test status of a fence method.");
    for cluster in text.clusters {
        for method in cluster.standings {
            for standing in STANDINGS {
                let labels = [
                    ("cluster", cluster.name),
                    ("node", method.node.as_str()),
                    ("method", &method.method),
                    ("state", standing.key()),
                ];
                text.out.sample(&labels, flag(Some(method.standing == standing)));
            }
        }
    }
    text.out.family("ha_fence_method_tested_age_seconds", "Time since a fence method was last used or tested.");
    for cluster in text.clusters {
        for method in cluster.standings {
            let labels = [("cluster", cluster.name), ("node", method.node.as_str()), ("method", &method.method)];
            text.out.sample(&labels, method.at.map_or(f64::NAN, |at| seconds((now - at).max(0))));
        }
    }
}

fn service_families(text: &mut Text<'_>, now: i64) {
    text.out.family("ha_service_state", "1 for the current state of a service.");
    for cluster in text.clusters {
        for (service, status) in cluster.services() {
            let state = status.map(|service| service.state);
            let states = SERVICE_STATES.map(|state| (state.name(), Some(state)));
            for (name, of) in states.into_iter().chain([(UNKNOWN, None)]) {
                let labels = [("cluster", cluster.name), ("service", service), ("state", name)];
                text.out.sample(&labels, flag(Some(state == of)));
            }
        }
    }
    text.of_services("ha_service_down", "Whether a service is down although it should run.", |_, _, status| {
        // The server of a frozen service may have been stopped on purpose.
        flag(status.map(|it| is_down(it) || (!it.frozen && it.checks.iter().any(|check| check.state.is_failed()))))
    });
    text.out.family("ha_service_owner_info", "The node that runs a service; empty if none does.");
    for cluster in text.clusters {
        for (service, status) in cluster.services() {
            let owner = status.map(|service| service.owner.as_ref().map_or("", |owner| owner.as_str()));
            let labels = [("cluster", cluster.name), ("service", service), ("node", owner.unwrap_or(UNKNOWN))];
            text.out.sample(&labels, 1.0);
        }
    }
    text.of_services("ha_service_restarts", "Restarts of a service since its last planned start.", |_, _, status| {
        status.map_or(f64::NAN, |service| f64::from(service.restarts))
    });
    text.of_services(
        "ha_service_last_outage_seconds",
        "Duration of the last unplanned outage of a service; 0 if there was none.",
        |cluster, service, _| cluster.outage(service).map_or(0.0, |outage| seconds(outage.duration_ms(now))),
    );
    text.out
        .family("ha_service_last_outage_phase_seconds", "What the last unplanned outage of a service was spent on.");
    for cluster in text.clusters {
        for service in cluster.services().into_keys() {
            let parts = cluster.outage(service).map(|outage| outage.parts.as_slice()).unwrap_or_default();
            for (name, phase) in PHASES {
                let is_it = |of: Phase| match phase {
                    Some(phase) => of == phase,
                    None => PHASES.iter().all(|(_, other)| *other != Some(of)),
                };
                let ms = parts.iter().filter(|part| is_it(part.phase)).map(|part| part.until - part.from).sum();
                let labels = [("cluster", cluster.name), ("service", service), ("phase", name)];
                text.out.sample(&labels, seconds(ms));
            }
        }
    }
    text.of_services(
        "ha_service_last_outage_timestamp_seconds",
        "Start of the last unplanned outage of a service as Unix time; 0 if there was none.",
        |cluster, service, _| cluster.outage(service).map_or(0.0, |outage| seconds(outage.from)),
    );
}
