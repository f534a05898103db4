//! Turns the entries into paths and a source, and lists what each node would lose.

use std::collections::BTreeSet;

use management::setup::review::{Loss, Review, error, loss, warning};
use management::wire::service_files::{CompareFiles, FileDifferences, Programs, file_list};
use model::conf::services::service_files::{FileSet, is_within, objection, read_paths};
use model::conf::types::{Conf, Service};
use model::ids::{NodeName, ServiceName};
use model::sentence;
use schemars::JsonSchema;
use serde::Deserialize;

use super::SyncFiles;
use super::versions::{StoredFileVersion, number, versions};
use crate::runner::cluster::{Cluster, model};
use crate::runner::entries::nodes_of;
use crate::runner::failure::{Failure, Result};

/// Among the paths, it stands for those that the nodes propose.
pub const PROPOSED: &str = "proposed";
pub const NONE: &str = "none";

/// Which files follow a service, and whose count. Lists are separated by commas.
#[derive(Debug, Clone, Default, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct FileChoice {
    /// Files and folders, `proposed`, or `none`. Default: the declared paths, or else the proposed ones.
    pub paths: String,
    /// Paths and names that stay on each node, or `none`. Default: as declared.
    pub except: String,
    /// The node whose files count. Required if the nodes have different settings.
    pub from: String,
    /// An earlier version to bring back.
    pub version: String,
    /// Files to copy although they name a node.
    pub also: String,
    /// Continue despite the warnings of the review.
    pub accept: bool,
}

/// The paths that hold the settings of a service on a node.
pub async fn proposed(
    cluster: &dyn Cluster,
    conf: &Conf,
    service: &Service,
    node: &NodeName,
) -> Result<BTreeSet<String>> {
    let mut paths = cluster.call(node, calls::PROPOSE_FILES, &Programs::of(service)).await?.paths;
    paths.retain(|path| objection(conf, &service.name, path).is_none());
    Ok(paths)
}

fn take_word(words: &mut BTreeSet<String>, wanted: &str) -> bool {
    words.extract_if(.., |word| word.eq_ignore_ascii_case(wanted)).count() > 0
}

impl FileChoice {
    fn stops_copying(&self) -> bool {
        let mut paths = FileSet::read(&self.paths, &self.except).paths;
        paths.len() == 1 && take_word(&mut paths, NONE)
    }

    async fn files(&self, cluster: &dyn Cluster, conf: &Conf, service: &Service, node: &NodeName) -> Result<FileSet> {
        if self.stops_copying() {
            return Ok(FileSet::default());
        }
        let FileSet { mut paths, mut except } = FileSet::read(&self.paths, &self.except);
        if paths.is_empty() {
            paths.clone_from(&service.files.paths);
        }
        if take_word(&mut paths, PROPOSED) || paths.is_empty() {
            paths.extend(proposed(cluster, conf, service, node).await?);
        }
        if !take_word(&mut except, NONE) && except.is_empty() {
            except.clone_from(&service.files.except);
            except.retain(|path| !path.contains('/') || paths.iter().any(|root| is_within(path, root)));
        }
        let files = FileSet { paths, except };
        let none = files.is_empty().then(|| {
            sentence!(
                "{node} cannot suggest which files to synchronize for this service; enter the paths yourself",
                node
            )
        });
        files.objection(conf, &service.name).or(none).map_or(Ok(files), |text| Err(Failure::field("paths", text)))
    }

    /// By its ID, or by its number if only one version has that.
    async fn version(
        &self,
        cluster: &dyn Cluster,
        conf: &Conf,
        service: &ServiceName,
    ) -> Result<Option<StoredFileVersion>> {
        let id = self.version.trim().to_lowercase();
        if id.is_empty() {
            return Ok(None);
        }
        if self.stops_copying() {
            let text = sentence!(
                "cannot restore an earlier version of the files and stop synchronizing them in one step; restore \
                 the version first"
            );
            return Err(Failure::field("version", text));
        }
        let mut found = versions(cluster, conf, service).await.versions;
        found.retain(|StoredFileVersion { version, .. }| {
            version.id == id || (!version.was_replaced && number(version) == id.parse().ok())
        });
        match found.len() {
            0 => Err(Failure::field("version", sentence!("there is no version {id} of the files", id))),
            1 => Ok(found.pop()),
            _ => Err(Failure::field(
                "version",
                sentence!("several versions have the number {id}; enter the whole ID", id),
            )),
        }
    }
}

