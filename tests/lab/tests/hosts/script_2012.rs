//! A script that an administrator wrote for RHEL 6, parsing what the commands print and trusting their exit codes, runs
//! unchanged on this cluster.

use lab::Endpoint;
use lab::cluster::{Cluster, ClusterOptions};

const SCRIPT: &str = include_str!("script_2012.sh");
const PASSWORD: &str = "exercise-of-2012";

#[test]
fn a_script_of_2012_runs_unchanged() {
    let mut options = ClusterOptions::web(3);
    options.files = vec![("/root/exercise.sh".into(), SCRIPT.into(), 0o755)];
    let cluster = Cluster::boot(options).unwrap();
    cluster.formed().unwrap();
    for host in 1..=3 {
        cluster.lab.sh_ok(Endpoint::Host(host), &format!("echo 'ricci:{PASSWORD}' | chpasswd")).unwrap();
    }
    // Run it manually and as cron would, with no terminal and a minimal environment. The PATH comes from RHEL's
    // /etc/crontab.
    let cron = "env -i HOME=/root LOGNAME=root SHELL=/bin/sh PATH=/sbin:/bin:/usr/sbin:/usr/bin";
    for environment in ["HOME=/root", cron] {
        let typed = format!("{environment} /root/exercise.sh node1 {PASSWORD}");
        let done = cluster.lab.sh(Endpoint::Host(2), &typed).unwrap();
        assert!(done.ok(), "{environment}: {}{}\n{}", done.stdout, done.stderr, cluster.log(2));
        assert_eq!(done.stdout.lines().last(), Some("exercise done"), "{environment}: {}", done.stdout);
    }
}
