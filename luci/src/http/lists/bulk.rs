//! One action for several clusters, nodes or services. Each is requested separately, so that one rejection does not
//! affect the others, and the message lists every result.

use backend::app::AppError;
use model::sentence;
use model::sentence::{Sentence, Text};

use crate::http::layout::forms::Fields;

/// Accepted and rejected requests, with the reasons.
#[derive(Debug, Default)]
pub(in crate::http) struct Tally {
    taken: Vec<String>,
    refused: Vec<Text>,
}

impl Tally {
    pub(in crate::http) fn add(&mut self, name: String, result: Result<(), Text>) {
        match result {
            Ok(()) => self.taken.push(name),
            Err(why) => self.refused.push(sentence!("{name}: {why}", name, why).into()),
        }
    }

    /// Type and text of the message.
    pub(in crate::http) fn told(&self, verb: &str) -> (&'static str, Sentence) {
        self.report(|taken| sentence!("{^verb} {taken}: in progress", verb, taken))
    }

    /// `progress` describes the accepted requests, given their names.
    pub(in crate::http) fn report(&self, progress: impl Fn(&str) -> Sentence) -> (&'static str, Sentence) {
        let taken = progress(&self.taken.join(", "));
        match (self.taken.is_empty(), self.refused.is_empty()) {
            (_, true) => ("ok", taken),
            (true, false) => ("bad", sentence!("Failed: {refused}", refused = Text::sentences(self.refused.clone()))),
            (false, false) => (
                "warn",
                sentence!("{taken}. Failed: {refused}", taken, refused = Text::sentences(self.refused.clone())),
            ),
        }
    }
}

/// The selected objects; an empty selection is an error.
pub(in crate::http) fn chosen(fields: &Fields, name: &str) -> Result<Vec<String>, AppError> {
    let all = fields.all(name);
    if all.is_empty() {
        return Err(AppError::Conflict(sentence!("select at least one {name}", name).into()));
    }
    Ok(all)
}
