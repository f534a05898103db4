//! Delivers messages by e-mail.

use std::time::Duration;

use lettre::address::Envelope;
use lettre::message::{Mailbox, SinglePart};
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};

use crate::machine;
use crate::repo::history::notifications::{Mail, Notice, Security};

/// Replies about the server or the login. They would be the same for the next recipient, and repeated logins with a
/// wrong password can lock the account.
const NOT_ABOUT_RECIPIENT: [u16; 6] = [421, 454, 530, 534, 535, 538];

/// Sends one envelope per recipient, because one refused recipient ends a whole transaction.
pub(super) async fn send(
    mail: &Mail,
    notice: &Notice,
    delivered: &mut Vec<String>,
    limit: Duration,
) -> Result<(), String> {
    let invalid = |error: AnyError| format!("invalid message: {}", model::chain(&*error));
    let message = message(mail, notice).map_err(invalid)?.formatted();
    let failed = |error: lettre::transport::smtp::Error| format!("{}: {}", mail.server, model::chain(&error));
    let transport = transport(mail).map_err(failed)?;
    let mut errors = Vec::new();
    for to in &mail.to {
        if delivered.contains(to) {
            continue;
        }
        let envelope = envelope(mail, to).map_err(invalid)?;
        // The timeout of the transport covers only the connection setup.
        let error = match tokio::time::timeout(limit, transport.send_raw(&envelope, &message)).await {
            Ok(Ok(_)) => {
                delivered.push(to.clone());
                continue;
            }
            Ok(Err(error)) if error.status().is_some_and(|code| !NOT_ABOUT_RECIPIENT.contains(&code.into())) => {
                errors.push(format!("{to}: {}", model::chain(&error)));
                continue;
            }
            Ok(Err(error)) => failed(error),
            Err(_) => {
                format!("{}: no response within {} s; check the port and the encryption", mail.server, limit.as_secs())
            }
        };
        errors.push(error);
        break;
    }
    if errors.is_empty() { Ok(()) } else { Err(errors.join("; ")) }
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

fn transport(mail: &Mail) -> Result<AsyncSmtpTransport<Tokio1Executor>, lettre::transport::smtp::Error> {
    let tls = || {
        let mut parameters = TlsParameters::builder(mail.server.clone());
        if !mail.authority.is_empty() {
            parameters = parameters.add_root_certificate(Certificate::from_pem(mail.authority.as_bytes())?);
        }
        parameters.build_rustls()
    };
    let mut transport = AsyncSmtpTransport::<Tokio1Executor>::builder_dangerous(&mail.server)
        .port(mail.port)
        .hello_name(ClientId::Domain(machine::name()))
        .tls(match mail.security {
            Security::Starttls => Tls::Required(tls()?),
            Security::Tls => Tls::Wrapper(tls()?),
            Security::None => Tls::None,
        });
    if !mail.login.is_empty() {
        transport = transport.credentials(Credentials::new(mail.login.clone(), mail.password.clone()));
    }
    Ok(transport.build())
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
        let error = send(&mail, &notice("text"), &mut Vec::new(), Duration::from_millis(100)).await.unwrap_err();
        assert_eq!(error, "127.0.0.1: no response within 0 s; check the port and the encryption");
    }
}
