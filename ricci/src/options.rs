//! Command line options of ricci. Every option has an environment variable, so that a unit file or a test can set it.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::{Args, ValueEnum};

/// Options of all subcommands.
#[derive(Debug, Clone, Args)]
pub struct Options {
    /// Address and port to listen on. Without IPv6, the default is 0.0.0.0:11111.
    #[arg(long, global = true, value_name = "ADDRESS:PORT", env = "RICCI_LISTEN", default_value = "[::]:11111")]
    pub listen: SocketAddr,

    /// Directory for the certificate, paired managers, tokens and pending operations.
    #[arg(long, global = true, value_name = "DIRECTORY", env = "RICCI_STATE_DIR", default_value = "/var/lib/ricci")]
    pub state_dir: PathBuf,

    /// Cluster configuration file.
    #[arg(long, global = true, value_name = "FILE", env = "RICCI_CONF", default_value = "/etc/cluster/cluster.conf")]
    pub conf: PathBuf,

    /// Directory of corosync.conf and authkey.
    #[arg(long, global = true, value_name = "DIRECTORY", env = "RICCI_COROSYNC_DIR", default_value = "/etc/corosync")]
    pub corosync_dir: PathBuf,

    /// Control socket of rgmanager.
    #[arg(long, global = true, value_name = "PATH", env = "RICCI_SOCKET", default_value = model::control_socket::SOCKET_PATH)]
    pub socket: PathBuf,

    /// State directory of rgmanager. Deleted when the node is removed from the cluster.
    #[arg(
        long,
        global = true,
        value_name = "DIRECTORY",
        env = "RICCI_CLUSTER_STATE_DIR",
        default_value = "/var/lib/cluster"
    )]
    pub cluster_state_dir: PathBuf,

    /// How to start and stop corosync and rgmanager. `auto`: with systemd if it is running, otherwise directly.
    #[arg(long, global = true, env = "RICCI_INIT", value_enum, default_value = "auto")]
    pub init: InitChoice,

    /// Directory for PID files of daemons started by ricci (`--init direct`).
    #[arg(long, global = true, value_name = "DIRECTORY", env = "RICCI_RUN_DIR", default_value = "/run/cluster")]
    pub run_dir: PathBuf,

    /// Directory for the output of daemons started by ricci (`--init direct`).
    #[arg(long, global = true, value_name = "DIRECTORY", env = "RICCI_LOG_DIR", default_value = "/var/log/cluster")]
    pub log_dir: PathBuf,

    /// Directory that contains `resource.d/<provider>/` with the resource agents.
    #[arg(long, global = true, value_name = "DIRECTORY", env = "RICCI_OCF_ROOT", default_value = "/usr/lib/ocf")]
    pub ocf_root: PathBuf,

    /// Directory of the fence agents.
    #[arg(long, global = true, value_name = "DIRECTORY", env = "RICCI_FENCE_DIR", default_value = "/usr/sbin")]
    pub fence_dir: PathBuf,

    /// Path of corosync (`--init direct`).
    #[arg(long, global = true, value_name = "FILE", env = "RICCI_COROSYNC", default_value = "/usr/sbin/corosync")]
    pub corosync_program: PathBuf,

    /// Path of rgmanager (`--init direct`). Default: rgmanager in the directory of this program, or
    /// /usr/sbin/rgmanager.
    #[arg(long, global = true, value_name = "FILE", env = "RICCI_RGMANAGER")]
    pub rgmanager_program: Option<PathBuf>,

    /// Path of corosync-cfgtool, which checks whether corosync is ready (`--init direct`).
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "RICCI_COROSYNC_CFGTOOL",
        default_value = "/usr/sbin/corosync-cfgtool"
    )]
    pub corosync_cfgtool: PathBuf,

    /// Program that reboots this node.
    #[arg(long, global = true, value_name = "FILE", env = "RICCI_REBOOT_PROGRAM")]
    pub reboot_program: Option<PathBuf>,

    /// Also accept the XML protocol of RHEL 6, from clients that do not negotiate an HTTP version.
    #[arg(long, global = true, env = "RICCI_LEGACY_PROTOCOL", value_enum, default_value = "off")]
    pub legacy_protocol: Switch,

    /// Allow paired managers to update all packages of this node with apt or dnf.
    #[arg(long, global = true, env = "RICCI_PACKAGE_UPDATES", value_enum, default_value = "off")]
    pub package_updates: Switch,

    /// Days after which the password of the user ricci no longer pairs with a node that is already paired; 0 for never.
    #[arg(long, global = true, value_name = "DAYS", env = "RICCI_PASSWORD_DAYS", default_value_t = 7)]
    pub password_days: u64,

    /// File that contains the boot ID of this node.
    #[arg(
        long,
        global = true,
        value_name = "FILE",
        env = "RICCI_BOOT_ID_FILE",
        default_value = "/proc/sys/kernel/random/boot_id"
    )]
    pub boot_id_file: PathBuf,
}

/// On or off.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Switch {
    On,
    Off,
}

/// `--init`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum InitChoice {
    Auto,
    Systemd,
    Direct,
}

impl Options {
    /// The rgmanager to start when there is no systemd.
    pub fn rgmanager(&self) -> PathBuf {
        if let Some(program) = &self.rgmanager_program {
            return program.clone();
        }
        machine::process::installed_program("rgmanager")
    }
}
