//! Begins and ends planned work on the network.

use procedures::clusters::network_work::NetworkWork;

use crate::app::tasks::lifecycle::Start;
use crate::app::{App, AppError, Principal};
use crate::repo::clusters::Cluster;

impl App {
    /// `times`: the longest interruption and the duration of the work, as typed; `None` ends it. Returns the task ID.
    pub async fn set_network_work(
        &self,
        who: &Principal,
        cluster: &Cluster,
        times: Option<(&str, &str)>,
    ) -> Result<String, AppError> {
        let reach = self.reach(cluster);
        let ((plan, _), action) = match times {
            Some((interruption, duration)) => {
                (NetworkWork::begin(&reach, interruption, duration).await?, "begin-network-work")
            }
            None => (NetworkWork::end(&reach).await?, "end-network-work"),
        };
        self.start(who, cluster, Start::new(plan, action, "", "")).await
    }
}
