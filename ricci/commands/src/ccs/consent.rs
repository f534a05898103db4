//! Consent to the losses that a review announces: the key `accept=`, or an answer at a terminal. The review decides
//! what is a loss; this module only keeps `ccs` from going on without consent.

use std::collections::BTreeSet;
use std::io::IsTerminal as _;

use management::setup::review::{Finding, Loss};

use super::command_line::options::Options;
use super::fault::{CcsError, warn};
use crate::command_line::similar_names::suggestion;
use crate::terminal::console::{complain, confirm};

/// The name of the key.
pub(super) const ACCEPT: &str = "accept";

/// Removes `accept=` from the arguments that follow the first `skipped`, and returns its losses.
pub(super) fn take_accepted(words: &mut Vec<String>, skipped: usize) -> Result<BTreeSet<Loss>, CcsError> {
    let list =
        |word: &str| word.split_once('=').filter(|(key, _)| key.eq_ignore_ascii_case(ACCEPT)).map(|it| it.1.to_owned());
    let given = Vec::from_iter(words.extract_if(skipped.min(words.len()).., |word| list(word).is_some()));
    let lists = Vec::from_iter(given.iter().filter_map(|word| list(word)));
    lists.iter().flat_map(|list| list.split(',')).map(str::trim).filter(|word| !word.is_empty()).map(parse).collect()
}

fn parse(typed: &str) -> Result<Loss, CcsError> {
    Loss::parse(&typed.replace('_', "-").to_ascii_lowercase()).ok_or_else(|| {
        let advice = match suggestion(typed, Loss::ALL.iter().map(|loss| loss.word())) {
            Some(word) => format!("did you mean {word}?"),
            None => "run the command with --dry-run to see the words that it needs".to_owned(),
        };
        CcsError::usage(format!("{ACCEPT}= does not take '{typed}'; {advice}"))
    })
}

/// Prints the losses among the findings. Fails unless all are accepted, or the command changes nothing.
pub(super) fn require(options: &Options, findings: &[Finding]) -> Result<(), CcsError> {
    let line = |finding: &Finding| format!("{}. {}", finding.text, finding.remedy);
    let losses = || findings.iter().filter_map(|finding| Some((finding.loss?, finding)));
    let (accepted, open): (Vec<_>, Vec<_>) = losses().partition(|(loss, _)| options.accepted.contains(loss));
    accepted.iter().for_each(|(_, finding)| warn(line(finding)));
    if open.is_empty() {
        return Ok(());
    }
    let words = Vec::from_iter(BTreeSet::from_iter(losses().map(|(loss, _)| loss.word())));
    let option = format!("{ACCEPT}={}", words.join(","));
    let causes = Vec::from_iter(open.iter().map(|(_, finding)| line(finding)));
    let refusal = format!("Nothing was changed. To continue anyway, add: {option}");
    if options.dry_run {
        causes.iter().for_each(warn);
        complain(&format!("ccs: without --dry-run, this command needs: {option}"));
        Ok(())
    } else if options.json || !std::io::stdin().is_terminal() || !std::io::stderr().is_terminal() {
        Err(CcsError::new(format!("{}\n{refusal}", causes.join("\n"))))
    } else {
        causes.iter().for_each(warn);
        let is_yes = confirm(&format!("Continue anyway ({option})? [y/N]"));
        if is_yes { Ok(()) } else { Err(CcsError::new(refusal)) }
    }
}
