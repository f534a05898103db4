//! Load balancers (LVS) on this node: kernel connection data, on-demand checks of real servers, the fallback page, and
//! connection synchronization for failover. The `<lvs>` agent runs the load balancers.

mod connections;
mod network;
mod page;
mod probe;
mod trial;

use std::path::Path;

use machine::atomic_files::{self, off_loop};
use management::setup::balancer::{KernelTable, TABLE, read_table};

use crate::http::problem::ApiError;

pub(super) use connections::synchronize;
pub(super) use network::network;
pub use page::serve_page;
pub use probe::serve_probe;
pub(super) use trial::test_servers;

pub(super) async fn table() -> Result<KernelTable, ApiError> {
    let text = off_loop(|| atomic_files::read(Path::new(TABLE))).await?;
    Ok(text.map(|text| read_table(&String::from_utf8_lossy(&text))).unwrap_or_default())
}
