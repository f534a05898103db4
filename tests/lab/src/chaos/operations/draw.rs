//! Turns a seed into a script.

use super::clients::Service;
use super::script::{Operation, Part, SIGNALS, Script};
use super::step::{ClientImpact, Role, Step, StepAction};
use super::steps::{REBUILD, STEPS};
use crate::chaos::SeededRng;

/// Without creations and repairs.
const LENGTH: usize = 20;
/// Emulated hosts take minutes for a step.
const LENGTH_ON_KERNELS: usize = 6;

/// The script of a seed. If `wanted` names services, the cluster has no others. Its steps come more often.
pub fn draw(seed: u64, wanted: &[Part]) -> Script {
    let mut chance = SeededRng { seed, drawn: 0 };
    let mut script = Script { parts: draw_parts(&mut chance, wanted), lines: Vec::new() };
    let allowed = Vec::from_iter(STEPS.iter().filter(|step| script.allows(step)));
    for step in allowed.iter().filter(|step| step.is_creation()) {
        script.lines.push(vec![operation(&mut chance, &script, step)]);
    }
    // Each seed leaves out half of the general steps, so that the others meet more often.
    let kept = allowed.iter().filter(|step| step.service.is_some() || step.weight > 2 || chance.below(2) == 0);
    let share = |step: &Step| if step.needs.is_some_and(|part| wanted.contains(&part)) { 3 } else { 1 };
    let urn = Vec::from_iter(kept.flat_map(|step| std::iter::repeat_n(*step, step.weight * share(step))));
    let (mut harm, mut previous) = (ClientImpact::Nothing, None);
    let length = if script.has(Part::Folder) { LENGTH_ON_KERNELS } else { LENGTH };
    let rebuild_at = script.has(Part::Rebuild).then(|| chance.below(length));
    for index in 0..length {
        if rebuild_at == Some(index) {
            let interruption = (chance.below(2) == 0).then(|| (chance.pick(&SIGNALS), moment_ms(&mut chance)));
            let rebuild = Operation { interruption, ..operation(&mut chance, &script, &REBUILD) };
            script.lines.extend([vec![Operation::REPAIR], vec![rebuild]]);
            (harm, previous) = (ClientImpact::Nothing, None);
        }
        let line = draw_line(&mut chance, &script, &urn, previous);
        let is_disturbed = line.len() > 1 || line[0].interruption.is_some();
        harm = harm.max(if is_disturbed { ClientImpact::Outage } else { line[0].step.harm });
        previous = Some(line[0]);
        let sequel = allowed.iter().find(|step| line.iter().any(|one| one.step.sequel == Some(step.name)));
        script.lines.push(line);
        if let Some(step) = sequel {
            script.lines.push(vec![operation(&mut chance, &script, step)]);
        }
        let repairs_in_four = match harm {
            ClientImpact::Nothing => 0,
            ClientImpact::Latent => 1,
            ClientImpact::Intended | ClientImpact::Outage => 3,
        };
        if chance.below(4) < repairs_in_four {
            script.lines.push(vec![Operation::REPAIR]);
            (harm, previous) = (ClientImpact::Nothing, None);
        }
    }
    if previous.is_some() {
        script.lines.push(vec![Operation::REPAIR]);
    }
    script
}

fn draw_parts(chance: &mut SeededRng, wanted: &[Part]) -> Vec<Part> {
    use Part::{
        Application, Backups, Console, Database, Devices, Folder, Mariadb, Rebuild, Redis, Template, ThirdNode,
        Watchdogs, WithoutFencing,
    };
    let mut parts = wanted.to_vec();
    if wanted.is_empty() && chance.below(3) == 0 {
        parts.push(chance.pick(&[WithoutFencing, Rebuild]));
    }
    if !wanted.contains(&Folder) {
        parts.extend([ThirdNode, Console].into_iter().filter(|_| chance.below(3) == 0));
    }
    while parts.iter().all(|part| part.service().is_none()) {
        parts.extend([Template, Backups].into_iter().filter(|_| chance.below(3) == 0));
        parts.extend((chance.below(6) == 0).then_some(WithoutFencing));
        if !parts.contains(&Rebuild) {
            parts.extend([Database, Application].into_iter().filter(|_| chance.below(3) == 0));
            parts.extend([Mariadb, Redis].into_iter().filter(|_| chance.below(6) == 0));
        }
    }
    parts.extend(parts.contains(&Backups).then_some(Database));
    parts.extend(parts.contains(&WithoutFencing).then_some(Template));
    let has_only_web = parts.iter().filter_map(|part| part.service()).all(|service| service == Service::Web);
    if !(has_only_web && parts.contains(&WithoutFencing)) || chance.below(4) == 0 {
        let fencing: [&[Part]; 4] = [&[Devices], &[Devices], &[Watchdogs], &[Devices, Watchdogs]];
        parts.extend(chance.pick(&fencing));
    }
    parts.sort_by_key(|part| *part as u8);
    parts.dedup();
    parts
}

fn draw_line(
    chance: &mut SeededRng,
    script: &Script,
    urn: &[&'static Step],
    last: Option<Operation>,
) -> Vec<Operation> {
    // Latent damage shows when its service has to move.
    if let Some(last) = last.filter(|last| last.step.harm == ClientImpact::Latent && chance.below(2) == 0) {
        let step = chance.pick(&Vec::from_iter(urn.iter().copied().filter(|step| step.failure.is_some())));
        return vec![Operation { service: last.service, role: Role::Owner, ..operation(chance, script, step) }];
    }
    let [first, second] = [chance.pick(urn), chance.pick(urn)].map(|step| operation(chance, script, step));
    let moment_ms = moment_ms(chance);
    let is_ccs = matches!(first.step.act, StepAction::Command(line) if line.contains("ccs "));
    match chance.below(8) {
        0 | 1 if is_ccs => vec![Operation { interruption: Some((chance.pick(&SIGNALS), moment_ms)), ..first }],
        2 => vec![first, Operation { after_ms: moment_ms / 2, ..second }],
        _ => vec![first],
    }
}

/// From 0.1 to 13 s, most of them early.
fn moment_ms(chance: &mut SeededRng) -> u64 {
    ((100 + chance.below(100)) << chance.below(7)) as u64
}

fn operation(chance: &mut SeededRng, script: &Script, step: &'static Step) -> Operation {
    Operation {
        step,
        service: step.service.unwrap_or_else(|| chance.pick(&script.services())),
        role: step.role.unwrap_or_else(|| chance.pick(&[Role::Owner, Role::Standby])),
        number: chance.below(1000),
        interruption: None,
        after_ms: 0,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_draw_every_step_and_end_repaired() {
        let scripts = Vec::from_iter((0..300).flat_map(|seed| [draw(seed, &[]), draw(seed, &[Part::Folder])]));
        let operations = || scripts.iter().flat_map(|script| script.lines.iter().flatten());
        for step in STEPS {
            assert!(operations().any(|operation| operation.step.name == step.name), "{}", step.name);
        }
        assert!(operations().any(|operation| operation.interruption.is_some()));
        assert!(operations().any(|operation| operation.after_ms > 0));
        let has_fencing = |script: &Script| script.has(Part::Devices) || script.has(Part::Watchdogs);
        assert!(scripts.iter().any(|script| !has_fencing(script)));
        assert!(scripts.iter().all(|script| has_fencing(script) || script.services() == [Service::Web]));
        assert!(scripts.iter().all(|script| script.lines.last().unwrap()[0].is_repair()));
    }
}
