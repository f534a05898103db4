//! `ccs --backupcluster`: collects the archive from the members of a quorate cluster, and writes it as a whole.

use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use calls::rebuild::{PackedFiles, PackedKind, PackedService};
use calls::{Call, RicciError};
use management::wire::api::{ProblemCode, Secret};
use management::wire::service_files::{CompareFiles, file_list};
use model::conf::load_view;
use model::conf::types::{Conf, Service};
use model::ids::NodeName;
use model::placement::is_allowed;
use model::rhel6_text::ServiceState;
use model::status::ClusterStatus;
use procedures::{Cluster, Failure};
use serde::de::DeserializeOwned;

use super::archive::{ArchivedFiles, ClusterArchive, NodeVariant};
use super::exclusions;
use super::source::{read_archive, secret_names};
use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::fault::{CcsError, warn};
use crate::ccs::{json, wording};
use crate::terminal::clock::{self, Zone};

const MODE: u32 = 0o600;

pub(in crate::ccs) fn run(options: &Options, host: NodeConnection, words: &[String]) -> Result<String, CcsError> {
    let [target] = words else { return Err(options.misused()) };
    let nodes = Nodes::of_host(options, host)?;
    let (archive, conf) = block_on(async { Ok(collect(&nodes).await) })?
        .map_err(|error| CcsError::new(wording::titled("no archive was written", &wording::failure(&error))))?;
    let path = choose_path(Path::new(target), &archive)?;
    write(&path, &archive)?;
    json::set("path", serde_json::json!(path.to_string_lossy()));
    Ok(format!(
        "Saved {} in {}:\n{}{}The archive contains passwords and keys. Keep it outside of the cluster.\n",
        archive.cluster,
        path.display(),
        wording::bullets("contents", &Vec::from_iter(contents(&archive, &conf).into_iter().map(Into::into))),
        exclusions::render(&conf, &archive)
    ))
}

/// A node without quorum can have outdated files.
async fn collect(nodes: &Nodes) -> procedures::Result<(ClusterArchive, Conf)> {
    let view = nodes.view().await;
    let status = view.live().filter(|status| status.quorum.quorate);
    let status = status.ok_or_else(|| Failure::refused("the cluster is not running with quorum; start it first"))?;
    let mut names = nodes.reporter_first();
    names.retain(|name| view.is_member(name));
    let members = Members { cluster: nodes, names, status };
    let text = members.require(calls::CONF).await?.text;
    let conf = load_view(&text).ok_or_else(|| Failure::refused("correct the errors in cluster.conf first"))?;
    let mut files = BTreeMap::new();
    for service in conf.services.iter().filter(|service| !service.files.is_empty()) {
        files.insert(service.name.clone(), members.files(&conf, service).await?);
    }
    let witness = if conf.qdevice.is_some() { members.find(calls::WITNESS_CERTIFICATE).await? } else { None };
    if conf.qdevice.is_some() && witness.is_none() {
        warn("the quorum device was set up by hand, so the archive does not contain its certificate");
    }
    let disabled = status.services.iter().filter(|service| service.state == ServiceState::Disabled);
    let archive = ClusterArchive {
        cluster: conf.name.clone(),
        created: clock::now(),
        corosync_key: members.require(calls::COROSYNC_KEY).await?,
        fence_key: members.find(calls::FENCE_KEY).await?,
        witness,
        secrets: members.secrets(&text).await?,
        files,
        disabled: disabled.map(|service| service.name.clone()).collect(),
        conf: text,
    };
    Ok((archive, conf))
}

struct Members<'a> {
    cluster: &'a dyn Cluster,
    names: Vec<NodeName>,
    status: &'a ClusterStatus,
}

