//! One weak point as a line: what fails, why, and the button that mends it.

use backend::url::part;
use model::sentence::Text;
use model::survival::{Fault, WeakPoint, WeakPointCause};

/// A weak point names at most this many services.
const SERVICES_MAX: usize = 12;

/// One weak point.
#[derive(Debug)]
pub struct WeakPointLine {
    pub summary: Text,
    /// Empty if the summary names the only service.
    pub services: String,
    pub cause: Text,
    pub remedy: Text,
    /// The page of the cluster that carries out the remedy, and the text of its button.
    pub button: Option<(String, &'static str)>,
}

impl WeakPointLine {
    pub fn new(point: &WeakPoint) -> Self {
        let mut names: Vec<&str> = point.services.iter().take(SERVICES_MAX).map(|name| name.bare()).collect();
        names.extend((point.services.len() > SERVICES_MAX).then_some("…"));
        Self {
            summary: point.summary().into(),
            services: if names.len() > 1 { names.join(", ") } else { String::new() },
            cause: point.why().into(),
            remedy: point.remedy().into(),
            button: match (&point.cause, &point.failure) {
                (WeakPointCause::NoQuorum { .. }, Fault::Link { .. }) => Some(("/nodes".into(), "Nodes")),
                (WeakPointCause::FencingFails { .. }, Fault::PlugPulled { .. }) => {
                    Some(("/watchdog".into(), "Add watchdog"))
                }
                (WeakPointCause::OnlySbdDisk, _) => Some(("/storage".into(), "Storage")),
                (WeakPointCause::NoFenceMethod { node } | WeakPointCause::FencingFails { node }, _) => {
                    Some((format!("/nodes/{}", part(node.as_str())), "Add fence method"))
                }
                (WeakPointCause::NoOtherNode { domain: Some(domain) }, _) => {
                    Some((format!("/failover-domains/{}#settings", part(domain.as_str())), "Edit failover domain"))
                }
                _ => None,
            },
        }
    }
}
