//! The pictures in docs/images. They are written only with `UPDATE_EXPECT=1`, as `cargo xtask pictures` sets it.

use std::path::Path;

use anyhow::Result;
use serde_json::json;

use crate::chromium::Chromium;

/// Wide enough for the sidebar, and still legible in a document.
const WIDTH: u32 = 1280;

/// Whether this run writes the pictures.
pub fn are_wanted() -> bool {
    std::env::var_os("UPDATE_EXPECT").is_some()
}

impl Chromium {
    /// Saves the top of the current page.
    pub async fn illustrate(&self, name: &str, height: u32) -> Result<()> {
        if !are_wanted() {
            return Ok(());
        }
        let tools = self.driver.cdp();
        tools.send_raw("Emulation.setScrollbarsHidden", json!({"hidden": true})).await?;
        tools.emulation().set_device_metrics_override(WIDTH, height, 1.0, false).await?;
        self.driver.execute("document.activeElement?.blur(); scrollTo(0, 0)", Vec::new()).await?;
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/images");
        self.driver.screenshot(&folder.join(format!("{name}.png"))).await?;
        tools.emulation().clear_device_metrics_override().await?;
        Ok(())
    }

    /// Saves the page that `open` leads to in Simplified Chinese, then in English. The English page stays open.
    pub async fn illustrate_both(&self, name: &str, height: u32, open: impl AsyncFn() -> Result<()>) -> Result<()> {
        if are_wanted() {
            self.accept_language("zh-CN").await?;
            open().await?;
            self.illustrate(&format!("{name}.zh-CN"), height).await?;
            self.accept_language("en").await?;
        }
        open().await?;
        self.illustrate(name, height).await
    }

    async fn accept_language(&self, tag: &str) -> Result<()> {
        let tools = self.driver.cdp();
        tools.send_raw("Network.enable", json!({})).await?;
        tools.send_raw("Network.setExtraHTTPHeaders", json!({"headers": {"Accept-Language": tag}})).await?;
        Ok(())
    }
}
