//! A client check by a program of the administrator. Its exit codes are those of `pg_isready`.

use std::ffi::OsString;
use std::path::Path;
use std::time::Duration;

use machine::process::{ProcessError, Run};
use model::sentence;

use super::{FaultKind, Request, RequestFault, no_answer, quote};

const EXIT_NO_ANSWER: i32 = 2;

pub(super) async fn run(request: Request<'_>) -> Result<(), RequestFault> {
    let check = request.check;
    let mut words = check.attribute("program").unwrap_or_default().split_whitespace();
    let program = Path::new(words.next().unwrap_or_default());
    let arguments: Vec<&str> = words.collect();
    let environment: [(&str, OsString); 3] = [
        ("CHECK_SERVICE", request.service.as_str().into()),
        ("CHECK_ADDRESS", check.address.map(|address| address.to_string()).unwrap_or_default().into()),
        ("CHECK_PORT", check.port.map(|port| port.to_string()).unwrap_or_default().into()),
    ];
    let wait = Duration::from_millis(check.timeout_ms);
    let ended = match (Run { program, arguments: &arguments, environment: &environment, stdin: &[], wait }).end().await
    {
        Ok(ended) => ended,
        Err(ProcessError::TooSlow { .. }) => return Err(no_answer(wait)),
        Err(error) => {
            return Err(RequestFault::unsent(sentence!("the request failed: {error}", error = model::chain(&error))));
        }
    };
    let end = match ended.code {
        Some(0) => return Ok(()),
        Some(code) => sentence!("the program exited with code {code}", code),
        None => sentence!("the program was killed by a signal"),
    };
    let text = match ended.stdout.lines().chain(ended.stderr.lines()).rfind(|line| !line.trim().is_empty()) {
        Some(line) => sentence!("{failure}: “{output}”", failure = end, output = quote(line.as_bytes())),
        None => end,
    };
    Err(RequestFault {
        kind: if ended.code == Some(EXIT_NO_ANSWER) { FaultKind::Silent } else { FaultKind::Error },
        text,
    })
}
