//! The problems of files that only an administrator can settle, each with its remedy.

use management::setup::review::Loss;
use management::wire::service_files::{file_list, source_command, sync_command};
use model::ids::NodeName;
use model::sentence;
use model::sentence::Sentence;
use model::status::FileSource;
use node::service_files::messages::ScanResponse;
use node::service_files::version::{Tree, Version};

use super::context::Context;
use super::local::rules::{Conflict, Plan};

/// The declared paths among `changes` that `source` lacks. `ccs --syncfiles` needs consent to remove them, except for
/// the drop-ins of a unit.
pub(super) fn removed_roots(ctx: &Context, changes: &[String], source: &Tree) -> Vec<String> {
    let mut roots = Vec::from_iter(ctx.files.paths.iter().cloned());
    roots.retain(|root| changes.contains(root) && !source.contains_key(root));
    roots.retain(|root| !(root.starts_with("/etc/systemd/") && root.ends_with(".d")));
    roots
}

/// Adds the command that copies the files of `from`. It accepts the loss of `removed`, which the text then lists.
pub(super) fn with_sync_command(
    ctx: &Context,
    remedy: Sentence,
    purpose: Sentence,
    from: &NodeName,
    removed: &[String],
) -> Sentence {
    let command = sync_command(&ctx.name, from);
    if removed.is_empty() {
        return remedy.with_command(purpose, command);
    }
    sentence!("{remedy} The command removes {files} from the failover nodes.", remedy, files = file_list(removed))
        .with_command(purpose, format!("{command} accept={}", Loss::RemovedFiles.word()))
}

/// `node` has not taken the version of `owner`, which is the present or the former one.
pub(super) fn of_held(ctx: &Context, [node, owner]: [&NodeName; 2], plan: &Plan, version: &Version) -> ScanResponse {
    if plan.held.is_empty() {
        return ScanResponse::Fine;
    }
    let name = ctx.name.bare();
    let files = file_list(&plan.held);
    let mut cause = sentence!(
        "Some configuration files of {name} are not synchronized, because they contain a node name or \
             address. Their settings differ between {node} and {owner}: {files}",
        node,
        name,
        owner,
        files
    );
    if !plan.take.is_empty() {
        cause = sentence!(
            "{cause}; until that is resolved, the changes to {files} are not copied either",
            cause,
            files = file_list(&plan.take)
        );
    }
    // The command would delete these on every node.
    let absent: Vec<String> = plan.held.iter().filter(|path| !version.tree.contains_key(*path)).cloned().collect();
    if !absent.is_empty() {
        let remedy = sentence!(
            "{owner} does not have {files}. Create each file there, delete it on {node}, or mark it as local \
                 with a comment that contains the word node-specific.",
            owner,
            files = file_list(&absent),
            node
        );
        return ScanResponse::Problem { cause, remedy, source: None };
    }
    let also = plan.held.join(",");
    let source = match ctx.is_member(owner) {
        true => FileSource { also, ..FileSource::of(owner) },
        false => FileSource { also, version: version.id().to_string(), ..FileSource::of(node) },
    };
    let remedy = sentence!(
        "Make the same change to the file on both nodes. If the file is meant to differ, add a comment with \
             the word node-specific to it."
    )
    .with_command(sentence!("To copy these files unchanged anyway, run:"), source_command(&ctx.name, &source));
    ScanResponse::Problem { cause, remedy, source: Some(source) }
}

/// `from`: the node whose files the advice proposes.
pub(super) fn of_conflict(
    ctx: &Context,
    [node, owner, from]: [&NodeName; 3],
    conflict: Conflict,
    paths: &[String],
) -> ScanResponse {
    let name = ctx.name.bare();
    let files = file_list(paths);
    let cause = match conflict {
        Conflict::Edited => {
            sentence!(
                "The files of {name} on {node} contain changes that are missing on {owner}: {files}",
                node,
                name,
                owner,
                files
            )
        }
        Conflict::Newer => {
            sentence!(
                "{name} runs on {owner}, where these files are older than on {node}: {files}",
                name,
                owner,
                node,
                files
            )
        }
        Conflict::Forked => {
            sentence!("The files of {name} were changed on both {owner} and {node}: {files}", name, owner, node, files)
        }
    };
    let source = FileSource::of(from);
    let remedy = sentence!(
        "No files are copied to {node} until you choose which node's files to use. The replaced files are \
             saved as an earlier version.",
        node
    )
    .with_command(sentence!("To use the files of {from}, run:", from), source_command(&ctx.name, &source));
    ScanResponse::Problem { cause, remedy, source: Some(source) }
}
