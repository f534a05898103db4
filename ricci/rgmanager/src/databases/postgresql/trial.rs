//! Tries settings in a scratch process, while the server keeps running.
//!
//! To print `shared_memory_size`, PostgreSQL goes through its start up to the allocation of that memory: it compares
//! its limits, and loads its libraries and its certificate. A standby cannot show all of that, because it starts with
//! the limits of its primary.

use node::databases::entries;
use node::databases::postgresql::last_setting;

use super::alter_system::AUTO_CONF;
use super::files::{Files, first_complaint, word};
use super::settings::line;
use crate::databases::server::Context;
use crate::databases::unit::COMMAND_WAIT;
use crate::databases::{DriverResult, folder};

/// The libraries that every new session loads. It ends if one is missing.
fn session_libraries(settings: &str) -> Vec<String> {
    let listed = |name: &str, folder: &str| {
        let list = last_setting(settings, name).unwrap_or_default();
        let names = list.split(',').map(|it| it.trim().trim_matches('"')).filter(|it| !it.is_empty());
        Vec::from_iter(names.map(|it| if it.contains('/') { it.to_owned() } else { format!("{folder}{it}") }))
    };
    [listed("session_preload_libraries", ""), listed("local_preload_libraries", "$libdir/plugins/")].concat()
}

/// The server binds its addresses when it starts, and gets the floating IP only after its promotion.
fn has_wildcard(addresses: &str) -> bool {
    addresses.split(',').any(|it| ["*", "0.0.0.0", "::"].contains(&it.trim()))
}

impl Files {
    /// See `Server::try_settings`. Returns the text of the settings.
    pub(super) async fn try_settings(&self, ctx: &Context, replaced: &[String]) -> DriverResult<String> {
        let (mut settings, ignored) = self.valid_settings(ctx).await?;
        if let Some((_, why)) = ignored.into_iter().find(|(name, _)| replaced.contains(name)) {
            return Err(why);
        }
        if last_setting(&settings, "listen_addresses").is_some_and(|list| !has_wildcard(&list)) {
            return Err("listen_addresses needs *, 0.0.0.0 or ::, or clients cannot reach the floating IP".into());
        }
        // The process locks its data folder. Relative paths in settings must lead to the same files.
        let scratch = self.run.join("trial");
        folder::remove(scratch.clone()).await?;
        self.account.create_folder(&scratch)?;
        let mut linked = entries(&self.layout.data);
        linked.retain(|path| !path.ends_with("postmaster.pid") && !path.ends_with(AUTO_CONF));
        let linked = Vec::from_iter(linked.iter().map(|path| word(path)));
        let target = word(&scratch);
        let link =
            Vec::from_iter(["ln", "-s", "-t", &target, "--"].into_iter().chain(linked.iter().map(String::as_str)));
        self.account.run(&link, "", COMMAND_WAIT).await?;
        self.account.write(&scratch.join(AUTO_CONF), "")?;
        settings += &line("data_directory", &target);
        let mut tried = self.rehearse_start(&settings).await;
        let libraries = session_libraries(&settings);
        if tried.is_ok() && !libraries.is_empty() {
            let preload = line("shared_preload_libraries", libraries.join(","));
            tried = self.rehearse_start(&format!("{settings}{preload}")).await;
        }
        folder::remove(scratch).await?;
        tried.map(|()| settings)
    }

    async fn rehearse_start(&self, settings: &str) -> DriverResult<()> {
        self.generate("trial.conf", settings)?;
        let config = format!("config_file={}", word(&self.run.join("trial.conf")));
        let command = [&self.program("postgres"), "-C", "shared_memory_size", "-c", &config];
        let printed = self.account.run(&command, "", COMMAND_WAIT).await;
        printed.map(drop).map_err(|why| first_complaint(why.find("FATAL:").map_or(&why, |at| &why[at..])).to_owned())
    }
}
