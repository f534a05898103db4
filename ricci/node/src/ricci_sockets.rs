//! Requests of rgmanager to the ricci of its own node, which alone can call other nodes. A connection carries one
//! JSON value in each direction.

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::UnixStream;

pub const MESSAGE_BYTES_MAX: u64 = 64 * 1024;

/// Where ricci takes the ID and the name of another node, and answers whether that node confirms a clean leave.
pub fn for_clean_leaves(control: &Path) -> PathBuf {
    control.with_extension("leaves")
}

/// The caller limits the time.
pub async fn ask<A: DeserializeOwned>(socket: &Path, request: &impl Serialize) -> std::io::Result<A> {
    let mut stream = UnixStream::connect(socket).await?;
    stream.write_all(&serde_json::to_vec(request)?).await?;
    stream.shutdown().await?;
    let mut answer = Vec::new();
    stream.take(MESSAGE_BYTES_MAX).read_to_end(&mut answer).await?;
    Ok(serde_json::from_slice(&answer)?)
}
