//! One ARP request and its reply, for routers that drop pings. Uses arping(8) of iputils.

use std::io;
use std::net::IpAddr;

use machine::process::inheriting;

/// Succeeds if the address replies. Fails with `Unsupported` if this node cannot send the request.
pub(super) async fn request(address: IpAddr) -> io::Result<()> {
    match inheriting::status("arping", &["-q", "-f", "-c", "1", &address.to_string()]).await {
        Ok(status) if status.success() => Ok(()),
        Ok(_) => Err(io::ErrorKind::HostUnreachable.into()),
        Err(error) => {
            let text = format!("cannot run arping ({error}). {}", machine::packages::distribution::advice("arping"));
            Err(io::Error::new(io::ErrorKind::Unsupported, text))
        }
    }
}
