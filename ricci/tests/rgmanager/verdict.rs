//! Health judges the statuses of simulated clusters.

use management::health::{Observation, Records, health};
use model::ids::{NodeId, Time};
use model::rhel6_text::ServiceState;
use model::status::{ClusterStatus, Command};
use sim::conf::Spec;
use sim::rng::Rng;
use sim::sim::{Sim, Task};
use sim::world::params::Params;

fn status(sim: &Sim) -> ClusterStatus {
    sim.daemon(NodeId(1)).unwrap().engine.status(Time(sim.now))
}

/// Every state on the way is judged as if the cluster had been stuck in it for longer than the limit.
#[test]
fn enabled_service_that_does_not_run_is_never_green() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..20 {
        let mut rng = Rng::new(seed);
        let spec = Spec::draw(&mut rng);
        let mut sim =
            Sim::new(Params::calm(spec.nodes == 2), Rng::calm(), engine::law::check, spec.nodes, &spec.render(false));
        (1..=spec.nodes).for_each(|id| sim.later(0, Task::Boot(NodeId(id))));
        let formed = sim.now + 20_000;
        while sim.now < formed {
            sim.step();
        }
        for _ in 0..8 {
            let mut services = status(&sim).services;
            let service = services.swap_remove(rng.index(services.len())).name;
            let command = match rng.below(6) {
                0 => Command::Stop { service },
                1 => Command::Restart { service },
                2 => Command::Freeze { service },
                3 => Command::Standby { node: format!("n{}", 1 + rng.below(spec.nodes.into())).into() },
                4 => Command::Enable { service, on: None, by_domain: true },
                _ => Command::Relocate { service, to: None },
            };
            sim.request(NodeId(1), command);
            for _ in 0..80 {
                sim.step();
                let status = status(&sim);
                let later = status.at.plus_ms(model::status::UNSERVED_LIMIT_MS + 1);
                let problems = health(&Observation::Live(&status), &[], &Records::default(), later).problems;
                let fine = [ServiceState::Started, ServiceState::Migrating, ServiceState::Disabled];
                for idle in status.services.iter().filter(|it| !fine.contains(&it.state)) {
                    assert!(problems.iter().any(|it| it.services.contains(&idle.name)), "seed {seed}: {idle:?}");
                    seen.insert(idle.state.name());
                }
            }
        }
    }
    assert!(["starting", "stopping", "stopped"].iter().all(|state| seen.contains(state)), "{seen:?}");
}
