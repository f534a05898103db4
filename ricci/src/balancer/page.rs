//! The fallback page: clients get it when no real server responds. With `fallback = 127.0.0.1`, the kernel delivers
//! connections locally, at the address of the virtual service. So the page is served there, and only while the load
//! balancer runs.

use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use management::setup::balancer::page_addresses;
use rustix::net::sockopt::{set_ip_freebind, set_ipv6_freebind};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpSocket, TcpStream};
use tokio::sync::Semaphore;
use tokio::time::timeout;

/// Maximum concurrent clients per address.
const CLIENTS_MAX: usize = 500;
const CLIENT_WAIT: Duration = Duration::from_secs(5);
const REQUEST_MAX_BYTES: usize = 16 * 1024;
const UNAVAILABLE: &str = "503 Service Unavailable\r\nRetry-After: 60";
pub(super) const BACKLOG: u32 = 1024;
/// Retry interval while a port is in use.
const RETRY: Duration = Duration::from_secs(10);

/// Serves the text for the virtual services in a configuration, until the agent ends this process.
pub async fn serve_page(config: &Path, text: &Path) -> anyhow::Result<()> {
    let read = |path: &Path| std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()));
    let page: Arc<str> = page(read(text)?.trim()).into();
    for address in page_addresses(&read(config)?) {
        tokio::spawn(serve_on(address, Arc::clone(&page)));
    }
    std::future::pending().await
}

/// A local web server may be using the port. Clients get its page until it stops.
async fn serve_on(address: SocketAddr, page: Arc<str>) {
    let mut is_told = false;
    loop {
        match listen(address) {
            Ok(listener) => return serve(listener, UNAVAILABLE, page).await,
            Err(error) if !is_told => tracing::warn!(%address, %error, "cannot serve the fallback page"),
            Err(_) => {}
        }
        is_told = true;
        tokio::time::sleep(RETRY).await;
    }
}

fn listen(address: SocketAddr) -> anyhow::Result<TcpListener> {
    // The address can start after the load balancer.
    let socket = if address.is_ipv4() {
        let socket = TcpSocket::new_v4()?;
        set_ip_freebind(&socket, true)?;
        socket
    } else {
        let socket = TcpSocket::new_v6()?;
        set_ipv6_freebind(&socket, true)?;
        socket
    };
    socket.set_reuseaddr(true)?;
    socket.bind(address)?;
    Ok(socket.listen(BACKLOG)?)
}

/// Gives every request the same answer. `status` can be followed by headers.
pub(super) async fn serve(listener: TcpListener, status: &'static str, page: Arc<str>) {
    let places = Arc::new(Semaphore::new(CLIENTS_MAX));
    while let Ok(place) = Arc::clone(&places).acquire_owned().await {
        let Ok((client, _)) = listener.accept().await else {
            // Too many open files; some are closed soon.
            tokio::time::sleep(Duration::from_millis(100)).await;
            continue;
        };
        let page = Arc::clone(&page);
        tokio::spawn(async move {
            // Ignore errors: the client may have disconnected.
            let _ = timeout(CLIENT_WAIT, answer(client, status, &page)).await;
            drop(place);
        });
    }
}

async fn answer(mut client: TcpStream, status: &str, page: &str) -> std::io::Result<()> {
    let mut request = Vec::new();
    while !request.windows(4).any(|end| end == b"\r\n\r\n") && request.len() < REQUEST_MAX_BYTES {
        if client.read_buf(&mut request).await? == 0 {
            break;
        }
    }
    let body = if request.starts_with(b"HEAD ") { "" } else { page };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Type: text/html; charset=utf-8\r\nContent-Length: {}\r\n\
            Cache-Control: no-store\r\nConnection: close\r\n\r\n",
        page.len()
    );
    client.write_all(head.as_bytes()).await?;
    client.write_all(body.as_bytes()).await?;
    client.shutdown().await?;
    // Closing with unread data would reset the connection before the client has read the page.
    while client.read(&mut [0; 1024]).await? > 0 {}
    Ok(())
}

/// Passes HTML through and wraps plain text in a page.
fn page(text: &str) -> String {
    if text.starts_with('<') {
        return text.to_owned();
    }
    let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('\n', "<br>");
    format!(
        "<!doctype html><meta charset=\"utf-8\"><meta name=\"viewport\" content=\"width=device-width\"><title>Temporarily \
            unavailable</title><body style=\"font:1.2em sans-serif;margin:4em auto;max-width:32em;padding:0 1em\"><p>{text}\n"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn ask(address: SocketAddr, request: &str) -> String {
        let mut client = TcpStream::connect(address).await.unwrap();
        client.write_all(request.as_bytes()).await.unwrap();
        let mut answer = String::new();
        client.read_to_string(&mut answer).await.unwrap();
        answer
    }

    #[tokio::test]
    async fn clients_get_the_page_as_a_temporary_error() {
        let listener = listen("127.0.0.1:0".parse().unwrap()).unwrap();
        let address = listener.local_addr().unwrap();
        let server = tokio::spawn(serve(listener, UNAVAILABLE, page("Back at 8 <soon>").into()));
        let answer = ask(address, "GET / HTTP/1.1\r\nHost: www.example.com\r\n\r\n").await;
        assert!(answer.starts_with("HTTP/1.1 503 ") && answer.contains("<p>Back at 8 &lt;soon>"), "{answer}");
        assert!(ask(address, "HEAD / HTTP/1.1\r\n\r\n").await.ends_with("\r\n\r\n"));
        server.abort();
        assert_eq!(page("<h1>Closed</h1>"), "<h1>Closed</h1>");
    }

    #[tokio::test]
    async fn address_may_start_later() {
        listen("192.0.2.80:0".parse().unwrap()).unwrap();
    }
}
