//! The page that names the causes of a fault, as `clustat --diagnose` does.

use askama::Template;
use backend::app::diagnosis::ClusterDiagnosis;
use backend::language::filters;

use super::Shell;
use super::head::HeadPanel;

#[derive(Debug, Template)]
#[template(path = "overview/diagnosis.html")]
pub struct DiagnosisPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub diagnosis: ClusterDiagnosis,
}
