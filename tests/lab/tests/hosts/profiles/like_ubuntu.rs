//! Hosts with netplan, systemd-networkd, ufw, needrestart and unattended-upgrades.

use lab::HostProfile;

use super::site::{Distribution, NODES, Site};

const UBUNTU: Distribution = Distribution {
    profile: HostProfile::Ubuntu,
    install: &["apt update", "apt install ricci"],
    firewall: "ufw",
    web_unit: "apache2",
    web_file: "/etc/apache2/conf-enabled/shop.conf",
    ricci_settings: "/etc/default/ricci",
    is_updated: "dpkg-query --show $1 | grep +update1",
};

/// What the two timers of apt start. The update of systemd can end a systemctl that waits for its job.
const DAILY_UPGRADE: &str = "publish-updates; systemctl start apt-daily.service
    systemctl start --no-block apt-daily-upgrade.service
    until grep -qs 'All upgrades installed' /var/log/unattended-upgrades/unattended-upgrades.log; do
        systemctl is-failed --quiet apt-daily-upgrade.service && exit 1
        sleep 1
    done";

#[test]
fn web_server_survives_updates_and_faults() {
    let site = Site::create(&UBUNTU);
    site.run(1, "systemctl is-active systemd-udevd; networkctl list eth0 | grep 'routable *configured'");
    site.follow_network_advice();
    site.update_all(&["corosync", "systemd", "libc6", "apache2", "ricci"]);
    site.assert_unnoticed("systemctl restart systemd-networkd");
    site.reboot_owner();
    site.cut_power_of_owner();
}

/// The nodes have the default settings of systemd-networkd, which the update of systemd restarts.
#[test]
fn unattended_upgrades_at_the_same_moment_take_no_node_away() {
    let site = Site::create(&UBUNTU);
    let daemons = site.invocations("corosync rgmanager");
    let view = site.client_during("unattended-upgrades", || site.run_on_both(DAILY_UPGRADE));
    assert_eq!(site.invocations("corosync rgmanager"), daemons);
    site.assert_planned(&view, 0);
    for host in NODES {
        assert!(["systemd", "libc6", "apache2"].iter().all(|package| site.is_updated(host, package)));
        site.run(host, "grep 'systemctl restart.*ricci' /var/log/unattended-upgrades/unattended-upgrades-dpkg.log");
        site.run(host, "grep -w corosync /var/lib/unattended-upgrades/kept-back");
    }
    // The cluster reports the removed address for a minute, and starts no maintenance meanwhile.
    site.follow_network_advice();
    site.wait_healthy();
    site.update_all(&["corosync", "corosync-qdevice"]);
}
