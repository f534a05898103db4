//! The client protocol of MySQL and MariaDB. With a user, the check logs in and pings. Without one, a refused login
//! passes. It always completes the handshake, because the server blocks a host after `max_connect_errors` broken ones.
//!
//! The driver of replicated MariaDB databases uses the same login.

use model::conf::services::client_checks::ClientCheck;
use model::sentence;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite};

use super::{BoxedStream, FaultKind, Request, RequestFault, database_login, receive, send, tls};

const NAME: &str = "MySQL";
/// LONG_PASSWORD, PROTOCOL_41, SECURE_CONNECTION and PLUGIN_AUTH.
const CAPABILITIES: u32 = 0x0008_8201;
const WITH_DATABASE: u32 = 0x8;
const WITH_TLS: u32 = 0x800;
const UTF8MB4: u8 = 45;
const NATIVE: &[u8] = b"mysql_native_password";
const SHA2: &[u8] = b"caching_sha2_password";
const SALT_BYTES: usize = 20;
/// Packets of the server during a login.
const ROUNDS_MAX: usize = 6;
const QUIT: u8 = 1;
const PING: u8 = 14;

pub struct Session {
    wire: BoxedStream,
    /// The number of the next packet.
    sequence: u8,
}

struct Login<'a> {
    user: Option<&'a str>,
    password: &'a str,
    database: Option<&'a str>,
    /// With TLS, if the server offers it.
    encrypts: bool,
    check: Option<&'a ClientCheck>,
}

struct Greeting<'a> {
    has_tls: bool,
    salt: Vec<u8>,
    plugin: &'a [u8],
}

impl Session {
    /// Logs in.
    pub async fn open(
        stream: impl AsyncRead + AsyncWrite + Unpin + Send + Sync + 'static,
        user: &str,
        password: &str,
        encrypts: bool,
    ) -> Result<Self, String> {
        let login = Login { user: Some(user), password, database: None, encrypts, check: None };
        let session = log_in(login, Box::new(stream)).await.map_err(|fault| fault.text.to_string())?;
        session.ok_or_else(|| "the server refused the login".to_owned())
    }

    /// Sends a command with its arguments.
    pub async fn request(&mut self, body: &[u8]) -> Result<(), String> {
        self.sequence = 0;
        self.write(body).await.map_err(|fault| fault.text.to_string())
    }

    /// The next packet, unless it is an error.
    pub async fn answer(&mut self) -> Result<Vec<u8>, String> {
        let packet = self.read().await.map_err(|fault| fault.text.to_string())?;
        if let [0xff, error @ ..] = packet.as_slice() {
            judge_error(error, true).map_err(|fault| fault.text.to_string())?;
        }
        Ok(packet)
    }

    async fn read(&mut self) -> Result<Vec<u8>, RequestFault> {
        let head = self.wire.read_u32_le().await?;
        self.sequence = head.to_le_bytes()[3].wrapping_add(1);
        receive(&mut self.wire, (head & 0x00ff_ffff) as usize, NAME).await
    }

    async fn write(&mut self, body: &[u8]) -> Result<(), RequestFault> {
        let mut head = u32::try_from(body.len()).unwrap_or(u32::MAX).to_le_bytes();
        head[3] = self.sequence;
        self.sequence = self.sequence.wrapping_add(1);
        Ok(send(&mut self.wire, &[&head[..], body].concat()).await?)
    }

    async fn command(&mut self, code: u8) -> Result<(), RequestFault> {
        self.sequence = 0;
        self.write(&[code]).await
    }
}

/// The text up to a zero byte, and the rest after it.
fn split_text(bytes: &[u8]) -> (&[u8], &[u8]) {
    bytes.iter().position(|byte| *byte == 0).map_or((bytes, &[][..]), |end| (&bytes[..end], &bytes[end + 1..]))
}

fn read_greeting(packet: &[u8]) -> Option<Greeting<'_>> {
    let (_version, rest) = split_text(packet.strip_prefix(&[10])?);
    // Connection ID (4), salt (8), filler (1), capabilities (2), 16 other bytes, salt (12), zero, plugin.
    let capabilities = u16::from_le_bytes(*rest.get(13..)?.first_chunk()?);
    let salt = [rest.get(4..12)?, rest.get(31..43)?].concat();
    let plugin = if split_text(rest.get(44..).unwrap_or_default()).0 == SHA2 { SHA2 } else { NATIVE };
    Some(Greeting { has_tls: u32::from(capabilities) & WITH_TLS != 0, salt, plugin })
}

