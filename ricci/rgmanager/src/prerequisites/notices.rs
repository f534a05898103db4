//! The texts for what the agent of `<compose>` has found.

use management::setup::applications::{not_ready_text, store};
use model::conf::services::compose::Application;
use model::ids::{NodeName, ServiceName};
use model::sentence;
use model::sentence::Sentence;
use node::applications::compose::Notice;

/// For volumes in the directory.
pub(super) fn exposed(application: &Application, service: &ServiceName, node: &NodeName) -> (Sentence, Sentence) {
    let remedy = sentence!(
        "Moving the Docker volumes out of the application directory restarts the service and changes the path \
             that you need to back up. To move them, run: ccs -h {node} --movevolumes {name}",
        node,
        name = model::rhel6_text::shell_word(service.bare())
    );
    (store::exposed_text(application), remedy)
}

/// The cause and the remedy.
pub(super) fn texts(
    notice: &Notice,
    application: &Application,
    service: &ServiceName,
    node: &NodeName,
) -> (Sentence, Sentence) {
    let name = service.bare();
    let directory = &application.directory;
    match notice {
        Notice::Failing { container } => (
            sentence!("The container {container} of {name} is failing on {node}", container, name, node),
            sentence!(
                "The service does not fail over, because this container is not listed in the setting \
                     “Containers that clients need”. See: docker logs {container}",
                container
            ),
        ),
        Notice::Slow { container } => (
            not_ready_text(container, name, node.as_str()),
            sentence!(
                "The container may still be migrating data; unless you disable the service, the cluster waits \
                     up to {seconds} s (start_wait) for the container to become ready. See: docker logs \
                     {container}",
                seconds = application.start_wait().as_secs(),
                container
            ),
        ),
        Notice::FilesRefused { why, is_timeout: true, .. } => (
            sentence!("Docker on {node} responds too slowly for the service {name}: {why}", name, node, why),
            sentence!(
                "Check the load of {node}, and whether Docker and the storage of {directory} respond",
                node,
                directory
            ),
        ),
        Notice::FilesRefused { why, has_last_run, .. } => (
            sentence!("The Compose files of {name} cannot be started on {node}: {why}", name, node, why),
            match has_last_run {
                true => sentence!(
                    "Correct the files in {directory}. Until then, the service starts with the version of the \
                         Compose project that ran last",
                    directory
                ),
                false => sentence!(
                    "Correct the files in {directory}. Until then, the service cannot move or restart",
                    directory
                ),
            },
        ),
        Notice::TwoSets { volume, former } => (
            sentence!(
                "The volume {volume} of {name} was re-created; its previous data is in {former}",
                volume,
                name,
                former
            ),
            sentence!(
                "To keep the new data, delete the folder with the previous data on {node}. To go back to the \
                     previous data, freeze the service, stop the containers, and move the folder with the \
                     previous data into the place of {present}",
                node,
                present = format!("{}/{volume}", application.volumes_folder())
            ),
        ),
        Notice::WrittenByHand { volume, copy } => (
            sentence!(
                "Containers of {name} that were started by hand wrote to a separate volume; its data is in {copy}",
                name,
                copy
            ),
            sentence!(
                "The service uses the data in {present}. Copy the files that you need, and then delete {copy} on \
                 {node}",
                present = format!("{}/{volume}", application.volumes_folder()),
                copy,
                node
            ),
        ),
        Notice::NotStored { volume } => (
            sentence!(
                "The newest data of the volume {volume} is only on {node}, so {name} cannot fail over",
                volume,
                node,
                name
            ),
            sentence!(
                "Check the free space in {directory}. To copy the data now, run: clusvcadm -R {name}",
                directory = application.store_path().unwrap_or(directory),
                name
            ),
        ),
        Notice::Withheld { names } => (
            sentence!(
                "{name} no longer starts the following Compose services, because they belong to Compose \
                     profiles and may be one-time jobs: {names}",
                name,
                names
            ),
            sentence!(
                "To keep skipping these services, set skip={names} in the Compose resource. To start them \
                     every time, set skip=none",
                names
            ),
        ),
        Notice::Skipped { part } => (
            sentence!(
                "The Compose service {part} runs on {node}, but will not move with {name}, because it is \
                     listed in the skip setting",
                part,
                node,
                name
            ),
            sentence!(
                "Stop that Compose service, or remove it from the skip setting of the Compose resource and \
                     run: ccs -h {node} --updateapp {name} images=local",
                node,
                name
            ),
        ),
        Notice::MountsChanged { mounts } => (
            sentence!(
                "The Compose files of {name} have changed. The next start or failover changes these mounts: {mounts}",
                name,
                mounts
            ),
            sentence!(
                "If the change to the mounts is a mistake, correct the Compose files in {directory}. To apply \
                     the change now, run: clusvcadm -R {name}",
                directory,
                name
            ),
        ),
        Notice::Deleted { volume } => (
            sentence!(
                "The data of the volume {volume} was deleted, so {name} cannot restart or fail over",
                volume,
                name
            ),
            sentence!(
                "On {node}, restore {path} from a backup, or create that folder to start with an empty \
                     volume. Then run: clusvcadm -R {name}",
                node,
                path = format!("{}/{volume}", application.volumes_folder()),
                name
            ),
        ),
        Notice::UnusedVolumes => (
            sentence!(
                "{name} does not use the volumes in {path}",
                name,
                path = application.without_store().data_folder()
            ),
            sentence!(
                "If you do not need the data in the unused volumes, delete their folder on {node}. From now \
                     on, restore backups of volumes to {path}",
                node,
                path = application.volumes_folder()
            ),
        ),
        Notice::NameTaken { volume } => (
            sentence!("The volume {volume} on {node} differs from the data that {name} uses", volume, node, name),
            sentence!(
                "If you ran docker compose manually, it would use this Docker volume instead of the data of \
                     the cluster service. Save what you need from the volume, then run on that node: docker \
                     volume rm {volume}",
                volume
            ),
        ),
    }
}
