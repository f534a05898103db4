//! A replicated folder on the page of its service.

use askama::Template;
use backend::language::filters;
use management::setup::folders::state_text;
use model::sentence;
use model::sentence::Text;
use model::status::{FolderCopy, FolderProtection, FolderState, FolderStatus};

use super::databases::CopyCard;
use crate::components::badge::{Badge, Kind};

/// Part of the service's live panel.
#[derive(Debug, Template)]
#[template(path = "services/folder.html")]
pub struct FolderCard {
    pub name: String,
    pub mountpoint: String,
    pub tone: &'static str,
    pub protection: Text,
    pub primary: Option<CopyCard>,
    pub others: Vec<CopyCard>,
    /// Path of the service's page.
    pub path: String,
    pub administrator: bool,
}

fn card(FolderCopy { node, report }: &FolderCopy) -> CopyCard {
    let kind = match report.state {
        FolderState::InSync | FolderState::Alone => Kind::Ok,
        FolderState::Copying => Kind::Busy,
        FolderState::Outdated | FolderState::Disconnected => Kind::Warn,
        FolderState::DiskFailed => Kind::Bad,
        FolderState::Stopped | FolderState::Absent | FolderState::Offline | FolderState::Unknown => Kind::Off,
    };
    CopyCard {
        node: node.clone(),
        badge: Badge { kind, word: state_text::label(report) },
        lines: state_text::detail(report).into_iter().collect(),
        percent: state_text::percent_copied(report),
        lag: String::new(),
        is_linked: matches!(report.state, FolderState::InSync | FolderState::Copying),
        actions: Vec::new(),
    }
}

impl FolderCard {
    pub fn new(folder: &FolderStatus, path: &str, administrator: bool) -> Self {
        let primary = folder.copies.iter().find(|copy| copy.report.is_primary);
        Self {
            name: folder.name.clone(),
            mountpoint: folder.mountpoint.clone().unwrap_or_default(),
            tone: match folder.protection() {
                FolderProtection::TwoNodes => "ok",
                FolderProtection::Alone(_) => "warn",
                FolderProtection::NoCopy => "bad",
                FolderProtection::Unknown => "off",
            },
            protection: sentence!("{^text}.", text = state_text::protection(folder)).into(),
            primary: primary.map(card),
            others: folder.copies.iter().filter(|copy| Some(*copy) != primary).map(card).collect(),
            path: path.to_owned(),
            administrator,
        }
    }
}