impl SyncFiles {
    /// There are no steps if the review has errors.
    pub async fn plan(
        cluster: &dyn Cluster,
        service: &ServiceName,
        choice: &FileChoice,
    ) -> Result<(Review, Option<Self>)> {
        Self::plan_in(cluster, &model(&cluster.conf().await?)?, service, choice, None).await
    }

    /// `conf` has the service, which the cluster need not have yet. `running`: the node that stands for its owner.
    pub(crate) async fn plan_in(
        cluster: &dyn Cluster,
        conf: &Conf,
        service: &ServiceName,
        choice: &FileChoice,
        running: Option<&NodeName>,
    ) -> Result<(Review, Option<Self>)> {
        let view = cluster.view().await;
        let name = service.bare();
        let absent = || Failure::refused(sentence!("the cluster is not running, or has no service {name}", name));
        let (own, status) =
            conf.service(service).zip(view.live().filter(|status| status.has_state())).ok_or_else(absent)?;
        let owner = status.service(service).and_then(|shown| shown.owner.as_ref().or(shown.last_owner.as_ref()));
        let (mut nodes, off): (Vec<_>, Vec<_>) =
            nodes_of(conf, std::slice::from_ref(service)).into_iter().partition(|node| view.is_member(node));
        nodes.sort_by_key(|node| Some(node) != owner.or(running));
        let version = choice.version(cluster, conf, service).await?;
        let chosen = choice.from.trim();
        let sources: Vec<&NodeName> =
            nodes.iter().filter(|node| version.as_ref().is_none_or(|it| it.kept_on.contains(node))).collect();
        let Some(&from) = sources.iter().find(|node| chosen.is_empty() || node.as_str().eq_ignore_ascii_case(chosen))
        else {
            let nodes = sources.iter().map(|node| node.as_str()).collect::<Vec<_>>().join(", ");
            return Err(Failure::field(
                "from",
                sentence!("the files can be copied only from one of these nodes: {nodes}", nodes),
            ));
        };
        let plan = Self {
            service: service.clone(),
            files: choice.files(cluster, conf, own, from).await?,
            from: from.clone(),
            version: version.as_ref().map(|kept| kept.version.id.clone()),
            also: read_paths(&choice.also),
            others: nodes.iter().filter(|node| *node != from).cloned().collect(),
            former: own.files.clone(),
            review: cluster.unique(),
        };
        if let Some(path) = plan.also.iter().find(|path| !plan.files.covers(path)) {
            return Err(Failure::field("also", sentence!("{path} is outside the synchronized paths", path)));
        }
        let mut review = Review::default();
        if plan.files.is_empty() {
            review.changes.push(
                sentence!("Stop synchronizing the files of {name}. Each node keeps its current copy", name).into(),
            );
            return Ok((review, Some(plan)));
        }
        let paths = plan.files.paths.iter().cloned().collect::<Vec<_>>().join(", ");
        review.changes.push(
            sentence!(
                "Whenever these paths change on the node that runs {name}, copy the changes to its failover \
                 nodes: {paths}",
                name,
                paths
            )
            .into(),
        );
        let dropped: Vec<String> = own.files.paths.iter().filter(|path| !plan.files.covers(path)).cloned().collect();
        if !dropped.is_empty() {
            review.changes.push(sentence!("Stop synchronizing {files}", files = file_list(&dropped)).into());
        }
        plan.add_differences(cluster, &mut review, !chosen.is_empty()).await?;
        review.findings.extend(off.iter().map(|node| {
            warning(
                sentence!("{node} is not a member", node),
                sentence!(
                    "When the node joins the cluster, it receives the synchronized files, and its own copies \
                         are saved as an earlier version. If its copies contain edits that the other nodes do not \
                         have, you are asked again which files to use."
                ),
            )
        }));
        let plan = (!review.has_errors()).then_some(plan);
        Ok((review, plan))
    }

