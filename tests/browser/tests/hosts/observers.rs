//! Everybody who has an opinion about a cluster with nginx: luci's pages, its API, metrics and notifications, `clustat`,
//! and a client on another machine.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use browser::person::{SOON, until};
use browser::stage::{CLUSTER, PASSWORD, SERVICE, Stage, USER};
use demo::console::{Console, text_of, unescape};
use lab::Endpoint;
use lab::cluster::{ClusterOptions, SERVICE_ADDRESS};
use serde_json::Value;

/// Receives the notifications on luci's machine, one per line.
const WEBHOOK: &str = r#"
cat > /run/webhook.py <<'END'
from http.server import BaseHTTPRequestHandler, HTTPServer
class Hook(BaseHTTPRequestHandler):
    def do_POST(self):
        with open("/run/messages", "ab") as file:
            file.write(self.rfile.read(int(self.headers["Content-Length"])) + b"\n")
        self.send_response(204)
        self.end_headers()
HTTPServer(("127.0.0.1", 9099), Hook).serve_forever()
END
touch /run/messages; systemd-run --quiet --unit=webhook python3 /run/webhook.py
"#;

/// Kinds of problems that only luci can know of.
const OF_LUCI: [&str; 4] = ["ricci", "check", "fence-method-failed", "fencing-untested"];

/// Makes `web` an address, Debian's nginx and a client check.
pub(crate) fn nginx(options: &mut ClusterOptions) {
    options.rm = format!(
        "<service name=\"web\"><ip address=\"{SERVICE_ADDRESS}/24\"/><systemd name=\"nginx\" unit=\"nginx.service\"/>\
         <clientcheck type=\"http\" interval=\"2\" timeout=\"2\"/></service>\n"
    );
}

pub(crate) struct Observers<'a> {
    pub(crate) stage: &'a Stage,
    pub(crate) console: Console,
}

/// The English text of a field that also has its sentence.
pub(crate) fn text(value: &Value) -> &str {
    value["text"].as_str().unwrap_or_default()
}

impl<'a> Observers<'a> {
    pub(crate) async fn new(stage: &'a Stage) -> Result<Self> {
        let console = stage.console()?;
        console.log_in(USER, PASSWORD).await?;
        stage.suite.lab.sh_ok(Endpoint::Luci, WEBHOOK)?;
        let hook = [("kind", "webhook"), ("name", "ops"), ("url", "http://127.0.0.1:9099/"), ("severity", "warning")];
        console.submit("/add-notification", "/add-notification", &hook).await?;
        let all = Self { stage, console };
        let is_untested =
            async || all.api("").await.ok().filter(|body| body["problems"][0]["kind"] == "fencing-untested");
        until("untested fencing to be the first problem", SOON, is_untested).await?;
        all.accept(&["fencing-untested"]).await?;
        Ok(all)
    }

    /// Gets a path below the cluster in the API.
    pub(crate) async fn api(&self, path: &str) -> Result<Value> {
        Ok(serde_json::from_str(&self.console.page(&format!("/api/v1/clusters/{CLUSTER}{path}")).await?.html)?)
    }

