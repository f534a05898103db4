//! Forms and their previews in a browser: what the script adds, and how they look. With `SCREENSHOTS=1`, the pictures go
//! to `target/screenshots/forms`.

use std::path::Path;

use backend::language::Language;
use management::wire::servers::{Profile, ServerFacts};
use serde_json::json;
use thirtyfour::prelude::*;

use crate::browser::pages::{WIDE, assert_complete};
use crate::fake::Fake;
use crate::support::console::{PATIENCE, TestApp};
use crate::support::scene;
use crate::support::window::{LOOK_AGAIN, Viewport, Window};

struct Console {
    _luci: TestApp,
    base: String,
    window: Window,
    language: Language,
}

fn with_php(facts: &mut ServerFacts) {
    let description = "The PHP FastCGI Process Manager".to_owned();
    let php = Profile { unit: "php8.2-fpm.service".into(), description, ..Profile::default() };
    facts.running.iter_mut().for_each(|all| all.push(php.clone()));
}

impl Console {
    async fn open(language: Language) -> Self {
        let luci = TestApp::new().await;
        let fake = Fake::new();
        fake.change(|world| {
            world.protocol = Some(model::feature::PROTOCOL);
            world.servers.insert("node1".into(), with_php);
        });
        scene::cluster_with_db_disabled(&luci, &fake).await;
        let base = scene::serve(&luci).await;
        let window = Window::open().await;
        window.look(WIDE).await;
        window.accept_language(language.tag()).await;
        scene::log_in(&window, &base).await;
        Self { _luci: luci, base, window, language }
    }

    async fn visit(&self, path: &str) {
        self.window.visit(&format!("{}{path}", self.base)).await;
    }

    async fn find(&self, css: &str) -> WebElement {
        self.window.driver.query(By::Css(css)).wait(PATIENCE, LOOK_AGAIN).first().await.expect(css)
    }

    async fn click(&self, css: &str) {
        self.find(css).await.click().await.expect(css);
    }

    async fn go(&self, marker: &str) {
        self.window.go(&format!("[data-test={marker}]")).await.expect(marker);
    }

    async fn fill(&self, css: &str, text: &str) {
        let field = self.find(css).await;
        field.clear().await.expect(css);
        field.send_keys(text).await.expect(css);
    }

    async fn is_in_sight(&self, css: &str) -> bool {
        let script = format!("document.querySelector({}).getBoundingClientRect()", json!(css));
        self.window.ask(&format!("{script}.top >= 0 && {script}.bottom <= innerHeight && {script}.height > 0")).await
            == true
    }

    /// The page fits a desktop and a phone, and is translated. English is also checked for accessibility.
    async fn looks(&self, name: &str) {
        let album = Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../target/screenshots/forms"));
        for width in [390, 1440] {
            let look = Viewport { width, dark: self.language != Language::English };
            self.window.look(look).await;
            assert_eq!(self.window.findings(self.language, true).await, Vec::<String>::new(), "{name}");
            self.window.picture(&album.join(look.name()).join(format!("{name}.png"))).await;
        }
        if self.language == Language::English {
            assert_complete(&self.window, name).await;
        }
    }

    async fn preview_template(&self) {
        self.visit("/clusters/alpha/add-service?template=nginx").await;
        assert!(!self.is_in_sight("#a-fs-size").await);
        self.click("#data-folder").await;
        assert!(self.is_in_sight("#a-fs-size").await);
        self.click("#data-local").await;
        self.looks("template").await;
        self.fill("#name", "shop").await;
        self.fill("#a-ip-address", "10。0。0。30 / 255.255.255.0").await;
        self.go("submit-service").await;
        self.looks("template-refused").await;
        self.click("#a-program-files-from [value=node1]").await;
        self.go("submit-service").await;
        assert!(self.is_in_sight("[data-test=accept-review]").await, "the preview opens with its button");
        assert_eq!(self.find("#a-ip-address").await.value().await.unwrap().unwrap(), "10.0.0.30/24");
        self.looks("template-preview").await;
    }

    async fn type_priorities(&self) {
        self.visit("/clusters/alpha/add-failover-domain").await;
        self.fill("#priority-node1", "1").await;
        assert!(!self.find("#ordered").await.is_selected().await.unwrap());
        self.fill("#priority-node2", "2").await;
        assert!(self.find("#ordered").await.is_selected().await.unwrap());

        self.visit("/clusters/alpha/failover-domains/east#settings").await;
        self.fill("#priority-node1", "3").await;
        self.looks("domain").await;
        self.go("submit-domain").await;
        self.looks("preview").await;
        self.go("apply-draft").await;
        self.find("[data-test=move-to-node2]").await;
    }

    async fn preview_drafts(&self) {
        self.visit("/clusters/alpha/configure/versions/1/bring-back").await;
        self.looks("restore").await;
        self.go("confirm-draft").await;
        self.looks("preview-deletion").await;
        self.go("discard-draft").await;
        self.visit("/clusters/alpha/services/service:web/add-resource?kind=ip").await;
        self.fill("#a-address", "10.0.0.222").await;
        self.go("submit-resource-draft").await;
        self.go("review-draft").await;
        self.looks("preview-refused").await;
        self.go("discard-draft").await;
    }

    async fn synchronize_files(&self) {
        self.visit("/clusters/alpha/services/service:web/sync-files").await;
        self.click("#a-from [value=node1]").await;
        self.go("check-nodes").await;
        self.looks("files-preview").await;
        self.go("accept-review").await;
        self.find("[data-test=task-done]").await;
        self.visit("/clusters/alpha/services/service:web").await;
        self.window.look(Viewport { width: 390, dark: false }).await;
        let height = self.window.ask("document.documentElement.scrollHeight").await;
        assert!(height.as_u64().is_some_and(|height| height < 1700), "on a phone the page has {height} pixels");
        self.click("#file-versions > summary").await;
        self.looks("service").await;
    }

    async fn choose_files(&self) {
        let folder = tempfile::tempdir().unwrap();
        let files = [("ha.cf", "#".repeat(65 << 10)), ("notes.txt", "a".into()), ("haresources", "n1 httpd".into())];
        let paths = files.map(|(name, text)| {
            std::fs::write(folder.path().join(name), text).unwrap();
            folder.path().join(name).display().to_string()
        });
        self.visit("/import-heartbeat").await;
        self.find("#files").await.send_keys(paths.join("\n")).await.unwrap();
        self.find("#haresources").await.wait_until().has_value("n1 httpd").await.unwrap();
        let refusals = self.find("[data-test=file-refusals]").await.text().await.unwrap();
        assert!(refusals.contains("64 KiB") && refusals.contains("notes.txt"), "{refusals}");
        assert_eq!(self.find("#ha-cf").await.value().await.unwrap().unwrap(), "");
        self.looks("import").await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forms_ask_little_and_open_their_previews_in_sight() {
    for language in [Language::English, Language::Simplified] {
        let console = Console::open(language).await;
        console.preview_template().await;
        console.type_priorities().await;
        console.preview_drafts().await;
        console.synchronize_files().await;
        console.choose_files().await;
        console.window.driver.quit().await.expect("the window closes");
    }
}
