//! The corosync key of a cluster that RHEL 6 clients create. They do not handle keys: they read cluster.conf from one
//! node and give it to all others. That node therefore generates a key and adds an invitation to what it returns, as a
//! comment. A node that receives the configuration with it fetches the key from the first one, over TLS with the
//! certificate of the invitation.
//!
//! The key stays in ricci's folder until the cluster starts. A node whose cluster runs never takes another one, so that
//! the key of a cluster is not replaced. The cluster starts only when every node has taken the same key. Used by
//! `cluster` and `service`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use machine::atomic_files;
use management::wire::api::CorosyncKey;
use model::conf::load_view;
use node::fingerprint::{Fingerprint, sha256_hex};
use serde::{Deserialize, Serialize};

use super::call::FunctionError;
use super::{draft, peer};
use crate::app::App;
use crate::auth::tls;
use crate::cluster::{conf, corosync_key};
use crate::control_socket::LISTEN_POLL;
use crate::host::Daemon;
use crate::leave;

const FILE_MODE: u32 = 0o600;
/// The key size of `corosync-keygen`.
const KEY_BYTES: usize = 256;
const TOKEN_BYTES: usize = 32;
const BEGIN: &str = "<!-- cluster key ";
const END: &str = " -->";

/// Identifies the node that provides the key, and the token that it requires.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Invitation {
    pub(super) port: u16,
    pub(super) certificate: Fingerprint,
    pub(super) token: String,
}

/// A key that no corosync has used yet.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct NewKey {
    key: CorosyncKey,
    invitation: Invitation,
    /// Certificates of the nodes that have fetched the key from this node.
    taken_by: BTreeSet<Fingerprint>,
}

pub(super) fn path(app: &App) -> PathBuf {
    app.options.state_dir.join("new_key.json")
}

async fn stored(app: &App) -> Option<NewKey> {
    let path = path(app);
    let bytes = atomic_files::off_loop(move || atomic_files::read(&path)).await.ok()??;
    serde_json::from_slice(&bytes).ok()
}

async fn store(app: &App, new: &NewKey) -> Result<(), FunctionError> {
    let path = path(app);
    let bytes = serde_json::to_vec(new).map_err(|error| FunctionError::new(model::chain(&error)))?;
    let written = atomic_files::off_loop(move || atomic_files::write_atomic(&path, &bytes, FILE_MODE)).await;
    written.map_err(|error| FunctionError::new(model::chain(&error)))
}

fn random(length: usize) -> Result<Vec<u8>, FunctionError> {
    let mut bytes = vec![0; length];
    let filled = tls::fill_random(&mut bytes);
    filled.then_some(bytes).ok_or_else(|| FunctionError::new("the system has no random bytes for a key"))
}

/// The pending key, generated if there is none.
async fn new_key(app: &App) -> Result<NewKey, FunctionError> {
    let _one_at_a_time = app.changing_files.lock().await;
    if let Some(new) = stored(app).await {
        return Ok(new);
    }
    let new = NewKey {
        key: CorosyncKey { key_base64: STANDARD.encode(random(KEY_BYTES)?) },
        invitation: Invitation {
            port: app.options.listen.port(),
            certificate: peer::own_certificate(app)?,
            token: sha256_hex(&random(TOKEN_BYTES)?),
        },
        taken_by: BTreeSet::new(),
    };
    store(app, &new).await?;
    Ok(new)
}

/// Whether this node belongs to a cluster that is running or has run before.
pub(super) async fn has_run(app: &App) -> bool {
    corosync_key::path(app).is_file() || app.rgmanager.listens(LISTEN_POLL).await
}

/// The configuration as sent to a client: with the invitation, as long as the cluster has never run here.
pub(super) async fn with_invitation(app: &App, text: String) -> Result<String, FunctionError> {
    if has_run(app).await {
        return Ok(text);
    }
    Ok(render(&text, &new_key(app).await?.invitation))
}

fn render(text: &str, invitation: &Invitation) -> String {
    let Invitation { port, certificate, token } = invitation;
    // Clients keep the content of the root element, but may move it to a separate line. The whitespace before the end
    // tag goes into the comment, so that all nodes get the same text.
    match text.rsplit_once("</cluster>") {
        Some((head, tail)) => {
            let blanks: String = head[head.trim_end().len()..].chars().filter_map(letter_of).collect();
            format!("{head}{BEGIN}{port} {certificate} {token} .{blanks}{END}</cluster>{tail}")
        }
        None => text.to_owned(),
    }
}

const BLANKS: [(char, char); 4] = [(' ', 's'), ('\t', 't'), ('\n', 'n'), ('\r', 'r')];

fn letter_of(blank: char) -> Option<char> {
    BLANKS.iter().find(|known| known.0 == blank).map(|known| known.1)
}

fn blank_of(letter: char) -> Option<char> {
    BLANKS.iter().find(|known| known.1 == letter).map(|known| known.0)
}

/// A configuration from a client, with any invitation stripped.
pub(super) fn split(text: &str) -> (String, Option<Invitation>) {
    let Some((head, (found, tail))) =
        text.split_once(BEGIN).and_then(|(head, rest)| Some((head, rest.split_once(END)?)))
    else {
        return (text.to_owned(), None);
    };
    let words: Vec<&str> = found.split_whitespace().collect();
    let [port, certificate, token, blanks] = words.as_slice() else { return (format!("{head}{tail}"), None) };
    let invitation = port.parse().ok().map(|port| Invitation {
        port,
        certificate: Fingerprint::from_hex(certificate),
        token: (*token).to_owned(),
    });
    let blanks: String = blanks.chars().filter_map(blank_of).collect();
    (format!("{}{blanks}{}", head.trim_end(), tail.trim_start()), invitation)
}

