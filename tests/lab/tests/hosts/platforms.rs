//! From fresh hosts to a failover, as the page of each platform says. The agents are the distribution's; the hypervisor
//! is on one more host: a mock, sushy-tools or libvirt.

use std::time::Duration;

use lab::{BMC_PASSWORD, BMC_USER, LabOptions, Nic, wait_for};

use crate::fresh::FreshHosts;

const PASSWORD: &str = "first-pw-7Kq";
/// The agents give up after 3 s, which a busy machine exceeds.
const PATIENCE: &str = "shell_timeout=20 login_timeout=20";
const CERTIFICATE: &str = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=mock \
    -keyout key.pem -out cert.pem";

fn on_hypervisor(fresh: &FreshHosts, line: &str) -> String {
    fresh.sh(fresh.nodes + 1, &format!("cd /srv && {line}"))
}

/// Also returns the options for the address and the login.
fn guests(nodes: usize) -> (FreshHosts, String) {
    let fresh = FreshHosts::boot(
        nodes,
        LabOptions::hosts(nodes + 1).file("/srv/mock.py", include_str!("hypervisor_mock.py"), 0o644),
    );
    let ip = Nic::Management.address(nodes + 1);
    let mock = format!("systemd-run -d -u mock python3 mock.py {ip} {nodes} {BMC_USER} {BMC_PASSWORD}");
    on_hypervisor(
        &fresh,
        &format!("systemctl stop corosync ricci && echo {PASSWORD} > password && {CERTIFICATE} && {mock}"),
    );
    fresh.shows(nodes + 1, "ss -ltn", ":8006");
    (fresh, format!("ip={ip} username=fence@pve password={PASSWORD} {PATIENCE}"))
}

/// Three guests of Proxmox with watchdogs, and a service on node1.
fn guests_with_watchdogs(options: &str) -> FreshHosts {
    let (fresh, login) = guests(3);
    let device = format!("agent=fence_pve {login} plug=101,102,103 ssl_insecure=1 pve_node_auto=1 power_timeout=5");
    fresh.sh(1, &fresh.setup(&format!("{device} watchdog=1 {options}")));
    fresh.sh(1, "ccs --settotem token=5000");
    fresh.add_web();
    fresh.wait_armed();
    fresh
}

/// Pauses node1 for longer than the wait for its watchdog, 22 s.
fn pause_owner(fresh: &FreshHosts, reason: &str) {
    fresh.lab.pause(1).unwrap();
    fresh.shows(2, "journalctl -u rgmanager", "Fencing node1");
    stays_down(fresh, reason);
}

fn stays_down(fresh: &FreshHosts, reason: &str) {
    let second = wait_for("a second owner", Duration::from_secs(35), || fresh.served_by());
    assert!(second.is_err(), "the service runs beside the paused node1\n{}", fresh.logs());
    fresh.shows(2, "journalctl -u rgmanager", reason);
    fresh.shows(2, "clustat --problems", "fence_ack_manual node1");
}

#[test]
fn paused_and_locked_guest_is_fenced_neither_by_its_watchdog_nor_by_a_reset() {
    let fresh = guests_with_watchdogs("method=cycle");
    on_hypervisor(&fresh, "touch locked-1");
    pause_owner(&fresh, "its hypervisor reported it as on");
    on_hypervisor(&fresh, "rm locked-1");
    fresh.wait_served(|host| host != 1);
    let requests = on_hypervisor(&fresh, "journalctl -u mock");
    assert!(requests.contains("101/status/stop") && !requests.contains("status/reset"), "{requests}");

    // Only the reboot of a guest proves its watchdog.
    fresh.lab.power_on(1).unwrap();
    fresh.wait_armed();
    let boot = fresh.lab.boot_id(1).unwrap();
    fresh.sh(2, "fence_node -w node1");
    assert_ne!(fresh.lab.boot_id(1).unwrap(), boot);
}

#[test]
fn watchdog_counts_for_a_dead_host_and_not_after_a_refused_login() {
    let fresh = guests_with_watchdogs("");
    assert!(!fresh.run(2, "clustat --survival").1.contains("If the host of"));
    on_hypervisor(&fresh, "echo changed > password");
    pause_owner(&fresh, "its hypervisor refused the query");
    fresh.lab.power_off(1).unwrap();
    on_hypervisor(&fresh, &format!("touch dead-host1 && echo {PASSWORD} > password"));
    let owner = fresh.wait_served(|host| host != 1);

    // The dead host is the one that the device names.
    fresh.lab.power_on(1).unwrap();
    fresh.wait_armed();
    fresh.lab.power_off(4).unwrap();
    fresh.lab.power_off(owner).unwrap();
    fresh.wait_served(|host| host != owner);
}

