//! Has a server test its own configuration. What it quotes from there stays on this node.

use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::{Duration, Instant};

use engine::Operation;
use management::formats::{commands, quotes};
use shared::sentence;
use shared::sentence::Sentence;
use shared::status::{CheckCode, CheckState};

use super::outcome::Found;
use super::programs::is_installed;
use super::read_only::{NotRun, Tested};
use super::server_tests::{self, NOT_INSTALLED};
use super::{Step, fails};
use crate::cause::cause;
use crate::systemd::{Command, Launch};

/// A test that ends without a result after this time has timed out.
const SLOW: Duration = Duration::from_secs(25);
/// How servers report a missing file or folder.
const MISSING: [&str; 5] = ["No such file", "file not found", "does not exist", "Cannot access", "not a directory"];

/// Whether a test has failed because it ran without a network.
pub(super) fn lacks_network(output: &str) -> bool {
    output.contains("host not found") || lacks_address(output)
}

fn lacks_address(output: &str) -> bool {
    output.contains("Cannot assign requested address") || output.contains("no local interface found")
}

/// The numeric addresses in the settings of nginx.
pub(super) fn listen_addresses(settings: &str) -> impl Iterator<Item = IpAddr> {
    let lines = settings.lines().filter_map(|line| line.split('#').next());
    lines.flat_map(|line| line.split([';', '{', '}'])).filter_map(|directive| {
        let mut words = directive.split_whitespace();
        words.next().filter(|word| *word == "listen")?;
        let value = words.next()?.trim_matches(['"', '\'']);
        value.parse::<SocketAddr>().map(|socket| socket.ip()).or_else(|_| value.trim_matches(['[', ']']).parse()).ok()
    })
}

impl Step<'_> {
    pub(super) fn skip_own_test(&mut self, name: &str) {
        self.skip_configuration(name, sentence!("no test of it is known"));
    }

    pub(super) fn skip_configuration(&mut self, name: &str, why: Sentence) {
        self.skip(CheckCode::Configuration, sentence!("the configuration of {name}, because {why}", name, why));
    }

    /// The agent of Apache does not run this test in its validation.
    pub(super) async fn test_of_apache(&mut self, file: &str, options: &str) {
        let is_debian = !fails("test", &["-x", "/usr/sbin/apache2ctl"]).await;
        let program = if is_debian { "/usr/sbin/apache2ctl" } else { "/usr/sbin/httpd" }.to_owned();
        let file = ["-f", file].into_iter().filter(|_| !file.is_empty());
        let arguments = file.chain(["-DSTATUS"]).chain(options.split_whitespace()).map(str::to_owned).collect();
        let start = Command { program, arguments, may_fail: false };
        Box::pin(self.own_test(&self.resource.to_string(), &Launch::default(), &start)).await;
    }

    pub(super) async fn own_test(&mut self, name: &str, launch: &Launch, start: &Command) {
        let program = start.program.rsplit('/').next().unwrap_or_default();
        let test = match server_tests::find(start, self.trial.is_of_edit) {
            Some(test) => test,
            // The unit only groups others.
            None if program == "true" => return,
            None => return self.skip_own_test(name),
        };
        let (line, begun) = (Vec::from_iter(test.words.iter().map(String::as_str)), Instant::now());
        let Tested { code, output, lacks_mounts } = match Box::pin(self.run_as_unit(launch, &line)).await {
            Ok(tested) if tested.code == NOT_INSTALLED && line[0] != start.program => {
                return self.skip_configuration(name, sentence!("the program for its test is not installed"));
            }
            Ok(tested) => tested,
            // A busy node must not copy a typo.
            Err(NotRun(why)) if self.trial.is_of_edit && begun.elapsed() > SLOW => {
                return self.skip(CheckCode::Whole, sentence!("{name}, because {why}", name, why));
            }
            Err(NotRun(why)) => return self.skip_configuration(name, why),
        };
        let lack = output.lines().find(|line| MISSING.iter().any(|words| line.contains(words)));
        let may_lack_access =
            lack.is_some() || ["Permission denied", "unable to", "fd@"].iter().any(|it| output.contains(it));
        if code == 0
            && program == "nginx"
            && let Some(cause) = Box::pin(self.missing_address(launch, &line)).await
        {
            self.find(
                CheckCode::Configuration,
                sentence!("{program} rejects its configuration: {cause}", program, cause),
            );
        } else if code == 0 {
            let text = sentence!("{program} accepts its configuration", program);
            self.checks.push(Found::with(CheckState::Passed, CheckCode::Configuration, text));
            let gap = match !program.starts_with("apache") && program != "httpd" {
                true => sentence!("the addresses on which {program} listens, because its test opens no port", program),
                false => {
                    sentence!("the addresses, certificates and keys of {program}, because its test opens none", program)
                }
            };
            self.skip(CheckCode::Port, gap);
        } else if lacks_address(&output) && !self.trial.is_owner() {
            self.skip_configuration(name, sentence!("its test needs the address of the service"));
        } else if lacks_mounts || (launch.has_privileges && may_lack_access) || (self.is_preceded && lack.is_some()) {
            let mut named =
                lack.unwrap_or_default().split(|letter: char| letter.is_whitespace() || "\"'".contains(letter));
            if let Some(path) =
                named.find(|word| is_installed(word) && !word.contains(':') && quotes::reduce(word) == *word)
            {
                self.file(path, CheckCode::Requirement).await;
            }
            self.skip_configuration(name, sentence!("its test needs files that only the start provides"));
        } else if test.is_strict && !self.trial.is_of_edit {
            let cause = self.rejection(&output);
            self.find(CheckCode::Input, sentence!("{program} rejects its configuration: {cause}", program, cause));
            self.skip_configuration(name, sentence!("its test fails, but it may start all the same"));
        } else {
            let cause = self.rejection(&output);
            self.find(
                CheckCode::Configuration,
                sentence!("{program} rejects its configuration: {cause}", program, cause),
            );
        }
    }

    /// What the `test` of nginx would have found if it might open ports. Only the owner has all addresses.
    async fn missing_address(&self, launch: &Launch, test: &[&str]) -> Option<String> {
        if !self.trial.is_owner() {
            return None;
        }
        let line = [&["/bin/sh", "-c", r#""$$@" -T | grep -aw listen; true"#, "sh"], test].concat();
        // Without an answer, the addresses stay "not checked".
        let listed = self.run_as_unit(launch, &line).await.ok()?.output;
        listen_addresses(&listed).find_map(|address| {
            let error = UdpSocket::bind((address, 0)).err()?;
            (error.kind() == ErrorKind::AddrNotAvailable).then(|| format!("listen {address}: {error}"))
        })
    }

    /// The cause without what it quotes, and the command that shows the rest.
    fn rejection(&self, output: &str) -> Sentence {
        let file = self.output_file("test");
        if let Err(error) = crate::withheld::save(output, &file) {
            tracing::warn!("cannot save the output of a failure in {}: {error}", file.display());
        }
        // Every line of a test is about settings, and nginx quotes values with their line breaks.
        let output = self.without_secrets(output);
        let lines: Vec<String> = match output.find("[emerg]").and_then(|at| output[at..].split("\nnginx: ").next()) {
            Some(message) => vec![quotes::reduce(message)],
            // Apache begins with a harmless notice about its ServerName.
            None => output.lines().filter(|line| !line.starts_with("AH00558")).map(quotes::reduce).collect(),
        };
        let (cause, command) =
            (cause(&lines.join("\n"), Operation::Start), commands::line(["cat", &file.to_string_lossy()]));
        sentence!("{cause} (for the full message, run on that node: {command})", cause, command)
    }
}
