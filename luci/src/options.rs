//! Command line options and environment variables (`LUCI_*`).

use std::net::SocketAddr;
use std::path::{Path, PathBuf};

use backend::app::CHECK_HOUR;
use backend::proxies::Proxies;
use backend::repo::accounts::users::Role;
use backend::repo::history::retention::{KEEP_AUDIT_DAYS, KEEP_DAYS};
use clap::{Args, Parser, Subcommand, ValueEnum};

/// Web console for clusters.
#[derive(Debug, Parser)]
#[command(name = "luci", version = release::VERSION)]
pub struct Cli {
    #[command(flatten)]
    pub common: CommonOptions,
    #[command(subcommand)]
    pub command: Verb,
}

/// Options of all commands.
#[derive(Debug, Clone, Args)]
pub struct CommonOptions {
    /// Write the log as JSON lines.
    #[arg(long, global = true, env = "LUCI_LOG_JSON")]
    pub log_json: bool,
    /// Directory for the database and keys.
    #[arg(long, global = true, value_name = "DIRECTORY", env = "LUCI_STATE_DIR", default_value = "/var/lib/luci")]
    pub state_dir: PathBuf,
    /// Use a PostgreSQL database (postgres://NAME:PASSWORD@HOST/DATABASE) instead of SQLite. Prefer the environment
    /// variable: command line arguments are visible to all users.
    #[arg(long, global = true, env = "LUCI_DATABASE_URL", hide_env_values = true, value_name = "URL")]
    pub database_url: Option<String>,
}

/// Location of the keys and the database.
#[derive(Clone)]
pub struct Store {
    pub state_dir: PathBuf,
    /// Contains a password: never print it.
    pub database_url: Option<String>,
}

impl std::fmt::Debug for Store {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Store").field("state_dir", &self.state_dir).finish_non_exhaustive()
    }
}

impl From<&Path> for Store {
    fn from(state_dir: &Path) -> Self {
        Self { state_dir: state_dir.to_owned(), database_url: None }
    }
}

impl From<&PathBuf> for Store {
    fn from(state_dir: &PathBuf) -> Self {
        Self::from(state_dir.as_path())
    }
}

impl From<CommonOptions> for Store {
    fn from(common: CommonOptions) -> Self {
        // An empty value in an environment file disables the option.
        let database_url = common.database_url.filter(|url| !url.is_empty());
        Self { state_dir: common.state_dir, database_url }
    }
}

#[derive(Debug, Subcommand)]
pub enum Verb {
    /// Run the console and the API.
    Serve(ServeOptions),
    /// Back up the database, certificates and keys. luci can keep running.
    Backup {
        /// An empty or new directory. Protect it: it contains the keys that the nodes trust.
        folder: PathBuf,
    },
    /// Restore a backup on this or another machine. luci must be stopped. Existing data is kept in another directory.
    Restore {
        /// Directory created by `luci backup`.
        folder: PathBuf,
    },
    /// Manage accounts.
    User {
        #[command(subcommand)]
        command: UserVerb,
    },
}

/// Options of `luci serve`.
#[derive(Debug, Args)]
pub struct ServeOptions {
    /// Address and port to listen on.
    #[arg(long, value_name = "ADDRESS:PORT", env = "LUCI_LISTEN", default_value = "0.0.0.0:8084")]
    pub listen: SocketAddr,
    /// Host name in the setup link and the certificate. Default: the host name of this machine.
    #[arg(long, value_name = "NAME", env = "LUCI_HOST_NAME")]
    pub host_name: Option<String>,
    /// PAM service (a file in /etc/pam.d) that authenticates PAM accounts.
    #[arg(long, env = "LUCI_PAM_SERVICE", value_name = "SERVICE")]
    pub pam_service: Option<String>,
    /// Days for which events, finished requests and tasks, and replaced configuration versions are kept; 0 for ever.
    #[arg(long, env = "LUCI_KEEP_DAYS", value_name = "DAYS", default_value_t = KEEP_DAYS)]
    pub keep_days: u32,
    /// Days until audit entries are moved from the database to files in the state directory; 0 for never.
    #[arg(long, env = "LUCI_KEEP_AUDIT_DAYS", value_name = "DAYS", default_value_t = KEEP_AUDIT_DAYS)]
    pub keep_audit_days: u32,
    /// Hour of the day, in local time, at which the nightly checks of clusters begin. They are spread over two hours.
    #[arg(long, env = "LUCI_CHECK_HOUR", value_name = "HOUR", default_value_t = CHECK_HOUR,
        value_parser = clap::value_parser!(u8).range(0..24))]
    pub check_hour: u8,
    /// Addresses or ranges of reverse proxies, separated by commas. luci takes the client's address from their
    /// X-Forwarded-For or Forwarded header.
    #[arg(long, env = "LUCI_TRUSTED_PROXIES", value_name = "ADDRESSES", default_value = "", hide_default_value = true)]
    pub trusted_proxies: Proxies,
}

#[derive(Debug, Subcommand)]
pub enum UserVerb {
    /// Add an account. The password is read from standard input.
    Add {
        name: String,
        /// Role on all clusters and on luci itself.
        #[arg(long, value_enum, default_value = "viewer")]
        role: RoleArg,
        /// Authenticate with PAM. No password is read.
        #[arg(long)]
        pam: bool,
    },
    /// Set a new password, read from standard input, and end all sessions of the account.
    #[command(alias = "password")]
    Reset { name: String },
    /// Turn off the second factor of an account that has lost its device and recovery codes, and end all its sessions.
    RemoveFactor { name: String },
    /// Remove an account and end all its sessions.
    Remove { name: String },
    /// List the accounts.
    List,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
pub enum RoleArg {
    /// Only the roles assigned for individual clusters in the console.
    None,
    Viewer,
    Operator,
    Administrator,
}

impl From<RoleArg> for Option<Role> {
    fn from(role: RoleArg) -> Self {
        match role {
            RoleArg::None => None,
            RoleArg::Viewer => Some(Role::Viewer),
            RoleArg::Operator => Some(Role::Operator),
            RoleArg::Administrator => Some(Role::Administrator),
        }
    }
}
