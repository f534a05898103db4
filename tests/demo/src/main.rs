//! `cargo xtask demo`: lab hosts, luci, and a working cluster with fencing and five services. Runs until Ctrl-C (or
//! SIGTERM) and leaves nothing behind.
// SPDX-License-Identifier: MIT OR Apache-2.0

#![expect(clippy::print_stdout, reason = "the demo prints to the terminal")]

use anyhow::{Context, Result};
use clap::Parser;
use demo::console::Console;
use demo::suite::Suite;
use lab::cluster::SERVICE_ADDRESS;
use tokio::signal::unix::{SignalKind, signal};

const USER: &str = "admin";
const PASSWORD: &str = "admin-of-the-demo";

#[derive(Parser)]
struct Arguments {
    /// Number of hosts.
    #[arg(long, default_value_t = 3)]
    hosts: usize,
    /// Port of luci on 127.0.0.1.
    #[arg(long, default_value_t = 8084)]
    port: u16,
    /// Exit as soon as the cluster works (smoke test).
    #[arg(long)]
    once: bool,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    std::net::TcpListener::bind(("127.0.0.1", arguments.port))
        .with_context(|| format!("cannot listen on port {}; choose another one with --port", arguments.port))?;
    lab::sweep().context("what an earlier lab left behind could not be removed")?;
    println!("starting {} hosts and luci …", arguments.hosts);
    let suite = Suite::start(arguments.hosts, arguments.port)?;
    let console = Console::open(&suite.url())?;
    console.set_up(suite.setup_token(), USER, PASSWORD).await?;
    println!("luci runs at {} ({USER} / {PASSWORD}). Watch there how the cluster is built.", suite.url());
    demo::cluster::create(&suite, &console, |step| println!("{step} …")).await?;
    explain(&suite, arguments.hosts);
    if !arguments.once {
        let mut terminated = signal(SignalKind::terminate())?;
        tokio::select! {
            interrupted = tokio::signal::ctrl_c() => interrupted?,
            _ = terminated.recv() => {}
        }
    }
    println!("\ntaking everything down …");
    drop(console);
    let Suite { lab, .. } = suite;
    lab.down()?;
    Ok(())
}

fn explain(suite: &Suite, hosts: usize) {
    let name = suite.lab.name();
    let programs = std::env::current_exe().unwrap_or_default().with_file_name("");
    println!(
        "
luci      {}   (its certificate is its own; accept it)
log in    {USER} / {PASSWORD}
cluster   demo, {hosts} nodes
services  web (Apache), api (nginx), cache (Redis), files (Samba), each with a client check
database  reports (PostgreSQL, with a copy on each node; needs two nodes)

Try, as root in another terminal, after PATH=$PATH:{}
  who serves:                 lab --name {name} exec client curl -s http://{SERVICE_ADDRESS}/
  what the cluster says:      lab --name {name} exec node1 clustat
  cut the power of node1:     lab --name {name} off node1      then look at the page, at clustat, and ask who serves
  bring it back:              lab --name {name} on node1
  cut its network instead:    lab --name {name} cut node1      (it is fenced, then its service moves)
  hang Redis on its node:     lab --name {name} exec NODE pkill -STOP redis-server     (its client check notices)
  move the service:           lab --name {name} exec node1 clusvcadm -r web -m node2
  switch the primary:         lab --name {name} exec node1 clusvcadm -r reports -m node3

Ctrl-C ends it.",
        suite.url(),
        programs.display()
    );
}
