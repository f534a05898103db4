//! What is wrong with the copies of folders and the images of applications, and the command that repairs it. Health
//! and diagnosis both show these.

use model::ids::NodeName;
use model::rhel6_text::shell_word;
use model::sentence;
use model::sentence::Sentence;
use model::status::{
    ApplicationFault, FolderCopy, FolderProtection, FolderState, FolderStatus, NodeFault, ServiceStatus,
};

use super::problem::Remedy;

/// One fault of one node.
pub(super) struct PrerequisiteProblem<'a> {
    /// The code of its diagnosis.
    pub(super) code: &'static str,
    /// The folder or the project.
    pub(super) name: &'a str,
    pub(super) node: &'a NodeName,
    pub(super) summary: Sentence,
    /// If there is a command, this introduces it.
    pub(super) advice: Sentence,
    /// For the shell of that node.
    pub(super) command: Option<String>,
    pub(super) remedy: Option<Remedy>,
}

/// None for a copy that catches up by itself, or whose node is offline.
pub(super) fn lacks(service: &ServiceStatus) -> Vec<PrerequisiteProblem<'_>> {
    let of_folders = service.folders.iter().flat_map(|it| it.copies.iter().filter_map(move |copy| of_copy(it, copy)));
    let of_applications = service
        .applications
        .iter()
        .flat_map(|it| it.faults.iter().filter_map(|fault| of_fault(service, &it.project, fault)));
    of_folders.chain(of_applications).collect()
}

fn of_copy<'a>(folder: &'a FolderStatus, copy: &'a FolderCopy) -> Option<PrerequisiteProblem<'a>> {
    let name = folder.name.as_str();
    let node = &copy.node;
    let word = shell_word(&folder.name);
    let outdated = || sentence!("The replica of the folder {name} on {node} may be missing recent writes", name, node);
    let (code, summary, advice, command) = match (copy.report.state, folder.protection()) {
        (FolderState::DiskFailed, _) => (
            "folder-disk-failed",
            sentence!("The disk of the replicated folder {name} has failed on {node}", name, node),
            sentence!("Repair or replace the disk, then run on {node}:", node),
            Some(format!("drbdadm attach {word}")),
        ),
        (FolderState::Stopped, _) if !copy.report.is_ready => (
            "folder-stopped",
            sentence!("DRBD does not replicate the folder {name} on {node}", name, node),
            sentence!("To repair this, run on {node}:", node),
            Some(format!("systemctl restart {}", shell_word(format!("drbd@{name}.service")))),
        ),
        (FolderState::Disconnected, _) => (
            "folder-disconnected",
            sentence!("The replicated folder {name} on {node} is disconnected from its other replica", name, node),
            sentence!(
                "If both replicas have changed (split brain), choose the one to keep on the Storage page. \
                 Otherwise reconnect them by running on {node}:",
                node
            ),
            Some(format!("drbdadm connect {word}")),
        ),
        (FolderState::Outdated, FolderProtection::Alone(other)) => {
            let is_explained = folder.copies.iter().any(|it| it.report.state == FolderState::Disconnected);
            let advice = sentence!(
                "The replica catches up as soon as it can reach {other}. Check the network, and that the \
                     firewall allows TCP ports 7788 and up.",
                other
            );
            (!is_explained).then(|| ("folder-outdated", outdated(), advice, None))?
        }
        (FolderState::Outdated, _) => (
            "folder-outdated",
            outdated(),
            sentence!("Bring the other node back.").with_command(
                sentence!(
                    "If the replica on the other node is permanently lost, accept the data loss by running on {node}:",
                    node
                ),
                format!("drbdadm primary --force {name}"),
            ),
            None,
        ),
        (FolderState::Absent, _) => (
            "folder-absent",
            sentence!("{node} has no DRBD resource {name}", node, name),
            sentence!("Copy /etc/drbd.d from the other node, and provide a disk for the DRBD resource."),
            None,
        ),
        _ => return None,
    };
    Some(PrerequisiteProblem { code, name, node, summary, advice, command, remedy: Some(Remedy::ShowStorage) })
}

fn of_fault<'a>(
    service: &ServiceStatus,
    name: &'a str,
    NodeFault { node, fault }: &'a NodeFault,
) -> Option<PrerequisiteProblem<'a>> {
    let project = if service.applications.len() > 1 { format!(" project={name}") } else { String::new() };
    let update = |images: &str| {
        Some(format!(
            "ccs -h {} --updateapp {} images={images}{project}",
            shell_word(node),
            shell_word(service.name.bare())
        ))
    };
    let run = sentence!("To repair this, run on {node}:", node);
    let (code, summary, advice, command) = match fault {
        ApplicationFault::NoDocker => (
            "docker-missing",
            sentence!("Docker with Compose version 2 is not available on {node}", node),
            sentence!("Install it as on the other nodes."),
            None,
        ),
        ApplicationFault::DockerDown => (
            "docker-down",
            sentence!("Docker does not respond on {node}", node),
            run,
            Some("systemctl restart docker".to_owned()),
        ),
        ApplicationFault::NoImage => (
            "image-missing",
            sentence!("{node} is missing a container image that {name} needs", node, name),
            run,
            update("same"),
        ),
        ApplicationFault::OtherImages => (
            "images-differ",
            sentence!("{name} uses container images that exist only on {node}", name, node),
            run,
            update("local"),
        ),
        ApplicationFault::NotCopied | ApplicationFault::Unknown => return None,
    };
    let is_of_images = matches!(fault, ApplicationFault::NoImage | ApplicationFault::OtherImages);
    let remedy = is_of_images.then(|| Remedy::UpdateApplication { service: service.name.clone() });
    Some(PrerequisiteProblem { code, name, node, summary, advice, command, remedy })
}
