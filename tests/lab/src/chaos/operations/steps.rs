//! All steps of the generated operations. To add a situation, add an entry.
//!
//! Shell lines have the functions of `prelude.sh`, and these variables: `$service` with its `$address` and `$owner`,
//! the `$node` of the step, all `$nodes`, a drawn `$number` below 1000, and the `$web_options` of the cluster.

use super::script::Part::{
    Application, Backups, Console, Database, Devices, Folder, Mariadb, Rebuild, Redis, Template, ThirdNode, Watchdogs,
};
use super::step::ClientImpact::{Intended, Latent, Nothing, Outage};
use super::step::Effect::{Agrees, Audited, ChangesAtConsole};
use super::step::Role::{Owner, Standby};
use super::step::{Step, StepAction, command, fault, on_node, on_owner, step};
use crate::{BmcMode, Endpoint, HostState, Lab, Nic, host_name};

const HAS_ADDRESS: &str = "has_address";
const ADD_CLUSTER: &str = r#"log_in; api POST import-cluster "$(login_of node1)"
    for it in ${nodes//,/ }; do test $it = node1 || api POST clusters/lab/nodes/$it/pair "$(login_of $it)"; done"#;
/// The audits expect nginx on one node at a time.
const ADD_WEB: &str = "ccs --addfromtemplate web template=nginx address=$address/24 overlap=no $web_options";
/// The typo of `mistype-nginx` must stay on its node.
const SYNC_FILES: &str = "ccs --syncfiles web paths=proposed except=new.conf from=$node";
const EDIT_NGINX: &str = "echo \"add_header X-Edit $number;\" >/etc/nginx/conf.d/edit.conf";
const SETTINGS: &str = "in_conf ' files='; grep -rh X-Edit /etc/nginx/conf.d --include=edit.conf || true";
const ADD_FOLDER: &str = "ccs --addfolder files mountpoint=/srv/files size=64M nodes=$nodes accept=hidden-files";
const ADD_SHOP: &str = "ccs --addapp shop directory=/srv/shop address=$address/24 data=shared store=/srv/shop.cluster";
const SET_BACKUP: &str =
    "install -d -o postgres /srv/backup/$number; ccs --setbackup db repository=/srv/backup/$number";
const RENEW_BACKUP: &str = "ccs --runbackup db; ccs --testrestore db";

const KILL_DAEMON: &str = "one_of rgmanager $'corosync\\nrgmanager' ricci >>/var/tmp/killed
    pkill -KILL -o -x $(one_of rgmanager corosync ricci)";
/// Stops some nodes, then starts them while the others stop. The node of the step is among the latter.
const SWAP_NODES: &str = "first=$((number & ~(1 << (${node#node} - 1))))
    for it in $(nodes_in $first); do via=$it ccs --stop; done
    for it in $(nodes_in $first); do via=$it ccs --start & all+=($!); done
    for it in $(nodes_in $((~first & (number / 8 | 1 << (${node#node} - 1))))); do via=$it ccs --stop & all+=($!); done
    for it in ${all[@]}; do wait $it || failed=1; done; exit ${failed:-0}";
const DAEMON: &str = "invocation $(one_of rgmanager corosync ricci)";
const HAS_REPOSITORY: &str = "test -e /srv/backup/$number/backup/db/backup.info";
const BACKUPS: &str = "find /srv/backup/*/backup -name backup.manifest";

fn is_off(lab: &Lab, host: usize) -> bool {
    !lab.is_up(host)
}

fn state_is(lab: &Lab, host: usize, test: fn(&HostState) -> bool) -> bool {
    lab.state().is_ok_and(|state| state.hosts.iter().any(|it| it.host == host && test(it)))
}

fn is_isolated(lab: &Lab, host: usize) -> bool {
    let reaches = |other| lab.sh_ok(Endpoint::Host(host), &format!("ping -c1 -W1 {}", host_name(other))).is_ok();
    (1..=lab.hosts()).all(|other| other == host || !reaches(other))
}

pub(super) const REPAIR: Step = step("repair", StepAction::Repair).weight(0).shows(Audited);

pub(super) const REBUILD: Step = step("rebuild-cluster", StepAction::Rebuild).needs(Rebuild).weight(0).shows(Audited);

pub(super) const STEPS: &[Step] = &[
    REPAIR,
    REBUILD,
    command("create-console", ADD_CLUSTER).creates(Console),
    command("create-web", ADD_WEB).creates(Template),
    command("create-database", "ccs --adddatabase db type=postgresql address=$address/24").creates(Database),
    command("create-mariadb", "ccs --adddatabase maria type=mariadb address=$address/24").creates(Mariadb),
    command("create-redis", "ccs --adddatabase cache type=redis address=$address/24 mode=async").creates(Redis),
    command("create-backups", SET_BACKUP).creates(Backups).effect(HAS_REPOSITORY),
    command("create-application", ADD_SHOP).creates(Application),
    command(
        "create-files",
        "ccs --addfromtemplate files template=systemd unit=files.service port=8080 address=$address/24 accept=local-data",
    )
    .creates(Folder),
    command("create-folder", ADD_FOLDER).creates(Folder).effect("mountpoint /srv/files"),
    // Requests
    on_node("relocate", "clusvcadm -r $service -m $node").at(Standby).effect(HAS_ADDRESS).weight(6),
    on_owner("restart", "clusvcadm -R $service").changes("transition"),
    on_node("enable", "clusvcadm -e $service").effect("shown services service:$service state | grep -x started"),
    on_owner("disable", "clusvcadm -d $service").effect("! has_address").until(Intended, "clusvcadm -e $service"),
    on_node("freeze", "clusvcadm -Z $service")
        .until(Intended, "clusvcadm -U $service")
        .effect("shown services service:$service frozen | grep True"),
    on_node("standby", "clusvcadm --standby $node")
        .until(Outage, "clusvcadm --unstandby $node")
        .effect("shown nodes $node standby | grep True"),
    on_node("fence", "fence_node $owner")
        .at(Standby)
        .needs(Devices)
        .harms(Outage)
        .changes("shown nodes $owner boot_id"),
    // The cluster
    step("retry", StepAction::Retry).weight(3).shows(Audited),
    command("undo", "test -s earlier.conf; ccs -f earlier.conf --setconf --sync --activate")
        .weight(2)
        .changes("in_conf config_version"),
    command("set-up-again", "ccs_alone --setup lab nodes=$nodes").shows(Audited),
    command("stop-node", "via=$node ccs --stop").until(Outage, "via=$node ccs --start").effect("is_down corosync"),
    command("test-fencing", "ccs --runfencetest $node powercycle").needs(Devices).changes("boot_id"),
    command("rolling-reboot", "ccs --rollingmaintenance reboot").changes("boot_id"),
    command("drill-node", "ccs -i --rundrill node=$node").needs(Devices).changes("boot_id"),
    command("drill-service", "ccs -i --rundrill service=$service").changes("transition"),
    command("rehearse", "ccs --rehearse $service").changes("transition"),
    command("network-work", "ccs --networkwork interruption=20s duration=1h")
        .until(Outage, "ccs --networkwork end")
        .effect("in_conf work_interruption"),
    command("set-witness", "ccs --setwitness luci").harms(Latent).effect("corosync-quorumtool -s | grep Qdevice"),
    command("remove-witness", "ccs --rmwitness").harms(Latent).effect("is_down corosync-qdevice"),
    // luci
    command("api-relocate", r#"request relocate "{\"node\":\"$node\"}""#)
        .needs(Console)
        .at(Standby)
        .weight(2)
        .effect(HAS_ADDRESS),
    command("api-rehearse", "api POST clusters/lab/services/service:$service/rehearse {}")
        .needs(Console)
        .changes("transition"),
    command("api-pair", "api POST clusters/lab/nodes/$node/pair \"$(login_of $node)\"").needs(Console).shows(Audited),
    command("api-maintenance", r#"api POST clusters/lab/maintenance '{"reboot":true}'"#)
        .needs(Console)
        .changes("boot_id"),
    command("kill-luci", "echo luci >>/var/tmp/killed; systemctl kill --signal=KILL luci")
        .needs(Console)
        .shows(ChangesAtConsole("invocation luci")),
    command("stop-luci", "echo luci >>/var/tmp/killed; systemctl kill --signal=KILL luci; systemctl stop luci")
        .needs(Console)
        .until(Latent, "systemctl start luci")
        .followed_by("power-off-all")
        .shows(ChangesAtConsole("systemctl is-active luci || true")),
    command("refuse-messages", "touch refuse-messages")
        .needs(Console)
        .until(Nothing, "rm -f refuse-messages")
        .followed_by("power-off")
        .weight(2)
        .shows(Audited),
    // Faults
    fault("power-off", Lab::power_off, is_off).predicted_as("node").weight(6),
    fault("pull-plug", Lab::pull_plug, is_off).needs(Watchdogs).predicted_as("plug-pulled").weight(2),
    fault("hang", Lab::hang, |lab, host| state_is(lab, host, |it| it.frozen)).predicted_as("node").separates(),
    fault(
        "power-off-all",
        |lab, _| (2..=lab.hosts()).try_fold(lab.power_off(1)?, |_, host| lab.power_off(host)),
        |lab, _| (1..=lab.hosts()).all(|host| is_off(lab, host)),
    ),
    fault(
        "power-off-all-and-one-on",
        |lab, node| {
            (1..=lab.hosts()).try_for_each(|host| lab.power_off(host).map(drop))?;
            lab.power_on(node)
        },
        |lab, node| (1..=lab.hosts()).all(|host| is_off(lab, host) == (host != node)),
    )
    .needs(Console)
    .followed_by("wait"),
    fault(
        "isolate",
        |lab, host| {
            let others = Vec::from_iter((1..=lab.hosts()).filter(|other| *other != host));
            lab.partition(&[&[host], &others], &[Nic::Ring0, Nic::Ring1])
        },
        is_isolated,
    )
    .separates(),
    fault(
        "silence-board",
        |lab, host| lab.set_bmc(host, BmcMode::Silent),
        |lab, host| state_is(lab, host, |it| it.bmc == BmcMode::Silent),
    )
    .needs(Devices),
    on_node("kill-daemon", KILL_DAEMON).harms(Outage).changes(DAEMON).separates(),
    // Nobody is there to repair anything.
    command("wait", "sleep $((20 + number / 20))").needs(Console).shows(Audited),
    // Habits on any node
    on_node("restart-daemon", "systemctl restart $(one_of rgmanager corosync ricci)").harms(Outage).changes(DAEMON),
    on_node("reload-rgmanager", "systemctl daemon-reload; systemctl reload rgmanager").changes("invocation rgmanager"),
    on_node("stop-rgmanager", "systemctl stop rgmanager")
        .until(Outage, "systemctl start rgmanager")
        .weight(2)
        .effect("is_down rgmanager"),
    on_node(
        "edit-token",
        "sed -i '/ consensus:/d; s/ token: .*/ token: 20000/' /etc/corosync/corosync.conf; corosync-cfgtool -R",
    )
    .harms(Latent)
    .effect("test $(corosync-cmapctl -g runtime.config.totem.token | grep -o '[0-9]*$') -ge 20000"),
    on_node("reboot", "systemctl reboot; sleep infinity").harms(Outage).changes("boot_id"),
    // A web server
    command("remove-web", "ccs --rmservice web --sync --activate")
        .needs(Template)
        .until(Intended, ADD_WEB)
        .effect("! has_address"),
    on_owner("stop-unit", "systemctl stop nginx").needs(Template).changes("systemctl show -p MainPID nginx"),
    on_node("mask-unit", "systemctl mask nginx")
        .needs(Template)
        .until(Latent, "systemctl unmask nginx")
        .effect("systemctl is-enabled nginx | grep masked"),
    on_node("mistype-nginx", "echo 'servre {}' >/etc/nginx/conf.d/new.conf")
        .needs(Template)
        .until(Latent, "rm -f /etc/nginx/conf.d/new.conf")
        .effect("! nginx -t"),
    command("sync-files", SYNC_FILES).needs(Template).followed_by("edit-settings").weight(2).shows(Agrees(SETTINGS)),
    on_owner("edit-settings", EDIT_NGINX)
        .needs(Template)
        .until(Latent, SYNC_FILES)
        .weight(2)
        .effect("nginx -T | grep \"X-Edit $number;\" || test -e /etc/nginx/conf.d/new.conf"),
    on_node("edit-standby", EDIT_NGINX)
        .needs(Template)
        .at(Standby)
        .until(Latent, SYNC_FILES)
        .effect("nginx -T | grep \"X-Edit $number;\" || test -e /etc/nginx/conf.d/new.conf"),
    command(
        "restore-files",
        "ccs --syncfiles web version=$(one_of $(ccs --lsfiles web | grep -o '^[0-9]*-[0-9a-f]*') 1)",
    )
    .needs(Template)
    .shows(Agrees(SETTINGS)),
    // A database
    command("set-parameter", "ccs --setparameter db work_mem=$((number + 2049))kB")
        .needs(Database)
        .at(Owner)
        .effect("sql 'show work_mem' | grep -x $((number + 2049))kB"),
    command("restart-database", "ccs --restartdatabase db").needs(Database).changes("pgrep -o -x postgres || true"),
    Step {
        needs: Some(ThirdNode),
        ..command("remove-copy", "ccs --rmcopy db $node")
            .needs(Database)
            .at(Standby)
            .until(Latent, "ccs --addcopy db $node replace=$node")
            .effect("! pgrep -x postgres")
    },
    on_node("rebuild-copy", "clusvcadm --rebuild db -m $node")
        .needs(Database)
        .at(Standby)
        .harms(Latent)
        .changes("stat -c %i,%W /var/lib/postgresql/*/main"),
    on_node("kill-postgres", "pkill -KILL -o -x postgres")
        .needs(Database)
        .harms(Latent)
        .changes("pgrep -o -x postgres || true"),
    on_node("promote-by-hand", "sql 'select pg_promote()'")
        .needs(Database)
        .at(Standby)
        .harms(Latent)
        .changes("ls -d /var/lib/postgresql/*/*.stray* /var/lib/postgresql/*/main/pg_wal/*.history || true"),
    on_owner(
        "change-passwords",
        r#"sql "select format('alter role %I password %L;', rolname, 'new$number') from pg_roles where rolreplication" |
            while read -r statement; do sql "$statement"; done"#,
    )
    .needs(Database)
    .changes("sql 'select xmin from pg_authid where rolreplication'"),
    command("stop-and-start-all", "ccs --stopall; ccs --startall").needs(Database).changes("invocation corosync"),
    command("swap-nodes", SWAP_NODES).needs(Database).effect("is_down rgmanager").until(Outage, "ccs --startall"),
    on_node("stop-joining", "systemctl restart rgmanager; sleep $((number * 3))e-3; systemctl stop rgmanager")
        .needs(Database)
        .effect("is_down rgmanager")
        .until(Outage, "systemctl start rgmanager"),
    on_node("kill-mariadb", "pkill -KILL -o -x mariadbd")
        .needs(Mariadb)
        .harms(Latent)
        .changes("pgrep -o -x mariadbd || true"),
    on_node("kill-redis", "pkill -KILL -o -x redis-server")
        .needs(Redis)
        .harms(Latent)
        .changes("pgrep -o -x redis-server || true"),
    // Backups
    command("restore", "ccs --restoredatabase db time=$time accept=missing-commits")
        .needs(Backups)
        .restores()
        .weight(2),
    command("back-up", "ccs --runbackup db").needs(Backups).weight(2).changes(BACKUPS),
    command("test-restore", "ccs --testrestore db")
        .needs(Backups)
        .followed_by("restore")
        .weight(2)
        .changes("clustat -o json | grep -oE '\"tested\": *[0-9]+'"),
    command("new-repository", SET_BACKUP).needs(Backups).weight(3).effect(HAS_REPOSITORY),
    command("change-keep", "ccs --setbackup db keep=$((number % 30 + 1))d")
        .needs(Backups)
        .effect("in_conf \"keep=.$((number % 30 + 1))d\""),
    command("lose-repository", "chmod 0 /srv/backup")
        .needs(Backups)
        .until(Latent, "chmod 755 /srv/backup; ccs --runbackup db; ccs --testrestore db")
        .effect("! setpriv --reuid postgres ls /srv/backup"),
    command("fill-repository", "cat /dev/zero >>/srv/backup/other || ccs --runbackup db || true")
        .needs(Backups)
        .until(Latent, "rm -f /srv/backup/other; ccs --runbackup db; ccs --testrestore db")
        .effect("test $(df -m --output=avail /srv/backup | tail -1) -lt 50"),
    command("damage-backup", "truncate -s 9 $(one_of $(repository)/backup/db/latest/*/*[0-9t]); check_backups")
        .needs(Backups)
        .until(Nothing, RENEW_BACKUP)
        .followed_by("restore")
        .effect("find /srv/backup/*/backup -type f -size 9c | grep ."),
    command("delete-wal", "rm -v $(one_of $(repository)/archive/db/*/*/*.zst) >>deleted; check_backups")
        .needs(Backups)
        .until(Nothing, RENEW_BACKUP)
        .followed_by("restore")
        .shows(ChangesAtConsole("cat deleted")),
    // An application
    command("update-application", "ccs --updateapp shop images=$(one_of local same former)")
        .needs(Application)
        .shows(Audited),
    command("remove-application", "ccs --rmapp shop")
        .needs(Application)
        .until(Intended, ADD_SHOP)
        .effect("! has_address"),
    on_owner("compose-up", "compose up -d $(one_of --force-recreate --no-recreate)")
        .needs(Application)
        .effect("started_at web | grep true"),
    on_owner("compose-down", "compose $(one_of down stop restart)").needs(Application).changes("started_at web"),
    on_node("restart-docker", "systemctl restart docker").needs(Application).changes("invocation docker"),
    on_node("prune", "docker system prune -f $(one_of --all --volumes)")
        .needs(Application)
        .harms(Latent)
        .weight(2)
        .effect("docker events --since 10m --until 0s --filter event=prune | grep ."),
    on_owner("kill-container", "docker kill shop-$(one_of web worker)-1")
        .needs(Application)
        .changes("started_at $(one_of web worker)"),
    command("mistype-compose", "echo 'servcies:' >>/srv/shop/compose.yaml")
        .needs(Application)
        .until(Latent, "sed -i /^servcies/d /srv/shop/compose.yaml")
        .weight(2)
        .effect("! compose config"),
    command("break-sidecar", "touch /srv/shop/exporter/broken")
        .needs(Application)
        .until(Latent, "rm -f /srv/shop/exporter/broken")
        .weight(2)
        .effect("test -e /srv/shop/exporter/broken"),
    on_owner(
        "reload-volume",
        "clusvcadm -Z shop; compose stop; compose run --rm dump; compose down -v; compose run --rm load; compose up -d",
    )
    .needs(Application)
    .until(Intended, "clusvcadm -U shop")
    .weight(2)
    .effect("started_at web | grep true"),
    on_owner("run-tool", "compose up $(one_of dump certbot)")
        .needs(Application)
        .changes("started_at $(one_of dump certbot)"),
    on_owner(
        "migrate-slowly",
        "cd /srv/shop/data; : >migrate; compose up -d --force-recreate web
        timeout 200 sh -c 'while test -e migrate; do sleep 1; done' || mv migrate migrated",
    )
    .needs(Application)
    .effect("test $(wc -l </srv/shop/data/migrated) -le 1"),
    on_owner("stop-slowly", "docker top shop-worker-1; touch /srv/shop/data/flush; clusvcadm -R shop")
        .needs(Application)
        .effect("test ! -e /srv/shop/data/flush")
        .until(Intended, "rm -f /srv/shop/data/flush"),
    on_owner(
        "zero-ulimit",
        r"sed -i '/ulimits:/d; /^x-common/a\  ulimits: {core: 0}' /srv/shop/compose.yaml; clusvcadm -R shop",
    )
    .needs(Application)
    .changes("transition"),
    on_owner(
        "share-network",
        "docker network create proxy || true
        sed -i '/^networks/d; /^services/i networks: {default: {name: proxy, external: true}}' /srv/shop/compose.yaml
        clusvcadm -R shop",
    )
    .needs(Application)
    .effect("docker network inspect proxy | grep shop-web"),
    on_owner(
        "restore-volumes",
        "cd /srv; clusvcadm -Z shop; compose stop; tar --numeric-owner -cf /root/shop.tar shop shop.cluster
        find shop shop.cluster -mindepth 1 -delete; tar --numeric-owner -xf /root/shop.tar",
    )
    .needs(Application)
    .until(Intended, "clusvcadm -U shop")
    .changes("started_at web"),
    on_owner(
        "log-secret",
        "docker exec shop-web-1 sh -c 'echo password=CANARY >/proc/1/fd/1'; docker kill shop-web-1
        timeout 60 sh -c 'until docker top shop-web-1; do sleep 1; done' >/dev/null 2>&1 || true",
    )
    .needs(Application)
    .effect("! journalctl -q -t compose -t rgmanager | grep CANARY"),
    // A replicated folder
    command("grow-folder", "ccs --growfolder files $((number / 8 + 100))M")
        .needs(Folder)
        .at(Owner)
        .effect("test $(df -m --output=size /srv/files | tail -1) -ge $(((number / 8 + 100) * 3 / 4))")
        .weight(3),
    command("remove-folder", "ccs --rmfolder files")
        .needs(Folder)
        .until(Latent, ADD_FOLDER)
        .weight(3)
        .effect("! mountpoint /srv/files"),
    on_owner("shell-in-folder", "systemd-run --working-directory=/srv/files sh -c 'trap \"\" TERM; sleep infinity'")
        .needs(Folder)
        .weight(3)
        .effect("ls -l /proc/[0-9]*/cwd | grep /srv/files"),
];

#[cfg(test)]
mod tests {
    use super::STEPS;

    /// Each procedure with a step that runs it, or with the reason why there is none.
    const PROCEDURES: &[(&str, Result<&str, &str>)] = &[
        ("CreateCluster", Err("every script begins with it")),
        ("ImportCluster", Ok("create-console")),
        ("AddNode", Err("the audits expect the same nodes throughout a script")),
        ("PairNode", Ok("api-pair")),
        ("DeleteNode", Err("the audits expect the same nodes throughout a script")),
        ("DestroyCluster", Err("nothing would be left to audit")),
        ("FenceTest", Ok("test-fencing")),
        ("Storage", Err("the hosts have no shared disk")),
        ("Maintenance", Ok("rolling-reboot")),
        ("Template", Ok("remove-web")),
        ("Database", Ok("create-database")),
        ("Application", Ok("create-application")),
        ("UpdateApplication", Ok("update-application")),
        ("MoveVolumes", Err("a new application has a store already")),
        ("RemoveApplication", Ok("remove-application")),
        ("AddFolder", Ok("create-folder")),
        ("GrowFolder", Ok("grow-folder")),
        ("RemoveFolder", Ok("remove-folder")),
        ("SyncFiles", Ok("sync-files")),
        ("Copy", Ok("remove-copy")),
        ("RollingRestart", Ok("restart-database")),
        ("Backup", Ok("back-up")),
        ("Restore", Ok("restore")),
        ("Rehearsal", Ok("rehearse")),
        ("Drill", Ok("drill-node")),
        ("NetworkWork", Ok("network-work")),
        ("Witness", Ok("set-witness")),
        ("TakeOver", Err("the hosts have no Pacemaker")),
        ("HandBack", Err("the hosts have no Pacemaker")),
        ("Keepalived", Err("it needs nodes without a cluster")),
    ];

    #[test]
    fn every_step_has_an_effect() {
        for step in STEPS {
            assert!(step.effect.is_some(), "{}", step.name);
        }
    }

    #[test]
    fn every_procedure_has_a_step_or_a_reason() {
        let source = include_str!("../../../../../shared/procedures/src/lib.rs");
        let plans = source.lines().skip_while(|line| *line != "plans! {").take_while(|line| *line != "}");
        let plans = Vec::from_iter(plans.filter_map(|line| Some(line.trim().split_once('(')?.0)));
        assert_eq!(plans, Vec::from_iter(PROCEDURES.iter().map(|(name, _)| *name)), "complete PROCEDURES");
        for name in PROCEDURES.iter().filter_map(|(_, step)| step.ok()) {
            assert_eq!(STEPS.iter().filter(|step| step.name == name).count(), 1, "{name}");
        }
    }
}
