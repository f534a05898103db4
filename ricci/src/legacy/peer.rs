//! The client side of this protocol: fetches the key of a new cluster from another node's ricci. Accepts only the
//! certificate in the invitation.

use std::sync::Arc;
use std::time::Duration;

use management::wire::api::CorosyncKey;
use rustls::ClientConfig;
use rustls::pki_types::ServerName;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_rustls::TlsConnector;

use super::call::FunctionError;
use super::document_end::DocumentScanner;
use super::key::Invitation;
use super::xml::{Element, parse};
use super::{STRANGER_BYTES_MAX, VERSION};
use crate::app::App;
use crate::auth::tls::Identity;
use node::fingerprint::Fingerprint;
use pinning::Trust;

/// Timeout per node.
const ASK_WAIT: Duration = Duration::from_secs(5);

fn identity(app: &App) -> Result<Identity, FunctionError> {
    Identity::open(&app.options.state_dir, &app.hostname).map_err(|error| FunctionError::new(model::chain(&error)))
}

/// The fingerprint that identifies this node to others.
pub(super) fn own_certificate(app: &App) -> Result<Fingerprint, FunctionError> {
    Ok(identity(app)?.fingerprint())
}

/// The key, from whichever of these nodes has the certificate.
pub(super) async fn fetch_key(
    app: &App,
    nodes: &[&str],
    invitation: &Invitation,
) -> Result<CorosyncKey, FunctionError> {
    let config = identity(app)?.client_config(Trust::Pinned(invitation.certificate.clone()));
    let config = Arc::new(config.map_err(|error| FunctionError::new(model::chain(&error)))?);
    let mut causes = Vec::new();
    for node in nodes {
        match timeout(ASK_WAIT, ask(node, Arc::clone(&config), invitation)).await {
            Ok(Ok(Some(key))) => return Ok(key),
            Ok(Ok(None)) => {
                return Err(FunctionError::new(format!("{node} no longer hands out the key of the new cluster")));
            }
            Ok(Err(error)) => causes.push(format!("{node}: {error}")),
            Err(_) => causes.push(format!("{node}: no response")),
        }
    }
    Err(FunctionError::new(format!(
        "cannot get the key of the new cluster from the node that has made it ({}). Start ricci there and open port {} \
         between the nodes",
        causes.join("; "),
        invitation.port
    )))
}

/// `None`: the invitation is not valid.
async fn ask(node: &str, config: Arc<ClientConfig>, invitation: &Invitation) -> std::io::Result<Option<CorosyncKey>> {
    // Names are ignored: the certificate is pinned.
    let name = ServerName::try_from("ricci").map_err(std::io::Error::other)?;
    let stream = TcpStream::connect((node, invitation.port)).await?;
    let mut stream = TlsConnector::from(config).connect(name, stream).await?;
    read(&mut stream).await?;
    let request = Element::new("ricci").with("version", VERSION).with("function", "cluster_key");
    let request = request.with("token", &invitation.token).render();
    stream.write_all(request.as_bytes()).await?;
    stream.flush().await?;
    let reply = read(&mut stream).await?;
    let key = reply.child("key").and_then(|key| key.attribute("value"));
    Ok(key.map(|key| CorosyncKey { key_base64: key.to_owned() }))
}

/// Reads one document.
async fn read(stream: &mut tokio_rustls::client::TlsStream<TcpStream>) -> std::io::Result<Element> {
    let invalid = || std::io::Error::new(std::io::ErrorKind::InvalidData, "unexpected response");
    let mut bytes = Vec::new();
    let mut piece = [0; 1024];
    let mut ends = DocumentScanner::default();
    while bytes.len() < STRANGER_BYTES_MAX {
        let count = stream.read(&mut piece).await?;
        if count == 0 {
            break;
        }
        bytes.extend_from_slice(&piece[..count]);
        if ends.feed(&piece[..count]) {
            return parse(&bytes).ok_or_else(invalid);
        }
    }
    Err(invalid())
}
