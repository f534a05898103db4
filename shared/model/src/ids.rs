//! Newtypes for names and numbers, so that a service name cannot be passed as a node name.

use std::fmt;

use compact_str::CompactString;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A point in time in milliseconds since the UNIX epoch. The driver reads it once per event, and it never decreases
/// while the daemon is running.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Time(pub u64);

impl Time {
    /// This time plus `ms` milliseconds.
    pub fn plus_ms(self, ms: u64) -> Self {
        Self(self.0.saturating_add(ms))
    }

    /// Milliseconds from `earlier` to this time; 0 if `earlier` is later.
    pub fn since_ms(self, earlier: Self) -> u64 {
        self.0.saturating_sub(earlier.0)
    }
}

/// `nodeid` in cluster.conf, also used by corosync (≥ 1).
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct NodeId(pub u32);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

macro_rules! text_id {
    ($(#[$doc:meta])* $name:ident) => {
        text_id!($(#[$doc])* $name(pub String));
    };
    ($(#[$doc:meta])* $name:ident($visibility:vis $text:ty)) => {
        $(#[$doc])*
        #[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, JsonSchema)]
        #[serde(transparent)]
        pub struct $name(#[schemars(with = "String")] $visibility $text);

        impl $name {
            /// The text as written in cluster.conf.
            pub fn as_str(&self) -> &str {
                &self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.pad(&self.0)
            }
        }

        impl From<&str> for $name {
            fn from(text: &str) -> Self {
                Self(text.into())
            }
        }

        impl From<String> for $name {
            fn from(text: String) -> Self {
                Self(text.into())
            }
        }

        impl From<$name> for String {
            fn from(name: $name) -> Self {
                name.0.into()
            }
        }
    };
}

text_id!(
    /// `name` of a `<clusternode>`.
    NodeName
);
// The key of the engine's largest maps. Short names are stored inline, so that a lookup follows no pointers.
text_id!(
    /// The full name of a service as `clustat` prints it: `service:web`, `vm:guest1`.
    ServiceName(CompactString)
);
text_id!(
    /// `name` of a `<failoverdomain>`.
    DomainName
);
text_id!(
    /// A resource inside the tree of one service: `type:primary`, e.g. `ip:10.0.0.10`. Unique within its service;
    /// a second use of the same shared resource in one service gets `#2` appended.
    ResourceName
);

impl ServiceName {
    /// Prepends `service:` to a name without a colon, as all commands do (rhel6.md#clustat-options,
    /// #clusvcadm-options).
    pub fn parse(text: &str) -> Self {
        if text.contains(':') { text.into() } else { format!("service:{text}").into() }
    }

    /// The part after the colon.
    pub fn bare(&self) -> &str {
        self.0.split_once(':').map_or(self.0.as_str(), |(_, name)| name)
    }
}

/// `config_version` of cluster.conf. Only grows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct ConfVersion(pub u64);

impl fmt::Display for ConfVersion {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

text_id!(
    /// SHA-256 of the bytes of a cluster.conf, lower-case hexadecimal.
    ConfDigest
);
text_id!(
    /// ID of a request (a UUID), created by the sender. Retries use the same ID, so that the request is carried out
    /// only once.
    RequestId
);
text_id!(
    /// `/proc/sys/kernel/random/boot_id` of a node, which changes only when the node boots.
    BootId
);

/// Counts the changes of one service's replicated state. A decision or report that names an older epoch is outdated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default, Serialize, Deserialize, JsonSchema)]
#[serde(transparent)]
pub struct Epoch(pub u64);
