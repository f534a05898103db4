//! Reads `/proc/net/ip_vs`. Addresses and ports are hexadecimal there.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};

use super::{KernelServer, KernelService, KernelTable};

/// Missing until the first load balancer starts.
pub const TABLE: &str = "/proc/net/ip_vs";

/// Parses the table, skipping malformed lines.
pub fn read_table(text: &str) -> KernelTable {
    let mut services: Vec<KernelService> = Vec::new();
    for line in text.lines() {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            ["->", address, _, weight, active, inactive] => {
                if let (Some(service), Some(address)) = (services.last_mut(), socket_address(address)) {
                    let number = |word: &str| word.parse().unwrap_or_default();
                    let weight = number(weight);
                    let active = number(active);
                    let inactive = number(inactive);
                    service.servers.push(KernelServer { address, weight, active, inactive });
                }
            }
            [protocol @ ("TCP" | "UDP" | "SCTP" | "FWM"), address, scheduler, ..] => {
                let address = match *protocol {
                    "FWM" => u32::from_str_radix(address, 16).ok().map(|mark| mark.to_string()),
                    _ => socket_address(address),
                };
                services.extend(address.map(|address| KernelService {
                    protocol: protocol.to_lowercase(),
                    address,
                    scheduler: (*scheduler).to_owned(),
                    servers: Vec::new(),
                }));
            }
            _ => {}
        }
    }
    KernelTable { services }
}

/// Converts `C0000250:0050` or `[2001:0db8:…]:0050` to standard notation.
fn socket_address(text: &str) -> Option<String> {
    let (host, port) = text.rsplit_once(':')?;
    let port = u16::from_str_radix(port, 16).ok()?;
    let address = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
        Some(host) => host.parse::<Ipv6Addr>().ok()?.into(),
        None => Ipv4Addr::from(u32::from_str_radix(host, 16).ok()?).into(),
    };
    Some(SocketAddr::new(address, port).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn table_of_the_kernel_is_read() {
        let text = "IP Virtual Server version 1.2.1 (size=4096)\nProt LocalAddress:Port Scheduler Flags\n  -> \
            RemoteAddress:Port Forward Weight ActiveConn InActConn\nTCP  C0000250:0050 wlc  persistent 600 FFFFFFFF\n  \
            -> C000020B:0050      Masq    5      12         3         \n  -> C000020C:1F90      Masq    0      0          \
            1         \nTCP  [2001:0db8:0000:0000:0000:0000:0000:0050]:01BB rr \n  -> \
            [2001:0db8:0000:0000:0000:0000:0000:0011]:01BB      Route   1      0          0         \nFWM  00000010 rr \n";
        let told: Vec<String> = read_table(text)
            .services
            .into_iter()
            .map(|service| {
                let server =
                    |one: KernelServer| format!("{} {} {}+{}", one.address, one.weight, one.active, one.inactive);
                let servers: Vec<String> = service.servers.into_iter().map(server).collect();
                format!("{} {} {}: {}", service.protocol, service.address, service.scheduler, servers.join(", "))
            })
            .collect();
        let expected = [
            "tcp 192.0.2.80:80 wlc: 192.0.2.11:80 5 12+3, 192.0.2.12:8080 0 0+1",
            "tcp [2001:db8::50]:443 rr: [2001:db8::11]:443 1 0+0",
            "fwm 16 rr: ",
        ];
        assert_eq!(told, expected);
    }
}
