//! A headless Chromium whose width, theme, language and script support can change while it runs.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::Mutex;
use std::time::Duration;

use backend::language::Language;
use base64::Engine as _;
use serde_json::{Value, json};
use tempfile::TempDir;
use thirtyfour::prelude::*;
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{Child, Command};

use crate::support::console::PATIENCE;

pub(crate) const LOOK_AGAIN: Duration = Duration::from_millis(20);
/// One request runs all rules of axe-core, which takes minutes for a long page on a busy machine.
const HUNG: Duration = Duration::from_secs(600);

/// A browser window; closes along with its driver when dropped.
pub(crate) struct Window {
    pub(crate) driver: WebDriver,
    last_look: Mutex<Option<Viewport>>,
    _chromedriver: Child,
    _profile: TempDir,
}

/// Window width and theme.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Viewport {
    pub(crate) width: u32,
    pub(crate) dark: bool,
}

impl Viewport {
    pub(crate) fn name(self) -> String {
        format!("{}-{}", self.width, if self.dark { "dark" } else { "light" })
    }
}

impl Window {
    /// Opens a window. Chromium and chromedriver must be installed (`cargo xtask setup`).
    pub(crate) async fn open() -> Self {
        let profile = tempfile::tempdir().expect("folder");
        let (chromedriver, port) = driver(profile.path()).await;
        let mut capabilities = DesiredCapabilities::chrome();
        // The same engine without toolbars and tabs, which needs less processor time.
        capabilities.set_binary("/usr/lib/chromium/chromium-headless-shell").expect("capability");
        for argument in [
            "--headless=new",
            "--no-sandbox",
            "--disable-gpu",
            "--disable-dev-shm-usage",
            "--no-first-run",
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--hide-scrollbars",
            // Fewer processes, and none that is started in advance for the next page.
            "--in-process-gpu",
            "--disable-site-isolation-trials",
            "--enable-features=NetworkServiceInProcess2",
            "--disable-features=BackForwardCache,RenderDocument,PaintHolding,SpareRendererForSitePerProcess",
        ] {
            capabilities.add_arg(argument).expect("argument");
        }
        capabilities.accept_insecure_certs(true).expect("capability");
        let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
        let driver = WebDriver::builder(format!("http://127.0.0.1:{port}"), capabilities)
            .request_timeout(HUNG)
            .await
            .expect("a window");
        Self { driver, last_look: Mutex::new(None), _chromedriver: chromedriver, _profile: profile }
    }