/// Fetches the key for the invitation in the configuration `text`. If this node belongs to another cluster, it leaves
/// that one for the new one, as the client requests, unless that cluster runs here.
pub(super) async fn take(app: &App, origin: &str, text: &str, invitation: Invitation) -> Result<(), FunctionError> {
    let is_known = stored(app).await.is_some_and(|new| new.invitation == invitation);
    if is_known || invitation.certificate == peer::own_certificate(app)? {
        return Ok(());
    }
    let has_run = has_run(app).await;
    if has_run && is_running(app).await? {
        return Ok(());
    }
    let nodes = load_view(text).map(|conf| conf.nodes).unwrap_or_default();
    let names: Vec<&str> = nodes.iter().map(|node| node.name.as_str()).collect();
    let key = match peer::fetch_key(app, &names, &invitation).await {
        Ok(key) => key,
        // An old invitation, as in the copy of a configuration from before the first start.
        Err(_) if has_run => return Ok(()),
        Err(error) => return Err(error),
    };
    if has_run {
        leave::leave(app, origin).await?;
    }
    let _one_at_a_time = app.changing_files.lock().await;
    store(app, &NewKey { key, invitation, taken_by: BTreeSet::new() }).await?;
    tracing::info!("key of the new cluster received");
    Ok(())
}

async fn is_running(app: &App) -> Result<bool, FunctionError> {
    let corosync = app.host.state(Daemon::Corosync).await.map_err(|error| FunctionError::new(model::chain(&error)))?;
    Ok(corosync.running || app.rgmanager.listens(LISTEN_POLL).await)
}

/// Returns the key to a node that presents the invitation. `None`: the invitation is invalid, or every node already has
/// the key.
pub(super) async fn hand_over(app: &App, certificate: Fingerprint, token: &str) -> Option<CorosyncKey> {
    let others = other_nodes(app).await;
    let _one_at_a_time = app.changing_files.lock().await;
    let mut new = stored(app).await?;
    // Compare digests, so that timing reveals nothing about the token.
    let is_invited = sha256_hex(token.as_bytes()) == sha256_hex(new.invitation.token.as_bytes());
    let has_place = new.taken_by.contains(&certificate) || new.taken_by.len() < others;
    if !is_invited || !has_place {
        return None;
    }
    tracing::info!(to = certificate.short(), "new cluster key sent to a node");
    new.taken_by.insert(certificate);
    store(app, &new).await.ok()?;
    Some(new.key)
}

async fn on_disk(app: &App) -> Option<String> {
    conf::document(app).await.ok().map(|document| document.text)
}

/// Nodes of the newest configuration besides this one.
async fn other_nodes(app: &App) -> usize {
    let present = on_disk(app).await;
    let text = draft::after(app, present.as_deref()).await.or(present).unwrap_or_default();
    load_view(&text).map_or(0, |conf| conf.nodes.len().saturating_sub(1))
}

/// Refuses the first start without a configuration, or with an older one than clients see.
async fn check_complete(app: &App) -> Result<(), FunctionError> {
    let present = on_disk(app).await;
    let draft = draft::after(app, present.as_deref()).await;
    if let Some(wrong) = draft.and_then(|draft| draft::wrong(&draft, present.as_deref())) {
        return Err(FunctionError::new(format!(
            "the configuration of the new cluster has errors: {wrong}. Correct it, then send it to all nodes with ccs --sync"
        )));
    }
    // A key without a configuration would keep this node from fetching the key of a new cluster.
    conf::document(app).await?;
    Ok(())
}

/// Installs the key for corosync before the cluster first starts here.
pub(super) async fn install(app: &App, origin: &str) -> Result<(), FunctionError> {
    if !corosync_key::path(app).is_file() {
        check_complete(app).await?;
        let new = new_key(app).await?;
        let missing = other_nodes(app).await.saturating_sub(new.taken_by.len());
        if missing > 0 && new.invitation.certificate == peer::own_certificate(app)? {
            return Err(FunctionError::new(format!(
                "nodes without the key of the new cluster: {missing}. Send the configuration of this node to all nodes with \
                 ccs --sync, then start the cluster"
            )));
        }
        corosync_key::put(app, origin, &new.key).await?;
    }
    let path = path(app);
    // A leftover file is unused: `authkey` takes precedence.
    let _ = atomic_files::off_loop(move || atomic_files::remove(&path)).await;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invitation_survives_reformatting_by_clients() {
        let invitation =
            Invitation { port: 11111, certificate: Fingerprint::from_hex("ab12"), token: "cd34".to_owned() };
        let text = "<cluster name=\"a\">\n  <clusternodes/>\n</cluster>\n";
        let sent = render(text, &invitation);
        assert_eq!(split(&sent), (text.to_owned(), Some(invitation.clone())));
        let printed = sent.replace("<!--", "  <!--").replace("--></cluster>", "-->\n</cluster>");
        assert_eq!(split(&printed), (text.to_owned(), Some(invitation)));
        assert_eq!(split(text), (text.to_owned(), None));
        assert_eq!(split("<cluster><!-- cluster key lost --></cluster>"), ("<cluster></cluster>".to_owned(), None));
    }
}
