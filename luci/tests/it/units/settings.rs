//! Tests of `luci::options`.

use clap::Parser as _;
use luci::options::{Cli, Verb};

#[test]
fn the_service_starts_the_server() {
    let unit = include_str!("../../../../packaging/systemd/luci.service");
    let line = unit.lines().find_map(|line| line.strip_prefix("ExecStart=")).expect("a command");
    let cli = Cli::try_parse_from(line.split_whitespace()).expect("luci understands it");
    assert!(matches!(cli.command, Verb::Serve { .. }));
}
