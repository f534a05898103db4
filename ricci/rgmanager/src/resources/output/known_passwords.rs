//! The passwords that the settings of each resource had while all was well. A failure needs them for its output, and its
//! recovery must not wait for the disk that may have caused it. They stay in the memory of this daemon.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use machine::mutex::lock;
use management::formats::passwords::Passwords;
use node::output::server_passwords::Settings;

const READ_LIMIT: Duration = Duration::from_secs(15);
/// How long a failure waits for the edits since the last reading.
const EDITS_WAIT: Duration = Duration::from_millis(100);
/// The same for a resource that has had neither a trial nor a good check here.
const FIRST_WAIT: Duration = Duration::from_secs(2);
/// For resources without trials.
const READ_EVERY: Duration = Duration::from_hours(1);
/// That of a deleted resource.
const LIFE: Duration = Duration::from_hours(24);

/// Each with the beginning of its last reading. `None`: no reading has ended.
#[derive(Debug, Default)]
pub(crate) struct KnownPasswords(Mutex<BTreeMap<Settings, (Instant, Option<Passwords>)>>);

impl KnownPasswords {
    fn of(&self, settings: &Settings) -> Option<Passwords> {
        lock(&self.0).get(settings)?.1.clone()
    }

    /// Earlier passwords stay, because the running server may still have them.
    fn add(&self, settings: &Settings, found: Option<Passwords>) {
        let mut all = lock(&self.0);
        let now = Instant::now();
        let known = match (found, all.remove(settings).and_then(|(_, earlier)| earlier)) {
            (Some(found), Some(earlier)) => Some(found.with_earlier(earlier)),
            (found, earlier) => found.or(earlier),
        };
        all.retain(|_, (at, _)| now < *at + LIFE);
        all.insert(settings.clone(), (now, known));
    }

    pub(crate) async fn read(&self, settings: &Settings) -> Option<Passwords> {
        self.add(settings, None);
        self.add(settings, Box::pin(settings.clone().search(READ_LIMIT)).await.ok());
        self.of(settings)
    }

    pub(crate) fn is_due(&self, settings: &Settings) -> bool {
        lock(&self.0).get(settings).is_none_or(|(at, _)| at.elapsed() > READ_EVERY)
    }

    /// `None`: they are unknown.
    pub(crate) async fn for_failure(&self, settings: &Settings) -> Option<Passwords> {
        let wait = if self.of(settings).is_some() { EDITS_WAIT } else { FIRST_WAIT };
        if let Ok(Ok(found)) = tokio::time::timeout(wait, Box::pin(settings.clone().search(FIRST_WAIT))).await {
            self.add(settings, Some(found));
        }
        self.of(settings)
    }
}
