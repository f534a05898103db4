//! The datagrams between the members: a fixed layout, signed with a key that is derived from corosync's.

use hmac::{Hmac, KeyInit as _, Mac as _};
use model::detection::fast_detection::Evidence;
use model::ids::NodeId;
use sha2::Sha256;

const VERSION: u8 = 1;
const BODY_BYTES: usize = 38;
const SIGNATURE_BYTES: usize = 16;
pub(super) const PACKET_BYTES: usize = BODY_BYTES + SIGNATURE_BYTES;

/// What a member sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Message {
    /// The heartbeat.
    Alive,
    /// The sender's corosync has died.
    Died,
    /// The sender is about to drop `node`, which failed `after_ms` ago.
    Announce { round: u64, node: NodeId, evidence: Evidence, after_ms: u32 },
    /// The sender's corosync responds, and its membership is not changing.
    Confirm { round: u64 },
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Packet {
    pub(super) from: NodeId,
    /// A packet counts only in the ring in which it was sent.
    pub(super) ring_seq: u64,
    /// Increases with every packet of the sender.
    pub(super) serial: u64,
    pub(super) message: Message,
}

/// Signs and verifies packets.
#[derive(Clone)]
pub(super) struct Key(Hmac<Sha256>);

impl Key {
    pub(super) fn derive(corosync_key: &[u8]) -> Option<Self> {
        let derived = Hmac::<Sha256>::new_from_slice(corosync_key).ok()?.chain_update(b"rgmanager heartbeats");
        Hmac::new_from_slice(&derived.finalize().into_bytes()).ok().map(Self)
    }

    pub(super) fn seal(&self, packet: Packet) -> Vec<u8> {
        let (kind, round, node, after_ms) = match packet.message {
            Message::Alive => (0, 0, 0, 0),
            Message::Died => (1, 0, 0, 0),
            Message::Announce { round, node, evidence: Evidence::PowerOff, after_ms } => (2, round, node.0, after_ms),
            Message::Announce { round, node, evidence: Evidence::CorosyncDied, after_ms } => {
                (3, round, node.0, after_ms)
            }
            Message::Confirm { round } => (4, round, 0, 0),
        };
        let mut bytes: Vec<u8> = Vec::with_capacity(PACKET_BYTES);
        bytes.extend_from_slice(&[VERSION, kind]);
        bytes.extend_from_slice(&packet.from.0.to_be_bytes());
        bytes.extend_from_slice(&packet.ring_seq.to_be_bytes());
        bytes.extend_from_slice(&packet.serial.to_be_bytes());
        bytes.extend_from_slice(&u64::to_be_bytes(round));
        bytes.extend_from_slice(&u32::to_be_bytes(node));
        bytes.extend_from_slice(&u32::to_be_bytes(after_ms));
        let signature = self.0.clone().chain_update(&bytes).finalize().into_bytes();
        bytes.extend(signature.iter().take(SIGNATURE_BYTES));
        bytes
    }

    /// `None` unless the packet was made with the key of this cluster.
    pub(super) fn open(&self, bytes: &[u8]) -> Option<Packet> {
        let (body, signature) = bytes.split_at_checked(BODY_BYTES).filter(|_| bytes.len() == PACKET_BYTES)?;
        self.0.clone().chain_update(body).verify_truncated_left(signature).ok()?;
        read(body)
    }
}

/// Reads a packet without verifying it.
pub(super) fn read(body: &[u8]) -> Option<Packet> {
    let (&[version, kind], rest) = body.split_first_chunk::<2>()?;
    let (from, rest) = rest.split_first_chunk::<4>()?;
    let (ring_seq, rest) = rest.split_first_chunk::<8>()?;
    let (serial, rest) = rest.split_first_chunk::<8>()?;
    let (round, rest) = rest.split_first_chunk::<8>()?;
    let (node, rest) = rest.split_first_chunk::<4>()?;
    let after_ms = u32::from_be_bytes(*rest.first_chunk::<4>()?);
    let round = u64::from_be_bytes(*round);
    let node = NodeId(u32::from_be_bytes(*node));
    let message = match (version, kind) {
        (VERSION, 0) => Message::Alive,
        (VERSION, 1) => Message::Died,
        (VERSION, 2) => Message::Announce { round, node, evidence: Evidence::PowerOff, after_ms },
        (VERSION, 3) => Message::Announce { round, node, evidence: Evidence::CorosyncDied, after_ms },
        (VERSION, 4) => Message::Confirm { round },
        _ => return None,
    };
    let from = NodeId(u32::from_be_bytes(*from));
    Some(Packet { from, ring_seq: u64::from_be_bytes(*ring_seq), serial: u64::from_be_bytes(*serial), message })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn packet(message: Message) -> Packet {
        Packet { from: NodeId(3), ring_seq: 44, serial: u64::MAX - 1, message }
    }

    #[test]
    fn every_message_is_read_back() {
        let key = Key::derive(b"key").unwrap();
        let announce = |evidence| Message::Announce { round: 7, node: NodeId(2), evidence, after_ms: 300 };
        let (off, died) = (announce(Evidence::PowerOff), announce(Evidence::CorosyncDied));
        for message in [Message::Alive, Message::Died, off, died, Message::Confirm { round: 7 }] {
            assert_eq!(key.open(&key.seal(packet(message))), Some(packet(message)));
        }
    }

    #[test]
    fn changed_short_long_and_foreign_packets_are_refused() {
        let key = Key::derive(b"key").unwrap();
        let sealed = key.seal(packet(Message::Died));
        assert_eq!(Key::derive(b"another cluster").unwrap().open(&sealed), None);
        assert_eq!(key.open(&[&sealed[..], &[0]].concat()), None);
        for at in 0..PACKET_BYTES {
            let mut changed = sealed.clone();
            changed[at] ^= 1;
            assert_eq!((key.open(&changed), key.open(&sealed[..at])), (None, None), "{at}");
        }
    }
}