#[test]
fn watchdog_of_a_stalled_guest_does_not_count_because_another_host_is_dead() {
    let fresh = guests_with_watchdogs("");
    on_hypervisor(&fresh, "touch dead-host9 stalled-1");
    pause_owner(&fresh, "its hypervisor refused the query");
    on_hypervisor(&fresh, "rm stalled-1");
    fresh.wait_served(|host| host != 1);
}

#[test]
fn watchdog_does_not_count_while_a_host_runs_without_its_api() {
    let fresh = guests_with_watchdogs("");
    // First the host of the guest, then the one that the device names.
    on_hypervisor(&fresh, "touch closed-host1");
    pause_owner(&fresh, "its hypervisor refused the query");
    on_hypervisor(&fresh, "systemctl stop mock");
    stays_down(&fresh, "its hypervisor refused the query");
    fresh.lab.power_off(1).unwrap();
    fresh.sh(2, "echo absolutely | fence_ack_manual node1");
    fresh.wait_served(|host| host != 1);
}

#[test]
fn stopped_api_ends_the_yes_of_a_guest_with_a_watchdog() {
    let fresh = guests_with_watchdogs("");
    fresh.shows(2, "clustat --ready --try", "Survives     : Yes");
    on_hypervisor(&fresh, "systemctl stop mock");
    let ready = fresh.run(2, "clustat --ready --try").1;
    assert!(ready.contains("Survives     : No: power does not answer node2"), "{ready}");
    fresh.refuses(3, "clustat --survival", "If node1 fails, web stays down");
    fresh.lab.power_off(1).unwrap();
    fresh.shows(2, "journalctl -u rgmanager", "Fencing node1");
    stays_down(&fresh, "its hypervisor refused the query");
}

#[test]
fn result_of_fence_check_is_in_the_status_at_once() {
    let (fresh, login) = guests(2);
    fresh.sh(1, &fresh.setup(&format!("agent=fence_pve {login} plug=101,102 ssl_insecure=1 pve_node_auto=1")));
    fresh.sh(1, "ccs --settotem token=10000");
    fresh.add_web();
    fresh.shows(1, "clustat --ready --try", "Survives     : Yes");

    // The command runs on the owner, and it is node2 that would fence.
    on_hypervisor(&fresh, "echo changed > password");
    fresh.refuses(1, "fence_check", "Testing node1 method 1: FAILED");
    fresh.refuses(1, "clustat --ready", "Survives     : No: power does not answer node2, or rejects the login");
    fresh.refuses(1, "clustat --survival", "If node1 fails, web stays down");
    fresh.refuses(1, "clustat --diagnose", "fence_node -S");
    let problems = fresh.run(1, "clustat --problems").1;
    assert!(problems.contains("node2 may be unable to fence node1") && !problems.contains("stays down"), "{problems}");

    on_hypervisor(&fresh, &format!("echo {PASSWORD} > password"));
    fresh.sh(1, "fence_check");
    let ready = fresh.run(1, "clustat --ready").1;
    assert!(ready.contains("Survives     : Yes"), "{ready}");
}