    async fn tell(&self, method: &str, params: Value) -> Value {
        self.driver.cdp().send_raw(method, params).await.unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    /// Sets the preferred language of the browser.
    pub(crate) async fn accept_language(&self, tag: &str) {
        self.tell("Network.enable", json!({})).await;
        self.tell("Network.setExtraHTTPHeaders", json!({"headers": {"Accept-Language": tag}})).await;
    }

    pub(crate) async fn set_time_zone(&self, zone: &str) {
        self.tell("Emulation.setTimezoneOverride", json!({"timezoneId": zone})).await;
    }

    /// Enables or disables JavaScript.
    pub(crate) async fn allow_script(&self, allowed: bool) {
        self.tell("Emulation.setScriptExecutionDisabled", json!({"value": !allowed})).await;
    }

    /// Sets the width and theme. Unchanged values are skipped, because each change triggers
    /// a new layout.
    pub(crate) async fn look(&self, look: Viewport) {
        let last = self.last_look.lock().expect("lock").replace(look);
        if last.is_none_or(|last| last.width != look.width) {
            let size = json!({"width": look.width, "height": 900, "deviceScaleFactor": 1, "mobile": false});
            self.tell("Emulation.setDeviceMetricsOverride", size).await;
        }
        if last.is_none_or(|last| last.dark != look.dark) {
            let theme = if look.dark { "dark" } else { "light" };
            let features = json!({"features": [{"name": "prefers-color-scheme", "value": theme}]});
            self.tell("Emulation.setEmulatedMedia", features).await;
        }
    }

    pub(crate) async fn visit(&self, url: &str) {
        self.driver.goto(url).await.unwrap_or_else(|error| panic!("{url}: {error}"));
    }

    /// Evaluates a script, even if the page's own scripts are disabled.
    pub(crate) async fn ask(&self, script: &str) -> Value {
        let params = json!({"expression": script, "awaitPromise": true, "returnByValue": true});
        let said = self.tell("Runtime.evaluate", params).await;
        assert!(said.get("exceptionDetails").is_none(), "{said}");
        said["result"]["value"].clone()
    }

    /// Like `ask`, for a page with scripts that is slow to lay out. chromedriver gives `ask` only 60 s.
    pub(crate) async fn ask_patiently(&self, expression: &str) -> Value {
        self.driver.set_script_timeout(HUNG).await.expect("the timeout is set");
        let said = self.driver.execute(format!("return {expression}"), Vec::new()).await;
        said.unwrap_or_else(|error| panic!("{expression}: {error}")).json().clone()
    }

    /// Clicks a link or a button, and waits for the page that follows. WebDriver's click alone can return before the
    /// browser has begun to send a form.
    pub(crate) async fn go(&self, css: &str) -> WebDriverResult<()> {
        let page = self.driver.find(By::Tag("html")).await?;
        self.driver.find(By::Css(css)).await?.click().await?;
        page.wait_until().wait(PATIENCE, LOOK_AGAIN).error("no page follows the click").stale().await?;
        // WebDriver searches only a page that has loaded.
        self.driver.query(By::Tag("body")).wait(PATIENCE, LOOK_AGAIN).first().await.map(drop)
    }

    /// Clicks at a point of the window. WebDriver's click costs three times as much.
    pub(crate) async fn click_at(&self, x: f64, y: f64) {
        for kind in ["mousePressed", "mouseReleased"] {
            let click = json!({"type": kind, "x": x, "y": y, "button": "left", "clickCount": 1});
            self.tell("Input.dispatchMouseEvent", click).await;
        }
    }

    /// Enters a text in the field that has the focus.
    pub(crate) async fn enter(&self, text: &str) {
        self.tell("Input.insertText", json!({"text": text})).await;
    }

    /// Loads axe-core into the open page. Its half megabyte is sent to the window only once.
    pub(crate) async fn load_axe(&self) {
        const LOAD: &str = "(0, eval)(sessionStorage.axe ?? ''); 'axe' in sessionStorage";
        if self.ask(LOAD).await != true {
            self.ask(&format!("sessionStorage.axe = {}; {LOAD}", json!(axe_core()))).await;
        }
    }

    /// Translation and layout problems of the open page.
    pub(crate) async fn findings(&self, language: Language, script: bool) -> Vec<String> {
        said(&self.ask(&format!("{INSPECT}('{}', {script})", language.tag())).await)
    }

    /// Takes a full-page screenshot if `SCREENSHOTS` is set.
    pub(crate) async fn picture(&self, to: &Path) {
        if std::env::var_os("SCREENSHOTS").is_none() {
            return;
        }
        let params = json!({"format": "png", "captureBeyondViewport": true, "optimizeForSpeed": true});
        let said = self.tell("Page.captureScreenshot", params).await;
        let bytes = base64::engine::general_purpose::STANDARD.decode(said["data"].as_str().expect("a picture"));
        std::fs::create_dir_all(to.parent().expect("a folder")).expect("the folder of pictures");
        std::fs::write(to, bytes.expect("base64")).expect("the picture is written");
    }
}

/// Saves the HTML of a page if `SCREENSHOTS` is set, for work on the style sheet without a running luci.
pub(crate) fn save_page(to: &Path, html: &str) {
    if std::env::var_os("SCREENSHOTS").is_some() {
        std::fs::create_dir_all(to.parent().expect("a folder")).expect("the folder of pictures");
        std::fs::write(to, html).expect("the page is written");
    }
}

/// Finds missing translations, unfilled placeholders, content that is wider than the window,
/// and a missing notice that live updates are off.
const INSPECT: &str = r#"((wanted, script) => {
  const found = [];
  const lang = document.documentElement.lang;
  if (lang !== wanted) found.push("in the wrong language: " + lang);
  if (!script && document.body.dataset.live !== undefined && !document.querySelector("[id=link-state] noscript")) found.push("does not say that it is not live");
  for (const e of document.querySelectorAll("[data-missing]")) found.push("not in the catalogue: " + e.textContent);
  const text = document.body.innerText;
  for (const place of text.match(/\{~?\w*\}/g) || []) found.push("a place that is not filled: " + place);
  if (lang !== "en") for (const e of document.querySelectorAll("body span[lang=en]"))
    if (!e.closest("[data-given]")) found.push("in English: " + e.textContent);
  const wide = document.documentElement.scrollWidth - window.innerWidth;
  if (wide > 0) {
    const out = [...document.querySelectorAll("body *")].filter((e) => e.getBoundingClientRect().right > window.innerWidth + 1 && !e.closest(".scroll"));
    found.push(`${wide} px wider than the window: ` + out.slice(-2).map((e) => e.tagName + "." + e.className + " " + e.textContent.trim().slice(0, 40)).join(" | "));
  }
  return found;
})"#;

/// The strings in the result of a script.
pub(crate) fn said(value: &Value) -> Vec<String> {
    let all = value.as_array().expect("the script answers with a list");
    all.iter().filter_map(|one| one.as_str().map(str::to_owned)).collect()
}

/// Start attempts. chromedriver binds its addresses one by one, so another process can take the port.
const STARTS: usize = 5;

/// A driver, and the port on which it listens.
async fn driver(folder: &Path) -> (Child, u16) {
    for _ in 0..STARTS {
        let mut chromedriver = Command::new("chromedriver")
            .arg("--port=0")
            // For the profile. With --user-data-dir, chromedriver opens no first page in the headless shell.
            .env("TMPDIR", folder)
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()
            .expect("chromedriver starts; `cargo xtask setup` installs it");
        if let Some(port) = port_of(&mut chromedriver).await {
            return (chromedriver, port);
        }
    }
    panic!("chromedriver ended {STARTS} times without a word of its port");
}

/// The port that the driver chose; `None`: it has exited.
async fn port_of(chromedriver: &mut Child) -> Option<u16> {
    let mut lines = BufReader::new(chromedriver.stdout.take().expect("piped")).lines();
    while let Some(line) = lines.next_line().await.expect("text") {
        if let Some((_, port)) = line.split_once("started successfully on port ") {
            return Some(port.trim_end_matches('.').parse().expect("a port"));
        }
    }
    None
}

/// axe-core checks pages against WCAG. It has its own licence, so it is not in the repository.
fn axe_core() -> String {
    let path = std::env::var_os("AXE_CORE").map_or_else(
        || PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/../target/axe-core/package/axe.min.js")),
        PathBuf::from,
    );
    std::fs::read_to_string(&path)
        .unwrap_or_else(|error| panic!("{}: {error}; `cargo xtask setup` fetches it", path.display()))
}
