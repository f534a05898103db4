//! Which section of the manual explains each page of the console.

use views::manual::address;

/// The pages below one route, by the next part of their path.
struct Area {
    route: &'static str,
    /// For the route itself, and for the pages below it that have no section of their own.
    section: &'static str,
    pages: &'static [(&'static [&'static str], &'static str)],
}

/// The longest routes come first.
const AREAS: [Area; 4] = [
    Area {
        route: "/clusters/{cluster}/services/{service}",
        section: "docs/guides/console.md#the-page-of-a-service",
        pages: OF_A_SERVICE,
    },
    Area {
        route: "/clusters/{cluster}/nodes/{node}",
        section: "docs/guides/console.md#the-page-of-a-node",
        pages: OF_A_NODE,
    },
    Area { route: "/clusters/{cluster}", section: "docs/guides/console.md#overview", pages: OF_A_CLUSTER },
    Area { route: "", section: "docs/guides/console.md", pages: OF_LUCI },
];

const OF_LUCI: &[(&[&str], &str)] = &[
    (&["clusters", "clusters-order", "add-cluster", "create-cluster"], "docs/guides/console.md#manage-clusters"),
    (&["import-heartbeat"], "docs/guides/heartbeat.md"),
    (&["import-pacemaker"], "docs/guides/pacemaker.md"),
    (&["tasks"], "docs/guides/tasks.md"),
    (&["audit"], "docs/guides/console.md#audit"),
    (&["notifications", "add-notification", "notification-messages"], "docs/guides/notifications.md"),
    (&["users", "users-second-factor"], "docs/guides/console-accounts.md"),
    (&["account"], "docs/guides/console.md#preferences"),
];

const OF_A_CLUSTER: &[(&[&str], &str)] = &[
    (&["remove", "tags"], "docs/guides/console.md#manage-clusters"),
    (&["destroy"], "docs/guides/manage-services.md#destroy-a-cluster"),
    (&["set-up"], "docs/guides/console.md#setup"),
    (&["nodes", "nodes-order"], "docs/guides/console.md#nodes"),
    (&["add-node"], "docs/guides/add-or-remove-a-node.md#add-a-node"),
    (&["maintenance"], "docs/guides/patch-and-reboot.md#update-or-reboot-all-nodes"),
    (&["power-off"], "docs/guides/shut-down-and-start.md"),
    (&["network-work"], "docs/guides/network-maintenance.md"),
    (&["managers"], "docs/guides/revoke-access.md"),
    (&["witness"], "docs/guides/witness.md"),
    (&["fence-devices", "add-fence-device"], "docs/guides/console.md#fence-devices"),
    (&["set-up-fencing"], "docs/guides/fencing.md"),
    (&["fence-test"], "docs/guides/fencing.md#test-fencing"),
    (&["watchdog"], "docs/guides/watchdog.md"),
    (&["failover-domains", "add-failover-domain"], "docs/guides/console.md#failover-domains"),
    (&["placement"], "docs/guides/placement.md"),
    (&["rebalance"], "docs/guides/placement.md#spread-services-out-again"),
    (&["resources", "add-resource"], "docs/guides/console.md#resources"),
    (&["services", "services-request", "services-tags"], "docs/guides/console.md#service-groups"),
    (&["add-service"], "docs/guides/protect-a-service.md"),
    (&["add-database"], "docs/guides/postgresql.md"),
    (&["add-application"], "docs/guides/docker-compose.md"),
    (&["storage"], "docs/guides/console.md#storage"),
    (&["survival"], "docs/guides/console.md#is-it-ready"),
    (&["checks"], "docs/guides/readiness.md#checks"),
    (&["what-if"], "docs/guides/readiness.md#predictions"),
    (&["drills", "start-drill"], "docs/guides/readiness.md#drills"),
    (&["risks"], "docs/guides/readiness.md#accept-a-risk"),
    (&["diagnosis"], "docs/guides/console.md#diagnosis"),
    (&["events"], "docs/guides/console.md#events"),
    (&["logs"], "docs/guides/logs.md#read-the-logs-in-the-console"),
    (&["support-bundle"], "docs/guides/logs.md#support-bundle"),
    (&["availability"], "docs/guides/console.md#availability"),
    (&["configure"], "docs/guides/console.md#configuration"),
    (&["draft"], "docs/guides/console.md#drafts"),
];

const OF_A_NODE: &[(&[&str], &str)] = &[
    (&["delete"], "docs/guides/add-or-remove-a-node.md#remove-a-node"),
    (&["fence-methods", "fence-instance"], "docs/guides/fencing.md"),
    (&["fence-test"], "docs/guides/fencing.md#test-fencing"),
    (&["why"], "docs/guides/readiness.md#predictions"),
];

const OF_A_SERVICE: &[(&[&str], &str)] = &[
    (&["add-resource", "resources"], "docs/guides/build-a-service.md"),
    (&["client-check"], "docs/guides/client-checks.md"),
    (&["sync-files"], "docs/guides/synchronize-files.md"),
    (&["why"], "docs/guides/readiness.md#predictions"),
    (&["rehearse"], "docs/guides/readiness.md#drills"),
    (&["tags"], "docs/guides/manage-services.md#tag-services"),
    (&["copy"], "docs/guides/manage-services.md#duplicate-a-service"),
    (&["rename"], "docs/guides/manage-services.md#rename-a-service"),
    (&["delete"], "docs/guides/manage-services.md#remove-a-service"),
    (&["database", "rolling-restart"], "docs/guides/postgresql.md#change-server-settings"),
    (&["add-copy", "remove-copy"], "docs/guides/postgresql.md#add-or-remove-a-replica"),
    (&["accept-loss", "discard-data", "rebuild-copy", "start-empty"], "docs/guides/recover-a-database.md"),
    (&["backups", "test-restore", "turn-off-backups"], "docs/guides/postgresql-backups.md"),
    (&["restore"], "docs/guides/postgresql-backups.md#restore-the-database-to-a-point-in-time"),
    (&["add-folder", "grow-folder", "remove-folder"], "docs/guides/replicated-folders.md"),
    (&["container-log", "update-application", "remove-application"], "docs/guides/docker-compose.md"),
];

tokio::task_local! {
    /// The route whose handler runs. Its page gets the link to the manual from here, not from every handler.
    static ROUTE: &'static str;
}

pub(in crate::http) fn for_route<F: Future>(route: &'static str, handler: F) -> impl Future<Output = F::Output> {
    ROUTE.scope(route, handler)
}

/// The address of the section that explains the page which is being built.
pub(in crate::http) fn of_current_page() -> String {
    help_for_route(ROUTE.try_with(|route| *route).unwrap_or_default())
}

/// The address of the section that explains a route, such as `/clusters/{cluster}/nodes`.
pub fn help_for_route(route: &str) -> String {
    let section = AREAS.iter().find_map(|area| {
        let page = route.strip_prefix(area.route)?.split('/').nth(1).unwrap_or_default();
        let own = area.pages.iter().find(|(pages, _)| pages.contains(&page));
        Some(own.map_or(area.section, |(_, section)| section))
    });
    address(section.unwrap_or_default())
}
