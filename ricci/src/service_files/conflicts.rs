//! The problems of files that only an administrator can settle, each with its remedy.

use management::wire::service_files::{file_list, source_command};
use model::ids::NodeName;
use model::sentence;
use model::status::FileSource;
use node::service_files::messages::ScanResponse;
use node::service_files::version::Version;

use super::context::Context;
use super::local::rules::{Conflict, Plan};

/// `node` has not taken the version of `owner`, which is the present or the former one.
pub(super) fn of_held(ctx: &Context, [node, owner]: [&NodeName; 2], plan: &Plan, version: &Version) -> ScanResponse {
    if plan.held.is_empty() {
        return ScanResponse::Fine;
    }
    let name = ctx.name.bare();
    let files = file_list(&plan.held);
    let mut cause = sentence!(
        "{node} has other settings for {name} than {owner} in files that name a node, and are not copied: {files}",
        node,
        name,
        owner,
        files
    );
    if !plan.take.is_empty() {
        cause = sentence!("{cause}; the changes to {files} wait for them", cause, files = file_list(&plan.take));
    }
    // The command would delete these on every node.
    let absent: Vec<String> = plan.held.iter().filter(|path| !version.tree.contains_key(*path)).cloned().collect();
    if !absent.is_empty() {
        let remedy = sentence!(
            "{owner} does not have {files}. Create such a file there, delete it on {node}, or add the comment node-specific.",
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
    let remedy = sentence!("Make the change on both nodes, or add the comment node-specific.")
        .with_command(sentence!("To copy such a file as it is, run:"), source_command(&ctx.name, &source));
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
            sentence!("{node} has changes to the files of {name} that {owner} lacks: {files}", node, name, owner, files)
        }
        Conflict::Newer => {
            sentence!("{name} runs on {owner} with older files than {node} has: {files}", name, owner, node, files)
        }
        Conflict::Forked => {
            sentence!("The files of {name} were changed on both {owner} and {node}: {files}", name, owner, node, files)
        }
    };
    let source = FileSource::of(from);
    let remedy = sentence!(
        "{node} gets no files until you choose which node's files to use; the others are kept as a version.",
        node
    )
    .with_command(sentence!("To use the files of {from}, run:", from), source_command(&ctx.name, &source));
    ScanResponse::Problem { cause, remedy, source: Some(source) }
}
