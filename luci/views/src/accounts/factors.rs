//! The page for two-factor authentication. The QR code is drawn here, so no external resource is loaded.

use askama::Template;
use backend::app::accounts::factors::Enrolment;
use backend::language::filters;
use qrcodegen::{QrCode, QrCodeEcc};

use crate::Shell;
use crate::components::form_errors::FormErrors;

/// Quiet zone of a QR code in modules; scanners need it (ISO/IEC 18004).
pub const QUIET: i32 = 4;

/// A QR code as the path of an SVG picture.
#[derive(Debug)]
pub struct QrImage {
    /// Modules on one side, including the quiet zone.
    pub side: i32,
    pub path: String,
}

impl QrImage {
    /// `None` if the text is too long for a QR code. A secret and a name are never that long.
    pub fn of(text: &str) -> Option<Self> {
        let code = QrCode::encode_text(text, QrCodeEcc::Medium).ok()?;
        let mut path = String::new();
        for y in 0..code.size() {
            for x in 0..code.size() {
                if code.get_module(x, y) {
                    path.push_str(&format!("M{} {}h1v1h-1z", x + QUIET, y + QUIET));
                }
            }
        }
        Some(Self { side: code.size() + 2 * QUIET, path })
    }
}

/// The data for an authenticator app.
#[derive(Debug)]
pub struct Secret {
    /// In groups of four characters, for manual entry.
    pub text: String,
    pub address: String,
    pub picture: Option<QrImage>,
}

impl From<&Enrolment> for Secret {
    fn from(enrolment: &Enrolment) -> Self {
        let letters: Vec<char> = enrolment.secret.chars().collect();
        let groups: Vec<String> = letters.chunks(4).map(|group| group.iter().collect()).collect();
        Self { text: groups.join(" "), address: enrolment.address.clone(), picture: QrImage::of(&enrolment.address) }
    }
}

/// State of the setup.
#[derive(Debug)]
pub enum FactorStep {
    Off,
    /// The user is adding the secret to an authenticator app.
    Enrol(Secret),
    /// The recovery codes; they are shown only once.
    Codes(Vec<String>),
    On {
        since: String,
        codes_left: i64,
    },
}

#[derive(Debug, Template)]
#[template(path = "account/factor.html")]
pub struct FactorPage {
    pub shell: Shell,
    pub step: FactorStep,
    /// The account must set up a second factor before it can do anything else.
    pub demanded: bool,
    pub errors: FormErrors,
}
