//! The faults that the shop must survive on a replicated folder, without a command.

use std::time::Instant;

use anyhow::{Result, ensure};

use super::{Customer, Shop};
use crate::{Nic, wait_for};

/// Every read and write of the folder's volume fails until the next boot.
const LOSE_DISK: &str = r#"volume=$(realpath "$(drbdadm sh-ll-dev shop)")
dmsetup load "$volume" --table "0 $(blockdev --getsz "$volume") error"; dmsetup resume --nolockfs "$volume""#;

impl Shop<'_> {
    fn wait_two_copies(&self) -> Result<()> {
        [1, 2].into_iter().try_for_each(|host| self.shows(host, "drbdadm dstate shop", "UpToDate/UpToDate"))?;
        // DRBD starts first, but only a member learns that the other node's watchdog is armed.
        let members = "clustat | grep -c 'Online.*rgmanager'";
        [1, 2].into_iter().try_for_each(|host| self.shows(host, members, "2"))?;
        self.shows(1, "clustat", "very write is on two nodes")
    }

    fn recover(&self, customer: &Customer<'_>, fault: &str, since: Instant) -> Result<()> {
        let orders = customer.verify()?;
        self.lab.note(&format!("{fault}: all {orders} orders are there after {:.0?}", since.elapsed())).map(drop)
    }

    fn cut_power(&self, customer: &Customer<'_>) -> Result<()> {
        self.wait_two_copies()?;
        customer.verify()?;
        let (lab, owner, since) = (self.lab, self.owner()?, Instant::now());
        lab.power_off(owner)?;
        self.recover(customer, "power cut", since)?;
        // A fence device may be switching the host on at this moment.
        wait_for("the host to be on", self.limit, || (lab.is_up(owner) || lab.restore(owner).is_ok()).then_some(()))
    }

    fn split(&self, customer: &Customer<'_>) -> Result<()> {
        self.wait_two_copies()?;
        // The lab does not count the reset by a watchdog, which happens inside the emulator.
        let boots = || self.lab.boot_id(1).ok().zip(self.lab.boot_id(2).ok());
        let (before, since) = (boots(), Instant::now());
        ensure!(before.is_some(), "a host does not answer");
        self.lab.partition(&[&[1], &[2]], &[Nic::Ring0])?;
        wait_for("a host to be reset", self.limit, || boots().filter(|now| Some(now) != before.as_ref()))?;
        self.recover(customer, "split", since)?;
        self.lab.heal().map(drop)
    }

    fn lose_disk(&self, customer: &Customer<'_>) -> Result<()> {
        self.wait_two_copies()?;
        let (owner, since) = (self.owner()?, Instant::now());
        self.sh(owner, LOSE_DISK)?;
        self.shows(3 - owner, "drbdadm role shop", "Primary/")?;
        self.shows(
            3 - owner,
            "clustat --problems",
            &format!("The disk of the replicated folder shop has failed on node{owner}"),
        )?;
        self.recover(customer, "lost disk", since)?;
        ensure!(self.owner()? != owner, "the service stayed on the node without a disk");
        Ok(())
    }

    /// Five power cuts of the owner, a split, and a lost disk. Returns what happened.
    pub fn survive(self) -> Result<String> {
        let customer = self.customer()?;
        self.cut_power(&customer)?;
        self.split(&customer)?;
        (0..4).try_for_each(|_| self.cut_power(&customer))?;
        self.lose_disk(&customer)?;
        self.lab.events()
    }
}
