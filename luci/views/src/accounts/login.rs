//! The pages shown before login.

use askama::Template;
use backend::language::filters;
use model::sentence::Text;

#[derive(Debug, Template)]
#[template(path = "account/login.html")]
pub struct LoginPage {
    pub csrf: String,
    pub next: String,
    pub name: String,
    pub error: Option<Text>,
    /// No account exists yet; the user must open the one-time setup link.
    pub fresh: bool,
    pub has_new_password: bool,
}

/// The second step of a login.
#[derive(Debug, Template)]
#[template(path = "account/login_code.html")]
pub struct LoginCodePage {
    pub csrf: String,
    pub next: String,
    pub error: Option<Text>,
}

#[derive(Debug, Template)]
#[template(path = "account/login_setup.html")]
pub struct SetupPage {
    pub csrf: String,
    pub token: String,
    pub name: String,
    pub error: Option<Text>,
}
