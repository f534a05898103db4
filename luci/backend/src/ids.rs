//! Row IDs of luci's database.

use std::fmt;

macro_rules! row_id {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, sqlx::Type, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
        #[serde(transparent)]
        #[sqlx(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

row_id!(
    /// A cluster that luci manages.
    ClusterId(i64)
);
row_id!(
    /// A node in luci's database. Not `model::ids::NodeId`, which is the node's number in cluster.conf.
    NodeRow(i64)
);
row_id!(
    /// A luci account.
    UserId(i64)
);
row_id!(
    /// An API token.
    TokenId(i64)
);
row_id!(
    /// The public ID of a browser session, not its secret token.
    SessionId(i64)
);
row_id!(
    /// A notification channel.
    ChannelId(i64)
);
row_id!(
    /// A notification.
    NoticeId(i64)
);
