//! The guests of a hypervisor, and whether its login can fence them.

use model::conf::cluster::qdevice::is_same_host;
use model::conf::cluster::unsafe_fencing::ha_manager_texts;
use model::conf::edit::Attributes;
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A fence device whose guests a node is to list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GuestQuery {
    pub agent: String,
    pub attributes: Attributes,
}

/// What the login of a fence device can see.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GuestList {
    pub guests: Vec<Guest>,
    /// Why there is no list.
    pub problem: Option<Sentence>,
    /// The certificate of the hypervisor, if the node does not trust it and it can be pinned.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub certificate: Option<DeviceCertificate>,
}

/// The certificate that a fence device presents.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DeviceCertificate {
    /// SHA-256, as the device and browsers show it.
    pub fingerprint: String,
    /// The value for `ssl_pin`. It stays valid if the certificate is renewed with the same key.
    pub pin: String,
}

/// A virtual machine.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema)]
pub struct Guest {
    /// What the fence agent calls it.
    pub plug: String,
    pub name: String,
    pub host: Option<String>,
    /// The right that the login is known to lack for switching it.
    pub missing_right: Option<String>,
    /// Its ID in the HA manager of Proxmox VE, if that controls it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ha_resource: Option<String>,
}

impl Guest {
    /// `101 (db1, pve1)`.
    pub fn label(&self) -> String {
        let details = [&self.name].into_iter().chain(&self.host).filter(|it| !it.is_empty() && **it != self.plug);
        let details: Vec<&str> = details.map(String::as_str).collect();
        if details.is_empty() { self.plug.clone() } else { format!("{} ({})", self.plug, details.join(", ")) }
    }
}

impl GuestList {
    /// The only guest with the name of a node.
    pub fn named(&self, node: &NodeName) -> Option<&Guest> {
        let is_named = |guest: &&Guest| [&guest.name, &guest.plug].iter().any(|it| is_same_host(it, node.as_str()));
        let mut found = self.guests.iter().filter(is_named);
        found.next().filter(|_| found.next().is_none())
    }

    /// Why the login could query a guest, but not fence it.
    pub fn obstacle(&self, plug: &str) -> Option<Sentence> {
        let guest = self.guests.iter().find(|guest| guest.plug == plug)?;
        if let Some((cause, advice)) = guest.ha_resource.as_deref().map(ha_manager_texts) {
            return Some(sentence!("{cause}. {advice}", cause, advice));
        }
        let right = guest.missing_right.as_ref()?;
        Some(sentence!(
            "the fence device's user account is not allowed to stop guest {plug}; grant it the privilege {right}",
            plug,
            right
        ))
    }
}
