//! The protocols that need only one exchange: Redis, SMTP, NFS and SMB.

use model::sentence;
use tokio::io::{AsyncReadExt as _, BufReader};

use super::{BoxedStream, FaultKind, Request, RequestFault, read_line, receive, send};

const GREETING_LINES_MAX: usize = 50;

/// `AUTH` if there is a password, then `PING`.
pub(super) async fn redis(request: Request<'_>, mut wire: BoxedStream) -> Result<(), RequestFault> {
    let mut commands = String::new();
    if let Some(password) = request.password {
        let words: Vec<&str> = ["AUTH"].into_iter().chain(request.check.attribute("user")).chain([password]).collect();
        commands = words
            .iter()
            .fold(format!("*{}\r\n", words.len()), |all, word| format!("{all}${}\r\n{word}\r\n", word.len()));
    }
    commands.push_str("*1\r\n$4\r\nPING\r\n");
    send(&mut wire, commands.as_bytes()).await?;
    let mut wire = BufReader::new(wire);
    let mut line = read_line(&mut wire).await?;
    if request.password.is_some() && line == "+OK" {
        line = read_line(&mut wire).await?;
    }
    match (line.strip_prefix('-'), request.password) {
        (None, _) if line == "+PONG" => Ok(()),
        (None, _) => Err(RequestFault::other_protocol("Redis")),
        (Some(error), None) if error.starts_with("NOAUTH") => Ok(()),
        (Some(error), _) if error.starts_with("WRONGPASS") => {
            Err(RequestFault::said(FaultKind::Denied, error.as_bytes()))
        }
        // A server without the command AUTH repeats its arguments.
        (Some(error), Some(password)) => {
            Err(RequestFault::said(FaultKind::Error, error.replace(password, "…").as_bytes()))
        }
        (Some(error), None) => Err(RequestFault::said(FaultKind::Error, error.as_bytes())),
    }
}

/// The greeting, then `QUIT` (RFC 5321, 3.1).
pub(super) async fn smtp(wire: BoxedStream) -> Result<(), RequestFault> {
    let mut wire = BufReader::new(wire);
    for _ in 0..GREETING_LINES_MAX {
        let line = read_line(&mut wire).await?;
        if line.starts_with("220-") {
            continue;
        }
        if !line.starts_with("220") {
            return Err(RequestFault::said(FaultKind::Error, line.as_bytes()));
        }
        // The server has answered; how it ends the session does not matter.
        drop(send(&mut wire, b"QUIT\r\n").await);
        return Ok(());
    }
    Err(RequestFault::other_protocol("SMTP"))
}

/// The procedure NULL of NFS 4 (RFC 5531). A server with only other versions passes, too.
pub(super) async fn nfs(mut wire: BoxedStream) -> Result<(), RequestFault> {
    const LAST_FRAGMENT: u32 = 1 << 31;
    const ID: u32 = 0x6368_6563;
    // ID, call, RPC version, program, version, procedure, and an empty credential and verifier.
    let call = [LAST_FRAGMENT | 40, ID, 0, 2, 100_003, 4, 0, 0, 0, 0, 0];
    send(&mut wire, call.map(u32::to_be_bytes).as_flattened()).await?;
    let length = wire.read_u32().await? & !LAST_FRAGMENT;
    let reply = receive(&mut wire, length as usize, "NFS").await?;
    let words: Vec<u32> = reply.as_chunks::<4>().0.iter().map(|word| u32::from_be_bytes(*word)).collect();
    match words.as_slice() {
        // ID, reply, accepted, an empty verifier, and success or another version.
        [ID, 1, 0, _, 0, 0 | 2, ..] => Ok(()),
        [ID, 1, ..] => Err(RequestFault::error(sentence!("the RPC server does not offer NFS"))),
        _ => Err(RequestFault::other_protocol("NFS")),
    }
}

/// NEGOTIATE of SMB 2 (MS-SMB2, 2.2.3). A server with only other dialects passes, too.
pub(super) async fn smb(mut wire: BoxedStream) -> Result<(), RequestFault> {
    const MAGIC: &[u8] = b"\xfeSMB";
    const NOT_SUPPORTED: u32 = 0xc000_00bb;
    let dialects = [0x0202_u16, 0x0210, 0x0300, 0x0302].map(u16::to_le_bytes);
    // The header: its size, and a request for one credit.
    let header = [MAGIC, &[64, 0], &[0; 8], &[1, 0], &[0; 48]].concat();
    // Size, number of dialects, signing enabled, no capabilities, the ID of the client, no contexts.
    let body = [&[36_u8, 0, 4, 0, 1, 0][..], &[0; 6], b"rgmanager-client", &[0; 8], dialects.as_flattened()].concat();
    send(&mut wire, &[&[0_u8, 0, 0, 108][..], &header, &body].concat()).await?;
    let length = wire.read_u32().await?;
    let reply = receive(&mut wire, length as usize, "SMB").await?;
    let status = reply.strip_prefix(MAGIC).and_then(|rest| rest.get(4..)?.first_chunk::<4>().copied());
    match status.map(u32::from_le_bytes) {
        Some(0 | NOT_SUPPORTED) => Ok(()),
        Some(status) => Err(RequestFault::error(sentence!("SMB status {status}", status = format!("{status:#010x}")))),
        None => Err(RequestFault::other_protocol("SMB")),
    }
}
