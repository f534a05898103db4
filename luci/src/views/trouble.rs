//! The problems of a cluster, with buttons to resolve them. Updated live.

use askama::Template;
use management::judgement::health::{self, Kind, Problem, Severity};
use shared::ids::ServiceName;
use shared::sentence::Text;

use super::services::offers::Offers;
use super::tile::Tile;
use super::time;
use crate::app::Who;
use crate::app::fence_tests::MethodStanding;
use crate::clock;
use crate::language::filters;
use crate::remedies::destination;
use crate::repo::users::Role;
use crate::url::part;
use crate::watcher::Snapshot;

/// A problem with its remedies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Trouble {
    pub problem: Problem,
    pub class: &'static str,
    pub text: Text,
    /// The cause, what happens next and what to do, as far as they are known.
    pub detail: Text,
    pub since: Option<String>,
    pub remedies: Vec<Remedy>,
}

/// A button: opens a page, or sends a form with these fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Remedy {
    pub label: Text,
    pub to: String,
    pub form: Option<Vec<(&'static str, &'static str)>>,
}

/// The problems after the first, which is the headline.
#[derive(Debug, Template)]
#[template(path = "overview/trouble.html")]
pub struct TroublePanel {
    pub csrf: String,
    pub troubles: Vec<Trouble>,
    /// How many fence methods are proven.
    pub proofs: Tile,
}

impl TroublePanel {
    pub fn new(cluster: &str, snapshot: &Snapshot, standings: &[MethodStanding], who: &Who) -> Self {
        let problems = snapshot.health().problems.into_iter().skip(1);
        let proven = standings.iter().filter(|one| one.standing.is_proven()).count();
        Self {
            csrf: who.csrf().to_owned(),
            troubles: problems.map(|problem| Trouble::new(cluster, problem, snapshot, who)).collect(),
            proofs: Tile {
                id: "tile-fencing",
                href: format!("/clusters/{}/fence-devices", part(cluster)),
                caption: "Fencing",
                value: shared::sentence!("{proven} of {all} proven", proven, all = standings.len()).into(),
                note: shared::sentence!("Tested with a reboot").into(),
            },
        }
    }
}

impl Trouble {
    /// The value of `data-test`.
    pub fn marker(&self) -> &'static str {
        match self.problem.kind {
            Kind::NoFenceMethod => "unprotected",
            Kind::FencingUntested => "unproven",
            _ => "trouble",
        }
    }

    /// Offers only the remedies that this user may use and that the cluster would accept.
    pub fn new(cluster: &str, problem: Problem, snapshot: &Snapshot, who: &Who) -> Self {
        let offers = |name: &ServiceName| snapshot.live().and_then(|all| Some(Offers::of(all.service(name)?, all)));
        let button = |remedy: &health::Remedy| {
            let is_possible = match remedy {
                health::Remedy::Disable { service } => offers(service)?.disable.is_none(),
                health::Remedy::Start { service } => offers(service)?.start.is_none(),
                _ => true,
            };
            let to = destination(cluster, remedy);
            let manages = || who.access.everywhere() == Some(Role::Administrator);
            let is_allowed = to.role.map_or_else(manages, |role| who.may(role));
            // Its effect is shown first.
            let label = match remedy {
                health::Remedy::Disable { service } => shared::sentence!("Disable {name}…", name = service.bare()),
                _ => remedy.label(),
            };
            (is_possible && is_allowed).then(|| Remedy { label: label.into(), to: to.path, form: to.form })
        };
        let mut remedies: Vec<Remedy> = problem.remedies.iter().filter_map(button).collect();
        if problem.kind.can_be_accepted() && who.may(Role::Administrator) {
            let to = format!("/clusters/{}/risks?key={}", part(cluster), part(&problem.key));
            remedies.push(Remedy { label: shared::sentence!("Accept risk…").into(), to, form: None });
        }
        let about_fencing =
            problem.advice.as_ref().and_then(Text::sentence).filter(|_| problem.kind == Kind::NodeFailed);
        let advice = about_fencing.cloned().map(super::nodes::beside_button).or_else(|| problem.advice.clone());
        let details = [&problem.cause, &problem.next, &advice].into_iter().flatten().cloned();
        Self {
            class: if problem.severity == Severity::Error { "bad" } else { "warn" },
            text: problem.summary.clone(),
            detail: details
                .reduce(|first, then| shared::sentence!("{first} · {then}", first, then).into())
                .unwrap_or_default(),
            since: problem.since.map(|since| time(clock::ms(since))),
            remedies,
            problem,
        }
    }
}
