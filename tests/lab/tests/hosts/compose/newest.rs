//! What only the newest Compose and the containerd store have. micromamba downloads that Compose.

use lab::download;

use super::*;

pub(super) fn newest_tools() -> Result<LabOptions> {
    let compose = download("compose", r#"micromamba create -qy -c conda-forge --no-deps docker-compose -p "$1""#)?;
    let hosts = LabOptions::hosts(2).bind(compose.join("bin"), "/usr/local/lib/docker/cli-plugins");
    Ok(hosts.file("/etc/docker/daemon.json", r#"{"features": {"containerd-snapshotter": true}}"#, 0o644))
}

/// The root of a host is an overlay itself. On that, Docker copies whole images, and the containerd store fails.
pub(super) fn tell_with_overlays(
    hosts: LabOptions,
    story: impl FnOnce(&Cluster, Shop<'_>) -> Result<()>,
) -> Result<()> {
    const MOUNT: &str = "[Service]\nExecStartPre=sh -c 'mkdir -p /opt/layers/%H-%N /var/lib/%N; \
        mountpoint /var/lib/%N || mount --bind /opt/layers/%H-%N /var/lib/%N'\n";
    let layers = tempfile::tempdir()?;
    let hosts = hosts
        .share(layers.path(), "/opt/layers")
        .file("/etc/systemd/system/containerd.service.d/layers.conf", MOUNT, 0o644)
        .file("/etc/systemd/system/docker.service.d/layers.conf", MOUNT, 0o644);
    tell_on(hosts, story)
}

/// Each hook notes the page of its image.
const HOOKS: &str = "services:
  web:
    pre_start:
      - {command: [sh, -c, 'read v </www/index.html; echo own-$$v >>/data/hooks']}
      - {image: localhost/hook, command: [sh, -c, 'read v </www/index.html; echo $$v >>/data/hooks']}
    post_start: [{command: [sh, -c, 'echo started >>/data/hooks']}]
    pre_stop: [{command: [sh, -c, 'echo stop >>/data/hooks']}]";

#[test]
fn hooks_run_with_the_images_that_were_adopted() -> Result<()> {
    tell_with_overlays(newest_tools()?, |_, shop| {
        shop.build(1, "docker", "other")?;
        shop.sh(1, "docker tag localhost/shop localhost/hook")?;
        extend(shop, HOOKS)?;
        shop.start_by_hand(1)?;
        adopt(shop)?;
        let hooks = || shop.sh(2, &format!("cd {DIRECTORY}/data; echo [$(cat hooks)]; rm hooks"));
        hooks()?;
        shop.build(2, "docker", "unasked")?;
        relocate(shop, 2)?;
        expect_texts(&hooks()?, &["[stop own-first other started]"])?;

        // The hook of the new files has run, so the former files must not.
        let hook = "pre_start: [{command: [sh, -c, 'echo migrated >>/data/hooks']}]";
        extend(shop, &format!("services: {{web: {{command: absent, {hook}}}, worker: {{depends_on: [web]}}}}"))?;
        shop.sh(2, "clusvcadm -R shop || true")?;
        let ran = hooks()?;
        ensure!(ran.contains("migrated") && !ran.contains("own-first"), "{ran}");
        Ok(())
    })
}

/// node1 keeps the older image store.
#[test]
fn incomplete_image_is_refused_and_the_two_image_stores_work_together() -> Result<()> {
    tell_with_overlays(newest_tools()?, |_, shop| {
        shop.sh(1, "rm /etc/docker/daemon.json; systemctl restart docker")?;
        shop.start_by_hand(1)?;

        // Without room to unpack, `docker load` leaves a tag that no container can use.
        let layers = "/var/lib/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots";
        shop.sh(2, &format!("docker info | grep io.containerd.snapshotter; mount -t tmpfs -o size=64k full {layers}"))?;
        for _ in 0..2 {
            expect_texts(&shop.sh(1, &format!("! {} 2>&1", add_app("")))?, &["no space left"])?;
        }
        shop.sh(2, &format!("umount {layers}; ! docker images | grep localhost/cluster"))?;
        adopt(shop)?;
        relocate(shop, 2)?;

        let id = |host| shop.sh(host, "docker images -q localhost/shop");
        ensure!(id(1)? != id(2)?, "the stores give the image the same ID");
        compose(shop, 2, "up -d")?;
        wait_no_restart_policy(shop, 2)?;
        relocate(shop, 1)?;
        expect_orders(shop, ADDRESS, "0")
    })
}

/// A second build with BuildKit leaves this state. The hosts have no buildx.
#[test]
fn advice_works_for_a_container_whose_image_is_gone() -> Result<()> {
    tell_with_overlays(newest_tools()?, |_, shop| {
        shop.start_by_hand(1)?;
        shop.sh(1, "ctr -n moby images rm --sync localhost/shop:latest")?;
        shop.build(1, "docker", "first")?;
        let said = shop.sh(1, &format!("! {}", add_app("--dry-run 2>&1")))?;
        expect_texts(&said, &["does not have the image", "docker compose up -d --force-recreate"])?;
        compose(shop, 1, "up -d --force-recreate")?;
        adopt(shop)
    })
}

/// These hosts cannot run a container in a user namespace, so only the owner is checked.
#[test]
fn added_volume_belongs_to_the_root_of_userns_remap() -> Result<()> {
    let hosts = LabOptions::hosts(2)
        .file("/etc/docker/daemon.json", r#"{"userns-remap": "daemon"}"#, 0o644)
        .file("/etc/subuid", "daemon:100000:65536\n", 0o644)
        .file("/etc/subgid", "daemon:100000:65536\n", 0o644);
    tell_with_overlays(hosts, |_, shop| {
        let services = "services:\n  worker: {userns_mode: host}\n  web:\n    userns_mode: host";
        extend(shop, services)?;
        shop.start_by_hand(1)?;
        adopt(shop)?;
        extend(shop, &format!("{services}\n    volumes: ['more:/more']\nvolumes: {{more: }}"))?;
        relocate(shop, 2)?;
        expect_texts(&shop.sh(2, &format!("stat -c %u {DATA}/volumes/shop_more"))?, &["100000"])
    })
}
