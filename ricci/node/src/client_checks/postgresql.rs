//! PostgreSQL's protocol 3.0. With a user, the check logs in and runs `SELECT 1`. Without one, it passes if the server
//! accepts connections, as `pg_isready` does.

use model::sentence;
use tokio::io::AsyncReadExt as _;

use super::{BoxedStream, FaultKind, Request, RequestFault, database_login, receive, send, tls};

const NAME: &str = "PostgreSQL";
const VERSION: u32 = 3 << 16;
const TLS_REQUEST: u32 = 80_877_103;
/// Messages of a login and a query, including the server's parameters and notices.
const MESSAGES_MAX: usize = 200;

/// The first message of a connection has no tag.
fn message(tag: &[u8], body: &[u8]) -> Vec<u8> {
    [tag, &u32::try_from(body.len() + 4).unwrap_or(u32::MAX).to_be_bytes(), body].concat()
}

pub(super) async fn ask(request: Request<'_>, mut wire: BoxedStream) -> Result<(), RequestFault> {
    let user = request.check.attribute("user");
    if user.is_some() {
        send(&mut wire, &message(b"", &TLS_REQUEST.to_be_bytes())).await?;
        let answer = wire.read_u8().await?;
        match answer {
            b'S' => wire = tls::for_database(Some(request.check), wire).await?,
            b'N' => {}
            _ => return Err(RequestFault::other_protocol(NAME)),
        }
    }
    let name = user.unwrap_or("clientcheck");
    let database = request.check.attribute("database").unwrap_or("postgres");
    let parameters = format!("user\0{name}\0database\0{database}\0application_name\0clientcheck\0\0");
    send(&mut wire, &message(b"", &[&VERSION.to_be_bytes()[..], parameters.as_bytes()].concat())).await?;
    let first = format!("n=,r={}", uuid::Uuid::new_v4().simple());
    let mut has_asked = false;
    for _ in 0..MESSAGES_MAX {
        let tag = wire.read_u8().await?;
        let length = wire.read_u32().await?.saturating_sub(4);
        let body = receive(&mut wire, length as usize, NAME).await?;
        match tag {
            b'E' => return judge_error(&body, user.is_some()),
            b'R' if user.is_none() && body != [0; 4] => return Ok(()),
            b'R' => {
                if let Some(answer) = authenticate(request, &first, &body).await? {
                    send(&mut wire, &message(b"p", &answer)).await?;
                }
            }
            b'Z' if has_asked => {
                // The server has answered; how it ends the session does not matter.
                drop(send(&mut wire, &message(b"X", b"")).await);
                return Ok(());
            }
            b'Z' => {
                has_asked = true;
                send(&mut wire, &message(b"Q", b"SELECT 1\0")).await?;
            }
            _ => {}
        }
    }
    Err(RequestFault::other_protocol(NAME))
}

/// The answer to an authentication request, if it needs one.
async fn authenticate(request: Request<'_>, first: &str, body: &[u8]) -> Result<Option<Vec<u8>>, RequestFault> {
    let (method, data) = body.split_first_chunk::<4>().ok_or_else(|| RequestFault::other_protocol(NAME))?;
    let user = request.check.attribute("user").unwrap_or_default();
    let denied = |text| Err(RequestFault { kind: FaultKind::Denied, text });
    Ok(Some(match (u32::from_be_bytes(*method), request.password) {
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
            let last = request.salted.scram(password, first, &String::from_utf8_lossy(data)).await;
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
