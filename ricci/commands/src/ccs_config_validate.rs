//! `ccs_config_validate`: checks a cluster.conf (rhel6.md#validation) with the same rules as rgmanager, ricci and
//! luci. Changes nothing.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use model::conf::{Severity, load};

use super::VERSION;
use super::cluster::conf_file::{default_path, read, render_findings};
use super::command_line::definition::{CompletionSource, Definition, HELP, Operands, flag, value, version};
use super::command_line::getopt::{self, Getopt, Item};
use super::terminal::console::{complain, print};
use node::secrets::{Secrets, findings as secret_findings};

const USAGE: &str = "\
usage: ccs_config_validate [-v] [-f FILE | -l FILE]
    -f FILE         the file to check; default: the cluster.conf of this node
    -l FILE         same as -f
    -v              also show notes and a summary
    -V, --version   show the version
    -h, --help      show this help
    -u -r -n -o -C LOADER -t FILE   ignored, for compatibility
";

/// Options of `ccs_config_validate`.
pub const DEFINITION: Definition = Definition {
    program: "ccs_config_validate",
    purpose: "check a cluster.conf",
    options: &[
        value('f', "FILE", CompletionSource::File, "the file to check"),
        value('l', "FILE", CompletionSource::File, "the file to check"),
        flag('v', "also show notes and a summary"),
        version('V'),
        HELP,
        flag('u', "ignored, for compatibility").hidden(),
        flag('r', "ignored, for compatibility").hidden(),
        flag('n', "ignored, for compatibility").hidden(),
        flag('o', "ignored, for compatibility").hidden(),
        value('C', "LOADER", CompletionSource::Nothing, "ignored, for compatibility").hidden(),
        value('t', "FILE", CompletionSource::Nothing, "ignored, for compatibility").hidden(),
    ],
    operands: Operands::Each(CompletionSource::File),
};

#[derive(Debug, Default)]
struct Options {
    file: Option<PathBuf>,
    verbose: bool,
}

enum CliAction {
    Check(Options),
    Version,
    Usage,
    Unknown(String),
}

/// Runs the command.
pub fn main() -> ExitCode {
    match parse(getopt::process_arguments()) {
        CliAction::Check(options) => {
            let path = options.file.unwrap_or_else(default_path);
            ExitCode::from(check(&path, options.verbose))
        }
        CliAction::Version => {
            print(&format!("ccs_config_validate version {VERSION}\n"));
            ExitCode::SUCCESS
        }
        CliAction::Usage => {
            print(USAGE);
            ExitCode::SUCCESS
        }
        CliAction::Unknown(sentence) => {
            complain(&format!("ccs_config_validate: {sentence}\n{USAGE}"));
            ExitCode::FAILURE
        }
    }
}

fn parse(arguments: Vec<String>) -> CliAction {
    let mut getopt = Getopt::new(&DEFINITION, arguments);
    let mut options = Options::default();
    for item in getopt.by_ref() {
        match item {
            Item::Flag('v') => options.verbose = true,
            Item::Flag('V') | Item::Long("version", _) => return CliAction::Version,
            Item::Flag('u' | 'r' | 'n' | 'o') | Item::Value('C' | 't', _) => {}
            Item::Value('f' | 'l', file) if options.file.is_none() => options.file = Some(file.into()),
            Item::Value('f' | 'l', _) => return CliAction::Unknown("only one file is allowed".into()),
            Item::Unknown(sentence) => return CliAction::Unknown(sentence),
            Item::Flag(_) | Item::Value(..) | Item::Long(..) => return CliAction::Usage,
        }
    }
    for operand in getopt.into_operands() {
        if options.file.is_some() {
            return CliAction::Unknown(format!("unexpected argument '{operand}'"));
        }
        options.file = Some(operand.into());
    }
    CliAction::Check(options)
}

fn check(path: &Path, verbose: bool) -> u8 {
    let text = match read(path) {
        Ok(text) => text,
        Err(error) => {
            complain(&format!("ccs_config_validate: {}", model::chain(&error)));
            print("Configuration fails to validate\n");
            return 1;
        }
    };
    let mut loaded = load(&text);
    if path == default_path() {
        loaded.findings.extend(secret_findings(&Secrets::beside(path), &loaded.document));
    }
    let least = if verbose { Severity::Info } else { Severity::Warning };
    let findings = render_findings(&path.display().to_string(), &loaded.findings, least);
    if !findings.is_empty() {
        complain(findings.trim_end());
    }
    if loaded.has_errors() {
        print("Configuration fails to validate\n");
        return 1;
    }
    if let Some(conf) = loaded.conf.as_ref().filter(|_| verbose) {
        print(&format!(
            "Cluster {}, version {}: {} nodes, {} fence devices, {} failover domains, {} services\n",
            conf.name,
            conf.version,
            conf.nodes.len(),
            conf.fence_devices.len(),
            conf.domains.len(),
            conf.services.len()
        ));
    }
    print("Configuration validates\n");
    0
}
