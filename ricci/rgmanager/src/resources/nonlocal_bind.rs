//! Lets an overlapping server bind a floating IP address that is still on another node. The setting stays until the
//! next boot, because the server may be reloaded at any time, and other programs may rely on it.

use std::fs;

use machine::links;
use model::conf::services::addresses::addresses_of;
use model::conf::types::{Resource, Service};

/// Before the start of a resource of this service.
pub(crate) fn allow_for(service: &Service, resource: &Resource) {
    if !resource.isolation.overlaps {
        return;
    }
    for address in addresses_of(service) {
        let path = format!("/proc/sys/net/{}/ip_nonlocal_bind", if address.is_ipv4() { "ipv4" } else { "ipv6" });
        let is_off = fs::read_to_string(&path).is_ok_and(|value| value.trim() == "0");
        // A server that is always ready keeps running when the address leaves.
        if is_off && (resource.isolation.always_ready || !matches!(links::find(address), Ok(Some(_)))) {
            match fs::write(&path, "1") {
                Ok(()) => tracing::info!("{}: set {path} to 1, so that its servers can bind {address}", service.name),
                Err(error) => tracing::warn!("{}: cannot set {path}: {error}", service.name),
            }
        }
    }
}
