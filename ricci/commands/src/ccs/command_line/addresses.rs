//! Converts the pasted addresses among the arguments of `ccs`. Pure.

use management::formats::addresses::{convert, foreign_character, is_address_option};

use super::options::Options;
use crate::ccs::fault::CcsError;

/// The commands with an address or a host as an argument, and its position.
const POSITIONS: [(&str, usize); 6] =
    [("addnode", 0), ("addalt", 1), ("setvoter", 0), ("setwitness", 0), ("setmulticast", 0), ("setaltmulticast", 0)];

fn plain(option: &str, text: &str) -> Result<String, CcsError> {
    foreign_character(text).map_or_else(|| Ok(convert(option, text)), |fault| Err(CcsError::new(fault.text())))
}

pub(super) fn convert_arguments(options: &mut Options) -> Result<(), CcsError> {
    options.host = options.host.as_deref().map(|host| plain("host", host)).transpose()?;
    let command = options.command.unwrap_or_default();
    // These find an element by its values, exactly as they are in cluster.conf.
    if command.starts_with("rm") || command == "exprm" {
        return Ok(());
    }
    let is_of_address = options.words.iter().any(|word| word.rsplit(':').next() == Some("ip"));
    for (position, word) in options.words.iter_mut().enumerate() {
        match word.split_once('=') {
            Some((option, value)) if is_address_option(option) || (option == "ref" && is_of_address) => {
                *word = format!("{option}={}", plain(option, value)?);
            }
            None if POSITIONS.contains(&(command, position)) => *word = plain("host", word)?,
            _ => {}
        }
    }
    Ok(())
}
