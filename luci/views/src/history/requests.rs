//! Recent requests and their results.

use askama::Template;
use backend::app::services::requests;
use backend::clock::duration;
use backend::language::filters;
use backend::repo::requests::StoredRequest;
use model::sentence;
use model::sentence::Text;

use crate::components::badge::{self, Badge};
use crate::components::named;
use crate::time;

/// Recent requests and their results.
#[derive(Debug, Template)]
#[template(path = "overview/requests.html")]
pub struct RequestsPanel {
    pub requests: Vec<RequestLine>,
}

impl RequestsPanel {
    pub fn new(requests: &[StoredRequest]) -> Self {
        let requests = requests
            .iter()
            .map(|request| RequestLine {
                at: time(request.at),
                user: request.user.clone(),
                verb: request.command.verb(),
                object: named::bare(&requests::object(&request.command)).to_owned(),
                badge: badge::request(request.state),
                text: match (request.text.clone(), request.ended_at) {
                    (Some(text), Some(ended)) => {
                        sentence!("{text} (after {time})", text, time = duration(ended - request.at)).into()
                    }
                    (text, _) => text.unwrap_or_default(),
                },
            })
            .collect();
        Self { requests }
    }
}

#[derive(Debug)]
pub struct RequestLine {
    pub at: String,
    pub user: String,
    pub verb: &'static str,
    pub object: String,
    pub badge: Badge,
    pub text: Text,
}
