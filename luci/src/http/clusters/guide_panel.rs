//! The steps of the set-up guide.

use backend::app::App;
use backend::repo::clusters::Cluster;
use views::clusters::guide::Guide;

use crate::http::layout::error::PageError;
use crate::http::layout::page::{at, known_conf, snapshot};

/// The setup state of the cluster, without any draft.
pub(in crate::http) async fn guide_of(app: &App, cluster: &Cluster) -> Result<Guide, PageError> {
    let conf = known_conf(app, cluster).await?;
    Ok(Guide::new(&at(cluster, ""), &snapshot(app, cluster), conf.as_deref()))
}
