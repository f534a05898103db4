//! User actions in a browser: click, type, select, read. Used by the browser tests on top of `chromium`.
//!
//! Elements are identified by `data-test` or id. Pages update live, so every step is retried until it succeeds or times
//! out. All access to luci goes through the browser.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
pub use demo::polling::until;
use thirtyfour::prelude::*;

use crate::chromium::Chromium;

/// How long a page may take to show what the next step needs.
pub const SOON: Duration = Duration::from_secs(60);

/// Width and height of a phone's window.
const PHONE: (u32, u32) = (390, 844);

/// Maximum number of attempts to open a URL.
const VISITS: usize = 5;

/// A link is clicked again if no new page has loaded after this time.
const MISSED: Duration = Duration::from_secs(5);

/// The selector for this `data-test` value.
pub fn test(name: &str) -> String {
    format!("[data-test=\"{name}\"]")
}

impl Chromium {
    /// Opens a URL. Retries if Chromium aborts because a network interface of the machine was added or removed.
    pub async fn visit(&self, url: &str) -> Result<()> {
        for _ in 0..VISITS {
            self.driver.goto(url).await.with_context(|| format!("{url} cannot be opened"))?;
            if !self.page_text().await.contains("ERR_NETWORK_CHANGED") {
                return Ok(());
            }
        }
        bail!("{url} cannot be opened: the interfaces of the machine do not come to rest")
    }

    async fn find(&self, css: &str) -> Option<WebElement> {
        self.driver.find(By::Css(css)).await.ok()
    }

    /// Waits until an element exists.
    pub async fn wait(&self, css: &str) -> Result<WebElement> {
        self.wait_within(css, SOON).await
    }

    /// Like `wait`, with a custom timeout.
    pub async fn wait_within(&self, css: &str, limit: Duration) -> Result<WebElement> {
        until(&format!("{css} on the page"), limit, async || self.find(css).await).await
    }

    /// Whether an element exists now.
    pub async fn has(&self, css: &str) -> bool {
        self.find(css).await.is_some()
    }

    /// The visible text of an element; `None` if it is missing.
    pub async fn text_at(&self, css: &str) -> Option<String> {
        self.find(css).await?.text().await.ok()
    }

    /// Waits until an element has text.
    pub async fn read(&self, css: &str) -> Result<String> {
        until(&format!("{css} to be read"), SOON, async || self.text_at(css).await).await
    }

    /// All visible text of the page.
    pub async fn page_text(&self) -> String {
        self.text_at("body").await.unwrap_or_else(|| "the page cannot be read".to_owned())
    }

    /// Waits until a text appears on the page.
    pub async fn wait_text(&self, text: &str) -> Result<()> {
        until(&format!("{text:?} on the page"), SOON, async || self.page_text().await.contains(text).then_some(()))
            .await
    }

    /// Clicks an element that does not load a new page.
    pub async fn click(&self, css: &str) -> Result<()> {
        until(&format!("a click on {css}"), SOON, async || self.find(css).await?.click().await.ok()).await
    }

    /// Clicks a link or a button and waits for the page that follows.
    pub async fn go(&self, css: &str) -> Result<()> {
        let page = self.wait("html").await?;
        let link = self.wait(css).await?.tag_name().await.is_ok_and(|tag| tag == "a");
        self.click(css).await?;
        let mut clicked = Instant::now();
        until(&format!("the page that follows a click on {css}"), SOON, async || {
            if page.tag_name().await.is_err() {
                return Some(());
            }
            // The layout shifted and the click missed.
            if link && clicked.elapsed() >= MISSED {
                clicked = Instant::now();
                let _ = self.find(css).await?.click().await;
            }
            None
        })
        .await?;
        self.wait("main").await?;
        Ok(())
    }

    /// Clicks once, and waits for an element of a page that may take longer than the driver waits.
    pub async fn go_slowly(&self, css: &str, next: &str, limit: Duration) -> Result<()> {
        let button = self.wait(css).await?.to_json()?;
        self.driver.set_page_load_timeout(limit).await?;
        // The request to the driver can time out, while the browser goes on.
        let _ = self.driver.execute("arguments[0].click()", vec![button]).await;
        self.wait_within(next, limit).await.map(drop)
    }

    /// Like `go`, and expects a green success message.
    pub async fn go_well(&self, css: &str) -> Result<()> {
        self.go(css).await?;
        if let Some(text) = self.text_at("[role=alert]").await {
            bail!("a click on {css} was refused: {text}");
        }
        Ok(())
    }

    /// Replaces the content of a field.
    pub async fn fill(&self, css: &str, text: &str) -> Result<()> {
        until(&format!("typing into {css}"), SOON, async || {
            let field = self.find(css).await?;
            field.clear().await.ok()?;
            field.send_keys(text).await.ok()?;
            (field.prop("value").await.ok()?? == text).then_some(())
        })
        .await
    }

    /// Selects the option with this value.
    pub async fn choose(&self, css: &str, value: &str) -> Result<()> {
        until(&format!("{value:?} in the list {css}"), SOON, async || {
            for option in self.find(css).await?.find_all(By::Tag("option")).await.ok()? {
                if option.prop("value").await.ok()?.as_deref() == Some(value) {
                    return option.click().await.ok();
                }
            }
            None
        })
        .await
    }

    /// Checks or unchecks a checkbox.
    pub async fn tick(&self, css: &str, wanted: bool) -> Result<()> {
        until(&format!("the tick {css}"), SOON, async || {
            let field = self.find(css).await?;
            if field.is_selected().await.ok()? != wanted {
                field.click().await.ok()?;
            }
            (field.is_selected().await.ok()? == wanted).then_some(())
        })
        .await
    }

    /// The path of the current page.
    pub async fn path(&self) -> Result<String> {
        Ok(self.driver.current_url().await?.path().to_owned())
    }

    /// Takes screenshots at the current size and at phone size.
    pub async fn pictures(&self, name: &str) -> Result<()> {
        self.picture(name).await?;
        let tools = self.driver.cdp();
        tools.emulation().set_device_metrics_override(PHONE.0, PHONE.1, 1.0, true).await?;
        self.picture(&format!("{name}-phone")).await?;
        let wide = self.driver.execute("return document.documentElement.scrollWidth", Vec::new()).await?;
        tools.emulation().clear_device_metrics_override().await?;
        let width = wide.json().as_u64().unwrap_or(0);
        if width > PHONE.0.into() {
            self.note_too_wide(format!("{name} is {width} pixels wide"));
        }
        Ok(())
    }
}
