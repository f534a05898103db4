//! Turns the finished drafts into services, failover domains and placement rules. A service with a part that is not
//! translated does not start, and neither do the services that rely on it.

use std::collections::BTreeSet;

use model::conf::Edit;
use model::conf::cluster::connectivity::NO_TARGETS;
use model::conf::edit::{Attributes, DomainSpec, ResourceSpec, ServiceSpec};
use model::conf::services::placement::PlacementRule;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Text;

use super::agents::{PrimitiveMapping, guest, is_about_cib, is_mirror, report_unused};
use super::cib::{Cib, CloneKind, Primitive};
use super::plan::{Draft, Kind, Plan};
use super::values::{add_scores, get, score, switch};
use super::{properties, recovery};
use crate::ImportedGroup;
use crate::ledger::Ledger;
use crate::report::short;
use crate::specs::{self, chain, label, resource};

/// Everything that the services are made from.
#[derive(Debug, Clone, Copy)]
pub(super) struct Builder<'a> {
    pub(super) cib: &'a Cib,
    pub(super) parts: &'a [PrimitiveMapping],
    pub(super) plan: &'a Plan,
    pub(super) nodes: &'a [NodeName],
    pub(super) has_targets: bool,
}

fn service_name(draft: &Draft) -> ServiceName {
    ServiceName::from(format!("{}:{}", if draft.kind == Kind::Guest { "vm" } else { "service" }, draft.name))
}

/// `<require>`, and `<prefer>` in the order of the scores.
fn conditions(draft: &Draft) -> impl Iterator<Item = PlacementRule> {
    let mut all = draft.placement.conditions.clone();
    all.sort_by_key(|(_, score)| std::cmp::Reverse(*score));
    all.dedup();
    all.into_iter().map(|(condition, score)| match score {
        None => PlacementRule::Require { service: service_name(draft), condition },
        Some(_) => PlacementRule::Prefer { service: service_name(draft), condition },
    })
}

impl<'a> Builder<'a> {
    /// The edits, and a summary of each service.
    pub(super) fn edits(self, ledger: &mut Ledger) -> (Vec<Edit>, Vec<ImportedGroup>) {
        let mut edits = Vec::new();
        let mut groups = Vec::new();
        let mut domains = BTreeSet::new();
        let drafts = self.plan.drafts.iter().zip(self.obstacles(ledger)).filter(|(draft, _)| !draft.order.is_empty());
        for (draft, obstacle) in drafts {
            let mut service = self.service(draft, ledger);
            let autostart = self.is_enabled(draft, ledger) && obstacle.is_none();
            if let Some(reason) = obstacle {
                let place = ledger.place(self.cib.primitives[draft.order[0]].item);
                let text = sentence!("{name} does not start: {reason}", name = draft.name, reason);
                ledger.report.warning(
                    place,
                    "service-incomplete",
                    text,
                    "add the missing parts to the service, then enable it",
                );
            }
            service.attributes.insert("autostart".to_owned(), u8::from(autostart).to_string());
            let domain = self.domain(draft, &mut domains);
            service.attributes.extend(domain.as_ref().map(|domain| ("domain".to_owned(), domain.name.to_string())));
            groups.push(ImportedGroup {
                service: draft.name.clone(),
                home: domain.as_ref().and_then(specs::home),
                resources: self.specs(draft).map(|spec| self.label(draft, spec)).collect(),
                failback: domain.as_ref().is_some_and(|domain| domain.ordered && !domain.nofailback),
                autostart,
            });
            edits.extend(domain.map(|domain| Edit::AddDomain { domain }));
            edits.push(Edit::AddService { service });
            edits.extend(conditions(draft).map(|rule| Edit::AddRule { rule }));
        }
        let name = |index: &usize| service_name(&self.plan.drafts[*index]);
        let apart = self.plan.apart.iter();
        let apart = apart.map(|(one, other, always)| PlacementRule::Apart {
            services: vec![name(one), name(other)],
            always: *always,
        });
        let together = self.plan.together.iter();
        let together = together.map(|guests| PlacementRule::Together { services: guests.iter().map(name).collect() });
        edits.extend(apart.chain(together).map(|rule| Edit::AddRule { rule }));
        (edits, groups)
    }

