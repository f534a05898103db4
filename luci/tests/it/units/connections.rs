//! Tests of `luci::connections`.

use std::io;
use std::net::IpAddr;
use std::time::Duration;

use luci::connections::{ConnectionLimiter, ConnectionSlot, Limits, TimeoutStream};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::sleep;

const IDLE: Duration = Duration::from_millis(30);

fn places() -> ConnectionLimiter {
    let proxies = "10.0.0.9".parse().expect("an address");
    ConnectionLimiter::new(Limits { from_one_address: 2, in_all: 3, idle: IDLE }, proxies)
}

#[test]
fn unauthenticated_connections_are_limited_per_address() {
    let (places, here, there) = (places(), IpAddr::from([10, 0, 0, 1]), IpAddr::from([10, 0, 0, 2]));
    let first = places.take(here).expect("a place");
    let _second = places.take(here).expect("a place");
    assert!(places.take(here).is_none());
    let other = places.take(there).expect("others have theirs");
    assert!(places.take(there).is_none(), "too many in all");
    first.free();
    first.free();
    let third = places.take(here).expect("a known user takes no place");
    drop((first, third, other));
    assert!(places.take(there).is_some() && places.take(here).is_some());
}

#[test]
fn trusted_proxy_is_exempt_from_per_address_limit() {
    let places = places();
    let taken: Vec<Option<ConnectionSlot>> = (0..4).map(|_| places.take(IpAddr::from([10, 0, 0, 9]))).collect();
    assert_eq!(taken.iter().flatten().count(), 3, "the limit in all applies to everybody");
}

#[tokio::test]
async fn idle_timeout_applies_only_to_unauthenticated_connections() {
    let places = places();
    for known in [false, true] {
        let (ours, mut theirs) = tokio::io::duplex(64);
        let place = places.take(IpAddr::from([10, 0, 0, 1])).expect("a place");
        let mut guarded = TimeoutStream::new(ours, place.clone(), IDLE);
        if known {
            place.free();
        }
        // The read is polled first, so it also ends first if a busy machine lets both times pass.
        let read = tokio::select! {
            biased;
            read = guarded.read_u8() => Some(read),
            () = async { sleep(IDLE * 4).await } => None,
        };
        assert_eq!(read.map(|read| read.is_err()), (!known).then_some(true));
        if known {
            theirs.write_u8(7).await.expect("open");
            assert_eq!(guarded.read_u8().await.ok(), Some(7));
        }
    }
}

#[tokio::test]
async fn a_client_that_stops_reading_loses_its_connection() {
    let (ours, _theirs) = tokio::io::duplex(16);
    let mut guarded = TimeoutStream::new(ours, places().take(IpAddr::from([10, 0, 0, 1])).expect("a place"), IDLE);
    let error = guarded.write_all(&[0; 64]).await.expect_err("nobody reads");
    assert_eq!(error.kind(), io::ErrorKind::TimedOut);
}