impl Members<'_> {
    /// The response of the first member that has something. `None`: those that have responded do not have it.
    async fn find<A: DeserializeOwned>(&self, call: Call<(), A>) -> procedures::Result<Option<A>> {
        let mut result = Err(Failure::unreachable("no cluster member responded; try again"));
        for name in &self.names {
            match self.cluster.call(name, call.clone(), &()).await {
                Ok(response) => return Ok(Some(response)),
                Err(error) if error.code() == Some(ProblemCode::NotFound) => result = Ok(None),
                Err(error) if error.is_about_the_node() => result = result.map_err(|_| error),
                Err(error) => return Err(error),
            }
        }
        result
    }

    async fn require<A: DeserializeOwned>(&self, call: Call<(), A>) -> procedures::Result<A> {
        let found = self.find(call).await?;
        found
            .ok_or_else(|| Failure::refused("the members do not have cluster.conf or the key; run: clustat --diagnose"))
    }

    /// Also those that only clients need, such as the password of a share.
    async fn secrets(&self, text: &str) -> procedures::Result<BTreeMap<String, Secret>> {
        let mut names = secret_names(text);
        names.extend(self.require(calls::SECRET_NAMES).await?.present);
        let mut secrets = BTreeMap::new();
        for name in names {
            match self.find(calls::SECRET.of(&name)).await? {
                Some(secret) => drop(secrets.insert(name, secret)),
                None => warn(format!("no member has the secret {name}, so the archive does not contain it")),
            }
        }
        Ok(secrets)
    }

    /// The files of the source, and the variants of the other nodes.
    async fn files(&self, conf: &Conf, service: &Service) -> procedures::Result<ArchivedFiles> {
        let name = service.name.bare();
        let allowed = conf.nodes.iter().filter(|node| is_allowed(conf, service, node.id)).map(|node| &node.name);
        let allowed = Vec::from_iter(allowed);
        let source = self.source(service, &allowed).await?;
        let PackedService { files: common, served, refusal } =
            self.cluster.call(source, calls::PACK_FILES.of(service.name.as_str()), &()).await?;
        if let Some(why) = refusal {
            let lack = if served.is_empty() { ", and no earlier version has served" } else { "" };
            warn(format!("{name} may not start with the files that {source} has now{lack}: {why}"));
        }
        let mut variants = BTreeMap::new();
        for node in allowed.into_iter().filter(|node| *node != source) {
            match self.variant(service, [source, node], &common).await {
                Ok(variant) if variant == NodeVariant::default() => {}
                Ok(variant) => drop(variants.insert(node.clone(), variant)),
                Err(error @ Failure::Ricci(RicciError::Older { .. })) => return Err(error),
                Err(error) => warn(format!(
                    "a rebuild gives {node} the files of {name} from {source}, also those that name a node: {}",
                    wording::failure(&error)
                )),
            }
        }
        Ok(ArchivedFiles { declared: service.files.clone(), common, variants, served })
    }

    /// The owner, or else the member with the highest version of the files.
    async fn source<'n>(&self, service: &Service, allowed: &[&'n NodeName]) -> procedures::Result<&'n NodeName> {
        let shown = self.status.service(&service.name);
        let mut ranked = Vec::new();
        for &node in allowed.iter().filter(|node| self.names.contains(node)) {
            if shown.is_some_and(|it| it.owner.as_ref() == Some(node)) {
                return Ok(node);
            }
            ranked.push((0, shown.is_some_and(|it| it.last_owner.as_ref() == Some(node)), node));
        }
        for (number, _, node) in &mut ranked {
            let history = self.cluster.call(node, calls::FILE_HISTORY.of(service.name.as_str()), &()).await?;
            *number = history.current.and_then(|id| id.split('-').next()?.parse::<u32>().ok()).unwrap_or_default();
        }
        let none = || Failure::refused(format!("no node with the files of {} is a member", service.name.bare()));
        ranked.into_iter().max().map(|(.., node)| node).ok_or_else(none)
    }

    async fn variant(
        &self,
        service: &Service,
        [source, node]: [&NodeName; 2],
        common: &PackedFiles,
    ) -> procedures::Result<NodeVariant> {
        let mut files = self.cluster.call(node, calls::PACK_FILES.of(service.name.as_str()), &()).await?.files;
        if files == *common {
            return Ok(NodeVariant::default());
        }
        // As a repetition, it does not displace the review of a task.
        let query = |with: Option<&NodeName>| CompareFiles {
            service: service.name.clone(),
            files: service.files.clone(),
            with: with.cloned(),
            version: None,
            review: 0,
            is_repeated: true,
        };
        self.cluster.call(node, calls::COMPARE_FILES, &query(None)).await?;
        let own = self.cluster.call(source, calls::COMPARE_FILES, &query(Some(node))).await?.of_node;
        let absent = own.iter().filter(|path| !files.contains_key(*path)).cloned().collect();
        let is_parent = |path: &str| own.iter().any(|file| Path::new(file).starts_with(path));
        files.retain(|path, _| own.contains(path) || (!common.contains_key(path) && is_parent(path)));
        Ok(NodeVariant { files, absent })
    }
}

/// A folder gets a new file. Only an earlier archive of the same cluster is replaced.
fn choose_path(target: &Path, archive: &ClusterArchive) -> Result<PathBuf, CcsError> {
    let mut path = target.to_owned();
    if target.is_dir() {
        let time = Zone::local().date_and_time(archive.created).replace(['-', ':'], "").replace(' ', "-");
        path.push(format!("{}-{time}.tar.gz", archive.cluster.replace('/', "_")));
    }
    let is_replaceable = || path.is_file() && read_archive(&path).is_ok_and(|it| it.cluster == archive.cluster);
    if path.symlink_metadata().is_ok() && !is_replaceable() {
        let path = path.display();
        let name = &archive.cluster;
        return Err(CcsError::new(format!("{path} exists, and is not an archive of {name}; choose another name")));
    }
    Ok(path)
}

fn write(path: &Path, archive: &ClusterArchive) -> Result<(), CcsError> {
    let unusable = |error| CcsError::new(format!("no archive was written: it {error}"));
    let bytes = archive.to_bytes().map_err(unusable)?;
    // An archive that a rebuild would refuse must not replace a good one.
    ClusterArchive::read(&bytes[..]).map_err(unusable)?;
    // A bare file name has no folder that could be synchronised.
    machine::atomic_files::write_atomic(&Path::new(".").join(path), &bytes, MODE)
        .map_err(|error| CcsError::new(model::chain(&error)))?;
    if path.metadata().is_ok_and(|about| about.permissions().mode() & 0o077 != 0) {
        warn(format!("other users can read {}, because its file system ignores permissions", path.display()));
    }
    Ok(())
}

fn contents(archive: &ClusterArchive, conf: &Conf) -> Vec<String> {
    let mut lines = vec![format!("cluster.conf, version {}", conf.version), "the cluster key".to_owned()];
    lines.extend(archive.fence_key.iter().map(|_| "the key of fence_xvm".to_owned()));
    lines.extend(archive.witness.iter().map(|_| "the certificate of the witness".to_owned()));
    lines.extend((!archive.secrets.is_empty()).then(|| counted(archive.secrets.len(), "secret")));
    for (service, files) in &archive.files {
        let count = files.common.values().filter(|file| file.kind != PackedKind::Folder).count();
        lines.push(format!("{} of {}", counted(count, "file"), service.bare()));
        for version in &files.served {
            let paths = BTreeSet::from_iter(version.files.keys().chain(&version.absent).cloned());
            let id = &version.id;
            let paths = file_list(&Vec::from_iter(paths));
            lines.push(format!("version {id} of those files, in case a start fails with the changes to {paths}"));
        }
    }
    lines
}

fn counted(count: usize, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
