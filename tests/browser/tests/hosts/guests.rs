//! *Set up fencing* for guests of Proxmox VE. The third host runs the mock of its API.

use anyhow::{Result, ensure};
use browser::person::{SOON, test};
use browser::stage::{CLUSTER, FAILOVER, PASSWORD, Stage, USER, tell};
use demo::suite::RICCI_PASSWORD;
use lab::{BMC_PASSWORD, BMC_USER, Endpoint, Lab, host_name, wait_for};

const ADDRESS: &str = "10.78.0.13";
const SECRET: &str = "a&b=c %d+<é>";

fn start_mock(lab: &Lab) -> Result<()> {
    lab.put(3, "/srv/mock.py", include_str!("../../../lab/tests/hosts/hypervisor_mock.py"), 0o644)?;
    lab.put(3, "/srv/password", SECRET, 0o600)?;
    let start = format!(
        "cd /srv && openssl req -x509 -newkey rsa -nodes -subj /CN=mock -keyout key.pem -out cert.pem && \
         systemd-run -d python3 mock.py {ADDRESS} 2 {BMC_USER} {BMC_PASSWORD}"
    );
    lab.sh_ok(Endpoint::Host(3), &start)?;
    wait_for("the mock", SOON, || lab.sh_ok(Endpoint::Host(3), "ss -ltn | grep :8006").ok().map(drop))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn guests_are_chosen_from_a_list_with_one_entry_of_the_password() -> Result<()> {
    tell(Stage::empty(3), async |stage| {
        let (window, lab, console) = (&stage.browser, &stage.suite.lab, stage.console()?);
        let on_nodes = |line| (1..=2).try_for_each(|host| lab.sh_ok(Endpoint::Host(host), line).map(drop));
        on_nodes("cp /usr/sbin/fence_pve /root")?;
        stage.remove_unused_agents()?;
        on_nodes("cp /root/fence_pve /usr/sbin")?;
        start_mock(lab)?;
        console.set_up(stage.suite.setup_token(), USER, PASSWORD).await?;
        console.create_cluster(CLUSTER, &[1, 2].map(host_name), RICCI_PASSWORD).await?;
        stage.log_in().await?;
        window.visit(&stage.cluster_url("/set-up-fencing")).await?;
        for key in ["plain", "libvirt", "proxmox"] {
            window.go(&test(&format!("nodes-{key}"))).await?;
            window.pictures(&format!("guests-{key}")).await?;
        }
        window.click(".advanced > summary").await?;
        // The agent gives up after 3 s, which a busy machine exceeds.
        for (name, text) in [("ip", ADDRESS), ("username", "fence@pve"), ("password", SECRET), ("shell_timeout", "20")]
        {
            window.fill(&format!("#a-{name}"), text).await?;
        }
        window.go(&test("list-guests")).await?;
        window.wait_text("is not trusted").await?;
        window.pictures("guests-untrusted").await?;
        window.go_well("[data-test=fence-setup] button.primary").await?;
        window.pictures("guests-listed").await?;

        let save = async |first: &str, second: &str| {
            window.choose("#a-plug-node1", first).await?;
            window.choose("#a-plug-node2", second).await?;
            window.go(&test("save-and-test")).await
        };
        save("102", "101").await?;
        window.wait_text("102 is named after the node node2").await?;
        window.pictures("guests-swapped").await?;
        save("101", "102").await?;
        window.wait_within(&test("task-done"), FAILOVER).await?;
        window.pictures("guests-done").await?;

        let boot = lab.boot_id(2)?;
        lab.hang(2)?;
        wait_for("the reboot of node2", FAILOVER, || lab.boot_id(2).ok().filter(|now| *now != boot))?;
        ensure!(lab.events()?.contains("bmc: set power"), "the mock has switched nothing");
        Ok(())
    })
    .await
}
