//! Has a server test its own configuration. What it quotes from there stays on this node.

use engine::Operation;
use machine::systemd::{self, Command, Launch};
use management::formats::{commands, quotes};
use model::sentence;
use model::sentence::Sentence;
use model::status::{CheckCode, CheckState};
use node::output::server_passwords::Settings;

use super::outcome::TrialCheck;
use super::programs::is_installed;
use super::read_only::TestResult;
use super::server_tests::{self, NOT_INSTALLED, TOO_SLOW};
use super::transient::UnitTestError;
use super::{LIMIT, Step, beyond_test, fails};
use crate::resources::output::cause::cause;
use crate::resources::output::quoted_settings;

/// How servers report a missing file or folder.
const MISSING: [&str; 5] = ["No such file", "file not found", "does not exist", "Cannot access", "not a directory"];

/// Whether a test has failed because it ran without a network.
pub(super) fn lacks_network(output: &str) -> bool {
    output.contains("host not found") || lacks_address(output)
}

fn lacks_address(output: &str) -> bool {
    output.contains("Cannot assign requested address") || output.contains("no local interface found")
}

impl Step<'_> {
    pub(super) fn skip_own_test(&mut self, name: &str) {
        self.skip_configuration(name, sentence!("the cluster has no configuration test for it"));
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
        let known = server_tests::behind_shell(start);
        let start = known.as_ref().unwrap_or(start);
        let program = start.program.rsplit('/').next().unwrap_or_default();
        let test = match server_tests::find(start, self.trial.is_of_edit) {
            Some(test) => test,
            // The unit only groups others.
            None if program == "true" => return,
            None => return self.skip_own_test(name),
        };
        let wrapper = beyond_test::wrapper(program);
        let line = Vec::from_iter(wrapper.iter().chain(&test.words).map(String::as_str));
        let TestResult { code, output, lacks_mounts } = match Box::pin(self.run_as_unit(launch, &line)).await {
            Ok(tested) if tested.code == NOT_INSTALLED && test.words[0] != start.program => {
                return self.skip_configuration(name, sentence!("the program for its test is not installed"));
            }
            Ok(tested) if tested.code == TOO_SLOW && test.is_strict => {
                return self.skip_configuration(name, sentence!("its configuration test takes too long"));
            }
            Ok(tested) => tested,
            Err(error) if self.holds_edit_back(&error) => {
                return self.skip(CheckCode::Whole, sentence!("{name}, because {why}", name, why = error.reason()));
            }
            Err(error) => return self.skip_configuration(name, error.reason()),
        };
        let lack = output.lines().find(|line| MISSING.iter().any(|words| line.contains(words)));
        let may_lack_access =
            lack.is_some() || ["Permission denied", "unable to", "fd@"].iter().any(|it| output.contains(it));
        if code == 0 {
            let text = sentence!("{program} accepts its configuration", program);
            self.checks.push(TrialCheck::with(CheckState::Passed, CheckCode::Configuration, text));
            Box::pin(self.beyond_test(program, launch, &output)).await;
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
            let cause = Box::pin(self.rejection(name, &output)).await;
            self.find(CheckCode::Input, sentence!("{program} rejects its configuration: {cause}", program, cause));
            self.skip_configuration(name, sentence!("its test fails, but it may start all the same"));
        } else {
            let cause = Box::pin(self.rejection(name, &output)).await;
            self.find(
                CheckCode::Configuration,
                sentence!("{program} rejects its configuration: {cause}", program, cause),
            );
        }
    }

    /// A node that is busy, or whose systemd refuses the test, must not copy a typo. It is expected that systemd cannot
    /// run a unit whose user or files are missing, or are provided only by the start.
    fn holds_edit_back(&self, error: &UnitTestError) -> bool {
        let is_expected =
            || self.is_preceded || self.checks.iter().any(TrialCheck::is_problem) || !systemd::is_running();
        match error {
            UnitTestError::Impossible(_) => false,
            UnitTestError::NotRun(_) => self.trial.is_of_edit && !is_expected(),
            UnitTestError::TimedOut(_) => self.trial.is_of_edit,
        }
    }

    /// The cause without what it quotes, and the command that shows the rest.
    async fn rejection(&self, unit: &str, output: &str) -> Sentence {
        let file = self.output_file("test");
        if let Err(error) = quoted_settings::save(output, &file) {
            tracing::warn!("cannot save the output of a failure in {}: {error}", file.display());
        }
        // Every line of a test is about settings, and nginx quotes values with their line breaks.
        let output = self.without_secrets(output);
        let lines: Vec<String> = match output.find("[emerg]").and_then(|at| output[at..].split("\nnginx: ").next()) {
            Some(message) => vec![quotes::reduce(message)],
            // Apache begins with a harmless notice about its ServerName.
            None => output.lines().filter(|line| !line.starts_with("AH00558")).map(quotes::reduce).collect(),
        };
        let passwords = Settings::of_units(vec![unit.to_owned()]).passwords(LIMIT).await;
        let passwords = passwords.with_earlier(self.passwords.clone().unwrap_or_default());
        let cause = cause(&passwords.hide(&lines.join("\n")), Operation::Start);
        let command = commands::line(["cat", &file.to_string_lossy()]);
        model::status::with_full_output(&cause, &command)
    }
}
