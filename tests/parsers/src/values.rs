//! Single values: time spans, addresses, names, and any text as the value of an attribute.

use std::net::IpAddr;

use imports::heartbeat::ha_cf::parse_time_ms;
use management::formats::addresses;
use management::formats::page::Page;
use model::agents::footprint::parse_address;
use model::conf::duration::{atoi, is_duration, parse_duration_ms, parse_duration_s};
use model::conf::secrets::sealed;
use model::conf::{Document, Edit, apply, new_document};
use model::ids::{NodeName, ServiceName};

const SAMPLES: [&str; 16] = [
    "１０。0。0。1 / 255.255.255.0",
    "10.0.0.1 netmask 255.0.0.0, fd00:: 1",
    "https://www.example.com:8443/a.php?b=c#d",
    "/health",
    "30",
    "5m",
    "1h30m",
    "1d2h3m4s",
    "1500ms",
    "1.5",
    "10.0.0.1/24",
    "::ffff:10.0.0.1",
    "fe80::1%eth0",
    "service:web",
    "secret:bmc1.passwd.1f",
    "a \"quoted\" & <strange> value",
];

pub(crate) fn samples() -> Vec<String> {
    SAMPLES.map(str::to_owned).to_vec()
}

pub(crate) fn check(text: &str) {
    check_times(text);
    let converted = addresses::convert("address", text);
    assert!(converted == text || converted.is_ascii(), "{text:?}");
    assert!(addresses::fault(text).is_some() || converted == text, "{text:?}");
    addresses::foreign_character(text);
    if let Some(address) = parse_address(text) {
        assert_eq!(parse_address(&address.to_string()), Some(address), "{text:?}");
    }
    let service = ServiceName::parse(text);
    assert_eq!(ServiceName::parse(service.as_str()), service, "{text:?}");
    if let Some(name) = sealed::referred(text) {
        assert_eq!(sealed::reference(name), text);
    }
    if let Ok(Page { path, .. }) = Page::parse(text) {
        assert!(path.starts_with('/') && path.bytes().all(|byte| byte.is_ascii_graphic()), "{text:?}");
    }
    check_attribute(text);
}

fn check_times(text: &str) {
    atoi(text);
    parse_time_ms(text);
    assert!(!is_duration(text) || parse_duration_ms(text) >= parse_duration_s(text), "{text:?}");
    // Any number, taken from the text.
    let number = text.bytes().fold(7_u64, |sum, byte| sum.wrapping_mul(31).wrapping_add(u64::from(byte))) >> 20;
    let written = format!("{}d{}h{}m{}s", number / 86_400, number / 3600 % 24, number / 60 % 60, number % 60);
    assert_eq!(parse_duration_s(&written), number, "{written}");
    assert_eq!(parse_time_ms(&format!("{number}ms")), Some(number));
    let address = IpAddr::from(number.to_be_bytes().last_chunk::<4>().copied().unwrap_or_default());
    assert_eq!(parse_address(&format!("{address}/24")), Some(address));
}

/// What an edit writes into cluster.conf is read back equal.
fn check_attribute(text: &str) {
    let Ok(mut document) = new_document("a", &[NodeName("n1".to_owned())]) else { return };
    let attributes = [("login".to_owned(), text.to_owned())].into();
    let edit = Edit::AddFenceDevice { name: "d".to_owned(), agent: "fence_apc".to_owned(), attributes };
    if text.is_empty() || apply(&mut document, &edit).is_err() {
        return;
    }
    let (read, findings) = Document::parse(&document.print());
    assert!(findings.is_empty(), "{text:?}: {findings:?}");
    let device = read.select("/cluster/fencedevices/fencedevice").into_iter().next();
    assert_eq!(device.and_then(|device| read.attribute(device, "login")), Some(text), "{text:?}");
}

pub(crate) fn large(parts: usize) -> String {
    "1d2h<&".repeat(parts)
}
