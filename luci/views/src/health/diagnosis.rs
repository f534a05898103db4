//! The page that names the causes of a fault, as `clustat --diagnose` does.

use askama::Template;
use backend::app::health::diagnosis::ClusterDiagnosis;
use backend::language::filters;

use crate::Shell;
use crate::layout::header::HeadPanel;

#[derive(Debug, Template)]
#[template(path = "overview/diagnosis.html")]
pub struct DiagnosisPage {
    pub shell: Shell,
    pub head: HeadPanel,
    pub diagnosis: ClusterDiagnosis,
}
