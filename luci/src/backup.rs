//! `luci backup` and `luci restore`. A backup is one folder with the console's whole state: the database, and the
//! certificates with their keys, including the one that the nodes have pinned. Called by the commands.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail};
use backend::repo::Repo;
use backend::tokens;
use sha2::{Digest as _, Sha256};

use crate::options::Store;
use crate::state_folder::{DATABASE, SET_ASIDE, StateLock, create_private, give_to_owner_of, make_folder, open_repo};

/// SQLite's auxiliary files.
const SUFFIXES: [&str; 2] = ["luci.db-wal", "luci.db-shm"];
/// Keys and certificates.
const KEYS: [&str; 4] = ["client.crt", "client.key", "server.crt", "server.key"];
/// Lists what a backup holds, with checksums.
const MANIFEST: &str = "backup.txt";
/// First line of the manifest.
const TITLE: &str = "luci backup";

fn checksum(path: &Path) -> anyhow::Result<String> {
    let bytes = fs::read(path).with_context(|| format!("reading {}", path.display()))?;
    Ok(tokens::hex(&Sha256::digest(bytes)))
}

/// The error for a state folder that luci has never used.
pub fn no_database(state_dir: &Path) -> String {
    format!("no database found in {}; specify the state directory with --state-dir", state_dir.display())
}

/// Copies a file with owner-only permissions and syncs it to disk.
fn copy(from: &Path, to: &Path) -> anyhow::Result<()> {
    let bytes = fs::read(from).with_context(|| format!("reading {}", from.display()))?;
    let file = OpenOptions::new().create(true).write(true).truncate(true).mode(0o600).open(to);
    let mut file = file.with_context(|| format!("writing {}", to.display()))?;
    file.write_all(&bytes).and_then(|()| file.sync_all()).with_context(|| format!("writing {}", to.display()))
}

/// Writes a backup to an empty or new folder; luci can keep running. The backup always contains an SQLite file, even if
/// luci uses PostgreSQL, and can be restored into either database.
pub async fn backup(store: impl Into<Store>, target: &Path) -> anyhow::Result<Vec<String>> {
    let store = store.into();
    let state_dir = store.state_dir.as_path();
    if store.database_url.is_none() && !state_dir.join(DATABASE).exists() {
        bail!("{}", no_database(state_dir));
    }
    make_folder(target)?;
    let mut inside = fs::read_dir(target).with_context(|| format!("reading {}", target.display()))?;
    if inside.next().is_some() {
        bail!("{} is not empty; use a new directory for each backup", target.display());
    }
    let repo = open_repo(&store).await?;
    let database = target.join(DATABASE);
    let copied = async {
        create_private(&database)?;
        Ok::<_, anyhow::Error>(repo.copy_to(&database).await?)
    };
    let copied = copied.await;
    repo.close().await;
    copied.with_context(|| format!("writing {}", database.display()))?;
    let mut names = vec![DATABASE.to_owned()];
    for name in KEYS {
        let from = state_dir.join(name);
        // Custom certificates may be stored elsewhere; the pinned one is always here.
        if from.exists() {
            copy(&from, &target.join(name))?;
            names.push(name.to_owned());
        }
    }
    let mut text = format!("{TITLE} {}\n", env!("CARGO_PKG_VERSION"));
    for name in &names {
        text.push_str(&format!("{}  {name}\n", checksum(&target.join(name))?));
    }
    let manifest = target.join(MANIFEST);
    let file = OpenOptions::new().create_new(true).write(true).mode(0o600).open(&manifest);
    let mut file = file.with_context(|| format!("writing {}", manifest.display()))?;
    file.write_all(text.as_bytes()).and_then(|()| file.sync_all())?;
    Ok(names)
}

/// The files of a backup, each checked against the manifest.
fn checked(source: &Path) -> anyhow::Result<Vec<String>> {
    let manifest = source.join(MANIFEST);
    let text = fs::read_to_string(&manifest)
        .with_context(|| format!("{} is not a luci backup: cannot read {}", source.display(), manifest.display()))?;
    let mut lines = text.lines();
    if !lines.next().is_some_and(|title| title.starts_with(TITLE)) {
        bail!("{} is not a valid backup manifest", manifest.display());
    }
    let mut names = Vec::new();
    for line in lines {
        let (sum, name) = line.split_once("  ").with_context(|| format!("{}: {line:?}", manifest.display()))?;
        if name != DATABASE && !KEYS.contains(&name) {
            bail!("{} contains an unexpected file name: {name:?}", manifest.display());
        }
        if checksum(&source.join(name))? != sum {
            bail!(
                "{} is damaged: its checksum does not match {MANIFEST}; use another backup",
                source.join(name).display()
            );
        }
        names.push(name.to_owned());
    }
    if !names.iter().any(|name| name == DATABASE) {
        bail!("{} contains no database", source.display());
    }
    Ok(names)
}

/// Restores a backup and moves the previous state to the returned folder. A PostgreSQL database must be empty, because
/// its content cannot be moved aside.
pub async fn restore(store: impl Into<Store>, source: &Path) -> anyhow::Result<Option<PathBuf>> {
    let store = store.into();
    let state_dir = store.state_dir.as_path();
    let names = checked(source)?;
    make_folder(state_dir)?;
    let _lock = StateLock::take(state_dir)?;
    let elsewhere = match &store.database_url {
        Some(_) => {
            let repo = open_repo(&store).await?;
            repo.check_empty().await?;
            Some(repo)
        }
        None => None,
    };
    let before = set_aside(state_dir)?;
    for name in &names {
        copy(&source.join(name), &state_dir.join(name))?;
        give_to_owner_of(state_dir, &state_dir.join(name))?;
    }
    if let Some(repo) = elsewhere {
        let file = state_dir.join(DATABASE);
        let taken = repo.take_over(&file).await.context("restoring the database of LUCI_DATABASE_URL");
        repo.close().await;
        remove_file_database(state_dir)?;
        return taken.map(|()| before);
    }
    // Opening the database migrates an older schema and verifies early that it is usable.
    let database = state_dir.join(DATABASE);
    let repo = Repo::open(&database).await.with_context(|| format!("opening {}", database.display()))?;
    repo.end_all_sessions().await?;
    repo.close().await;
    Ok(before)
}

/// Removes the SQLite file after its rows were copied, so that it cannot be mistaken for the live database.
fn remove_file_database(state_dir: &Path) -> anyhow::Result<()> {
    for name in std::iter::once(DATABASE).chain(SUFFIXES) {
        let path = state_dir.join(name);
        if path.exists() {
            fs::remove_file(&path).with_context(|| format!("removing {}", path.display()))?;
        }
    }
    Ok(())
}

/// Moves the current state aside.
fn set_aside(state_dir: &Path) -> anyhow::Result<Option<PathBuf>> {
    let present: Vec<&str> =
        std::iter::once(DATABASE).chain(SUFFIXES).chain(KEYS).filter(|name| state_dir.join(name).exists()).collect();
    if present.is_empty() {
        return Ok(None);
    }
    let aside = state_dir.join(format!("{SET_ASIDE}{}", backend::clock::now_ms()));
    make_folder(&aside)?;
    give_to_owner_of(state_dir, &aside)?;
    for name in present {
        let from = state_dir.join(name);
        let to = aside.join(name);
        fs::rename(&from, &to).with_context(|| format!("moving {} to {}", from.display(), to.display()))?;
    }
    Ok(Some(aside))
}
