//! The same habits strike a shop under plain Docker and one in the cluster. The first serves after each, so the second
//! must, with the same orders. `SEED` draws another sequence.

use super::deployments::{DEPLOYMENTS, with_git};
use super::*;

/// Run in the directory of each project. A command may fail if the cluster repairs a container meanwhile.
const HABITS: [&str; 15] = [
    "docker compose restart",
    "docker compose up -d --force-recreate",
    "docker compose down && docker compose up -d",
    "$clusvcadm -Z shop; docker compose down -v; docker compose up -d; $clusvcadm -U shop",
    "mv compose.yaml docker-compose.yml && docker compose up -d; mv docker-compose.yml compose.yaml",
    "docker compose stop && docker compose start",
    "docker compose rm -sf worker",
    "docker compose run --rm -T web sh -c 'cd /uploads; busybox rm $(ls | busybox head -n 1)'",
    "docker compose up -d --scale worker=2",
    "kill -9 $(docker inspect -f '{{.State.Pid}}' $(basename $PWD)-web-1)",
    "docker system prune --all --force --volumes",
    "systemctl restart docker",
    "sed -i s/restart:/restrat:/ compose.yaml",
    "sed -i 's/sleep 99999 & wait/exit 1/' compose.yaml && docker compose up -d",
    "sed -i s/uploads:/files:/ compose.yaml && sed -i s,/files:,/uploads:, compose.yaml && docker compose up -d",
];
/// A fresh checkout in a new directory.
const REPLACEMENT: &str =
    "d=$PWD; mkdir $d.new; mv compose.yaml .env data $d.new; rm -rf $d; mv $d.new $d; cd $d; docker compose up -d";
/// A new image under a new tag.
const NEW_TAG: &str = "p=$(basename $PWD); docker commit $(docker create localhost/$p sh) localhost/$p:2
    sed -i \"s,localhost/$p,&:2,\" compose.yaml; docker compose up -d";
const PLAIN: &str = "/root/plain";

#[test]
fn shop_is_never_worse_off_than_under_plain_docker() -> Result<()> {
    compare(&HABITS)
}

#[test]
fn deployments_keep_the_volumes_as_under_plain_docker() -> Result<()> {
    compare(&[&DEPLOYMENTS[..], &[REPLACEMENT, NEW_TAG]].concat())
}

fn compare(habits: &[&str]) -> Result<()> {
    let (seed, mut habits) = (std::env::var("SEED").unwrap_or_default(), habits.to_vec());
    habits.sort_by_key(|habit| model::conf::digest(&format!("{seed}{habit}")).0);
    tell_on(with_git(), |_, shop| {
        shop.build(1, "docker", "plain")?;
        shop.sh(1, "docker tag localhost/shop localhost/plain")?;
        shop.start_by_hand(1)?;
        shop.sh(
            1,
            &format!(
                "mkdir {PLAIN}; cd {PLAIN}; sed s,/shop,/plain, {DIRECTORY}/compose.yaml >compose.yaml
                echo PORT=8081 >.env; docker compose up -d"
            ),
        )?;
        let plain = |path: &str| fetch(shop, &format!("{NODE1}:8081/cgi-bin/{path}"));
        plain("order?0")?;
        adopt(shop)?;
        // Until then, the cluster may still create the containers again.
        let settled = "[ \"$(docker ps -aqf name=shop-)\" = \"$(docker ps -aqf label=cluster.managed)\" ]
            grep -q '\"phase\":\"running' /run/cluster/compose/shop.record
            docker image inspect localhost/shop; curl -sfm 9 localhost:8080; clustat -s shop | grep started";
        let settle = || {
            wait_for("the cluster to settle", shop.limit, || {
                shop.owner().ok().filter(|it| shop.sh(*it, settled).is_ok())
            })
        };
        for (number, habit) in (1..).zip(&habits) {
            let strike = || {
                shop.lab.note(habit)?;
                let script = format!("sed -i s/restrat:/restart:/ compose.yaml; {habit}");
                shop.sh(1, &format!("cd {PLAIN}; clusvcadm=true; {script}"))?;
                shop.sh(settle()?, &format!("cd {DIRECTORY}; clusvcadm=clusvcadm; {script} || true"))?;
                let owner = settle()?;
                plain(&format!("order?{number}"))?;
                order(shop, ADDRESS, number)?;
                if number % 4 == 0 || habit.contains("restrat") || *habit == NEW_TAG {
                    // It is refused until pruned images are back.
                    wait_for("a relocation", shop.limit, || relocate(shop, 3 - owner).ok())?;
                }
                expect_orders(shop, ADDRESS, plain("orders")?.replace('\n', " ").trim_end_matches(" end "))
            };
            strike().map_err(|error| error.context(format!("habit {number} of {habits:#?}")))?;
        }
        Ok(())
    })
}
