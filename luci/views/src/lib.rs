//! View models: one struct per template, built from luci's own data. `http` uses them for whole pages and for the parts
//! sent over the event stream. Views never access a node or the database.

// SPDX-License-Identifier: MIT OR Apache-2.0

pub mod accounts;
pub mod clusters;
pub mod components;
pub mod configuration;
pub mod fencing;
pub mod health;
pub mod history;
pub mod layout;
pub mod lists;
pub mod manual;
pub mod nodes;
pub mod overview;
pub mod placement;
pub mod resources;
pub mod services;
pub mod storage;
pub mod tasks;

use backend::app::Principal;
use backend::language::{self, filters};
use backend::repo::accounts::users::Role;
use model::sentence::Text;

pub use layout::sidebar::SidePanel;

/// The frame of every page.
#[derive(Debug, Clone)]
pub struct Shell {
    pub title: Text,
    pub who: Principal,
    pub side: SidePanel,
    /// The active tab on cluster pages.
    pub tab: &'static str,
    /// The service or node that the page shows, for the breadcrumb.
    pub object: Option<String>,
    pub flash: Option<Flash>,
    /// The user's draft for the current cluster.
    pub draft: Option<configuration::drafts::DraftLine>,
    /// Path of the event stream for this page.
    pub live: Option<String>,
    /// Address of the section of the manual that explains this page.
    pub help: String,
}

impl Shell {
    /// Language tag of the page.
    pub fn language(&self) -> &'static str {
        language::spoken().tag()
    }

    pub fn frame(&self) -> Frame<'_> {
        Frame { shell: self }
    }

    pub fn flash_panel(&self) -> Option<FlashPanel> {
        self.flash.clone().map(|flash| FlashPanel { flash })
    }

    pub fn draft_strip<'a>(&'a self, cluster: &'a str) -> Option<DraftStrip<'a>> {
        self.draft.as_ref().map(|draft| DraftStrip { draft, cluster })
    }

    #[must_use]
    pub fn about(self, object: &str) -> Self {
        Self { object: Some(object.to_owned()), ..self }
    }

    pub fn is_at(&self, tab: &str) -> bool {
        self.tab == tab
    }

    pub fn operator(&self) -> bool {
        self.who.may(Role::Operator)
    }

    pub fn administrator(&self) -> bool {
        self.who.may(Role::Administrator)
    }
}

/// The menu and the top bar. askama compiles a layout or a macro again for each page that uses it, so large parts of
/// many pages are templates of their own.
#[derive(Debug, askama::Template)]
#[template(path = "layout/frame.html")]
pub struct Frame<'a> {
    shell: &'a Shell,
}

/// The reminder of a draft.
#[derive(Debug, askama::Template)]
#[template(path = "layout/draft_strip.html")]
pub struct DraftStrip<'a> {
    draft: &'a configuration::drafts::DraftLine,
    cluster: &'a str,
}

/// A message from the previous action.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct Flash {
    /// `ok`, `busy`, `warn`, `bad`.
    pub kind: String,
    #[serde(flatten)]
    pub text: Text,
    /// The request that the message follows to its end.
    #[serde(default)]
    pub request: Option<model::ids::RequestId>,
}

/// The message in the corner; updated live while it follows a request.
#[derive(Debug, askama::Template)]
#[template(path = "layout/flash.html")]
pub struct FlashPanel {
    pub flash: Flash,
}

/// A time for display, with the timestamp that the script uses to show the age.
pub fn time(ms: i64) -> String {
    backend::clock::text(ms)
}
