//! Tests of `views::accounts::factors`.

use views::accounts::factors::{QUIET, QrImage};

#[test]
fn qr_code_has_finder_patterns_and_quiet_zone() {
    let picture = QrImage::of("otpauth://totp/luci:admin?secret=ABCDEFGHIJKLMNOPQRSTUVWXYZ234567&issuer=luci");
    let picture = picture.expect("short enough");
    let far = picture.side - QUIET - 1;
    for (x, y) in [(QUIET, QUIET), (far, QUIET), (QUIET, far)] {
        assert!(picture.path.contains(&format!("M{x} {y}h1")), "{x} {y}");
    }
    assert!(!picture.path.contains("M0 ") && !picture.path.contains("M3 "));
}