    fn query(&self, with: Option<&NodeName>, is_repeated: bool) -> CompareFiles {
        let service = self.service.clone();
        let files = self.files.clone();
        CompareFiles { service, files, with: with.cloned(), version: None, review: self.review, is_repeated }
    }

    /// `with` must have been queried first.
    async fn compare(
        &self,
        cluster: &dyn Cluster,
        node: &NodeName,
        with: Option<&NodeName>,
    ) -> Result<FileDifferences> {
        cluster.call(node, calls::COMPARE_FILES, &self.query(with, false)).await
    }

    pub(super) async fn compare_again(
        &self,
        cluster: &dyn Cluster,
        node: &NodeName,
        with: Option<&NodeName>,
    ) -> Result<FileDifferences> {
        cluster.call(node, calls::COMPARE_FILES, &self.query(with, true)).await
    }

    async fn add_differences(&self, cluster: &dyn Cluster, review: &mut Review, is_chosen: bool) -> Result<()> {
        let from = &self.from;
        let query = CompareFiles { version: self.version.clone(), ..self.query(None, false) };
        let FileDifferences { mut missing, linked, replaced, .. } =
            cluster.call(from, calls::COMPARE_FILES, &query).await?;
        if let Some(id) = &self.version {
            for node in &self.others {
                self.compare(cluster, node, None).await?;
            }
            review.changes.push(
                sentence!(
                    "Restore version {id} of the files on all nodes, and save the current files as a version that \
                     you can return to",
                    id
                )
                .into(),
            );
            let files = file_list(&replaced);
            let text = sentence!("Undo the changes made to {files} since the version that you are restoring", files);
            review.changes.extend((!replaced.is_empty()).then(|| text.into()));
            return Ok(());
        }
        if !linked.is_empty() {
            let text = sentence!(
                "Symbolic links point to files that are not synchronized: {files}",
                files = file_list(&linked)
            );
            review.findings.push(warning(
                text,
                sentence!("Add these files to the synchronized paths, or edit them separately on each node."),
            ));
        }
        missing.retain(|path| !(path.starts_with("/etc/systemd/") && path.ends_with(".d")));
        let mut removes_files = false;
        for node in &self.others {
            let FileDifferences { mut replaced, different, mut of_node, .. } =
                self.compare(cluster, node, Some(from)).await?;
            replaced.extend(of_node.extract_if(.., |path| self.also.iter().any(|also| is_within(path, also))));
            replaced.sort_by_key(|path| different.binary_search(path).is_err());
            removes_files |= replaced.iter().any(|path| missing.iter().any(|root| is_within(path, root)));
            if !is_chosen && !different.is_empty() {
                let name = self.service.bare();
                let files = file_list(&different);
                let text = sentence!(
                    "The settings of {name} on {node} differ from those on {owner}: {files}",
                    node,
                    name,
                    owner = from,
                    files
                );
                review.findings.insert(0, error(text, sentence!("Choose the node whose files you want to use.")));
            }
            if !of_node.is_empty() {
                let text = sentence!(
                    "These files contain a node name or are marked node-specific, and are not copied to {node}: \
                     {files}",
                    node,
                    files = file_list(&of_node)
                );
                review.findings.push(warning(
                    text,
                    sentence!(
                        "Edit these files separately on each node, or make the lines that contain node names \
                         identical on all nodes."
                    ),
                ));
            }
            if !replaced.is_empty() {
                let files = file_list(&replaced);
                review.changes.push(
                    sentence!(
                        "Replace these files on {node} with the copies from {from}, and save the replaced \
                             files as an earlier version: {files}",
                        node,
                        from,
                        files
                    )
                    .into(),
                );
            }
        }
        if !missing.is_empty() {
            let text = sentence!("{node} does not have {files}", node = from, files = file_list(&missing));
            let remedy = sentence!(
                "Check the spelling of the path. A file that is missing on this node will be missing on the \
                 other nodes too."
            );
            review.findings.push(if removes_files {
                loss(Loss::RemovedFiles, text, remedy)
            } else {
                warning(text, remedy)
            });
        }
        Ok(())
    }
}
