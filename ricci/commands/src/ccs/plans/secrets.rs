//! Writes a configuration whose new passwords become secrets, also while a node is down.

use model::conf::Document;
use model::conf::secrets::sealed::{self, SecretLocation};
use procedures::secrets::store_on_all_nodes;

use crate::ccs::command_line::options::Options;
use crate::ccs::connection::cluster::Nodes;
use crate::ccs::connection::remote::{NodeConnection, block_on};
use crate::ccs::connection::target::{FetchedConf, Target, WriteOptions};
use crate::ccs::fault::{CcsError, warn};

/// `document` is the next version, and `plain` are the passwords in it.
pub(super) fn write_sealed(
    options: &Options,
    (target, source): (&mut Target, &FetchedConf),
    mut document: Document,
    plain: Vec<SecretLocation>,
) -> Result<(), CcsError> {
    let mut note = None;
    if !plain.is_empty() && !options.dry_run {
        match with_secrets_stored(options, &document, plain) {
            Ok(sealed) => document = sealed,
            Err(why) => note = Some(why.text),
        }
    }
    if options.backup {
        target.back_up()?;
    }
    target.write(source, &document.print(), WriteOptions::of(options))?;
    if let Some(why) = note {
        warn(format!(
            "the password is saved in cluster.conf, so that every node gets it ({why}). When all nodes are running, \
             move it out with: ccs --movesecrets"
        ));
    }
    Ok(())
}

fn with_secrets_stored(
    options: &Options,
    document: &Document,
    plain: Vec<SecretLocation>,
) -> Result<Document, CcsError> {
    let host = NodeConnection::selected(options, CcsError::new("only ricci stores secrets"))?;
    let nodes = Nodes::of_host(options, host)?;
    let mut document = document.clone();
    let secrets = sealed::extract_these(&mut document, plain, || uuid::Uuid::new_v4().as_fields().0);
    block_on(store_on_all_nodes(&nodes, &secrets))?;
    Ok(document)
}
