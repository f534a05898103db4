//! Creates a cluster from the files of Heartbeat or Pacemaker. The new cluster contains only the nodes; everything else
//! goes into the user's draft, to be reviewed and applied like any other change.

use imports::Import;
use imports::heartbeat::HeartbeatFiles;
use imports::pacemaker::{self, Input, PacemakerFiles};
use management::wire::api::ProblemCode;
use model::conf::secrets::sealed;
use model::sentence;
use serde::Serialize;

use super::lifecycle::NodeEntry;
use super::setup::check_host_name;
use crate::app::configuration::form_base::FormBase;
use crate::app::configuration::secrets::in_edits;
use crate::app::memory::tasks::PairSecret;
use crate::app::{App, AppError, Principal};
use crate::repo::configuration::drafts::StepContent;
use crate::tls::spoken_fingerprint;

/// The cluster manager that an import comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Heartbeat,
    Pacemaker,
}

impl Format {
    /// The title of its page, and the message of the draft's first change.
    pub fn title(self) -> &'static str {
        match self {
            Self::Heartbeat => "Import from Heartbeat",
            Self::Pacemaker => "Import from Pacemaker",
        }
    }
}

/// The files of the old cluster.
#[derive(Debug, Clone, Serialize)]
#[serde(untagged)]
pub enum Files {
    Heartbeat(HeartbeatFiles),
    Pacemaker(PacemakerFiles),
}

impl Files {
    pub fn format(&self) -> Format {
        match self {
            Self::Heartbeat(_) => Format::Heartbeat,
            Self::Pacemaker(_) => Format::Pacemaker,
        }
    }
}

/// A large CIB takes seconds, so it is translated on a thread of its own.
pub async fn translate_pacemaker(input: Input) -> Import {
    let translated = tokio::task::spawn_blocking(move || pacemaker::import(&input)).await;
    let mut import = translated.unwrap_or_else(|error| std::panic::resume_unwind(error.into_panic()));
    // That note is for ccs: luci never writes a password into cluster.conf.
    import.report.mistakes.retain(|mistake| mistake.rule != "passwords");
    import
}

/// Attribute, value and reference of each password in an import. No node is paired when the draft is made, and luci
/// stores no passwords, so the draft gets only the references.
pub fn passwords(import: &Import) -> Vec<(String, String, String)> {
    let Some(document) = &import.document else { return Vec::new() };
    let replace = |found: sealed::SecretLocation| {
        let reference = sealed::reference(&format!("{}.imported", sealed::stem(document, &found)));
        (found.attribute, found.value, reference)
    };
    sealed::plain(document, |_, _, _| false).into_iter().map(replace).collect()
}

/// The ricci of an old node.
#[derive(Debug)]
pub struct ImportHost {
    pub host: String,
    pub port: u16,
}

impl App {
    /// The fingerprint that the user must confirm, as `ricci fingerprint` prints it.
    pub async fn source_fingerprint(&self, source: &ImportHost) -> Result<String, AppError> {
        check_host_name("host", &source.host).map_err(|error| AppError::Invalid { fields: vec![error] })?;
        let (_, fingerprint) = self.clients.look(&source.host.as_str().into(), &source.host, source.port).await?;
        Ok(spoken_fingerprint(&fingerprint))
    }

    /// Reads the files from a node with a confirmed fingerprint. An unpaired node is paired only for this call.
    pub async fn read_old_files(
        &self,
        who: &Principal,
        format: Format,
        source: &ImportHost,
        fingerprint: &str,
        secret: Option<PairSecret>,
    ) -> Result<Files, AppError> {
        let ImportHost { host, port } = source;
        let plain = |text: &str| text.trim().replace(':', "").to_lowercase();
        let fingerprint = plain(fingerprint);
        if fingerprint != plain(&self.source_fingerprint(source).await?) {
            let text = sentence!(
                "the certificate fingerprint of {host} does not match the one you gave; check it on the node \
                     with: ricci fingerprint",
                host
            );
            return Err(AppError::field("fingerprint", text));
        }
        let action = if format == Format::Heartbeat { "read-heartbeat" } else { "read-pacemaker" };
        self.audit(who, None, action, host, "", "requested").await?;
        let ricci = self.clients.pinned(&host.as_str().into(), host, *port, &fingerprint)?;
        let read = || async {
            match format {
                Format::Heartbeat => ricci.call(calls::HEARTBEAT_FILES, &()).await.map(Files::Heartbeat),
                Format::Pacemaker => ricci.call(calls::PACEMAKER_FILES, &()).await.map(Files::Pacemaker),
            }
        };
        match read().await {
            Err(error) if error.problem().is_some_and(|problem| problem.code == ProblemCode::NotPaired) => {}
            files => return Ok(files?),
        }
        let missing = || {
            AppError::field(
                "password",
                sentence!(
                    "enter either a one-time token or the password of the user ricci on {node}",
                    node = ricci.node()
                ),
            )
        };
        ricci.call(calls::PAIR, &secret.ok_or_else(missing)?.request("luci")).await?;
        let files = read().await;
        if let Err(error) = ricci.call(calls::UNPAIR, &()).await {
            tracing::warn!(host, %error, "cannot unpair the node after reading its files");
        }
        Ok(files?)
    }

    /// Starts creating the cluster; returns the task ID. `ignore_errors` imports the parts that have no errors.
    pub async fn create_from_import(
        &self,
        who: &Principal,
        name: &str,
        entries: Vec<NodeEntry>,
        (format, import): (Format, &Import),
        ignore_errors: bool,
    ) -> Result<String, AppError> {
        if let Some(mistake) = import.blocker() {
            return Err(AppError::field("form", &mistake.text));
        }
        if import.report.has_errors() && !ignore_errors {
            return Err(AppError::field(
                "form",
                "correct the errors in the files, or choose to import only the parts without errors",
            ));
        }
        let edits = in_edits(&import.edits, &passwords(import))?;
        let task = self.create_cluster(who, name, entries, &super::setup::Setup::default()).await?;
        let cluster = self.cluster(name).await?;
        let first = self.current_conf(&cluster).await?.stored;
        self.add_to_draft(who, &cluster, FormBase::of(&first), &format.title().into(), StepContent::Edits(edits))
            .await?;
        Ok(task)
    }
}
