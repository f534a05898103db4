//! Makes sure that no PgBouncer stays paused, and reports those that could not be paused. The task of a database is
//! replaced whenever its phase or its configuration changes.

use std::time::Duration;

use futures_util::future::join_all;
use machine::clock::Clock;
use model::rhel6_text::shell_word;
use model::sentence;
use model::status::{Alarm, AlarmKind};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};

use super::console::{Console, ConsoleError};
use super::{Phase, PooledDatabase};

/// After the drain, clients wait this long for a primary. Then they get PgBouncer's errors.
const PRIMARY_WAIT: Duration = Duration::from_secs(30);
const ANSWER_WAIT: Duration = Duration::from_secs(3);
const RETRY_AFTER: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(10)];
/// A pause that was under way when its switchover was given up may arrive after the first resumption.
const LATE_PAUSE: Duration = Duration::from_secs(2);
/// Other nodes leave the first attempt to the primary's node, which may not reach the PgBouncer.
const SECOND_IN_LINE: Duration = Duration::from_secs(1);
/// How long a node that leaves waits for the new primary before it resumes what it has paused.
const EXIT_WAIT: Duration = Duration::from_secs(5);
const EXIT_POLL: Duration = Duration::from_millis(20);
const CHECK_EVERY: Duration = Duration::from_secs(60);
const CHECK_FAULTY_EVERY: Duration = Duration::from_secs(10);

async fn in_time(work: impl Future<Output = Result<(), ConsoleError>>) -> Result<(), ConsoleError> {
    timeout(ANSWER_WAIT, work).await.unwrap_or_else(|_| Err(ConsoleError::silent()))
}

/// `is_own`: this node is responsible, and tries until it succeeds.
async fn resume(console: &Console, is_own: bool) {
    if !is_own {
        sleep(SECOND_IN_LINE).await;
        return drop(in_time(console.resume()).await);
    }
    let mut pause = RETRY_AFTER[0];
    // An overloaded machine gets more time with each attempt.
    while let Err(error) = timeout(ANSWER_WAIT + pause, console.resume()).await.unwrap_or(Err(ConsoleError::silent())) {
        tracing::debug!("cannot resume the PgBouncer {}: {error}", console.pooler);
        sleep(pause).await;
        pause = (pause * 2).min(RETRY_AFTER[1]);
    }
    sleep(LATE_PAUSE).await;
    drop(in_time(console.resume()).await);
}

/// The last attempts for a PgBouncer that the cluster is about to forget.
pub(super) async fn release(console: &Console) {
    drop(in_time(console.resume()).await);
    sleep(LATE_PAUSE).await;
    drop(in_time(console.resume()).await);
}

/// A node that leaves does not learn when its database serves again, so it looks as a client would.
pub(super) async fn before_exit(console: Console) {
    let serves = async {
        let Some(address) = console.addresses.first() else { return };
        while !matches!(timeout(RETRY_AFTER[0], TcpStream::connect((*address, console.port))).await, Ok(Ok(_))) {
            sleep(EXIT_POLL).await;
        }
    };
    drop(timeout(EXIT_WAIT, serves).await);
    drop(in_time(console.resume()).await);
}

async fn fault(database: &PooledDatabase, console: &Console, clock: Clock) -> Option<Alarm> {
    let pooler = &console.pooler;
    let is_on_node = pooler.is_on_each_node() || database.nodes.iter().any(|node| node.as_str() == pooler.host);
    let why = match in_time(console.check()).await.err()? {
        ConsoleError::Unreachable(_) if is_on_node => return None,
        error => error.to_string(),
    };
    let cause = sentence!(
        "{node} cannot pause the PgBouncer {pooler} of {name}: {why}",
        node = database.node,
        pooler = pooler.to_string(),
        name = database.service.bare(),
        why
    );
    let remedy =
        sentence!("Check that PgBouncer runs there, and that the user is in its admin_users and its auth_file.")
            .with_command(
                sentence!("To see the entries, run:"),
                format!("ccs --lspoolers {}", shell_word(&database.service)),
            );
    Some(Alarm { service: Some(database.service.clone()), ..Alarm::new(AlarmKind::Pooler, cause, remedy, clock.now()) })
}

pub(super) async fn run(database: PooledDatabase, consoles: Vec<Console>, clock: Clock, report: impl Fn(Vec<Alarm>)) {
    if database.phase == Phase::Down {
        let logins = Vec::from_iter(consoles.iter().map(|console| in_time(console.prepare_resumption())));
        tokio::join!(join_all(logins), sleep(Duration::from_millis(database.drain_ms) + PRIMARY_WAIT));
    }
    let is_elsewhere = matches!(database.phase, Phase::Serving { is_here: false, .. });
    let is_own = |console: &Console| !is_elsewhere || console.pooler.is_on_each_node();
    let resumptions = Vec::from_iter(consoles.iter().map(|console| resume(console, is_own(console))));
    let checks = async {
        loop {
            let own = consoles.iter().filter(|console| is_own(console));
            let faults = Vec::from_iter(own.map(|console| fault(&database, console, clock)));
            let alarms = Vec::from_iter(join_all(faults).await.into_iter().flatten());
            let pause = if alarms.is_empty() { CHECK_EVERY } else { CHECK_FAULTY_EVERY };
            report(alarms);
            sleep(pause).await;
        }
    };
    tokio::join!(join_all(resumptions), checks);
}
