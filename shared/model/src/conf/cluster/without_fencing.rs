//! A cluster without fence methods, whose services have `require_fencing="0"`, and its short token timeout. Used by the
//! set-ups of luci and `ccs`, the imports and the take-overs.

use crate::conf::edit::Edit;
use crate::conf::services::without_fencing::SHORT_TOKEN_MS;
use crate::conf::types::{Conf, Service};

/// The token timeout of a new cluster.
pub const USUAL_TOKEN_MS: u64 = 3000;

/// The attribute of `<fence_daemon>` that records the choice.
pub const NO_FENCING: &str = "no_fencing";

/// The edit that sets the token timeout.
pub fn set_token(token_ms: u64) -> Edit {
    Edit::SetTotem { attributes: [("token".to_owned(), Some(token_ms.to_string()))].into() }
}

impl Conf {
    pub fn has_fence_methods(&self) -> bool {
        self.nodes.iter().any(|node| !node.methods.is_empty())
    }

    /// Whether the token timeout is the one that the set-up without fencing writes.
    pub fn has_short_token(&self) -> bool {
        self.totem.usual_token_ms() == SHORT_TOKEN_MS
    }

    /// The services that stay down until their failed owner is fenced. Copies do not fail over.
    pub fn services_that_wait_for_fencing(&self) -> impl Iterator<Item = &Service> {
        self.services.iter().filter(|service| !service.copies && !service.skips_fencing)
    }

    /// Whether the administrator has chosen to do without fencing, and no service waits for it.
    pub fn is_set_up_without_fencing(&self) -> bool {
        // Until the first service exists, only the token or `<fence_daemon no_fencing>` shows the choice.
        let is_new = self.has_chosen_no_fencing() && self.services_that_wait_for_fencing().next().is_none();
        !self.has_fence_methods() && (is_new || !self.needs_fencing())
    }

    fn has_chosen_no_fencing(&self) -> bool {
        self.has_short_token() || self.fence_daemon.no_fencing
    }

    /// The edit of the set-up without fencing; `None` if it was made already. A token timeout that the administrator
    /// has chosen stays as it is.
    pub fn choose_no_fencing(&self) -> Option<Edit> {
        (!self.has_chosen_no_fencing()).then(|| match self.totem.usual_token_ms() {
            USUAL_TOKEN_MS => set_token(SHORT_TOKEN_MS),
            _ => Edit::SetFenceDaemon { attributes: [(NO_FENCING.to_owned(), Some("1".to_owned()))].into() },
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::conf::cluster::corosync::detection_ms;
    use crate::conf::edit::apply_all;
    use crate::conf::{LoadedConf, load, new_document};

    fn set_up(nodes: &[&str], more: &str) -> LoadedConf {
        let mut document = new_document("c", &Vec::from_iter(nodes.iter().map(|node| (*node).into()))).unwrap();
        let fresh = load(&document.print()).accept().unwrap();
        assert!(!fresh.is_set_up_without_fencing());
        let mut edits = Vec::from_iter(fresh.choose_no_fencing());
        edits.extend(serde_json::from_str::<Vec<Edit>>(&format!("[{more}]")).unwrap());
        apply_all(&mut document, &edits).unwrap();
        load(&document.print())
    }

    fn warns(loaded: &LoadedConf) -> bool {
        loaded.findings.iter().any(|finding| finding.rule == "token-short")
    }

    #[test]
    fn short_token_is_quick_and_gets_a_warning_only_with_fencing() {
        for (nodes, limit_ms) in [(&["a", "b"][..], 700), (&["a", "b", "c"][..], 1100)] {
            let loaded = set_up(nodes, "");
            assert!(!warns(&loaded));
            let conf = loaded.accept().unwrap();
            assert!(conf.is_set_up_without_fencing() && conf.choose_no_fencing().is_none());
            assert!(detection_ms(&conf) <= limit_ms);
        }
        let fencing = r#"{"edit":"add-fence-device","name":"d","agent":"fence_xvm","attributes":{}},
            {"edit":"set-fence-methods","node":"a","methods":[{"name":"m","devices":[{"device":"d","attributes":{}}]}]}"#;
        let fenced = set_up(&["a", "b"], fencing);
        assert!(warns(&fenced) && !fenced.conf.unwrap().is_set_up_without_fencing());
    }
}
