//! The snapshot with which a node joins an existing cluster: the coordinator sends it, in pieces if it is large, and
//! the joining node installs it.

use model::ids::{NodeId, Time};

use crate::engine::{Engine, EngineOutput};
use crate::message::Message;
use crate::state::replicated::ReplicatedState;

/// Maximum pieces per snapshot, far more than any state needs.
const PIECES_MAX: u32 = 10_000;

impl Engine {
    /// Answers the hello with this nonce, which has just been applied to the state.
    pub(super) fn send_snapshot(&self, state: &ReplicatedState, to: NodeId, nonce: u64, out: &mut EngineOutput) {
        let text = serde_json::to_string(state).unwrap_or_default();
        if text.len() <= self.piece_bytes {
            let state = Box::new(state.clone());
            return out.multicast(Message::Snapshot { to, nonce, view: self.view_tag, state });
        }
        let pieces = cut(&text, self.piece_bytes);
        let count = u32::try_from(pieces.len()).unwrap_or(u32::MAX);
        for (number, text) in (0..).zip(pieces) {
            out.multicast(Message::SnapshotPiece { to, nonce, number, count, text });
        }
    }

    /// Returns the snapshot after its last piece. If anything is wrong with it, the next hello requests a new one.
    pub(super) fn add_piece(&mut self, from: NodeId, number: u32, count: u32, text: String) -> Option<ReplicatedState> {
        let pieces = self.joining.phase.backlog()?.pieces.entry(from).or_default();
        if number as usize != pieces.len() || count > PIECES_MAX {
            return None;
        }
        pieces.push(text);
        if pieces.len() < count as usize {
            return None;
        }
        serde_json::from_str(&std::mem::take(pieces).concat()).ok()
    }

    /// Takes the snapshot as this node's state, and applies the messages that were delivered since its hello.
    pub(super) fn install_snapshot(&mut self, now: Time, state: ReplicatedState, out: &mut EngineOutput) {
        let Some(conf) = self.parse_conf(&state.conf).filter(|_| state.is_held_by(self.me)) else { return };
        if !self.can_follow(&state, &conf) {
            return self.step_aside(now, out);
        }
        let Some(backlog) = self.joining.phase.backlog().map(std::mem::take) else { return };
        self.enter_state(state, conf, out);
        for (from, message) in backlog.messages {
            self.handle_delivered(now, from, message, out);
        }
    }
}

/// Splits a text into pieces of at most this many bytes, never inside a character.
fn cut(text: &str, bytes: usize) -> Vec<String> {
    let mut pieces = Vec::new();
    let mut rest = text;
    while !rest.is_empty() {
        let mut end = bytes.min(rest.len());
        while !rest.is_char_boundary(end) {
            end -= 1;
        }
        // A character longer than a piece is not split.
        if end == 0 {
            end = rest.chars().next().map_or(rest.len(), char::len_utf8);
        }
        let (piece, after) = rest.split_at(end);
        pieces.push(piece.to_owned());
        rest = after;
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::cut;

    #[test]
    fn a_text_is_cut_between_characters_and_no_piece_is_longer_than_asked() {
        assert_eq!(cut("ab\u{fc}cd", 3), ["ab", "\u{fc}c", "d"]);
        assert_eq!(cut("ab\u{fc}", 2), ["ab", "\u{fc}"]);
        // A character longer than a piece is not split.
        assert_eq!(cut("a\u{65e5}b", 2), ["a", "\u{65e5}", "b"]);
        assert!(cut("", 2).is_empty());
    }
}
