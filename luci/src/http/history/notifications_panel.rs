//! The panel of the notifications.

use backend::app::{App, Principal};
use views::history::notifications::NotificationsPanel;

use crate::http::layout::error::PageError;

/// Number of messages on the page.
const MESSAGES: i64 = 30;

pub(in crate::http) async fn notifications_panel(app: &App, who: &Principal) -> Result<NotificationsPanel, PageError> {
    let channels = app.repo.channels().await?;
    let clusters = app.repo.clusters().await?;
    let notices = app.repo.recent_notices(MESSAGES).await?;
    Ok(NotificationsPanel::new(who.csrf(), &channels, notices, &clusters))
}