    /// The notifications so far.
    pub(crate) fn messages(&self) -> Vec<Value> {
        let lines = self.stage.suite.lab.sh_ok(Endpoint::Luci, "cat /run/messages").unwrap_or_default();
        lines.lines().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Waits for a notification after the first `earlier` whose title and text are `wanted`.
    pub(crate) async fn message(
        &self,
        earlier: usize,
        limit: Duration,
        wanted: impl Fn(&str) -> bool,
    ) -> Result<String> {
        let whole = |one: &Value| ["title", "text"].map(|name| one[name].as_str().unwrap_or_default()).join("\n");
        let found = async || self.messages().iter().skip(earlier).map(whole).find(|one| wanted(one));
        until("a notification", limit, found).await.with_context(|| format!("{:#?}", self.messages()))
    }

    /// Accepts the present risks of these kinds, as an administrator would.
    pub(crate) async fn accept(&self, kinds: &[&str]) -> Result<()> {
        let day = self.stage.suite.lab.sh_ok(Endpoint::Luci, "date --date='2 days' +%F")?;
        let (body, page) = (self.api("").await?, format!("/clusters/{CLUSTER}/risks"));
        for problem in body["problems"].as_array().into_iter().flatten() {
            if kinds.iter().any(|kind| problem["kind"] == *kind) {
                let key = problem["key"].as_str().context("a key")?;
                self.console.submit(&page, &page, &[("key", key), ("reason", "a lab"), ("until", day.trim())]).await?;
            }
        }
        Ok(())
    }

    /// Waits until all agree that there is no problem.
    pub(crate) async fn green(&self, host: usize, limit: Duration) -> Result<()> {
        self.agree(host, None, true, limit).await.map(drop)
    }

    /// Waits until all agree on a problem with these words, or on none. `host` runs `clustat`. Returns the summary.
    pub(crate) async fn agree(
        &self,
        host: usize,
        words: Option<&str>,
        served: bool,
        limit: Duration,
    ) -> Result<String> {
        let begun = Instant::now();
        loop {
            match self.compare(host, words, served).await {
                Ok(summary) => return Ok(summary),
                Err(error) if begun.elapsed() >= limit => bail!("no agreement within {limit:?}: {error:#}"),
                Err(_) => tokio::time::sleep(Duration::from_millis(300)).await,
            }
        }
    }

    async fn compare(&self, host: usize, words: Option<&str>, served: bool) -> Result<String> {
        let (lab, body) = (&self.stage.suite.lab, self.api("").await?);
        let problems = body["problems"].as_array().context("problems")?;
        let told = format!("{:#}", body["problems"]);
        ensure!(problems.len() == usize::from(words.is_some()), "one cause is one problem: {told}");
        let first = problems.first().unwrap_or(&Value::Null);
        let (summary, cause) = (text(&first["summary"]), text(&first["cause"]));
        ensure!(words.is_none_or(|words| summary.contains(words) || cause.contains(words)), "{words:?}: {told}");

        let is_down = first["severity"] == "error" && first["services"][0] == SERVICE;
        ensure!(is_down != served, "clients should be served: {served}; {told}");
        let client =
            lab.sh(Endpoint::Client, &format!("curl --silent --fail --max-time 1 http://{SERVICE_ADDRESS}/"))?;
        ensure!(client.ok() == served, "the client: {client:?}; {told}");

        let headline = body["sentence"].as_str().context("a headline")?;
        let title = text(first.get("consequence").unwrap_or(&first["summary"]));
        ensure!(words.is_none() || headline == title, "the headline is {headline}: {told}");
        let shows = async |page: &str| -> Result<bool> {
            Ok(unescape(&text_of(&self.console.page(page).await?.html)).contains(headline))
        };
        for page in [format!("/clusters/{CLUSTER}"), "/clusters".to_owned()] {
            ensure!(shows(&page).await?, "{page} lacks {headline}");
        }
        ensure!(shows("/clusters?only=problems").await? == words.is_some(), "the clusters with problems; {told}");

        let metrics = self.console.page("/metrics").await?.html;
        let sum = |name: &str| -> f64 {
            let samples = metrics.lines().filter(|line| line.starts_with(name));
            samples.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
        };
        let level: u8 = first["severity"].as_str().map_or(0, |severity| if severity == "error" { 2 } else { 1 });
        let expected = (f64::from(level), f64::from(level.min(1)));
        ensure!((sum("ha_health{"), sum("ha_problems{")) == expected, "the metrics; {told}\n{metrics}");

        ensure!((sum("ha_service_down{") < 1.0) == served, "ha_service_down; {told}\n{metrics}");

        let clustat = lab.sh(Endpoint::Host(host), "clustat --problems")?;
        let is_of_nodes = words.is_some() && OF_LUCI.iter().all(|kind| first["kind"] != *kind);
        let (code, line) = if is_of_nodes { (i32::from(level), summary) } else { (0, "No problems.") };
        // The members query fence devices at their own times.
        let is_found_too =
            first["kind"] == "check" && clustat.code == 1 && words.is_some_and(|it| clustat.stdout.contains(it));
        ensure!(is_found_too || (clustat.code == code && clustat.stdout.contains(line)), "{clustat:?}; {told}");
        Ok(summary.to_owned())
    }
}
