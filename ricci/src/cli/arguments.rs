//! The command line of `ricci`. The parser, shell completion and manual page use this definition.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::{Parser, Subcommand};

use crate::options::Options;
use crate::storage::tree_copy::pass;

/// Agent for the remote management of a cluster node.
#[derive(Debug, Parser)]
#[command(name = "ricci", version = release::VERSION)]
pub struct Arguments {
    #[command(flatten)]
    pub options: Options,
    #[command(subcommand)]
    pub command: Option<Command>,
}

#[derive(Debug, Subcommand)]
pub enum Command {
    /// Accept connections from luci and ccs (default).
    Serve,
    /// Print a one-time token for pairing, valid for 15 minutes.
    Token,
    /// Show the status of this node.
    Status,
    /// Print the SHA-256 fingerprint of this node's certificate.
    Fingerprint,
    /// Rebuild the indexes of a replicated PostgreSQL after its locales have changed.
    Reindex {
        /// The service of the database. This node must have its primary.
        service: String,
    },
    /// Regenerate corosync.conf from cluster.conf (used before corosync starts).
    #[command(hide = true)]
    CorosyncConf,
    /// Serve the fallback page of a load balancer (used by its resource agent).
    #[command(hide = true)]
    FallbackPage {
        /// ldirectord.cf.
        config: PathBuf,
        /// File with the text of the page.
        text: PathBuf,
    },
    /// Answer the health checks of a load balancer (used by the resource agent of a probe port).
    #[command(hide = true)]
    ProbePort {
        /// The TCP port.
        port: u16,
        /// Written once the port is open.
        pid_file: PathBuf,
    },
    /// Wait until rgmanager has fenced the node that is named on stdin (used by dlm).
    #[command(hide = true)]
    FenceDlm,
    /// Wait until rgmanager has fenced the other node of a DRBD resource (used by DRBD).
    #[command(hide = true)]
    FenceDrbd {
        /// Host name of the other node.
        peer: String,
        /// Minor numbers of the resource's volumes.
        #[arg(required = true)]
        minors: Vec<String>,
        /// File in which DRBD reports the state of the volumes.
        #[arg(long, default_value = "/proc/drbd")]
        states: PathBuf,
    },
    /// Start, stop or check a project of Docker Compose (used by its resource agent).
    #[command(hide = true)]
    Compose {
        /// The action of the agent.
        action: String,
    },
    /// Mirror a directory (used by `serve`).
    #[command(hide = true)]
    CopyFiles(pass::CopyFiles),
    /// Run the package update that a manager has requested (used by `serve`).
    #[command(hide = true)]
    UpdatePackages,
    /// Run a program as a daemon (used by `serve`).
    #[command(hide = true)]
    Detach {
        #[arg(long)]
        pid_file: PathBuf,
        #[arg(last = true, required = true)]
        program: Vec<OsString>,
    },
}
