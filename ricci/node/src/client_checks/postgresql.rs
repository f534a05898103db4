//! PostgreSQL's protocol 3.0. With a user, the check logs in and runs `SELECT 1`. Without one, it passes if the server
//! accepts connections, as `pg_isready` does.

use model::conf::services::client_checks::ClientCheck;
use model::sentence;
use tokio::io::AsyncReadExt as _;

use super::{BoxedStream, FaultKind, Request, RequestFault, SaltedPassword, database_login, receive, send, tls};

const NAME: &str = "PostgreSQL";
const VERSION: u32 = 3 << 16;
const TLS_REQUEST: u32 = 80_877_103;
/// Messages of a login and a query, including the server's parameters and notices.
const MESSAGES_MAX: usize = 200;

/// The first message of a connection has no tag.
fn message(tag: &[u8], body: &[u8]) -> Vec<u8> {
    [tag, &u32::try_from(body.len() + 4).unwrap_or(u32::MAX).to_be_bytes(), body].concat()
}

/// With which a client logs in.
#[derive(Clone, Copy)]
pub struct Login<'a> {
    pub user: &'a str,
    pub database: &'a str,
    pub password: Option<&'a str>,
    pub salted: &'a SaltedPassword,
    /// The client check that logs in, if it is one.
    pub check: Option<&'a ClientCheck>,
}

async fn receive_message(wire: &mut BoxedStream) -> Result<(u8, Vec<u8>), RequestFault> {
    let tag = wire.read_u8().await?;
    let length = wire.read_u32().await?.saturating_sub(4);
    Ok((tag, receive(wire, length as usize, NAME).await?))
}

async fn start_session(
    wire: &mut BoxedStream,
    Login { user, database, check, .. }: Login<'_>,
) -> Result<(), RequestFault> {
    let application = if check.is_some() { "clientcheck" } else { "rgmanager" };
    let parameters = format!("user\0{user}\0database\0{database}\0application_name\0{application}\0\0");
    Ok(send(wire, &message(b"", &[&VERSION.to_be_bytes()[..], parameters.as_bytes()].concat())).await?)
}

/// Returns when the server is ready for a query.
async fn await_ready(wire: &mut BoxedStream, login: Login<'_>) -> Result<(), RequestFault> {
    let first = format!("n=,r={}", uuid::Uuid::new_v4().simple());
    for _ in 0..MESSAGES_MAX {
        match receive_message(wire).await? {
            (b'E', body) => return judge_error(&body, true),
            (b'R', body) => {
                if let Some(answer) = authenticate(login, &first, &body).await? {
                    send(wire, &message(b"p", &answer)).await?;
                }
            }
            (b'Z', _) => return Ok(()),
            _ => {}
        }
    }
    Err(RequestFault::other_protocol(NAME))
}

/// The connection, if the server now expects a TLS handshake.
pub(super) async fn request_tls(mut wire: BoxedStream) -> Option<BoxedStream> {
    send(&mut wire, &message(b"", &TLS_REQUEST.to_be_bytes())).await.ok()?;
    (wire.read_u8().await.ok()? == b'S').then_some(wire)
}

/// Uses TLS if the server offers it. Returns a connection that is ready for a query.
pub async fn log_in(mut wire: BoxedStream, login: Login<'_>) -> Result<BoxedStream, RequestFault> {
    send(&mut wire, &message(b"", &TLS_REQUEST.to_be_bytes())).await?;
    let answer = wire.read_u8().await?;
    match answer {
        b'S' => wire = tls::for_database(login.check, wire).await?,
        b'N' => {}
        _ => return Err(RequestFault::other_protocol(NAME)),
    }
    start_session(&mut wire, login).await?;
    await_ready(&mut wire, login).await?;
    Ok(wire)
}

pub(super) async fn ask(request: Request<'_>, mut wire: BoxedStream) -> Result<(), RequestFault> {
    let Request { check, password, salted, .. } = request;
    let user = check.attribute("user");
    let database = check.attribute("database").unwrap_or("postgres");
    let login = Login { user: user.unwrap_or("clientcheck"), database, password, salted, check: Some(check) };
    if user.is_some() {
        wire = log_in(wire, login).await?;
        send(&mut wire, &message(b"Q", b"SELECT 1\0")).await?;
        await_ready(&mut wire, login).await?;
    } else if !admits_without_password(&mut wire, login).await? {
        return Ok(());
    }
    // The server has answered; how it ends the session does not matter.
    drop(send(&mut wire, &message(b"X", b"")).await);
    Ok(())
}

/// Fails if the server accepts no connections.
async fn admits_without_password(wire: &mut BoxedStream, login: Login<'_>) -> Result<bool, RequestFault> {
    start_session(wire, login).await?;
    for _ in 0..MESSAGES_MAX {
        match receive_message(wire).await? {
            (b'E', body) => return judge_error(&body, false).map(|()| false),
            (b'R', body) if body != [0; 4] => return Ok(false),
            (b'Z', _) => return Ok(true),
            _ => {}
        }
    }
    Err(RequestFault::other_protocol(NAME))
}

/// The answer to an authentication request, if it needs one.
async fn authenticate(login: Login<'_>, first: &str, body: &[u8]) -> Result<Option<Vec<u8>>, RequestFault> {
    let (method, data) = body.split_first_chunk::<4>().ok_or_else(|| RequestFault::other_protocol(NAME))?;
    let Login { user, password, salted, .. } = login;
    let denied = |text| Err(RequestFault { kind: FaultKind::Denied, text });
    Ok(Some(match (u32::from_be_bytes(*method), password) {
        // Accepted, and the end of SCRAM.
        (0 | 12, _) => return Ok(None),
        (_, None) => return denied(sentence!("the server requires a password, and the check has none")),
        (3, Some(password)) => format!("{password}\0").into_bytes(),
        (5, Some(password)) => format!("{}\0", database_login::postgresql_md5(user, password, data)).into_bytes(),
        (10, Some(_)) => {
            let text = format!("n,,{first}");
            let length = u32::try_from(text.len()).unwrap_or(u32::MAX).to_be_bytes();
            [&b"SCRAM-SHA-256\0"[..], &length, text.as_bytes()].concat()
        }
        (11, Some(password)) => {
            let last = salted.scram(password, first, &String::from_utf8_lossy(data)).await;
            last.ok_or_else(|| RequestFault::other_protocol(NAME))?.into_bytes()
        }
        _ => return denied(sentence!("the server requires a login method that the check does not support")),
    }))
}

fn judge_error(body: &[u8], logs_in: bool) -> Result<(), RequestFault> {
    let field =
        |tag: u8| body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(&[tag])).unwrap_or_default();
    match field(b'C') {
        // Invalid authorization, an unknown database, no privilege to connect.
        [b'2', b'8', ..] | b"3D000" | b"42501" if !logs_in => Ok(()),
        [b'2', b'8', ..] => Err(RequestFault::said(FaultKind::Denied, field(b'M'))),
        _ => Err(RequestFault::said(FaultKind::Error, field(b'M'))),
    }
}
