//! The page of a form with one name or list of tags.

use backend::app::{App, Principal};
use views::components::form_errors::FormErrors;
use views::components::short_form::{ShortForm, ShortFormPage};

use crate::http::configuration::conf::WorkingConf;
use crate::http::layout::error::PageError;
use crate::http::layout::page::cluster_shell;

/// The page of a form that changes the configuration of services.
pub(in crate::http) async fn page(
    app: &App,
    who: Principal,
    known: &WorkingConf,
    form: ShortForm,
    errors: FormErrors,
) -> Result<ShortFormPage, PageError> {
    let shell = cluster_shell(app, who, &known.cluster, "services", "").await?;
    Ok(ShortFormPage { shell, form: ShortForm { base: Some(known.base()), ..form }, errors })
}
