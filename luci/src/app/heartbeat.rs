//! Creates a cluster from Heartbeat configuration files. The new cluster contains only the nodes; everything else goes
//! into the user's draft, to be reviewed and applied like any other change.

use imports::Import;
use imports::heartbeat::HeartbeatFiles;
use management::api::ProblemCode;
use shared::sentence;

use super::clusters::{NodeEntry, check_host_name};
use super::tasks::PairSecret;
use super::{App, AppError, Who};
use crate::tls::spoken_fingerprint;

/// The message of the draft's first change.
const MESSAGE: &str = "Import from Heartbeat";

/// The ricci of a Heartbeat node.
#[derive(Debug)]
pub struct Source {
    pub host: String,
    pub port: u16,
}

impl App {
    /// The fingerprint that the user must confirm, as `ricci fingerprint` prints it.
    pub async fn source_fingerprint(&self, source: &Source) -> Result<String, AppError> {
        check_host_name("host", &source.host).map_err(|error| AppError::Invalid { fields: vec![error] })?;
        let (_, fingerprint) = self.clients.look(&source.host.as_str().into(), &source.host, source.port).await?;
        Ok(spoken_fingerprint(&fingerprint))
    }

    /// Reads the files from a node with a confirmed fingerprint. An unpaired node is paired only for this call.
    pub async fn read_heartbeat(
        &self,
        who: &Who,
        source: &Source,
        fingerprint: &str,
        secret: Option<PairSecret>,
    ) -> Result<HeartbeatFiles, AppError> {
        let Source { host, port } = source;
        let plain = |text: &str| text.trim().replace(':', "").to_lowercase();
        let fingerprint = plain(fingerprint);
        if fingerprint != plain(&self.source_fingerprint(source).await?) {
            let text =
                sentence!("{host} has a different fingerprint; check it on the node with: ricci fingerprint", host);
            return Err(AppError::field("fingerprint", text));
        }
        self.audit(who, None, "read-heartbeat", host, "", "requested").await?;
        let ricci = self.clients.pinned(&host.as_str().into(), host, *port, &fingerprint)?;
        match ricci.heartbeat_files().await {
            Err(error) if error.problem().is_some_and(|problem| problem.code == ProblemCode::NotPaired) => {}
            files => return Ok(files?),
        }
        let missing = || {
            AppError::field(
                "password",
                sentence!("enter the password of user ricci on {node} or a token", node = ricci.node()),
            )
        };
        ricci.pair(&secret.ok_or_else(missing)?.request("luci")).await?;
        let files = ricci.heartbeat_files().await;
        if let Err(error) = ricci.unpair().await {
            tracing::warn!(host, %error, "cannot unpair the node after reading its files");
        }
        Ok(files?)
    }

    /// Starts creating the cluster; returns the task ID. `ignore_errors` imports the parts that have no errors.
    pub async fn create_from_heartbeat(
        &self,
        who: &Who,
        name: &str,
        entries: Vec<NodeEntry>,
        import: &Import,
        ignore_errors: bool,
    ) -> Result<String, AppError> {
        if let Some(mistake) = import.blocker() {
            return Err(AppError::field("form", &mistake.text));
        }
        if import.report.has_errors() && !ignore_errors {
            return Err(AppError::field("form", "correct the errors in the files, or import the rest"));
        }
        let task = self.create_cluster(who, name, entries, &super::setup::Setup::default()).await?;
        let cluster = self.cluster(name).await?;
        let first = self.current_conf(&cluster).await?.stored.version;
        self.change_in_draft(who, &cluster, first, MESSAGE, |_| Ok(import.edits.clone())).await?;
        Ok(task)
    }
}
