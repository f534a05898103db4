//! Load balancers (LVS) on this node: what the kernel does with connections, checks of real servers on request, the page for
//! clients when no real server responds, and connections that survive a change of nodes. The agent of `<lvs>` runs them.

mod connections;
mod network;
mod page;
mod trial;

use std::path::Path;

use shared::balancer::{KernelTable, read_table};

use super::files::{self, off_loop};
use super::problem::ApiError;

pub(super) use connections::synchronize;
pub(super) use network::network;
pub use page::serve_page;
pub(super) use trial::test_servers;

/// Missing until the first load balancer starts.
const TABLE: &str = "/proc/net/ip_vs";

pub(super) async fn table() -> Result<KernelTable, ApiError> {
    let text = off_loop(|| files::read(Path::new(TABLE))).await?;
    Ok(text.map(|text| read_table(&String::from_utf8_lossy(&text))).unwrap_or_default())
}
