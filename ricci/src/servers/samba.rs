//! Samba: its settings, and a share with one account.

use std::path::{Path, PathBuf};

use management::wire::servers::{Login, Settings, Setup};

use super::Credentials;
use super::config::{self, ALL_ADDRESSES};
use crate::host::programs;
use crate::http::problem::ApiError;

const FILE: &str = "/etc/samba/smb.conf";
/// Owns the files of a share. The account of the clients has another user ID on each node; this user has the same.
/// `nobody` does not work: Samba maps it to the guest account, which is denied the rights of a file's owner.
pub(super) const OWNER: &str = "daemon";

async fn parameter(name: &str) -> Result<String, ApiError> {
    programs::output("testparm", &["--suppress-prompt", "--parameter-name", name]).await
}

pub(super) async fn settings() -> Result<Settings, ApiError> {
    let addresses = if parameter("bind interfaces only").await? == "Yes" {
        let interfaces = parameter("interfaces").await?;
        let words = || interfaces.split([' ', ',']).filter(|word| !word.is_empty() && *word != "lo");
        let of_word = |word: &str| config::addresses(word).into_iter().next();
        // The name of an interface, or a network, may include the address of the service.
        words().map(of_word).collect::<Option<Vec<_>>>().unwrap_or_else(|| ALL_ADDRESSES.to_vec())
    } else {
        ALL_ADDRESSES.to_vec()
    };
    Ok(Settings { config: FILE.into(), port: 445, addresses, login: Login::NewAccount, ..Settings::default() })
}

pub(super) async fn configure(setup: &Setup, account: &Credentials) -> Result<PathBuf, ApiError> {
    let Credentials { user, password } = account;
    let is_plain = |text: &&str| !text.contains(|letter: char| letter.is_control() || "[]%\\".contains(letter));
    let (Some(share), Some(directory)) =
        (setup.share.as_deref().filter(is_plain), setup.directory.as_deref().filter(is_plain))
    else {
        return Err(ApiError::bad_request("the name and directory of a share cannot contain [ ] % or \\"));
    };
    if programs::user_id(user).await?.is_none() {
        programs::run("useradd", &["--system", "--no-create-home", "--shell", "/usr/sbin/nologin", user]).await?;
    }
    let ended =
        programs::feed("smbpasswd", &["-s", "-a", user], &format!("{password}\n{password}\n"), password).await?;
    if !ended.is_success() {
        return Err(programs::failure("smbpasswd", &ended));
    }
    let lines = format!("[{share}]\npath = {directory}\nvalid users = {user}\nread only = no\nforce user = {OWNER}\n");
    config::write_block(Path::new(FILE), &lines)?;
    Ok(FILE.into())
}
