//! Planned work on the network.

use procedures::clusters::network_work::NetworkWork;

use crate::faults::{three, withstands};

#[test]
pub(crate) fn timeouts_are_raised() {
    let plan = |fake: &crate::fake::Fake| fake.get(NetworkWork::begin(fake, "2m", "1d")).0.into();
    withstands(three, plan, |world| world.conf.totem.token_ms > 120_000);
}
