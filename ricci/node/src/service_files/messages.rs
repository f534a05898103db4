//! The requests of rgmanager to the ricci of its node to look at the files of a service, and their answers.

use std::path::{Path, PathBuf};

use model::ids::ServiceName;
use model::sentence::Sentence;
use serde::{Deserialize, Serialize};

use super::store::StartMark;

/// Where ricci listens, for root only.
pub fn socket_beside(control: &Path) -> PathBuf {
    control.with_extension("files")
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScanTrigger {
    Routine,
    /// Somebody waits for the result, or a reload has failed.
    Asked,
    /// The service was healthy on its owner, and is about to stop as planned.
    Move,
    /// A server has failed at this start, or right after it. `had_served`: it has passed its client checks.
    FailedStart {
        mark: StartMark,
        had_served: bool,
    },
    /// The next start after that waits for the answer.
    Retry {
        mark: StartMark,
    },
}

/// The request to ricci.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScanRequest {
    pub service: ServiceName,
    pub occasion: ScanTrigger,
}

/// Its answer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScanResponse {
    Fine,
    /// The same after a comparison with the owner. Each text says what was skipped, and why.
    Compared {
        skipped: Vec<Sentence>,
    },
    /// The service is changing. The last problem stays.
    Later,
    /// The same for its files, which are copied as soon as they rest.
    Editing,
    Problem {
        cause: Sentence,
        remedy: Sentence,
        /// The files that the remedy gives to all nodes.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        source: Option<model::status::FileSource>,
    },
    /// With the reason.
    Unchecked(Sentence),
}