#[test]
fn proxmox_is_explained_set_up_and_survives_a_power_cut() {
    let (fresh, login) = guests(2);
    let setup = |options: &str| fresh.setup(&format!("agent=fence_pve {login} {options}"));
    fresh.refuses(1, &setup("plug=101,102 pve_node_auto=1 ssl_insecure=0"), "with ssl_pin=sha256//");
    fresh.refuses(1, &setup("ssl_insecure=1").replace(PASSWORD, "wrong"), "rejected the login");
    fresh.refuses(1, &setup("ssl_insecure=1"), "by their names: plug=101,102");
    fresh.refuses(1, &setup("ssl_insecure=1 plug=101,109"), "101 (node1, host1), 102 (node2, host2)");
    fresh.refuses(1, &setup("plug=101,102").replace(".13 ", ".13:8006 "), "a port as ipport=");
    fresh.refuses(1, &setup("ssl_insecure=1 plug=102,101"), "virtual machine 102 is named after the node node2");
    on_hypervisor(&fresh, "touch audit-only one-host");
    fresh.refuses(1, &setup("ssl_insecure=1 plug=101,102"), "VM.PowerMgmt");
    on_hypervisor(&fresh, "rm audit-only");
    let said = fresh.sh(1, &setup("ssl_insecure=1 plug=101,102"));
    assert!(said.contains("the host of a guest fails. Repeat this command with watchdog=1 witness="), "{said}");
    fresh.add_web();
    fresh.shows(2, "clustat --survival", "If the host of node1, node2 fails, web stays down");
    fresh.sh(1, "ccs -h node1 --runfencetest node2");

    // The API starts later than a node.
    fresh.sh(2, "ip route add unreachable 10.78.0.13 && systemctl restart rgmanager");
    fresh.shows(2, "clustat --survival", "If the host of node1 fails");
    fresh.sh(2, "ip route del unreachable 10.78.0.13");
    fresh.shows(2, "clustat --survival", "If the host of node1, node2 fails");

    // The end of planned work repeats a query that has failed.
    fresh.sh(2, "ip route add unreachable 10.78.0.13 && systemctl restart rgmanager");
    fresh.shows(2, "clustat --problems", "node2 may be unable to fence node1");
    fresh.sh(1, "ccs -h node1 --networkwork interruption=10s");
    fresh.sh(2, "ip route del unreachable 10.78.0.13");
    fresh.sh(1, "ccs -h node1 --networkwork end");
    fresh.shows(2, "clustat --problems | grep -q 'unable to fence' || echo solved", "solved");

    // As an earlier release may have left it.
    let edit = |script: &str| {
        fresh.sh(1, &format!("ccs --getconf | sed '{script}' > /tmp/c && ccs -f /tmp/c --incversion && ccs -h node1 -f /tmp/c --setconf"))
    };
    edit(r#"s/ssl_insecure="1"/ssl_insecure="0"/; s/pve_node_auto="1"//"#);
    fresh.shows(1, "clustat --problems", "does not work while these options are turned off: ssl_insecure");
    edit(r#"s/ssl_insecure="0"/ssl_insecure="1"/"#);
    fresh.shows(1, "clustat --problems | grep -q ssl_insecure || echo solved", "solved");

    on_hypervisor(&fresh, "echo changed > password");
    fresh.lab.power_off(1).unwrap();
    fresh.shows(2, "clustat --problems", "power at 10.78.0.13 does not answer, or rejects the login");
    on_hypervisor(&fresh, &format!("echo {PASSWORD} > password"));
    fresh.wait_served(|host| host == 2);
}

#[test]
fn guest_under_the_ha_manager_is_refused_when_new_and_a_problem_later() {
    let (fresh, login) = guests(2);
    let setup = fresh.setup(&format!("agent=fence_pve {login} plug=101,102 ssl_insecure=1"));
    on_hypervisor(&fresh, "echo started > ha-2");
    fresh.refuses(1, &setup, "ha-manager remove vm:102");
    fresh.sh(1, &fresh.setup(""));
    fresh
        .sh(1, &format!("ccs --addfencedev pve agent=fence_pve {login} ssl_insecure=1 && ccs --addmethod power node2"));
    let add = "ccs --addfenceinst pve node2 power plug=102";
    fresh.refuses(1, add, "ha-manager remove vm:102");
    on_hypervisor(&fresh, "echo ignored > ha-2");
    fresh.sh(1, add);
    on_hypervisor(&fresh, "echo started > ha-2");
    fresh.sh(1, lab::cluster::RELOAD);
    fresh.shows(1, "clustat --problems", "ha-manager remove vm:102");
}

#[test]
fn vmware_is_set_up_and_survives_a_power_cut() {
    let (fresh, login) = guests(2);
    let setup = |options: &str| fresh.setup(&format!("agent=fence_vmware_rest {login} {options}"));
    fresh.refuses(1, &setup(""), "node1 (esx1), node2 (esx2)");
    let said = fresh.sh(1, &setup("ipport=443 plug=node1,node2"));
    assert!(said.contains("token timeout to 15000 ms") && said.contains("after about 16 s instead of 3 s"), "{said}");
    fresh.add_web();
    fresh.shows(2, "clustat --survival", "If the host of node1 fails, web stays down");
    fresh.lab.power_off(1).unwrap();
    fresh.wait_served(|host| host == 2);
}

#[test]
fn hypervisor_with_another_key_gets_no_password_and_an_unverified_one_is_a_problem() {
    let (fresh, login) = guests(2);
    let setup = fresh.setup(&format!("agent=fence_pve {login} plug=101,102"));
    fresh.sh(1, &setup);
    fresh.sh(1, "fence_node -S node2 && ! grep insecure /etc/cluster/cluster.conf");

    let mock = "$(systemctl show -P ExecStart mock | sed 's/.*argv..=//; s/ ;.*//')";
    on_hypervisor(&fresh, &format!("m={mock}; systemctl stop mock && {CERTIFICATE} && systemd-run -d -u other $m"));
    fresh.shows(3, "ss -ltn", ":8006");
    fresh.sh(1, "! fence_node -S node2");
    fresh.refuses(1, &setup, "is not trusted");
    fresh.refuses(1, "ccs -h node1 --runfencetest node2", "with ssl_pin=sha256//");
    assert!(!on_hypervisor(&fresh, "journalctl -u other").contains("access/ticket"));

    fresh.sh(1, "ccs --setfencedev power ssl_pin= ssl_insecure=1");
    let fingerprint = on_hypervisor(&fresh, "openssl x509 -in cert.pem -noout -fingerprint -sha256 | cut -d= -f2");
    fresh.shows(2, "clustat --problems", fingerprint.trim());
    fresh.sh(2, "command=$(clustat --problems | grep -o 'ccs --setfencedev power ssl_pin=[^ ]*=') && $command");
    fresh.shows(2, "clustat --problems | grep -q 'without verifying' || echo solved", "solved");
    fresh.sh(1, "fence_node -S node2");
    assert!(on_hypervisor(&fresh, "journalctl -u other").contains("access/ticket"));
}

#[test]
fn agent_that_no_table_lists_is_set_up_and_its_secret_is_kept() {
    let fresh = FreshHosts::boot(2, LabOptions::hosts(2));
    // fence_ipmilan under another name, with one more option.
    let option = r#"all_opt["pin"] = dict(getopt=":", longopt="pin", help="--pin=[pin]", shortdesc="Password of the plug", required="0", order=1)"#;
    let script = format!(r#"s/^\tdefine_new_opts()/&; device_opt.append("pin"); {option}/"#);
    for host in [1, 2] {
        fresh.sh(host, &format!("cd /usr/sbin && sed '{script}' fence_ipmilan > fence_plug && chmod +x fence_plug"));
    }
    let login =
        format!("ip={},{} username={BMC_USER} password={BMC_PASSWORD}", lab::bmc_address(1), lab::bmc_address(2));
    let setup = fresh.setup(&format!("agent=fence_plug {login} lanplus=1 cipher=3 pin=canary-1"));
    fresh.refuses(1, &format!("{setup} pinn=1"), "pinn= is not an option");
    fresh.sh(1, &setup);
    assert!(
        fresh.sh(1, &setup).contains("No change.") && !fresh.sh(1, "cat /etc/cluster/cluster.conf").contains("canary")
    );
    fresh.sh(1, "ccs --getconf | sed 's/lanplus=/method=\"cycle\" &/' > /tmp/cycle");
    fresh.shows(1, "ccs_config_validate -f /tmp/cycle", "fence_plug does not verify that node1 was actually reset");
    let devices = ["plug pin", "absent api_token", "gone token", "ipmilan hexadecimal_kg"];
    fresh.sh(1, "ccs -f /tmp/c --createcluster c");
    for (number, device) in devices.iter().enumerate() {
        fresh.sh(1, &format!("ccs -f /tmp/c --addfencedev d{number} agent=fence_{device}=canary-2"));
    }
    let listed = fresh.sh(1, "ccs -f /tmp/c --lsfencedev && ccs -f /tmp/c --export");
    assert!(listed.contains("pin=(secret)") && !listed.contains("canary"), "{listed}");
    fresh.add_web();
    fresh.lab.hang(1).unwrap();
    fresh.wait_served(|host| host == 2);
}

/// The command that switches the lab's host behind a board; the address and `chassis power VERB` follow.
fn ipmitool() -> String {
    format!("ipmitool -I lanplus -C 3 -U {BMC_USER} -P {BMC_PASSWORD} -H")
}

/// Installs sushy-tools once, and returns its folder.
fn sushy_tools() -> std::path::PathBuf {
    let script = "test -d sushy/sushy_tools || { /usr/bin/python3 -m venv sushy-pip && \
        sushy-pip/bin/pip install --quiet --upgrade --target sushy-new sushy-tools==2.2.0 && mv sushy-new sushy; }";
    let folder = std::path::Path::new(env!("CARGO_TARGET_TMPDIR"));
    std::fs::create_dir_all(folder).unwrap();
    assert!(std::process::Command::new("sh").args(["-c", script]).current_dir(folder).status().unwrap().success());
    folder.join("sushy")
}

#[test]
fn redfish_is_set_up_and_survives_a_power_cut() {
    let fresh = FreshHosts::boot(2, LabOptions::hosts(3).bind(sushy_tools(), "/opt/sushy"));
    on_hypervisor(&fresh, CERTIFICATE);
    for node in [1, 2] {
        let conf = format!(
            "import os\nfrom sushy_tools.emulator.resources.systems.fakedriver import FakeDriver\n\
             FakeDriver._send_external_notification = lambda _, it: \
             it['pending_power'] or os.system('{} {} chassis power ' + it['power_state'].lower())\n\
             SUSHY_EMULATOR_STATE_DIR = '/srv/state{node}'\nSUSHY_EMULATOR_FAKE_SYSTEMS = [dict(name='node', nics=[], \
             uuid='27946b59-9e44-4fa7-8e91-f3527a1ef094', power_state='On', external_notifier=True)]\n",
            ipmitool(),
            lab::bmc_address(node)
        );
        fresh.lab.put(3, format!("/srv/{node}.conf"), conf, 0o644).unwrap();
        let emulator = "systemd-run -d -E PYTHONPATH=/opt/sushy python3 /opt/sushy/bin/sushy-emulator --fake -p 443";
        let own = format!("-i 10.78.0.5{node} --config /srv/{node}.conf --ssl-certificate cert.pem --ssl-key key.pem");
        on_hypervisor(&fresh, &format!("ip addr add 10.78.0.5{node}/24 dev eth2 && {emulator} {own}"));
        fresh.shows(3, "ss -ltn; journalctl -n 20 -u 'run-*'", &format!("10.78.0.5{node}:443 "));
    }
    let setup = fresh.setup("agent=fence_redfish ip=10.78.0.51,10.78.0.52 username=admin password=any");
    fresh.refuses(1, &format!("{setup} ssl_insecure=0"), "set ssl_insecure=1");
    fresh.sh(1, &format!("{setup} ssl_insecure=1"));
    fresh.add_web();
    fresh.lab.power_off(1).unwrap();
    fresh.wait_served(|host| host == 2);
    fresh.shows(1, "systemctl is-active -q rgmanager && echo back", "back");
}

/// Each node has a domain of its name, which stays paused, and whose end cuts the power of the node.
#[test]
fn libvirt_is_set_up_and_survives_a_power_cut() {
    let hook = format!("#!/bin/sh\n[ \"$2\" != stopped ] || {} 10.78.0.10${{1#node}} chassis power off\n", ipmitool());
    let options = LabOptions::hosts(3).with_libvirt().unwrap().file("/etc/libvirt/hooks/qemu", hook, 0o755);
    let fresh = FreshHosts::boot(2, options.file("/etc/libvirt/qemu.conf", crate::guests::QEMU_CONF, 0o600));
    on_hypervisor(&fresh, "systemctl start ssh && mkdir -p /root/.ssh");
    for node in [1, 2] {
        let domain = format!(
            "<domain type='qemu'><name>node{node}</name><memory>16384</memory><os><type>hvm</type></os></domain>"
        );
        on_hypervisor(
            &fresh,
            &format!("echo \"{domain}\" > d.xml && virsh define d.xml && virsh start --paused node{node}"),
        );
        let key = fresh.sh(node, "ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/fence && cat /root/.ssh/fence.pub");
        on_hypervisor(&fresh, &format!("echo '{key}' >> /root/.ssh/authorized_keys"));
    }
    let setup =
        fresh.setup(&format!("agent=fence_virsh ip=node3 username=root identity_file=/root/.ssh/fence {PATIENCE}"));
    fresh.refuses(1, &setup, "by their names: plug=node1,node2");
    fresh.refuses(1, &format!("{setup} plug=node1,gone missing_as_off=0"), "existing name");
    fresh.sh(1, &format!("{setup} plug=node1,node2"));
    fresh.add_web();
    fresh.shows(2, "clustat --survival", "If the host of node1, node2 fails, web stays down");
    on_hypervisor(&fresh, "virsh destroy node1");
    fresh.wait_served(|host| host == 2);
}
