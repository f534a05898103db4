//! Whether this node is a virtual machine, which can be paused together with its watchdog.

use std::time::Duration;

use machine::process::stdout_if_success;

const LIMIT: Duration = Duration::from_secs(10);

/// A container says nothing about its machine. Unlike the processor's flags, systemd also knows guests that are not x86.
pub async fn is_guest() -> bool {
    let is = async |kind| stdout_if_success("systemd-detect-virt", &["--quiet", kind], LIMIT).await.is_some();
    is("--vm").await && !is("--container").await
}
