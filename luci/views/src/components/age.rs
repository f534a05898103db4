//! How long something has lasted. The script counts on, and keeps all ages with the same beginning equal.

use std::fmt;
use std::hash::{Hash, Hasher};

use backend::clock;
use model::ids::Time;
use model::sentence::Text;

/// Displayed as the attributes of the element whose `<strong>` has the text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Age {
    since: i64,
    elapsed_ms: i64,
}

impl Age {
    pub fn since(time: Time) -> Self {
        let since = clock::ms(time);
        Self { since, elapsed_ms: (clock::now_ms() - since).max(0) }
    }

    pub fn text(&self) -> Text {
        clock::duration(self.elapsed_ms)
    }
}

/// The passing of time is no reason to send a row again.
impl Hash for Age {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.since.hash(state);
    }
}

impl fmt::Display for Age {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, r#"data-since="{}" data-elapsed="{}""#, self.since, self.elapsed_ms)
    }
}

// Only numbers.
impl askama::filters::HtmlSafe for Age {}
