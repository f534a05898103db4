//! One request of HTTP/1.1 (RFC 9112). Redirects are not followed.

use std::net::IpAddr;

use model::conf::services::client_checks::{ClientCheck, parse_statuses};
use model::sentence;
use model::sentence::Sentence;
use tokio::io::{AsyncReadExt as _, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::client::TlsStream;

use super::{BoxedStream, RequestFault, quote, read_line, send};

/// How much of a page is searched for the text.
const BODY_BYTES_MAX: u64 = 256 * 1024;
const HEADERS_MAX: usize = 200;
/// Interim responses, such as 103 Early Hints, before the final one.
const INTERIM_MAX: usize = 5;

struct Head {
    status: u16,
    /// Code and reason.
    line: String,
    length: Option<u64>,
    is_chunked: bool,
}

pub(super) async fn get(check: &ClientCheck, mut wire: BoxedStream) -> Result<(), RequestFault> {
    let path = check.attribute("path").unwrap_or("/");
    let host = host(check);
    let request = format!(
        "GET {path} HTTP/1.1\r\nHost: {host}\r\nUser-Agent: rgmanager-clientcheck\r\nConnection: close\r\n\r\n"
    );
    send(&mut wire, request.as_bytes()).await?;
    let mut wire = BufReader::new(wire);
    let mut head = read_head(&mut wire).await?;
    for _ in 0..INTERIM_MAX {
        if head.status < 200 {
            head = read_head(&mut wire).await?;
        }
    }
    let passes = match check.attribute("status").and_then(parse_statuses) {
        Some(wanted) => wanted.iter().any(|range| range.contains(&head.status)),
        None => (200..400).contains(&head.status),
    };
    if !passes {
        return Err(RequestFault::error(sentence!("HTTP status {status}", status = quote(head.line.as_bytes()))));
    }
    let Some(text) = check.attribute("text") else { return Ok(()) };
    if String::from_utf8_lossy(&read_body(&mut wire, &head, BODY_BYTES_MAX).await?).contains(text) {
        Ok(())
    } else {
        Err(RequestFault::error(sentence!("the page does not contain “{text}”", text = quote(text.as_bytes()))))
    }
}

/// Sends a complete request to an API. Returns the status, the status with its reason, and the body.
pub(crate) async fn call(
    stream: TlsStream<TcpStream>,
    request: &str,
    bytes_max: u64,
) -> Result<(u16, String, Vec<u8>), Sentence> {
    let mut wire: BoxedStream = Box::new(stream);
    send(&mut wire, request.as_bytes()).await.map_err(|error| RequestFault::from(error).text)?;
    let mut wire = BufReader::new(wire);
    let head = read_head(&mut wire).await.map_err(|fault| fault.text)?;
    let body = read_body(&mut wire, &head, bytes_max).await.map_err(|fault| fault.text)?;
    Ok((head.status, quote(head.line.as_bytes()), body))
}

fn host(check: &ClientCheck) -> String {
    match (check.attribute("host"), check.address) {
        (Some(host), _) => host.to_owned(),
        _ if check.port != check.kind.port() => check.target(),
        (None, Some(IpAddr::V6(address))) => format!("[{address}]"),
        (None, address) => address.map(|address| address.to_string()).unwrap_or_default(),
    }
}

async fn read_head(wire: &mut BufReader<BoxedStream>) -> Result<Head, RequestFault> {
    let first = read_line(wire).await?;
    let line = first.strip_prefix("HTTP/").and_then(|rest| rest.split_once(' ')).map(|(_, line)| line);
    let status = line.and_then(|line| line.split(' ').next()?.parse().ok());
    let (line, status) = line.zip(status).ok_or_else(|| RequestFault::other_protocol("HTTP"))?;
    let mut head = Head { status, line: line.to_owned(), length: None, is_chunked: false };
    for _ in 0..HEADERS_MAX {
        let header = read_line(wire).await?.to_ascii_lowercase();
        match header.split_once(':') {
            Some(("content-length", value)) => head.length = value.trim().parse().ok(),
            Some(("transfer-encoding", value)) => head.is_chunked = value.contains("chunked"),
            None if header.is_empty() => return Ok(head),
            _ => {}
        }
    }
    Err(RequestFault::other_protocol("HTTP"))
}

async fn read_body(wire: &mut BufReader<BoxedStream>, head: &Head, bytes_max: u64) -> Result<Vec<u8>, RequestFault> {
    let mut body = Vec::new();
    if matches!(head.status, 204 | 304) {
        return Ok(body);
    }
    if !head.is_chunked {
        let read = wire.take(head.length.unwrap_or(u64::MAX).min(bytes_max)).read_to_end(&mut body).await;
        // Many servers end a page by closing the connection without the last message of TLS.
        return if body.is_empty() { Ok(read.map(|_| body)?) } else { Ok(body) };
    }
    let mut left = bytes_max;
    loop {
        let line = read_line(wire).await?;
        let size = u64::from_str_radix(line.split(';').next().unwrap_or_default().trim(), 16);
        let size = size.map_err(|_| RequestFault::other_protocol("HTTP"))?.min(left);
        (&mut *wire).take(size).read_to_end(&mut body).await?;
        left -= size;
        if size == 0 || left == 0 {
            return Ok(body);
        }
        read_line(wire).await?;
    }
}
