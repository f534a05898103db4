//! The `ricci` program: one node's HTTP interface (`serve`) and the local commands for pairing and inspecting the node.
// SPDX-License-Identifier: MIT OR Apache-2.0

use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use clap::Parser as _;
use commands::fencing::{fence_dlm, fence_drbd};
use node::journal::{self, JournalLine};
use ricci::applications::agent::resource;
use ricci::cli::arguments::{Arguments, Command};
use ricci::cli::commands as agent;
use ricci::{OwnLines, balancer};
use tracing_subscriber::layer::SubscriberExt as _;
use tracing_subscriber::util::SubscriberInitExt as _;
use tracing_subscriber::{EnvFilter, Layer as _};

fn main() -> ExitCode {
    match run(Arguments::parse()) {
        Ok(code) => code,
        Err(error) => {
            // Print one line with the causes. If stderr is unavailable, the exit code still reports the failure.
            let _ = writeln!(io::stderr(), "ricci: {error:#}{}", what_to_do(&error));
            ExitCode::FAILURE
        }
    }
}

fn what_to_do(error: &anyhow::Error) -> &'static str {
    let mut causes = error.chain().filter_map(|cause| cause.downcast_ref::<io::Error>());
    if causes.any(|cause| cause.kind() == io::ErrorKind::PermissionDenied) { "; run it as root" } else { "" }
}

fn run(Arguments { options, command }: Arguments) -> anyhow::Result<ExitCode> {
    let done = match command.unwrap_or(Command::Serve) {
        Command::Compose { action } => {
            return Ok(runtime(1)?.block_on(Box::pin(resource::run(&action))).into());
        }
        Command::Serve => {
            let own = OwnLines::default();
            start_logging(own.clone());
            let runtime = runtime(2)?;
            let outcome = runtime.block_on(agent::serve(options, own));
            // A password check that hangs in PAM must not delay the exit.
            runtime.shutdown_timeout(Duration::from_secs(1));
            outcome
        }
        Command::Token => agent::token(&options),
        Command::Status => runtime(1)?.block_on(agent::status(options)),
        Command::Fingerprint => agent::fingerprint(&options),
        Command::Reindex { service } => runtime(1)?.block_on(Box::pin(agent::reindex(options, &service))),
        Command::CorosyncConf => runtime(1)?.block_on(agent::refresh_corosync_conf(options)),
        Command::FallbackPage { config, text } => {
            start_logging(OwnLines::default());
            runtime(1)?.block_on(balancer::serve_page(&config, &text))
        }
        Command::CopyFiles(copy) => copy.run(),
        Command::ProbePort { port, pid_file } => runtime(1)?.block_on(balancer::serve_probe(port, &pid_file)),
        Command::FenceDlm => fence_dlm::run(&options.socket),
        Command::FenceDrbd { peer, minors, states } => fence_drbd::run(&options.socket, &peer, &states, &minors),
        Command::UpdatePackages => runtime(1)?.block_on(ricci::run_package_update(&options)),
        Command::Detach { pid_file, program } => {
            let (program, arguments) = program.split_first().ok_or_else(|| anyhow::anyhow!("no program named"))?;
            let error = agent::become_daemon(&pid_file, program, arguments);
            Err(anyhow::Error::from(error).context(format!("cannot run {}", program.display())))
        }
    };
    done.map(|()| ExitCode::SUCCESS)
}

fn runtime(threads: usize) -> io::Result<tokio::runtime::Runtime> {
    tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build()
}

/// Logs to stderr, and to memory for `/v1/log`.
fn start_logging(own: OwnLines) {
    let filter = EnvFilter::try_from_env("RICCI_LOG").unwrap_or_else(|_| EnvFilter::new("info"));
    let plain = tracing_subscriber::fmt::layer().with_ansi(false).with_target(false).with_writer(io::stderr);
    let lines = if journal::is_connected() { plain.event_format(JournalLine).boxed() } else { plain.boxed() };
    tracing_subscriber::registry()
        .with(filter)
        .with(lines)
        .with(tracing_subscriber::fmt::layer().with_ansi(false).with_target(false).without_time().with_writer(own))
        .init();
}
