//! Errors that make ldirectord reject or misread its file, with messages for reports and findings.

use crate::conf::Severity;
use crate::conf::finding::short;
use crate::conf::secrets::masking::without_passwords;
use crate::sentence;
use crate::sentence::Sentence;

/// A fault and its line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// One-based.
    pub line: u32,
    pub problem: Problem,
}

/// What is wrong with a line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Problem {
    /// Wrong indentation, or an empty line inside a section.
    Misplaced {
        name: String,
    },
    /// Outside a section, a trailing comment becomes part of the value.
    CommentInValue {
        name: String,
    },
    /// Some values must not have trailing white space.
    BlanksAfterValue {
        name: String,
    },
    /// The value must be in quotes.
    Unquoted {
        name: String,
        value: String,
    },
    /// Text that is not a setting.
    Remark {
        text: String,
    },
    /// Version 4.12 does not support this value for the setting.
    UnknownValue {
        name: String,
        value: String,
    },
    /// Not in version 4.12.
    Unknown {
        name: String,
    },
    /// Not valid in this place.
    NotHere {
        name: String,
    },
    Replaced {
        name: String,
    },
    Address {
        address: String,
    },
    Twice {
        address: String,
    },
    Server {
        value: String,
    },
    ServerTwice {
        address: String,
    },
    /// `yes` or `no` is required.
    NotYesOrNo {
        name: String,
    },
}

/// A malformed line can have a password.
fn quote(line: &str) -> String {
    short(&without_passwords("config", line))
}

impl Problem {
    /// Stable code.
    pub fn rule(&self) -> &'static str {
        match self {
            Self::Misplaced { .. } => "ldirectord-misplaced",
            Self::CommentInValue { .. } => "ldirectord-comment",
            Self::BlanksAfterValue { .. } => "ldirectord-blanks",
            Self::Unquoted { .. } => "ldirectord-quotes",
            Self::Remark { .. } => "ldirectord-remark",
            Self::Unknown { .. } => "ldirectord-unknown",
            Self::NotHere { .. } => "ldirectord-not-here",
            Self::Replaced { .. } => "ldirectord-replaced",
            Self::Address { .. } => "ldirectord-address",
            Self::Twice { .. } => "ldirectord-twice",
            Self::Server { .. } => "ldirectord-server",
            Self::ServerTwice { .. } => "ldirectord-server-twice",
            Self::NotYesOrNo { .. } | Self::UnknownValue { .. } => "ldirectord-value",
        }
    }

    /// An error prevents ldirectord from starting.
    pub fn severity(&self) -> Severity {
        match self {
            // Later versions may have more settings and values. A server that is listed twice is used once.
            Self::Unknown { .. } | Self::UnknownValue { .. } | Self::ServerTwice { .. } => Severity::Warning,
            _ => Severity::Error,
        }
    }

    /// Whether [`crate::conf::services::ldirectord::repair`] corrects it.
    pub fn is_repaired(&self) -> bool {
        match self {
            Self::Misplaced { .. }
            | Self::CommentInValue { .. }
            | Self::BlanksAfterValue { .. }
            | Self::Remark { .. } => true,
            // An unmatched quote means that part of the value is missing.
            Self::Unquoted { value, .. } => !value.is_empty() && !value.contains('"'),
            _ => false,
        }
    }

    /// The cause.
    pub fn text(&self) -> Sentence {
        match self {
            Self::Misplaced { name } => {
                sentence!("{name} is indented incorrectly, or follows an empty line", name)
            }
            Self::CommentInValue { name } => {
                sentence!("ldirectord reads the comment as a part of the value of {name}", name)
            }
            Self::BlanksAfterValue { name } => sentence!("{name} has spaces after its value", name),
            Self::Unquoted { name, .. } => sentence!("the value of {name} is not in quotes", name),
            Self::Remark { text } => sentence!("{text} is neither a setting nor a comment", text = quote(text)),
            Self::UnknownValue { name, value } => {
                sentence!("{value} is not a valid value for {name}", value = short(value), name)
            }
            Self::Unknown { name } => sentence!("ldirectord 4.12 does not know the setting {name}", name = quote(name)),
            Self::NotHere { name } => sentence!("the setting {name} is not allowed in this part of the file", name),
            Self::Replaced { name } => sentence!("{name} is no longer supported", name),
            Self::Address { address } => {
                sentence!(
                    "{address} is not a valid address for a virtual service of the load balancer",
                    address = short(address)
                )
            }
            Self::Twice { address } => {
                sentence!("the virtual service {address} exists twice", address = short(address))
            }
            Self::Server { value } => {
                sentence!("{value} is not a valid definition of a real (back-end) server", value = short(value))
            }
            Self::ServerTwice { address } => {
                sentence!("the real server {address} is listed twice", address = short(address))
            }
            Self::NotYesOrNo { name } => sentence!("{name} must be yes or no", name),
        }
    }

    /// What to do.
    pub fn hint(&self) -> &'static str {
        match self {
            Self::Misplaced { .. } => {
                "do not indent the virtual= line; indent the settings below it by 4 spaces, without empty \
                     lines between them"
            }
            Self::CommentInValue { .. } => "write the comment on a line of its own",
            Self::BlanksAfterValue { .. } => "remove the spaces",
            Self::Unquoted { .. } => "write the value in double quotes; it cannot contain #",
            Self::Remark { .. } => "begin comments with #",
            Self::ServerTwice { .. } => {
                "correct the address of one of the two real servers, or remove the duplicate line"
            }
            Self::Unknown { .. } => {
                "check the spelling of the setting; ldirectord does not start with unknown settings"
            }
            Self::NotHere { .. } => {
                "move the setting to the right part of the file: either below a virtual= line, or among the \
                 global settings"
            }
            Self::Replaced { .. } => "use the settings checktimeout and negotiatetimeout instead",
            Self::Address { .. } => "use ADDRESS:PORT or the number of a firewall mark",
            Self::Twice { .. } => "merge the two virtual= sections that have the same address",
            Self::Server { .. } => {
                "write ADDRESS:PORT, then the forwarding method (gate, masq or ipip), then the weight"
            }
            Self::NotYesOrNo { .. } | Self::UnknownValue { .. } => "correct the value",
        }
    }
}
