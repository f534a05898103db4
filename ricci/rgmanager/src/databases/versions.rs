//! Copies whose servers have different major versions, as while the nodes get a new distribution one by one. A newer
//! copy can follow an older primary. An older one may fail on the data of a newer primary, after it has dropped its own.

use model::ids::NodeName;
use model::rhel6_text::ResultCode;
use model::sentence;
use model::status::{ClusterStatus, Command, Refusal, ServerVersion};

use super::DriverResult;
use super::server::Context;

impl Context {
    pub(super) fn note_version(&self, version: impl Into<Option<ServerVersion>>) {
        self.reporter.note(|figures| figures.server_version = version.into());
    }

    /// Fails if this copy must neither follow nor copy a source with this version.
    pub(super) fn refuse_newer(&self, source: &NodeName, theirs: Option<ServerVersion>) -> DriverResult<()> {
        let title = self.job.database.kind.title();
        let mut own = None;
        self.reporter.note(|figures| own.clone_from(&figures.server_version));
        match own.zip(theirs).filter(|(own, theirs)| own < theirs) {
            Some((own, theirs)) => {
                Err(format!("{source} has {title} {theirs}, and this node {own}; upgrade this node"))
            }
            None => Ok(()),
        }
    }
}

/// For a relocation that would leave an older copy behind.
pub(crate) fn refuse_move(status: &ClusterStatus, command: &Command) -> Option<Refusal> {
    let Command::Relocate { service, to, .. } = command else { return None };
    let database = status.service(service)?.database.as_deref()?;
    let primary = database.primary.as_ref()?;
    let others = database.copies.iter().filter(|copy| copy.node != *primary);
    let targets = others.filter(|copy| to.as_ref().map_or(copy.can_take_over, |to| *to == copy.node));
    let stranded: Option<Vec<_>> = targets.map(|it| Some((&it.node, database.stranded_by(&it.node)?))).collect();
    let (node, older) = stranded?.into_iter().next()?;
    let text = sentence!(
        "{name} was not moved, because {node} has a newer database version from which {older} could not \
             replicate. To upgrade {older}, begin with: clusvcadm --standby {older}",
        name = service.bare(),
        older,
        node
    );
    Some(Refusal { code: ResultCode::OriginalOwner, text: text.into() })
}
