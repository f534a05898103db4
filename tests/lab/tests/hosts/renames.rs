//! A service is renamed on lab hosts while a client uses it.

use std::time::{Duration, SystemTime};

use lab::Endpoint;
use lab::cluster::{Cluster, ClusterOptions, RELOAD, SERVICE_ADDRESS};
use model::rhel6_text::ServiceState;

const SOON: Duration = Duration::from_secs(120);

/// Its state file is named after its instance, so its check fails if a rename changes that.
const MARKER: &str = r#"<ocf name="d" provider="heartbeat" type="Dummy"><action name="status" interval="1"/></ocf>"#;

#[test]
fn renamed_service_keeps_its_process_and_address_also_when_a_node_missed_the_rename() {
    let mut options = ClusterOptions::web(3);
    options.rm = options.rm.replace("</service>", &format!("{MARKER}</service>"));
    let cluster = Cluster::boot(options).unwrap();
    let owner = cluster.formed().unwrap();
    let [absent, other] = cluster.others(owner)[..] else { panic!("three hosts") };
    let sh = |host: usize, line: &str| {
        let done = cluster.lab.sh(Endpoint::Host(host), &format!("{line} && echo done")).unwrap();
        assert!(done.stdout.ends_with("done\n"), "{line}: {}{}\n{}", done.stdout, done.stderr, cluster.log(host));
        done.stdout
    };
    sh(absent, "systemctl stop rgmanager");
    let watch = cluster.lab.watch_address(SERVICE_ADDRESS.parse().unwrap());
    let client = cluster.lab.poll_http(std::net::SocketAddrV4::new(SERVICE_ADDRESS.parse().unwrap(), 80), "/").unwrap();
    client.wait_page(SystemTime::now(), SOON, |_| true).unwrap();
    let server = || sh(owner, "pgrep -o apache2");
    let (before, since) = (server(), cluster.service(owner, "web").unwrap().last_transition);

    sh(other, "ccs --renameservice web www");
    assert_eq!((cluster.owner(other, "www"), cluster.service(other, "web")), (Some(owner), None));
    assert_eq!(cluster.service(other, "www").unwrap().last_transition, since);
    // The node starts with the old cluster.conf, in which web starts by itself.
    assert!(!cluster.lab.get(absent, "/etc/cluster/cluster.conf").unwrap().contains("instance="));
    sh(absent, "systemctl start rgmanager");
    cluster.wait_members(other, &[1, 2, 3], SOON).unwrap();
    // A new daemon checks every resource before it takes the service over.
    sh(owner, RELOAD);
    cluster.wait_members(owner, &[1, 2, 3], SOON).unwrap();
    cluster.wait_state(owner, "www", ServiceState::Started, SOON).unwrap();
    client.wait_page(SystemTime::now(), SOON, |_| true).unwrap();
    assert_eq!((server(), cluster.owner(absent, "www")), (before, Some(owner)), "{}", cluster.log(owner));
    assert!(matches!(&watch.history()[..], [span] if span.until.is_none()), "{:?}", watch.history());
    let failed: Vec<_> = client.finish().into_iter().filter(|answer| !answer.ok()).collect();
    assert!(failed.is_empty(), "{failed:?}");

    sh(other, &format!("clusvcadm -r www -m node{absent}"));
    assert_eq!(cluster.owner(other, "www"), Some(absent));
    sh(owner, "! pgrep apache2 && ! ls /run/resource-agents/Dummy-*");
    sh(absent, "ls /run/resource-agents/Dummy-web.*");
    assert!(watch.overlaps().is_empty(), "{:?}", watch.overlaps());
    assert_eq!(cluster.fencings().unwrap(), [""; 0]);
}
