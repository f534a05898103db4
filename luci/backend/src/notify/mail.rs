//! Delivers messages by e-mail.

use std::time::Duration;

use lettre::Message;
use lettre::address::Envelope;
use lettre::message::{Mailbox, SinglePart};
use lettre::transport::smtp::Error as SmtpError;
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, TlsParameters};
use lettre::transport::smtp::extension::ClientId;

use super::SendError;
use crate::machine;
use crate::repo::history::notifications::{Mail, Notice, Security};
use crate::tls::outside::ServerTrust;

/// Replies about the server or the login. They would be the same for the next recipient, and repeated logins with a
/// wrong password can lock the account.
const NOT_ABOUT_RECIPIENT: [u16; 6] = [421, 454, 530, 534, 535, 538];

/// Sends one envelope per recipient, because one refused recipient ends a whole transaction.
pub(super) async fn send(
    mail: &Mail,
    notice: &Notice,
    (delivered, waiting): (&mut Vec<String>, &[String]),
    limit: Duration,
) -> Result<(), SendError> {
    let invalid = |error: AnyError| SendError {
        text: format!("invalid message: {}", model::chain(&*error)),
        ..SendError::default()
    };
    let mut failure = SendError::default();
    let message = message(mail, notice).map_err(invalid)?.formatted();
    let mut errors = Vec::new();
    for to in &mail.to {
        if delivered.contains(to) {
            continue;
        }
        if waiting.contains(to) {
            errors.push(format!("{to}: an earlier message has not been delivered yet"));
            continue;
        }
        let envelope = envelope(mail, to).map_err(invalid)?;
        let error = match tokio::time::timeout(limit, Box::pin(deliver(mail, &envelope, &message))).await {
            Ok(Ok(())) => {
                delivered.push(to.clone());
                continue;
            }
            Ok(Err(error)) if is_about_recipient(&error) => {
                errors.push(format!("{to}: {}", model::chain(&*error)));
                failure.deferred.extend(error.downcast_ref().is_some_and(SmtpError::is_transient).then(|| to.clone()));
                continue;
            }
            Ok(Err(error)) => format!("{}: {}", mail.server, model::chain(&*error)),
            Err(_) => {
                format!("{}: no response within {} s; check the port and the encryption", mail.server, limit.as_secs())
            }
        };
        errors.push(error);
        failure.is_of_server = true;
        break;
    }
    if errors.is_empty() { Ok(()) } else { Err(SendError { text: errors.join("; "), ..failure }) }
}

fn envelope(mail: &Mail, to: &str) -> Result<Envelope, AnyError> {
    Ok(Envelope::new(Some(mail.from.parse::<Mailbox>()?.email), vec![to.parse::<Mailbox>()?.email])?)
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

fn message(mail: &Mail, notice: &Notice) -> Result<Message, AnyError> {
    // Stays the same across retries, so that duplicates can be detected.
    let id = format!("<luci.{}.{}@{}>", notice.id, notice.at, machine::name());
    let mut message = Message::builder().from(mail.from.parse()?).subject(&notice.title).message_id(Some(id));
    for to in &mail.to {
        message = message.to(to.parse()?);
    }
    let link = if notice.link.is_empty() { String::new() } else { format!("\n\n{}", notice.link) };
    // Unlike a bare body, a part adds the header MIME-Version.
    Ok(message.singlepart(SinglePart::plain(format!("{}{link}\n", notice.text)))?)
}

fn is_about_recipient(error: &AnyError) -> bool {
    let status = error.downcast_ref().and_then(SmtpError::status);
    status.is_some_and(|code| !NOT_ABOUT_RECIPIENT.contains(&code.into()))
}

async fn deliver(mail: &Mail, envelope: &Envelope, message: &[u8]) -> Result<(), AnyError> {
    let mut connection = connect(mail).await?;
    if !mail.login.is_empty() {
        connection.auth(DEFAULT_MECHANISMS, &Credentials::new(mail.login.clone(), mail.password.clone())).await?;
    }
    connection.send(envelope, message).await?;
    // Sends QUIT. An error there must not repeat a message that the server has accepted.
    connection.abort().await;
    Ok(())
}

/// lettre takes no verifier of ours. Its handshake therefore only proves that the server has the key of its certificate,
/// and the certificate is checked here, before anything but the greeting is sent.
async fn connect(mail: &Mail) -> Result<AsyncSmtpConnection, AnyError> {
    let name = ClientId::Domain(machine::name());
    let server = (mail.server.as_str(), mail.port);
    if matches!(mail.security, Security::None) {
        return Ok(AsyncSmtpConnection::connect_tokio1(server, None, &name, None, None).await?);
    }
    let trust = ServerTrust::new(&mail.authority)?;
    let tls = TlsParameters::builder(mail.server.clone());
    let tls = tls.dangerous_accept_invalid_certs(true).dangerous_accept_invalid_hostnames(true).build_rustls()?;
    let at_once = matches!(mail.security, Security::Tls).then(|| tls.clone());
    let mut connection = AsyncSmtpConnection::connect_tokio1(server, None, &name, at_once, None).await?;
    if !connection.is_encrypted() {
        connection.starttls(tls, &name).await?;
    }
    trust.check(connection.certificate_chain()?, &mail.server)?;
    Ok(connection)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::notify::formats::tests::notice;

    #[tokio::test]
    async fn server_that_accepts_and_stays_silent_is_given_up() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let mail = Mail {
            server: "127.0.0.1".into(),
            port: listener.local_addr().unwrap().port(),
            security: Security::None,
            from: "luci@example.org".into(),
            to: vec!["anna@example.org".into(), "bob@example.org".into()],
            ..Mail::default()
        };
        let error = send(&mail, &notice("text"), (&mut Vec::new(), &[]), Duration::from_millis(100)).await.unwrap_err();
        assert_eq!(error.text, "127.0.0.1: no response within 0 s; check the port and the encryption");
    }
}
