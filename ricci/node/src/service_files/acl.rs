//! A POSIX ACL with the names of its users and groups, and its form in an extended attribute (linux/posix_acl_xattr.h).

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Result;
use super::accounts::{Accounts, GROUPS, USERS};

const FORMAT: u32 = 2;
const OWNER: u16 = 0x01;
const USER: u16 = 0x02;
const OWNING_GROUP: u16 = 0x04;
const GROUP: u16 = 0x08;
const MASK: u16 = 0x10;
const OTHERS: u16 = 0x20;
const NO_ID: u32 = u32::MAX;

/// What an ACL has beyond a mode, whose bits for the group are its mask. Rights are bits as in a mode: 4 to read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Acl {
    pub users: BTreeMap<String, u16>,
    pub groups: BTreeMap<String, u16>,
    /// `None`: there is no mask, and the mode has the rights of the file's group.
    pub owning_group: Option<u16>,
}

impl Acl {
    /// Also returns the mode that its other entries stand for.
    pub(super) fn decode(bytes: &[u8], accounts: &mut Accounts) -> Result<(Self, u32)> {
        let mut acl = Self::default();
        let mut unnamed = BTreeMap::new();
        for &[tag_low, tag_high, rights, _, id @ ..] in bytes.get(4..).unwrap_or_default().as_chunks::<8>().0 {
            let rights = u16::from(rights & 7);
            match u16::from_le_bytes([tag_low, tag_high]) {
                USER => acl.users.insert(accounts.name(USERS, u32::from_le_bytes(id))?, rights),
                GROUP => acl.groups.insert(accounts.name(GROUPS, u32::from_le_bytes(id))?, rights),
                tag => unnamed.insert(tag, rights),
            };
        }
        let rights = |tag: u16| unnamed.get(&tag).copied().unwrap_or_default();
        let has_mask = unnamed.contains_key(&MASK);
        acl.owning_group = has_mask.then(|| rights(OWNING_GROUP));
        let mode = (rights(OWNER) << 6) | (rights(if has_mask { MASK } else { OWNING_GROUP }) << 3) | rights(OTHERS);
        Ok((acl, mode.into()))
    }

    /// Fails if a user or group does not exist on this node.
    pub(super) fn encode(&self, mode: u32, accounts: &mut Accounts) -> Result<Vec<u8>> {
        let rights = |shift: u32| u16::try_from((mode >> shift) & 7).unwrap_or_default();
        let mut entries = vec![(OWNER, NO_ID, rights(6)), (OTHERS, NO_ID, rights(0))];
        entries.push((OWNING_GROUP, NO_ID, self.owning_group.unwrap_or(rights(3))));
        entries.extend(self.owning_group.map(|_| (MASK, NO_ID, rights(3))));
        for (tag, table, named) in [(USER, USERS, &self.users), (GROUP, GROUPS, &self.groups)] {
            for (name, rights) in named {
                entries.push((tag, accounts.number(table, name)?, *rights));
            }
        }
        // The kernel requires this order.
        entries.sort_unstable();
        let mut bytes = FORMAT.to_le_bytes().to_vec();
        for (tag, id, rights) in entries {
            bytes.extend(tag.to_le_bytes());
            bytes.extend(rights.to_le_bytes());
            bytes.extend(id.to_le_bytes());
        }
        Ok(bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_mode_and_right_reads_back_and_no_part_of_it_panics() {
        let accounts = &mut Accounts::default();
        for (mode, rights) in (0..0o1000).flat_map(|mode| (0..8).map(move |rights| (mode, rights))) {
            let named = |rights| BTreeMap::from([("root".to_owned(), rights)]);
            let extended = Acl { users: named(rights), groups: named(7 - rights), owning_group: Some(rights ^ 5) };
            for acl in [Acl::default(), extended] {
                let bytes = acl.encode(mode, accounts).unwrap();
                assert_eq!(Acl::decode(&bytes, accounts).unwrap(), (acl, mode));
                let (_, cut_mode) = Acl::decode(&bytes[..mode as usize % bytes.len()], accounts).unwrap();
                assert!(cut_mode < 0o1000);
            }
        }
    }
}
