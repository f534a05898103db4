//! Tests with files in place of devices.

use std::io::Read as _;

use node::fencing::watchdog_devices::watchdog_problem;

use super::*;

fn written(path: &Path) -> String {
    let mut text = String::new();
    File::open(path).unwrap().read_to_string(&mut text).unwrap();
    text
}

#[test]
fn watchdog_is_fed_at_its_interval_and_only_clean_exit_writes_magic_close() {
    let directory = tempfile::tempdir().unwrap();
    let device = directory.path().join("watchdog");
    File::create(&device).unwrap();
    let begin = Instant::now();
    let mut watchdog = Watchdog::default();
    watchdog.follow(Some(&device), None, begin).unwrap();
    assert_eq!(written(&device), ".");
    watchdog.feed(begin + FEED_INTERVAL / 2);
    assert_eq!(written(&device), ".", "fed before it was due");
    watchdog.feed(begin + FEED_INTERVAL);
    assert_eq!(written(&device), "..");
    assert_eq!(watchdog.due(), Some(begin + FEED_INTERVAL * 2));
    drop(watchdog);
    assert_eq!(written(&device), "..", "a daemon that dies leaves the device armed");
}

#[test]
fn watchdog_is_disarmed_when_removed_from_configuration() {
    let directory = tempfile::tempdir().unwrap();
    let device = directory.path().join("watchdog");
    File::create(&device).unwrap();
    let mut watchdog = Watchdog::default();
    watchdog.follow(Some(&device), None, Instant::now()).unwrap();
    watchdog.follow(None, None, Instant::now()).unwrap();
    assert_eq!(written(&device), ".V");
    assert_eq!(watchdog.due(), None);
}

#[test]
fn missing_watchdog_device_is_not_armed() {
    let directory = tempfile::tempdir().unwrap();
    let device = directory.path().join("watchdog");
    let error = Watchdog::default().follow(Some(&device), None, Instant::now()).unwrap_err();
    assert!(error.to_string().contains("load its driver"), "{error}");
    assert!(!device.exists(), "it must not be made");
}

/// A machine with these watchdogs: identity and options.
fn machine(is_virtual: bool, devices: &[(&str, &str)]) -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let put = |path: String, text: &str| {
        let path = root.path().join(path);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    };
    put("proc/cpuinfo".into(), if is_virtual { "flags\t: fpu hypervisor\n" } else { "flags\t: fpu\n" });
    for (number, &(identity, options)) in devices.iter().enumerate() {
        put(format!("dev/watchdog{number}"), "");
        for (name, value) in [("identity", identity), ("options", options), ("timeout", "7"), ("nowayout", "0")] {
            put(format!("sys/class/watchdog/watchdog{number}/{name}"), value);
        }
    }
    root
}

const SOFT: (&str, &str) = ("Software Watchdog", "0x8180");
const HARD: (&str, &str) = ("i6300ESB timer", "0x8180");
const INTEL: (&str, &str) = ("iTCO_wdt", "0x8180");

fn daemon(root: &tempfile::TempDir) -> Watchdog {
    Watchdog::resume(&root.path().canonicalize().unwrap(), &root.path().join("socket"))
}

fn settings(softdog_in_vm: bool) -> Settings {
    Settings { device: None, timeout_s: 5, softdog_in_vm }
}

#[test]
fn hardware_is_preferred_and_softdog_in_a_virtual_machine_needs_acceptance() {
    for (is_virtual, devices, accepts, expected) in [
        (true, &[SOFT, HARD][..], false, Ok("i6300ESB timer")),
        (false, &[SOFT][..], false, Ok("Software Watchdog")),
        (true, &[SOFT][..], true, Ok("Software Watchdog")),
        (true, &[SOFT][..], false, Err("softdog cannot reset a paused")),
        (false, &[][..], true, Err("it has no watchdog")),
        (false, &[("odd", "0x8080")][..], false, Err("turns itself off if rgmanager is killed")),
        (false, &[("alarm", "0x8580")][..], false, Err("it has no watchdog")),
        (false, &[("alarm", "0x8580"), HARD][..], false, Ok("i6300ESB timer")),
        (false, &[("odd", "0x8080"), HARD][..], false, Ok("i6300ESB timer")),
        // Linux 6.1 does not list the options.
        (false, &[("iamt_wdt", ""), SOFT][..], false, Ok("Software Watchdog")),
    ] {
        let root = machine(is_virtual, devices);
        let mut watchdog = daemon(&root);
        watchdog.follow(None, Some(&settings(accepts)), Instant::now()).unwrap();
        let armed = watchdog.fencing().map(|device| (device.driver.as_str(), device.timeout_ms));
        assert_eq!(armed, expected.ok().map(|driver| (driver, 7000)), "{devices:?}");
        let cause = watchdog.unfit().map(|unfit| unfit.alarm("n1", model::ids::Time(0)).cause.text());
        assert_eq!(cause.is_some(), expected.is_err());
        assert!(cause.unwrap_or_default().contains(expected.err().unwrap_or_default()), "{devices:?}");
        assert_eq!(watchdog.due().is_some(), expected.is_ok());
    }
}

