//! The status stream of a member: one JSON item per line, until the connection fails or times out.

use std::time::Duration;

use calls::RicciError;
use model::ids::NodeName;
use model::status::StreamItem;

use crate::{log_unreadable, silent};

/// A member sends an item at least every five seconds. Two missed items mean that it hangs.
const SILENCE: Duration = Duration::from_secs(11);
/// Maximum size of an item.
const LINE_MAX_BYTES: usize = 16 * 1024 * 1024;

/// An open stream.
#[derive(Debug)]
pub struct StatusStream {
    node: NodeName,
    answer: reqwest::Response,
    buffer: Vec<u8>,
    /// Length of the buffer that was already searched for a line end.
    searched: usize,
}

impl StatusStream {
    pub(super) fn new(node: NodeName, answer: reqwest::Response) -> Self {
        Self { node, answer, buffer: Vec::new(), searched: 0 }
    }

    /// The next item. An error ends the stream.
    pub async fn next(&mut self) -> Result<StreamItem, RicciError> {
        loop {
            if let Some(at) = self.buffer[self.searched..].iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = self.buffer.drain(..=self.searched + at).collect();
                self.searched = 0;
                if line.iter().all(u8::is_ascii_whitespace) {
                    continue;
                }
                let item = serde_json::from_slice(&line).map_err(|error| RicciError::strange(&self.node, 200, &error));
                return item.inspect_err(log_unreadable);
            }
            self.searched = self.buffer.len();
            if self.buffer.len() > LINE_MAX_BYTES {
                return Err(RicciError::strange(&self.node, 200, &"the response is too large"));
            }
            let chunk = tokio::time::timeout(SILENCE, self.answer.chunk())
                .await
                .map_err(|_| RicciError::silent(&self.node, "the status stream fell silent"))?
                .map_err(|error| silent(&self.node, &error))?;
            match chunk {
                Some(chunk) => self.buffer.extend_from_slice(&chunk),
                None => {
                    return Err(RicciError::silent(&self.node, "the status stream ended"));
                }
            }
        }
    }
}
