//! On-demand checks of real servers using ldirectord: generates the configuration for a dry run and parses the results.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::live::addresses;
use model::conf::services::ldirectord::{Director, parse};

/// Settings that send, run or write something, or that start ldirectord in another way.
const LEFT_OUT: &[&str] = &[
    "autoreload",
    "callback",
    "execute",
    "supervised",
    "fork",
    "logfile",
    "monitorfile",
    "fallback",
    "fallback6",
    "fallbackcommand",
    "emailalert",
    "emailalertfrom",
    "emailalertfreq",
    "emailalertstatus",
    "smtp",
];

/// Maximum length of a reported reason; ldirectord quotes whole pages.
const REASON_MAX_CHARS: usize = 200;

/// The result of a check of a real server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TestedServer {
    /// Of the virtual service.
    pub service: String,
    pub address: String,
    /// `null` if ldirectord did not check it.
    pub responds: Option<bool>,
    /// The response, or why there is none.
    pub reason: String,
}

/// The configuration for the run. ldirectord writes the results of the first virtual service to `FOLDER/1`, and runs
/// `FOLDER/end` after all checks.
pub fn trial_config(config: &str, folder: &str) -> String {
    let director = parse(config);
    let settings = director.settings.iter().chain(director.services.iter().flat_map(|service| &service.settings));
    let left_out: Vec<u32> =
        settings.filter(|setting| LEFT_OUT.contains(&setting.name.as_str())).map(|setting| setting.line).collect();
    let mut text = String::new();
    for (number, line) in (1..).zip(config.lines()) {
        if !left_out.contains(&number) {
            text.push_str(line);
            text.push('\n');
        }
        if let Some(index) = director.services.iter().position(|service| service.line == number) {
            text.push_str(&format!("    monitorfile={folder}/{}\n", index + 1));
        }
    }
    text.push_str("\nvirtual=127.0.0.1:1\n    real=127.0.0.1:1 gate\n    checktype=external\n");
    text.push_str(&format!("    checkcommand={folder}/end\n"));
    text
}

/// The results of the run. `reports` has the text of a virtual service, by its number.
pub fn trial_results(config: &str, reports: impl Fn(usize) -> String) -> Vec<TestedServer> {
    let Director { services, .. } = parse(config);
    let mut results = Vec::new();
    for (number, service) in (1..).zip(&services) {
        let report = reports(number);
        for server in service.servers.iter().filter(|server| !server.is_out) {
            for (address, _) in addresses(service, server, None) {
                let found = report.lines().rev().find(|line| line.contains(&as_reported(&address)));
                let (responds, reason) = found.and_then(result).unzip();
                let service = service.address.clone();
                let reason = reason.unwrap_or_default();
                results.push(TestedServer { service, address, responds, reason });
            }
        }
    }
    results
}

/// ldirectord writes spaces instead of colons.
fn as_reported(address: &str) -> String {
    let words: Vec<&str> = address.split(':').filter(|word| !word.is_empty()).collect();
    format!(" {} ", words.join(" "))
}

/// `[Sun Dec 20 13:44:26 2026] [23] negotiate http tcp 10.9.0.1 83 1 masq / [down] 404 Not Found`
fn result(line: &str) -> Option<(bool, String)> {
    let (responds, said) = match line.split_once(" [up] ") {
        Some((_, said)) => (true, said),
        None => (false, line.split_once(" [down] ")?.1),
    };
    let said = said.replace("%0a", " ").replace("%0d", "").replace("%7c", "|").replace("%25", "%");
    let is_status = said.split(' ').next().is_some_and(|word| word.len() == 3 && word.parse::<u16>().is_ok());
    let reason = match said.trim() {
        "-" if responds => String::new(),
        "-" => "connection failed".to_owned(),
        "500 Timeout Alarm" => "timeout".to_owned(),
        said if responds || is_status || !line.contains(" negotiate http") => {
            // LWP reports its own errors as status 500.
            said.strip_prefix("500 Can't").map_or(said.to_owned(), |rest| format!("Can't{rest}"))
        }
        page => format!("the page does not have the expected text: {page}"),
    };
    Some((responds, reason.chars().take(REASON_MAX_CHARS).collect()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CONFIG: &str = "checktimeout=3\nemailalert=\"ops@example.com\"\nvirtual=192.0.2.80:80\n    \
        real=192.0.2.11:81 masq\n    real=192.0.2.12:81 masq\n    #real=192.0.2.13:81 masq\n    fallbackcommand=/bin/page\n    \
        request=\"ok\"\nvirtual6=[2001:db8::80]:80\n    real6=[2001:db8::11]:80 gate\n    checktype=connect\n";

    #[test]
    fn run_sends_nothing_and_writes_one_report_for_each_virtual_service() {
        let expected = "checktimeout=3\nvirtual=192.0.2.80:80\n    monitorfile=/x/1\n    real=192.0.2.11:81 masq\n    \
            real=192.0.2.12:81 masq\n    #real=192.0.2.13:81 masq\n    request=\"ok\"\nvirtual6=[2001:db8::80]:80\n    \
            monitorfile=/x/2\n    real6=[2001:db8::11]:80 gate\n    checktype=connect\n\nvirtual=127.0.0.1:1\n    \
            real=127.0.0.1:1 gate\n    checktype=external\n    checkcommand=/x/end\n";
        assert_eq!(trial_config(CONFIG, "/x"), expected);
        assert_eq!(parse(expected).faults, []);
    }

    #[test]
    fn reports_of_ldirectord_become_results_with_reasons() {
        let line =
            |server: &str, said: &str| format!("[Sun Dec 20 13:44:26 2026] [23] negotiate http tcp {server} {said}\n");
        let table = [
            ("[up] 200 OK", Some(true), "200 OK"),
            ("[down] 404 Not Found", Some(false), "404 Not Found"),
            ("[down] 500 Timeout Alarm", Some(false), "timeout"),
            (
                "[down] 500 Can't connect to 192.0.2.11:81 (Connection refused)",
                Some(false),
                "Can't connect to 192.0.2.11:81 (Connection refused)",
            ),
            ("[down] It works%0a", Some(false), "the page does not have the expected text: It works"),
        ];
        for (said, responds, reason) in table {
            let report = line("192.0.2.11 81 1 masq /ok", said);
            let results = trial_results(CONFIG, |number| if number == 1 { report.clone() } else { String::new() });
            assert_eq!((results[0].responds, results[0].reason.as_str()), (responds, reason));
            assert_eq!((results.len(), results[1].responds), (3, None));
        }
        let report = "[x] [23] connect tcp [2001 db8 11] 80 1 gate / [down] -\n".to_owned();
        let results = trial_results(CONFIG, |number| if number == 2 { report.clone() } else { String::new() });
        assert_eq!((results[2].responds, results[2].reason.as_str()), (Some(false), "connection failed"));
    }
}
