//! Delivers messages by e-mail.

use std::time::Duration;

use lettre::message::header::ContentType;
use lettre::transport::smtp::authentication::Credentials;
use lettre::transport::smtp::client::{Certificate, Tls, TlsParameters};
use lettre::transport::smtp::extension::ClientId;
use lettre::{AsyncSmtpTransport, AsyncTransport as _, Message, Tokio1Executor};

use crate::machine;
use crate::repo::notifications::{Mail, Notice, Security};

const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) async fn send(mail: &Mail, notice: &Notice) -> Result<(), String> {
    let message = message(mail, notice).map_err(|error| format!("invalid message: {}", shared::chain(&*error)))?;
    let failed = |error: lettre::transport::smtp::Error| format!("{}: {}", mail.server, shared::chain(&error));
    let transport = transport(mail).map_err(failed)?;
    transport.send(message).await.map(|_| ()).map_err(failed)
}

type AnyError = Box<dyn std::error::Error + Send + Sync>;

fn message(mail: &Mail, notice: &Notice) -> Result<Message, AnyError> {
    // Stays the same across retries, so that duplicates can be detected.
    let id = format!("<luci.{}.{}@{}>", notice.id, notice.at, machine::name());
    let mut message = Message::builder()
        .from(mail.from.parse()?)
        .subject(&notice.title)
        .message_id(Some(id))
        .header(ContentType::TEXT_PLAIN);
    for to in &mail.to {
        message = message.to(to.parse()?);
    }
    let link = if notice.link.is_empty() { String::new() } else { format!("\n\n{}", notice.link) };
    Ok(message.body(format!("{}{link}\n", notice.text))?)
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
        .timeout(Some(TIMEOUT))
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