    fn primitives(self, draft: &Draft) -> Vec<&'a Primitive> {
        draft.order.iter().map(|member| &self.cib.primitives[*member]).collect()
    }

    fn specs(self, draft: &'a Draft) -> impl Iterator<Item = &'a ResourceSpec> {
        draft.order.iter().filter_map(move |member| match &self.parts[*member] {
            PrimitiveMapping::Resource(spec) => Some(spec),
            PrimitiveMapping::Elsewhere | PrimitiveMapping::Needless | PrimitiveMapping::Missing => None,
        })
    }

    fn label(self, draft: &Draft, spec: &ResourceSpec) -> String {
        if draft.kind == Kind::Guest { service_name(draft).to_string() } else { label(spec) }
    }

    /// For each draft, why it must not start.
    fn obstacles(self, ledger: &Ledger) -> Vec<Option<Text>> {
        let drafts = &self.plan.drafts;
        let own = |draft: &Draft| -> Option<Text> {
            let mut placement = draft.placement.clone();
            draft.needs.iter().for_each(|needed| placement.restrict_to(&drafts[*needed].placement));
            match draft.gaps.first() {
                Some(gap) => Some(sentence!("{part} is not translated", part = ledger.text(*gap)).into()),
                None => placement.scores.iter().all(Option::is_none).then(|| sentence!("no node may run it").into()),
            }
        };
        let mut obstacles: Vec<Option<Text>> = drafts.iter().map(own).collect();
        let mut blocked: Vec<usize> = (0..drafts.len()).filter(|index| obstacles[*index].is_some()).collect();
        while let Some(base) = blocked.pop() {
            for (index, draft) in drafts.iter().enumerate() {
                let relies = [&draft.needs, &draft.depend, &draft.beside].iter().any(|others| others.contains(&base));
                if relies && obstacles[index].is_none() {
                    obstacles[index] = Some(sentence!("it relies on {base}", base = drafts[base].name).into());
                    blocked.push(index);
                }
            }
        }
        obstacles
    }

    /// A service is enabled or disabled as a whole.
    fn is_enabled(self, draft: &Draft, ledger: &mut Ledger) -> bool {
        let primitives = self.primitives(draft);
        let is_stopped = |primitive: &Primitive| {
            matches!(
                get(&primitive.meta, "target-role").to_ascii_lowercase().as_str(),
                "stopped" | "slave" | "unpromoted"
            )
        };
        let is_unmanaged = |primitive: &Primitive| {
            switch(get(&primitive.meta, "is-managed")) == Some(false)
                || switch(get(&primitive.meta, "maintenance")) == Some(true)
        };
        let Some(cause) = primitives.iter().find(|primitive| is_stopped(primitive) || is_unmanaged(primitive)) else {
            return switch(self.cib.property("stop-all-resources")) != Some(true);
        };
        for primitive in &primitives {
            if is_stopped(primitive) {
                ledger.translated(primitive.item, "the service is disabled");
            } else {
                let text = sentence!(
                    "the service is disabled, because {name} is stopped or unmanaged",
                    name = short(&cause.id)
                );
                ledger.changed(primitive.item, text);
            }
        }
        false
    }

    /// `taken` has the names of the other domains in lower case.
    fn domain(self, draft: &Draft, taken: &mut BTreeSet<String>) -> Option<DomainSpec> {
        let allowed = self.nodes.iter().zip(&draft.placement.scores);
        let score_of = |score: i64| if draft.kind == Kind::Copies { 0 } else { score };
        let scores: Vec<(&NodeName, i64)> =
            allowed.filter_map(|(node, score)| Some((node, score_of((*score)?)))).collect();
        let only_scores = || scores.iter().map(|(_, score)| *score);
        let difference = only_scores().max()? - only_scores().min()?;
        if difference == 0 && scores.len() == self.nodes.len() {
            return None;
        }
        let stickiness = |primitive: &Primitive| score(get(&primitive.meta, "resource-stickiness"));
        let stickiness = self.primitives(draft).into_iter().filter_map(stickiness).fold(0, add_scores);
        let mut names =
            std::iter::once(draft.name.clone()).chain((2..u32::MAX).map(|number| format!("{}-{number}", draft.name)));
        let name = names.find(|name| taken.insert(name.to_lowercase()))?;
        Some(specs::domain(&name, &scores, stickiness >= difference))
    }

    fn service(self, draft: &'a Draft, ledger: &mut Ledger) -> ServiceSpec {
        let primitives = self.primitives(draft);
        let mut resources: Vec<ResourceSpec> = self.specs(draft).cloned().collect();
        for (primitive, spec) in primitives.iter().zip(&resources) {
            let text = sentence!("{resource} in service {name}", resource = self.label(draft, spec), name = draft.name);
            ledger.translated(primitive.item, text);
            self.report_differences(draft, primitive, ledger);
        }
        if draft.kind == Kind::Copies {
            let mut attributes = self.relations(draft);
            attributes.remove("targets");
            attributes.insert("copies".to_owned(), "all".to_owned());
            return ServiceSpec { name: service_name(draft), attributes, resources: chain(resources, Vec::new()) };
        }
        let recovery = recovery::of(self.cib, &primitives, ledger);
        let mut attributes = recovery.attributes;
        attributes.extend(self.relations(draft));
        attributes.extend(properties::capacity(self.cib, primitives.iter().map(|primitive| &primitive.load)));
        if draft.kind == Kind::Guest {
            attributes.extend(primitives.iter().filter_map(|primitive| guest(primitive)).flatten());
            let actions = resources.into_iter().flat_map(|spec| spec.actions).map(|action| resource("action", action));
            return ServiceSpec { name: service_name(draft), attributes, resources: actions.collect() };
        }
        for spec in resources.iter_mut().skip(1).filter(|spec| recovery.is_partial && spec.kind != "replicated") {
            spec.attributes.insert("__independent_subtree".to_owned(), "1".to_owned());
        }
        ServiceSpec { name: service_name(draft), attributes, resources: chain(resources, Vec::new()) }
    }

    /// The attributes that name other services and connectivity targets.
    fn relations(self, draft: &Draft) -> Attributes {
        let list = |others: &BTreeSet<usize>, stronger: &[&BTreeSet<usize>]| {
            let own = others.iter().filter(|other| stronger.iter().all(|others| !others.contains(*other)));
            Vec::from_iter(own.map(|other| service_name(&self.plan.drafts[*other]).to_string())).join(",")
        };
        let needs = list(&draft.needs, &[]);
        let depend = list(&draft.depend, &[&draft.needs]);
        let after = list(&draft.after, &[&draft.needs, &draft.depend]);
        let mode = if depend.is_empty() || draft.is_hard { "" } else { "soft" };
        let targets = Vec::from_iter(draft.placement.targets.iter().map(String::as_str)).join(",");
        let targets = if targets.is_empty() && self.has_targets { NO_TARGETS } else { targets.as_str() };
        specs::attributes([
            ("needs", &*needs),
            ("depend", &*depend),
            ("depend_mode", mode),
            ("after", &*after),
            ("targets", targets),
        ])
    }

    fn report_differences(self, draft: &Draft, primitive: &Primitive, ledger: &mut Ledger) {
        let item = primitive.item;
        let nodes = draft.placement.scores.iter().flatten().count();
        let is_on = |name: &str| switch(get(&primitive.meta, name)) == Some(true);
        if is_on("allow-migrate") && draft.kind != Kind::Guest {
            ledger.changed(item, "the resource is moved by stopping and starting it, not by live migration");
        }
        if draft.kind == Kind::Guest {
            if !is_on("allow-migrate") {
                ledger.changed(item, "it can be migrated while it runs");
            }
            report_unused(primitive.parameters.keys().filter(|name| is_about_cib(name)), primitive, ledger);
        }
        let is_promotable = self.cib.units[primitive.unit].shape == CloneKind::Promotable;
        if is_promotable && primitive.agent == "drbd" && nodes > 2 {
            ledger.changed(item, "restrict its failover domain to the two nodes of the DRBD resource");
        }
        let has_copies = draft.kind == Kind::Copies || (is_promotable && !is_mirror(self.cib, primitive.unit));
        if has_copies && get(&primitive.meta, "clone-max").parse().is_ok_and(|count: usize| count < nodes) {
            ledger.changed(item, sentence!("clone-max is ignored; it runs on {nodes} nodes", nodes));
        }
        if draft.kind != Kind::Copies {
            return;
        }
        recovery::report_for_copies(self.cib, primitive, ledger);
        if !properties::capacity(self.cib, std::iter::once(&primitive.load)).is_empty() {
            ledger.changed(item, "the utilization values of a clone are ignored");
        }
        if is_on("globally-unique") {
            ledger.changed(item, "no clone instance number is passed to the resource agent");
        }
        if draft.units.len() > 1 {
            ledger.changed(item, "clones that depend on each other now run on the same nodes and restart together");
        }
    }
}