/// The first part of a login, which is also the request for TLS.
fn login_head(flags: u32) -> Vec<u8> {
    [&flags.to_le_bytes()[..], &(1_u32 << 24).to_le_bytes(), &[UTF8MB4], &[0; 23]].concat()
}

/// The connection, if the server now expects a TLS handshake.
pub(super) async fn request_tls(wire: BoxedStream) -> Option<BoxedStream> {
    let mut session = Session { wire, sequence: 0 };
    read_greeting(&session.read().await.ok()?).filter(|greeting| greeting.has_tls)?;
    session.write(&login_head(CAPABILITIES | WITH_TLS)).await.ok()?;
    Some(session.wire)
}

pub(super) async fn ask(request: Request<'_>, wire: BoxedStream) -> Result<(), RequestFault> {
    let user = request.check.attribute("user");
    let database = request.check.attribute("database");
    let password = request.password.unwrap_or_default();
    let login = Login { user, password, database, encrypts: user.is_some(), check: Some(request.check) };
    match log_in(login, wire).await? {
        Some(session) => ping(session).await,
        None => Ok(()),
    }
}

/// `None`: the server has refused a login without a user.
async fn log_in(login: Login<'_>, wire: BoxedStream) -> Result<Option<Session>, RequestFault> {
    let Login { user, password, database, encrypts, check } = login;
    let mut session = Session { wire, sequence: 0 };
    let packet = session.read().await?;
    if let [0xff, error @ ..] = packet.as_slice() {
        return judge_error(error, user.is_some()).map(|()| None);
    }
    let greeting = read_greeting(&packet).ok_or_else(|| RequestFault::other_protocol(NAME))?;
    let is_encrypted = greeting.has_tls && encrypts;
    let flags = CAPABILITIES | database.map_or(0, |_| WITH_DATABASE) | if is_encrypted { WITH_TLS } else { 0 };
    let mut login = login_head(flags);
    if is_encrypted {
        session.write(&login).await?;
        session.wire = tls::for_database(check, session.wire).await?;
    }
    let proof = database_login::mysql(greeting.plugin, password, &greeting.salt).unwrap_or_default();
    login.extend(user.unwrap_or("clientcheck").bytes().chain([0, u8::try_from(proof.len()).unwrap_or(0)]).chain(proof));
    login.extend(database.into_iter().flat_map(|database| database.bytes().chain([0])));
    login.extend(greeting.plugin.iter().copied().chain([0]));
    session.write(&login).await?;
    let unsupported = || RequestFault {
        kind: FaultKind::Denied,
        text: sentence!("the server requires a login method that the check does not support"),
    };
    for _ in 0..ROUNDS_MAX {
        let packet = session.read().await?;
        match packet.as_slice() {
            [0, ..] => return Ok(Some(session)),
            [0xff, error @ ..] => return judge_error(error, user.is_some()).map(|()| None),
            [0xfe, switch @ ..] => {
                let (plugin, salt) = split_text(switch);
                let proof = database_login::mysql(plugin, password, salt.get(..SALT_BYTES).unwrap_or(salt));
                session.write(&proof.ok_or_else(unsupported)?).await?;
            }
            // caching_sha2_password has the password in its cache, or needs it in full.
            [1, 3] => {}
            [1, 4] if is_encrypted => session.write(format!("{password}\0").as_bytes()).await?,
            _ if user.is_none() => return Ok(None),
            _ => return Err(unsupported()),
        }
    }
    Err(RequestFault::other_protocol(NAME))
}

async fn ping(mut session: Session) -> Result<(), RequestFault> {
    session.command(PING).await?;
    let packet = session.read().await?;
    if let [0xff, error @ ..] = packet.as_slice() {
        return judge_error(error, true);
    }
    // The server has answered; how it ends the session does not matter.
    drop(session.command(QUIT).await);
    Ok(())
}

fn judge_error(error: &[u8], logs_in: bool) -> Result<(), RequestFault> {
    let (code, text) = error.split_first_chunk::<2>().ok_or_else(|| RequestFault::other_protocol(NAME))?;
    let text = text.strip_prefix(b"#").and_then(|state| state.get(5..)).unwrap_or(text);
    match u16::from_le_bytes(*code) {
        // Access denied, a host without accounts, a login without TLS.
        1044 | 1045 | 1130 | 1698 | 3159 if !logs_in => Ok(()),
        1044 | 1045 | 1130 | 1698 => Err(RequestFault::said(FaultKind::Denied, text)),
        _ => Err(RequestFault::said(FaultKind::Error, text)),
    }
}
