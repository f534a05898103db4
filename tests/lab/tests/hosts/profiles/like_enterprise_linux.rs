//! Hosts with NetworkManager, firewalld, dnf and our RPM packages, and without dpkg.

use lab::HostProfile;

use super::site::{Distribution, NODES, Site};
use crate::advice::shows;

const ENTERPRISE_LINUX: Distribution = Distribution {
    profile: HostProfile::EnterpriseLinux,
    install: &["dnf install ricci", "systemctl enable --now ricci"],
    firewall: "firewall-cmd",
    web_unit: "httpd",
    web_file: "/etc/httpd/conf.d/shop.conf",
    ricci_settings: "/etc/sysconfig/ricci",
    is_updated: "[ $(rpm --query --queryformat '%{RELEASE}' $1) = 2 ]",
};

const PACKAGES: [&str; 4] = ["corosync", "systemd", "httpd", "ricci"];

/// What the timer starts. The update of systemd can end a systemctl that waits for its job.
const DNF_AUTOMATIC: &str = "publish-updates; systemctl start --no-block dnf-automatic-install.service
    until journalctl --unit dnf-automatic-install.service | grep -q Finished; do
        systemctl is-failed --quiet dnf-automatic-install.service && exit 1
        sleep 1
    done";

#[test]
fn web_server_survives_updates_and_faults() {
    let site = Site::create(&ENTERPRISE_LINUX);
    site.run(1, "[ ! -e /var/lib/dpkg ]; nmcli --terse device | grep eth0:ethernet:connected:");
    let samba = "ccs --addfromtemplate share template=samba address=10.77.0.101/24 local=/srv files=proposed --dry-run";
    let preview = site.run(1, samba);
    assert!(preview.contains("/etc/samba") && !preview.contains("/etc/httpd"), "{preview}");
    site.follow_network_advice();
    site.update_all(&PACKAGES);
    site.assert_unnoticed("systemctl restart NetworkManager");
    site.reboot_owner();
    site.cut_power_of_owner();
}

#[test]
fn dnf_automatic_at_the_same_moment_takes_no_node_away() {
    let site = Site::create(&ENTERPRISE_LINUX);
    let daemons = site.invocations("corosync rgmanager");
    let servers = site.invocations("httpd");
    let riccis = site.invocations("ricci");
    let view = site.client_during("dnf-automatic", || {
        site.run_on_both(DNF_AUTOMATIC);
        shows(&site.cluster, site.owner(), "systemctl list-jobs", "No jobs");
    });
    assert_eq!(site.invocations("corosync rgmanager"), daemons);
    site.assert_planned(&view, 0);
    assert_ne!(site.invocations("httpd"), servers);
    assert_ne!(site.invocations("ricci"), riccis);
    assert!(NODES.iter().all(|host| PACKAGES.iter().all(|package| site.is_updated(*host, package))));
}

#[test]
fn update_and_removal_of_the_package_leave_the_firewall_as_it_is() {
    let site = Site::create(&ENTERPRISE_LINUX);
    site.run(2, "firewall-cmd --permanent --add-service=ricci; firewall-cmd --add-port=8080/tcp");
    site.run(2, "publish-updates; dnf --assumeyes upgrade ricci; firewall-cmd --query-port=8080/tcp");
    assert!(site.is_updated(2, "ricci"));
    site.run(2, "dnf --assumeyes --noautoremove remove ricci; systemctl restart firewalld");
    site.run(2, "firewall-cmd --query-service=ricci");
    site.run(2, "dnf --assumeyes install ricci; [ ! -e /etc/firewalld/services/ricci.xml ]");
    site.run(2, "firewall-cmd --query-service=ricci");
}
