//! The settings for needrestart, which is written in Perl and evaluates them.

use std::process::Command;

/// Prints the units that no entry of `override_rc` exempts.
const RESTARTED: &str = r#"do $ENV{SETTINGS} // die "$@$!"; my %rules = %{$nrconf{override_rc}};
    print join " ", grep { my $unit = $_; !grep { $unit =~ $_ && !$rules{$_} } keys %rules } @ARGV"#;

#[test]
fn needrestart_restarts_no_daemon_whose_restart_stops_services() {
    let units =
        "corosync corosync-qdevice sbd dlm lvmlockd rgmanager cluster-database-shop systemd-networkd ricci luci";
    let done = Command::new("perl")
        .env("SETTINGS", concat!(env!("CARGO_MANIFEST_DIR"), "/../packaging/needrestart/ricci.conf"))
        .args(["-e", RESTARTED])
        .args(units.split(' ').map(|unit| format!("{unit}.service")))
        .output()
        .unwrap();
    assert_eq!(String::from_utf8_lossy(&done.stdout), "ricci.service luci.service", "{done:?}");
}
