//! Batches (rhel6.md#ricci-batches): module function calls that run strictly in order. The first failure ends the
//! batch. The report has the structure of the request and is updated while the batch runs.

use std::sync::{Arc, Mutex, PoisonError};

use management::wire::api::HostOperationKind;

use super::call::{Arguments, FunctionResult, holder, unknown, var};
use super::queue::{Queue, QueuedBatch};
use super::report::{DONE, IN_PROGRESS, MODULE_FAILED, NEVER_RUN, REQUEST_FAILED, failure, set_status};
use super::xml::Element;
use super::{VERSION, cluster, service};
use crate::app::App;

/// The result of `list_modules`.
pub(super) const MODULES: &[&str] = &["cluster", "log", "reboot", "service"];

/// The state of a running batch.
pub(super) struct Progress {
    pub(super) id: u64,
    pub(super) queue: Queue,
    pub(super) origin: String,
    pub(super) batch: Element,
    /// Never locked while a step is under way.
    pub(super) report: Arc<Mutex<Element>>,
}

impl Progress {
    /// Writes to disk first: a reported state must survive a restart, and a report that was read must not reappear.
    async fn change(&self, change: impl FnOnce(&mut Element)) {
        let mut report = self.report.lock().unwrap_or_else(PoisonError::into_inner).clone();
        change(&mut report);
        let queued = QueuedBatch { origin: self.origin.clone(), batch: self.batch.clone(), report };
        if let Err(error) = self.queue.store(self.id, &queued).await {
            tracing::warn!(id = self.id, error = model::chain(&error), "cannot save a batch for a ricci restart");
        }
        *self.report.lock().unwrap_or_else(PoisonError::into_inner) = queued.report;
    }

    fn status_of(&self, number: usize) -> Option<String> {
        let report = self.report.lock().unwrap_or_else(PoisonError::into_inner);
        report.children.get(number).and_then(|module| module.attribute("status")).map(str::to_owned)
    }
}

/// Runs the steps that have not run yet.
pub(super) async fn run(app: &Arc<App>, progress: &Progress) {
    progress.change(|report| set_status(report, IN_PROGRESS)).await;
    let mut ended = DONE;
    for (number, module) in progress.batch.children.iter().filter(|child| child.name == "module").enumerate() {
        if progress.status_of(number).as_deref() == Some(DONE) {
            continue;
        }
        if ended != DONE {
            progress.change(|report| set_status(&mut report.children[number], NEVER_RUN)).await;
            continue;
        }
        progress.change(|report| set_status(&mut report.children[number], IN_PROGRESS)).await;
        let (status, response) = step(app, &progress.origin, module).await;
        ended = status;
        progress
            .change(|report| {
                set_status(&mut report.children[number], status);
                report.children[number].children = vec![response];
            })
            .await;
        let is_last = number + 1 == progress.report.lock().unwrap_or_else(PoisonError::into_inner).children.len();
        if status == DONE && reboots(module) && !is_last {
            // ricci runs the remaining steps after the reboot.
            return std::future::pending().await;
        }
    }
    progress.change(|report| set_status(report, ended)).await;
}

fn reboots(module: &Element) -> bool {
    let call = module.child("request").and_then(|request| request.child("function_call"));
    module.attribute("name") == Some("reboot") && call.and_then(|call| call.attribute("name")) == Some("reboot_now")
}

/// One call; its status and response.
async fn step(app: &Arc<App>, origin: &str, module: &Element) -> (&'static str, Element) {
    let Some(request) = module.child("request") else {
        return (MODULE_FAILED, Element::new("internal_error"));
    };
    let respond = |content: Element| {
        let sequence = request.attribute("sequence").unwrap_or_default();
        Element::new("response").with("API_version", VERSION).with("sequence", sequence).holding(content)
    };
    let name = module.attribute("name").unwrap_or_default();
    let known = MODULES.contains(&name);
    if !known || request.attribute("API_version") != Some(VERSION) {
        let description = if known { "unsupported API version".to_owned() } else { format!("no module '{name}'") };
        return (MODULE_FAILED, respond(Element::new("API_error").with("description", description).holding(apis())));
    }
    let Some(call) = request.child("function_call") else {
        return (MODULE_FAILED, respond(Element::new("internal_error")));
    };
    let function = call.attribute("name").unwrap_or_default();
    let called = call_function(app, origin, name, function, &Arguments(call)).await;
    let mut told = Element::new("function_response").with("function_name", function);
    match called {
        Ok(vars) => {
            told.children.push(var("success", "boolean", "true"));
            told.children.extend(vars);
            (DONE, respond(told))
        }
        Err(failed) => {
            tracing::info!(origin, module = name, function, why = failed.text, "legacy protocol call failed");
            told.children.extend(failure(failed));
            (REQUEST_FAILED, respond(told))
        }
    }
}

