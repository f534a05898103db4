//! Several projects behind one proxy.

use super::*;

/// The proxy owns the network. `/cgi-bin/to?NAME` is the front page of another project.
const PROXY: &str = r#"mkdir proxy; cd proxy
printf '#!/bin/sh\necho; busybox wget -qO- "http://$QUERY_STRING/"\n' >to; chmod +x to
cat >compose.yaml <<'END'
services:
  proxy:
    {image: localhost/shop, restart: always, stop_signal: SIGKILL, command: httpd -f -p 8080 -h /www, dns: 127.0.0.1,
     ports: ['8080:8080'], volumes: ['./to:/www/cgi-bin/to']}
networks: {default: {name: front}}
END
docker compose up -d"#;

const SITE: &str = r#"mkdir $name; cd $name; cat >compose.yaml <<END
services:
  $name: {image: localhost/shop, restart: always, stop_signal: SIGKILL, command: httpd -f -h /www, volumes: ['pages:/www']}
volumes: {pages: }
networks: {default: {name: front, external: true}}
END
docker compose up -d; docker compose exec -T $name sh -c "echo $name >/www/index.html""#;

#[test]
fn projects_move_together_and_one_joins_without_an_outage() -> Result<()> {
    tell(|cluster, shop| {
        let site = |host, name: &str| shop.sh(host, &format!("cd {DIRECTORY}; name={name}; {SITE}"));
        let reaches = |address: &str, name: &str| {
            let url = format!("{address}:8080/cgi-bin/to?{name}");
            wait_for(&url, SOON, || fetch(shop, &url).ok().filter(|page| page.trim() == name)).map(drop)
        };
        shop.build(1, "docker", "first")?;
        shop.sh(1, &format!("cd {DIRECTORY}; {PROXY}"))?;
        site(1, "wiki")?;
        let alone = add_app("--dry-run 2>&1").replace(DIRECTORY, &format!("{DIRECTORY}/proxy"));
        expect_texts(&shop.sh(1, &alone)?, &["The Docker network front is also used by wiki-wiki-1"])?;
        adopt(shop)?;
        relocate(shop, 2)?;
        reaches(ADDRESS, "wiki")?;

        let others = "docker inspect -f '{{.State.StartedAt}}' proxy-proxy-1 wiki-wiki-1";
        let started = shop.sh(2, others)?;
        site(2, "blog")?;
        shop.sh(1, &format!("{CCS} --addapp shop directory={DIRECTORY}/blog"))?;
        reaches(ADDRESS, "blog")?;
        // An update whose container cannot start.
        shop.sh(2, "tar -c -T /dev/null | docker import - localhost/shop")?;
        let said = shop.sh(1, &format!("! {CCS} --updateapp shop project=blog images=local 2>&1"))?;
        expect_texts(&said, &["images=former project=blog"])?;
        shop.sh(1, &format!("{CCS} --updateapp shop images=former project=blog"))?;
        reaches(ADDRESS, "blog")?;
        ensure!(shop.sh(2, others)? == started, "the other projects were restarted");

        shop.sh(1, "docker network prune --force")?;
        cluster.lab.power_off(2)?;
        ["wiki", "blog"].into_iter().try_for_each(|name| reaches(ADDRESS, name))?;
        cluster.wait_members(1, &[1, 2], SOON)?;
        let started = shop.sh(1, others)?;
        expect_texts(
            &shop.sh(1, &format!("! {CCS} --rmapp shop project=proxy 2>&1"))?,
            &["are treated as required for the service"],
        )?;
        shop.sh(
            1,
            &format!("{CCS} --rmapp shop project=blog; grep blog /var/lib/docker/volumes/blog_pages/_data/index.html"),
        )?;
        reaches(ADDRESS, "blog")?;
        ensure!(shop.sh(1, others)? == started, "the other projects were restarted");
        shop.sh(1, &format!("{CCS} --rmapp shop"))?;
        ["wiki", "blog"].into_iter().try_for_each(|name| reaches(NODE1, name))
    })
}

#[test]
fn project_that_leaves_takes_its_directory_out_of_the_file_system_of_the_service() -> Result<()> {
    tell(|_, shop| {
        shop.build(1, "docker", "first")?;
        let add = format!("{CCS} --addsubservice shop");
        shop.sh(1, &format!("mkdir /mnt/sites; {CCS} --addservice shop autostart=0; {add} ip address={ADDRESS}/24"))?;
        shop.sh(
            1,
            &format!("{add} fs name=f device=tmpfs fstype=tmpfs mountpoint=/mnt/sites; clusvcadm -e shop -m node1"),
        )?;
        shop.sh(1, &format!("cd /mnt/sites; {PROXY}; {add} compose name=shop directory=/mnt/sites/proxy"))?;
        shop.shows(1, "docker ps -f label=cluster.managed", "proxy-proxy-1")?;
        shop.sh(1, &format!("cd /mnt/sites; name=blog; {SITE}; {CCS} --addapp shop directory=/mnt/sites/blog"))?;

        let (leave, more) = (format!("{CCS} --rmapp shop project=blog"), "/mnt/sites/blog/compose.override.yaml");
        let said =
            shop.sh(1, &format!("echo 'services: {{blog: {{volumes: [../common:/c]}}}}' >{more}; ! {leave} 2>&1"))?;
        expect_texts(&said, &["uses /mnt/sites/common, which stays with the service"])?;
        shop.sh(1, &format!("rm {more}; docker exec blog-blog-1 sh -c 'echo newest >/www/index.html'; {leave}"))?;
        // The tmpfs loses its files.
        shop.sh(1, "test ! -e /mnt/sites/blog; clusvcadm -d shop; cd /mnt/sites-local/blog; docker compose up -d --force-recreate")?;
        expect_texts(&shop.sh(1, "docker exec blog-blog-1 busybox cat /www/index.html")?, &["newest"])
    })
}
