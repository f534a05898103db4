//! Kinto from PyPI with Debian's PostgreSQL: an application with its own database and migrations.

use lab::download;

use super::newest::{newest_tools, tell_with_overlays};
use super::*;

/// The versions, each with that of its schema.
const KINTO: [(&str, &str); 2] = [("21.0.0", "23"), ("26.5.0", "26")];

fn kinto(mut hosts: LabOptions) -> Result<()> {
    for (version, _) in KINTO {
        let pip = r#"/usr/bin/python3 -m venv "$1-pip"; "$1-pip/bin/pip" install --no-compile --target "$1""#;
        // The old version does not limit this dependency, whose version 1.1 has another interface.
        let older = if version == KINTO[0].0 { "'pyramid-multiauth<1.1'" } else { "" };
        let packages = format!(
            "--python-version 3.13 --only-binary :all: 'setuptools<80' legacy-cgi 'kinto[postgresql]=={version}'"
        );
        let folder = download(&format!("kinto-{version}"), &format!("{pip} {packages} {older}"))?;
        hosts = hosts.bind(folder, format!("/opt/{version}"));
    }
    let hosts = hosts.file("/root/images", include_str!("kinto-images.sh"), 0o755);
    tell_with_overlays(hosts.file("/root/compose.yaml", include_str!("kinto.yaml"), 0o644), |cluster, shop| {
        let (shop, mut buckets) = (Shop { limit: 4 * SOON, ..shop }, Vec::new());
        let mut visit = |host, address: &str, (version, schema): (&str, &str), bucket| {
            let url = format!("http://ann:word@{address}:8080/v1");
            expect_texts(&fetch(shop, &format!("{url}/"))?, &[version])?;
            shop.lab.sh_ok(Endpoint::Client, &format!("curl -sSf -X PUT {url}/buckets/{bucket}"))?;
            buckets.push(bucket);
            expect_texts(&fetch(shop, &format!("{url}/buckets"))?, &buckets)?;
            let query = "select max(value) from metadata where name = 'storage_schema_version'";
            expect_texts(
                &shop.sh(host, &format!("docker exec shop-db-1 psql -h 127.0.0.1 -tc \"{query}\""))?,
                &[schema],
            )
        };
        let [old, new] = KINTO;
        shop.sh(1, &format!("/root/images /opt/{}; cp /root/compose.yaml {DIRECTORY}", old.0))?;
        compose(shop, 1, "up -d || { docker compose logs; false; }")?;
        visit(1, NODE1, old, "plain")?;
        expect_texts(&shop.sh(1, &add_app("accept=container-files"))?, &["if they keep failing: db, web"])?;
        visit(1, ADDRESS, old, "adopted")?;
        shop.sh(1, &format!("/root/images /opt/{}; {CCS} --updateapp shop images=local", new.0))?;
        visit(1, ADDRESS, new, "updated")?;
        cluster.lab.power_off(1)?;
        visit(2, ADDRESS, new, "moved")?;
        cluster.wait_members(1, &[1, 2], SOON)?;
        shop.sh(1, &format!("{CCS} --rmapp shop; rm -r {DIRECTORY}.cluster"))?;
        visit(2, NODE2, new, "back")
    })
}

#[test]
fn kinto_is_adopted_updated_failed_over_and_handed_back() -> Result<()> {
    kinto(LabOptions::hosts(2))
}

#[test]
fn kinto_also_runs_with_the_newest_compose_and_the_containerd_store() -> Result<()> {
    kinto(newest_tools()?)
}