/// A file has no ioctls, so its pretimeout stays.
#[test]
fn watchdog_whose_pretimeout_stays_on_is_not_armed() {
    for (pretimeout, content) in [("0", "."), ("9", ".V")] {
        let root = machine(false, &[("HPE iLO2+ HW Watchdog Timer", "0x8380")]);
        std::fs::write(root.path().join("sys/class/watchdog/watchdog0/pretimeout"), pretimeout).unwrap();
        let mut watchdog = daemon(&root);
        watchdog.follow(None, Some(&settings(false)), Instant::now()).unwrap();
        assert_eq!(matches!(watchdog.unfit(), Some(UnusableReason::Pretimeout(_))), pretimeout == "9");
        assert_eq!(written(&root.path().join("dev/watchdog0")), content);
    }
}

#[test]
fn watchdog_is_proposed_unless_a_virtual_machine_would_need_softdog() {
    let machines = [machine(false, &[]), machine(true, &[HARD]), machine(true, &[SOFT]), machine(true, &[])];
    assert_eq!(
        machines.map(|root| watchdog_problem(&root.path().canonicalize().unwrap(), "n1").is_none()),
        [true, true, false, false]
    );
}

#[test]
fn intel_watchdog_counts_twice_its_timeout_and_needs_a_test_in_a_virtual_machine() {
    for (is_virtual, devices, accepts_softdog, expected) in [
        (false, &[INTEL, HARD][..], false, (INTEL.0, 14_000, false)),
        (false, &[("wdat_wdt", INTEL.1)][..], false, ("wdat_wdt", 14_000, false)),
        (true, &[INTEL, HARD][..], false, (HARD.0, 7000, false)),
        (true, &[SOFT, INTEL][..], false, (INTEL.0, 14_000, true)),
        (true, &[INTEL, SOFT][..], true, (SOFT.0, 7000, false)),
    ] {
        let root = machine(is_virtual, devices);
        let mut watchdog = daemon(&root);
        watchdog.follow(None, Some(&settings(accepts_softdog)), Instant::now()).unwrap();
        let device = watchdog.fencing().unwrap();
        assert_eq!((device.driver.as_str(), device.timeout_ms, device.needs_test), expected, "{devices:?}");
    }
}

#[test]
fn nothing_feeds_or_disarms_the_device_after_the_lease_until_it_is_renewed() {
    let root = machine(false, &[HARD]);
    let (device, now) = (root.path().join("dev/watchdog0"), Instant::now());
    let mut first = daemon(&root);
    first.follow(None, Some(&settings(false)), now).unwrap();
    first.lease(Some(now));
    first.feed(now + FEED_INTERVAL);
    first.disarm();
    assert_eq!(first.due(), None);
    drop(first);
    let mut next = daemon(&root);
    next.follow(Some(&device), Some(&settings(false)), Instant::now()).unwrap();
    next.feed(Instant::now());
    assert_eq!(written(&device), ".");
    next.lease(Some(Instant::now() + FEED_INTERVAL * 60));
    next.feed(Instant::now());
    assert_eq!(written(&device), "..");
}

#[test]
fn next_daemon_continues_the_lease_and_disarms_only_after_its_release() {
    let root = machine(false, &[HARD]);
    let (device, now) = (root.path().join("dev/watchdog0"), Instant::now());
    let until = now + FEED_INTERVAL * 600;
    let mut first = daemon(&root);
    first.follow(None, Some(&settings(false)), now).unwrap();
    first.lease(Some(until));
    drop(first);
    let mut next = daemon(&root);
    assert_eq!(written(&device), "..");
    assert!(next.until().is_some_and(|inherited| inherited <= until + LAST_FEED && inherited > now + FEED_INTERVAL));
    next.follow(None, None, Instant::now()).unwrap();
    assert!(next.is_outdated() && written(&device) == "..");
    next.lease(None);
    next.follow(None, None, Instant::now()).unwrap();
    assert_eq!(written(&device), "..V");
    assert_eq!(daemon(&root).until(), None);
}

#[test]
fn daemon_that_has_fed_after_the_lease_resets_the_node_when_the_device_should_have() {
    let root = machine(false, &[HARD]);
    let (until, timeout) = (Instant::now(), Duration::from_secs(7));
    let mut watchdog = daemon(&root);
    watchdog.follow(None, Some(&settings(false)), until - FEED_INTERVAL * 3).unwrap();
    watchdog.lease(Some(until));
    assert!(!watchdog.is_overdue(until + timeout), "the device itself is in time");
    // The daemon has read the clock before the end of the lease, and stalled.
    watchdog.feed(until - FEED_INTERVAL);
    watchdog.feed(Instant::now());
    assert_eq!(watchdog.due(), Some(until + timeout));
    assert!(!watchdog.is_overdue(until + timeout - LAST_FEED));
    assert!(watchdog.is_overdue(until + timeout));
    watchdog.lease(Some(until + timeout * 100));
    assert!(!watchdog.is_overdue(until + timeout * 200), "a renewal ends it");
}