fn apis() -> Element {
    holder("APIs", "list_str", vec![Element::new("listentry").with("value", VERSION)])
}

async fn call_function(
    app: &Arc<App>,
    origin: &str,
    module: &str,
    function: &str,
    with: &Arguments<'_>,
) -> FunctionResult {
    match (module, function) {
        (_, "APIs") => Ok(vec![apis()]),
        ("cluster", _) => cluster::call(app, origin, function, with).await,
        ("service", _) => service::call(app, origin, function, with).await,
        ("reboot", "reboot_now") => {
            app.operations.begin(app, HostOperationKind::Reboot, false, origin).await?;
            Ok(Vec::new())
        }
        ("log", "get") => log(app, with).await,
        _ => Err(unknown(module, function)),
    }
}

/// The log lines of the last `age` seconds. If `tags` are given, the program or text must match one of them.
async fn log(app: &App, with: &Arguments<'_>) -> FunctionResult {
    let age_s: u64 = with.text("age").and_then(|text| text.parse().ok()).unwrap_or(u64::MAX);
    let tags: Vec<&str> = with
        .var("tags")
        .map(|tags| tags.children.iter().filter_map(|entry| entry.attribute("value")).collect())
        .unwrap_or_default();
    let all_of_them = with.is_set("intersection", false);
    let now_ms = crate::clock::now_ms();
    let entries = app.log.lines(crate::host::log::LINES_MAX).await?.into_iter().filter_map(|line| {
        let age = now_ms.saturating_sub(line.at_ms) / 1000;
        let has = |tag: &&str| line.program == **tag || line.text.contains(*tag);
        let tagged = tags.is_empty() || if all_of_them { tags.iter().all(has) } else { tags.iter().any(has) };
        (age <= age_s && tagged).then(|| {
            Element::new("logentry")
                .with("age", age.to_string())
                .with("domain", line.program)
                .with("pid", "0")
                .with("msg", line.text)
        })
    });
    Ok(vec![holder("log", "list_xml", entries.collect())])
}

#[cfg(test)]
mod tests {
    use std::future::Future as _;
    use std::pin::pin;
    use std::sync::mpsc;
    use std::task::{Context, Waker};

    use super::*;
    use crate::legacy::report::{SCHEDULED, scheduled};
    use crate::legacy::xml;

    #[test]
    fn batch_progress_is_saved_before_it_is_reported() {
        let folder = tempfile::tempdir().unwrap();
        let batch = xml::parse(b"<batch><module name=\"reboot\"/></batch>").unwrap();
        let report = Arc::new(Mutex::new(scheduled(&batch)));
        let queue = Queue::at(folder.path());
        let progress = Progress { id: 7, queue: queue.clone(), origin: "test".into(), batch, report };
        let runtime = tokio::runtime::Builder::new_current_thread().max_blocking_threads(1).build().unwrap();
        runtime.block_on(async {
            let queued = QueuedBatch {
                origin: "test".into(),
                batch: progress.batch.clone(),
                report: scheduled(&progress.batch),
            };
            queue.add(7, &queued).await.unwrap();
            // Nothing is written while the only writer thread is busy.
            let (let_go, busy) = mpsc::channel::<()>();
            let writer = tokio::task::spawn_blocking(move || busy.recv());
            let mut change = pin!(progress.change(|report| set_status(&mut report.children[0], DONE)));
            assert!(change.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());
            assert_eq!(progress.status_of(0).as_deref(), Some(SCHEDULED));
            let_go.send(()).unwrap();
            change.await;
            writer.await.unwrap().unwrap();
        });
        assert_eq!(progress.status_of(0).as_deref(), Some(DONE));
        assert_eq!(queue.load().1[0].1.report.children[0].attribute("status"), Some(DONE));
    }
}
