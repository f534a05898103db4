//! The fence_xvm key on the page of a fence device.

/// The keys on the nodes and the setup of the virtual machine host.
#[derive(Debug)]
pub struct FenceKeyView {
    /// Node and SHA-256 of its key; `None` if the node has no key or has not reported it.
    pub nodes: Vec<(String, Option<String>)>,
    /// Commands and file for the virtual machine host.
    pub host: String,
}

impl FenceKeyView {
    /// Whether all nodes have the same key.
    pub fn agree(&self) -> bool {
        let first = self.nodes.first().and_then(|(_, key)| key.as_ref());
        first.is_some() && self.nodes.iter().all(|(_, key)| key.as_ref() == first)
    }

    /// Whether any node has a key.
    pub fn exists(&self) -> bool {
        self.nodes.iter().any(|(_, key)| key.is_some())
    }
}
