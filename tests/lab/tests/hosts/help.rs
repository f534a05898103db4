//! A new user who has only `ccs --help`, and types its examples with the addresses of the lab.

use anyhow::{Context, Result, ensure};
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, Lab, LabOptions, Nic, bmc_address};
use serde_json::Value;

use crate::support::SOON;

#[test]
fn examples_of_the_help_lead_to_a_web_server_and_a_database_that_survive_a_drill() -> Result<()> {
    let share = tempfile::tempdir()?;
    let lab = Lab::create(LabOptions::hosts(3).share(share.path(), "/mnt/backup"))?;
    let sh = |host, line: &str| lab.sh_ok(Endpoint::Host(host), line);
    for host in [1, 2] {
        sh(host, "echo ricci:westos | chpasswd; chown postgres /mnt/backup; systemctl start nginx")?;
    }
    let (web, db) = (Nic::Ring0.at(80).to_string(), Nic::Ring0.at(81).to_string());
    let boards = format!("{},{} username={BMC_USER} password={BMC_PASSWORD} cipher=3", bmc_address(1), bmc_address(2));
    let help = sh(3, "ccs --help")?.replace("bmc1,bmc2 username=admin", &boards);
    let help = help.replace("192.0.2.80", &web).replace("192.0.2.81", &db);
    let example =
        |command: &str| help.lines().find(|line| line.starts_with("  ccs") && line.contains(command)).unwrap();
    let run = |line: &str, succeeds: bool| -> Result<Value> {
        // As the help says for a machine that is no node.
        let host = if line.contains("--setup") || line.contains(" -h ") { "" } else { "-h node1" };
        let line = format!("HOME=/root {line} {host} -p westos -o json");
        let done = lab.exec_within(10 * SOON, Endpoint::Host(3), &["sh", "-c", &line])?;
        ensure!(done.ok() == succeeds, "{line}: {}{}", done.stdout, done.stderr);
        serde_json::from_str(&done.stdout).with_context(|| done.stdout.clone())
    };
    run(example("--setup"), true)?;

    // The address of another machine is refused before any server is stopped.
    let taken = example("--addfromtemplate").replace(&web, &Nic::Ring0.address(3).to_string());
    for line in [format!("{taken} --dry-run"), taken] {
        let error = run(&line, false)?["error"].to_string();
        ensure!(error.contains("nothing was changed: another machine already uses"), "{error}");
    }
    sh(1, "systemctl is-active nginx")?;
    run(example("--addfromtemplate"), true)?;

    let review = run(&format!("{} --dry-run", example("--adddatabase")), true)?;
    ensure!(review["changes"][0].is_string() && review["task"].is_null(), "{review}");
    sh(1, "! grep database /etc/cluster/cluster.conf")?;

    sh(2, "mkdir -p /etc/cluster/secrets; mount -o bind,ro /etc/cluster/secrets /etc/cluster/secrets")?;
    let failed = run(example("--adddatabase"), false)?;
    let id = failed["task"]["id"].as_str().with_context(|| failed.to_string())?;
    ensure!(run("ccs -h node1 --lstasks", true)?["items"].to_string().contains(id));
    sh(2, "umount /etc/cluster/secrets")?;
    run(&example("--retry").replace("3f9c2a71b0de", id), true)?;

    run(example("--setbackup"), true)?;
    ensure!(run("ccs -h node1 --lsbackups db", true)?["items"][0]["label"].is_string());
    run(example("--runfencetest"), true)?;
    sh(2, "touch /run/before-the-drill; clusvcadm -r web -m node2 || clustat -s web | grep node2")?;
    let drill = run(example("--rundrill"), true)?;
    ensure!(drill["drill"]["detected_ms"].is_number(), "{drill}");
    sh(2, "test ! -e /run/before-the-drill")?;
    sh(3, &format!("curl -fsS -m 10 http://{web}/ && pg_isready -h {db}")).map(drop)
}
