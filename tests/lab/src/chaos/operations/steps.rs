//! All steps of the generated operations. To add a situation, add an entry.
//!
//! Shell lines have the functions of `prelude.sh`, and these variables: `$service` with its `$address` and `$owner`,
//! the `$node` of the step, all `$nodes`, and a drawn `$number` below 1000.

use super::script::Part::{Application, Backups, Console, Database, Devices, Folder, Template, ThirdNode, Watchdogs};
use super::step::Harm::{Intended, Latent, Nothing, Outage};
use super::step::Role::{Owner, Standby};
use super::step::{Act, Step, command, fault, on_node, on_owner, step};
use crate::{BmcMode, Lab, Nic};

const HAS_ADDRESS: &str = "has_address";
const ADD_CLUSTER: &str = r#"log_in; api POST import-cluster "$(login_of node1)"
    for it in ${nodes//,/ }; do test $it = node1 || api POST clusters/lab/nodes/$it/pair "$(login_of $it)"; done"#;
const ADD_WEB: &str = "ccs --addfromtemplate web template=nginx address=$address/24";
/// The typo of `mistype-nginx` must stay on its node.
const SYNC_FILES: &str = "ccs --syncfiles web paths=proposed except=new.conf from=$node";
const EDIT_NGINX: &str = "echo \"add_header X-Edit $number;\" >/etc/nginx/conf.d/edit.conf";
const ADD_FOLDER: &str = "ccs --addfolder files mountpoint=/srv/files size=64M nodes=$nodes";
const ADD_SHOP: &str = "ccs --addapp shop directory=/srv/shop address=$address/24 data=shared store=/srv/shop.cluster";
const SET_BACKUP: &str =
    "install -d -o postgres /srv/backup/$number; ccs --setbackup db repository=/srv/backup/$number";
const RENEW_BACKUP: &str = "ccs --runbackup db; ccs --testrestore db";

pub(super) const REPAIR: Step = step("repair", Act::Repair).weight(0);

pub(super) const STEPS: &[Step] = &[
    REPAIR,
    command("create-console", ADD_CLUSTER).creates(Console),
    command("create-web", ADD_WEB).creates(Template),
    command("create-database", "ccs --adddatabase db type=postgresql address=$address/24").creates(Database),
    command("create-backups", SET_BACKUP).creates(Backups),
    command("create-application", ADD_SHOP).creates(Application),
    command(
        "create-files",
        "ccs --addfromtemplate files template=systemd unit=files.service port=8080 address=$address/24",
    )
    .creates(Folder),
    command("create-folder", ADD_FOLDER).creates(Folder).effect("mountpoint /srv/files"),
    // Requests
    on_node("relocate", "clusvcadm -r $service -m $node").at(Standby).effect(HAS_ADDRESS).weight(6),
    on_owner("restart", "clusvcadm -R $service"),
    on_node("enable", "clusvcadm -e $service"),
    on_owner("disable", "clusvcadm -d $service").effect("! has_address").until(Intended, "clusvcadm -e $service"),
    on_node("freeze", "clusvcadm -Z $service").until(Intended, "clusvcadm -U $service"),
    on_node("standby", "clusvcadm --standby $node").until(Outage, "clusvcadm --unstandby $node"),
    on_node("fence", "fence_node $owner").at(Standby).needs(Devices).harms(Outage),
    // The cluster
    step("retry", Act::Retry).weight(3),
    command("undo", "test -s earlier.conf; ccs -f earlier.conf --setconf --sync --activate").weight(2),
    command("set-up-again", "ccs_alone --setup lab nodes=$nodes"),
    command("stop-node", "via=$node ccs --stop").until(Outage, "via=$node ccs --start"),
    command("test-fencing", "ccs --runfencetest $node powercycle").needs(Devices),
    command("rolling-reboot", "ccs --rollingmaintenance reboot"),
    command("drill-node", "ccs -i --rundrill node=$node").needs(Devices),
    command("drill-service", "ccs -i --rundrill service=$service"),
    command("rehearse", "ccs --rehearse $service"),
    command("network-work", "ccs --networkwork interruption=20s duration=1h").until(Outage, "ccs --networkwork end"),
    command("set-witness", "ccs --setwitness luci").harms(Latent),
    command("remove-witness", "ccs --rmwitness").harms(Latent),
    // luci
    command("api-relocate", r#"request relocate "{\"node\":\"$node\"}""#).needs(Console).at(Standby).weight(2),
    command("api-rehearse", "api POST clusters/lab/services/service:$service/rehearse {}").needs(Console),
    command("api-pair", "api POST clusters/lab/nodes/$node/pair \"$(login_of $node)\"").needs(Console),
    command("api-maintenance", r#"api POST clusters/lab/maintenance '{"reboot":true}'"#).needs(Console),
    command("kill-luci", "systemctl kill --signal=KILL luci").needs(Console),
    // Faults
    fault("power-off", Lab::power_off).predicted_as("node").weight(6),
    fault("pull-plug", Lab::pull_plug).needs(Watchdogs).predicted_as("plug-pulled").weight(2),
    fault("hang", Lab::hang).predicted_as("node"),
    fault("power-off-all", |lab, _| (2..=lab.hosts()).try_fold(lab.power_off(1)?, |_, host| lab.power_off(host))),
    fault("isolate", |lab, host| {
        let others = Vec::from_iter((1..=lab.hosts()).filter(|other| *other != host));
        lab.partition(&[&[host], &others], &[Nic::Ring0, Nic::Ring1])
    }),
    fault("silence-board", |lab, host| lab.set_bmc(host, BmcMode::Silent)).needs(Devices),
    on_node("kill-daemon", "pkill -KILL -o -x $(one_of rgmanager corosync ricci)").harms(Outage),
    // Habits on any node
    on_node("restart-daemon", "systemctl restart $(one_of rgmanager corosync ricci)").harms(Outage),
    on_node("reload-rgmanager", "systemctl daemon-reload; systemctl reload rgmanager"),
    on_node("stop-rgmanager", "systemctl stop rgmanager").until(Outage, "systemctl start rgmanager").weight(2),
    on_node(
        "edit-token",
        "sed -i '/ consensus:/d; s/ token: .*/ token: 20000/' /etc/corosync/corosync.conf; corosync-cfgtool -R",
    )
    .harms(Latent),
    on_node("reboot", "systemctl reboot; sleep infinity").harms(Outage),
    // A web server
    command("remove-web", "ccs --rmservice web --sync --activate").needs(Template).until(Intended, ADD_WEB),
    on_owner("stop-unit", "systemctl stop nginx").needs(Template),
    on_node("mask-unit", "systemctl mask nginx").needs(Template).at(Standby).until(Latent, "systemctl unmask nginx"),
    on_node("mistype-nginx", "echo 'servre {}' >/etc/nginx/conf.d/new.conf")
        .needs(Template)
        .at(Standby)
        .until(Latent, "rm -f /etc/nginx/conf.d/new.conf"),
    command("sync-files", SYNC_FILES).needs(Template).followed_by("edit-settings").weight(2),
    on_owner("edit-settings", EDIT_NGINX).needs(Template).until(Latent, SYNC_FILES).weight(2),
    on_node("edit-standby", EDIT_NGINX).needs(Template).at(Standby).until(Latent, SYNC_FILES),
    command(
        "restore-files",
        "ccs --syncfiles web version=$(one_of $(ccs --lsfiles web | grep -o '^[0-9]*-[0-9a-f]*') 1)",
    )
    .needs(Template),
    // A database
    command("set-parameter", "ccs --setparameter db work_mem=$((number + 2049))kB")
        .needs(Database)
        .at(Owner)
        .effect("sql 'show work_mem' | grep -x $((number + 2049))kB"),
    command("restart-database", "ccs --restartdatabase db").needs(Database),
    Step {
        needs: Some(ThirdNode),
        ..command("remove-copy", "ccs --rmcopy db $node")
            .needs(Database)
            .at(Standby)
            .until(Latent, "ccs --addcopy db $node replace=$node")
    },
    on_node("rebuild-copy", "clusvcadm --rebuild db -m $node").needs(Database).at(Standby).harms(Latent),
    on_node("kill-postgres", "pkill -KILL -o -x postgres").needs(Database).harms(Latent),
    on_node("promote-by-hand", "sql 'select pg_promote()'").needs(Database).at(Standby).harms(Latent),
    on_owner(
        "change-passwords",
        r#"sql "select format('alter role %I password %L;', rolname, 'new$number') from pg_roles where rolreplication" |
            while read -r statement; do sql "$statement"; done"#,
    )
    .needs(Database),
    // Backups
    command("restore", "ccs --restoredatabase db time=$time").needs(Backups).restores().weight(2),
    command("back-up", "ccs --runbackup db").needs(Backups).weight(2),
    command("test-restore", "ccs --testrestore db").needs(Backups).followed_by("restore").weight(2),
    command("new-repository", SET_BACKUP).needs(Backups).weight(3),
    command("change-keep", "ccs --setbackup db keep=$((number % 30 + 1))d").needs(Backups),
    command("lose-repository", "chmod 0 /srv/backup")
        .needs(Backups)
        .until(Latent, "chmod 755 /srv/backup; ccs --runbackup db; ccs --testrestore db"),
    command("fill-repository", "cat /dev/zero >>/srv/backup/other || ccs --runbackup db || true")
        .needs(Backups)
        .until(Latent, "rm -f /srv/backup/other; ccs --runbackup db; ccs --testrestore db"),
    command("damage-backup", "truncate -s 9 $(one_of $(repository)/backup/db/latest/*/*[0-9t]); check_backups")
        .needs(Backups)
        .until(Nothing, RENEW_BACKUP)
        .followed_by("restore"),
    command("delete-wal", "rm $(one_of $(repository)/archive/db/*/*/*.zst); check_backups")
        .needs(Backups)
        .until(Nothing, RENEW_BACKUP)
        .followed_by("restore"),
    // An application
    command("update-application", "ccs --updateapp shop images=$(one_of local same former)").needs(Application),
    command("remove-application", "ccs --rmapp shop").needs(Application).until(Intended, ADD_SHOP),
    on_owner("compose-up", "compose up -d $(one_of --force-recreate --no-recreate)").needs(Application),
    on_owner("compose-down", "compose $(one_of down stop restart)").needs(Application),
    on_node("restart-docker", "systemctl restart docker").needs(Application),
    on_node("prune", "docker system prune -f $(one_of --all --volumes)").needs(Application).harms(Latent).weight(2),
    on_owner("kill-container", "docker kill shop-$(one_of web worker)-1").needs(Application),
    command("mistype-compose", "echo 'servcies:' >>/srv/shop/compose.yaml")
        .needs(Application)
        .until(Latent, "sed -i /^servcies/d /srv/shop/compose.yaml")
        .weight(2),
    command("break-sidecar", "touch /srv/shop/exporter/broken")
        .needs(Application)
        .until(Latent, "rm -f /srv/shop/exporter/broken")
        .weight(2),
    on_owner(
        "reload-volume",
        "clusvcadm -Z shop; compose stop; compose run --rm dump; compose down -v; compose run --rm load; compose up -d",
    )
    .needs(Application)
    .until(Intended, "clusvcadm -U shop")
    .weight(2),
    on_owner("run-tool", "compose up $(one_of dump certbot)").needs(Application),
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
    .needs(Application),
    on_owner(
        "share-network",
        "docker network create proxy || true
        sed -i '/^networks/d; /^services/i networks: {default: {name: proxy, external: true}}' /srv/shop/compose.yaml
        clusvcadm -R shop",
    )
    .needs(Application),
    on_owner(
        "restore-volumes",
        "cd /srv; clusvcadm -Z shop; compose stop; tar --numeric-owner -cf /root/shop.tar shop shop.cluster
        find shop shop.cluster -mindepth 1 -delete; tar --numeric-owner -xf /root/shop.tar",
    )
    .needs(Application)
    .until(Intended, "clusvcadm -U shop"),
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
    command("remove-folder", "ccs --rmfolder files").needs(Folder).until(Latent, ADD_FOLDER).weight(3),
    on_owner("shell-in-folder", "systemd-run --working-directory=/srv/files sh -c 'trap \"\" TERM; sleep infinity'")
        .needs(Folder)
        .weight(3),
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
