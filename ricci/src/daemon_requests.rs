//! Answers the requests of this node's rgmanager (`node::ricci_sockets`), on sockets that only root can use.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::time::Duration;

use node::ricci_sockets::MESSAGE_BYTES_MAX;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{UnixListener, UnixStream};

const REQUEST_WAIT: Duration = Duration::from_secs(10);

/// Returns only if it cannot listen.
pub(crate) async fn listen<Q, F>(path: &Path, answer: impl Fn(Q) -> F + Clone + Send + 'static) -> std::io::Error
where
    Q: DeserializeOwned + Send + 'static,
    F: Future<Output: Serialize + Send> + Send + 'static,
{
    drop(std::fs::remove_file(path));
    let restrict = |listener| std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600)).map(|()| listener);
    let listener = match UnixListener::bind(path).and_then(restrict) {
        Ok(listener) => listener,
        Err(error) => return error,
    };
    loop {
        match listener.accept().await {
            Ok((stream, _)) => drop(tokio::spawn(serve(stream, answer.clone()))),
            Err(_) => tokio::time::sleep(Duration::from_secs(1)).await,
        }
    }
}

async fn serve<Q, F>(mut stream: UnixStream, answer: impl FnOnce(Q) -> F) -> std::io::Result<()>
where
    Q: DeserializeOwned,
    F: Future<Output: Serialize>,
{
    let mut request = Vec::new();
    tokio::time::timeout(REQUEST_WAIT, (&mut stream).take(MESSAGE_BYTES_MAX).read_to_end(&mut request)).await??;
    let request = serde_json::from_slice(&request)?;
    let response = serde_json::to_vec(&answer(request).await)?;
    stream.write_all(&response).await
}
