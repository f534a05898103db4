//! Bad input to every command: unknown options, unreadable files, inaccessible sockets, unresponsive daemons. Each
//! gives a one-sentence error, the documented exit code and an empty stdout.

use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::fake::{CommandOutput, FakeResponse, FakeRgmanager, run, run_impatiently, three_nodes};
use commands::ALL;
use model::control_socket::SocketRequest;

fn nowhere(program: &str, arguments: &[&str]) -> CommandOutput {
    let folder = tempfile::tempdir().unwrap();
    run(program, arguments, &folder.path().join("rgmanager.sk"), "")
}

#[test]
fn an_option_that_does_not_exist_is_named_and_nothing_is_done() {
    for definition in ALL {
        let program = definition.program;
        let ran = nowhere(program, &["-~"]);
        // clustat tolerates this, as in RHEL 6; ccs and fence_check have their own exit code; rg_test takes
        // subcommands.
        let code = match program {
            "clustat" => 0,
            "ccs" | "fence_check" => 2,
            "cl_status" => 11,
            _ => 1,
        };
        assert_eq!((ran.code, ran.out.as_str()), (code, ""), "{program}: {ran:?}");
        let first = ran.err.lines().next().unwrap_or_default();
        let expected = match program {
            "rg_test" => "rg_test: unknown command '-~'".to_owned(),
            _ => format!("{program}: invalid option -- '~'"),
        };
        assert_eq!(first, expected);
    }
}

#[test]
fn a_file_that_cannot_be_read_is_named_with_the_reason() {
    let folder = tempfile::tempdir().unwrap();
    let directory = folder.path().display().to_string();
    let missing = folder.path().join("missing.conf").display().to_string();
    for (program, before, after) in
        [("ccs_config_validate", "-f", None), ("rg_test", "test", None), ("ccs", "-f", Some("--lsnodes"))]
    {
        for (file, why) in [(&directory, "Is a directory"), (&missing, "No such file or directory")] {
            let mut arguments = vec![before, file.as_str()];
            arguments.extend(after);
            let ran = nowhere(program, &arguments);
            assert_eq!(ran.code, 1, "{program}: {ran:?}");
            assert!(ran.err.contains(file.as_str()) && ran.err.contains(why), "{program}: {}", ran.err);
            assert_eq!(ran.err.trim_end().lines().count(), 1, "{program}: {}", ran.err);
        }
    }
}

/// Runs a command as a user without access to the socket; `None` if the test is not running as root.
fn as_nobody(fake: &FakeRgmanager, path: &str, arguments: &[&str]) -> Option<CommandOutput> {
    let output = Command::new(path)
        .args(arguments)
        .env("RGMANAGER_SOCKET", fake.socket())
        .env("TZ", "UTC")
        .uid(65534)
        .gid(65534)
        .current_dir("/")
        .stdin(Stdio::null())
        .output()
        .ok()?;
    Some(CommandOutput {
        out: String::from_utf8(output.stdout).unwrap(),
        err: String::from_utf8(output.stderr).unwrap(),
        code: output.status.code().unwrap(),
    })
}

#[test]
fn socket_permission_error_is_reported_and_no_request_is_sent() {
    // Only the user who runs the tests can access the fake's folder.
    let fake = FakeRgmanager::with_status(three_nodes());
    let cases: [(&str, &[&str], i32, &str, &str); 4] = [
        (
            env!("CARGO_BIN_EXE_clusvcadm"),
            &["-d", "web"],
            238,
            "Local machine disabling service:web...Permission denied\n",
            "Run clusvcadm as root.",
        ),
        (env!("CARGO_BIN_EXE_fence_tool"), &["ls"], 1, "", "fence_tool: permission denied for "),
        (env!("CARGO_BIN_EXE_fence_ack_manual"), &["-O", "node3"], 1, "", "fence_ack_manual: permission denied for "),
        (env!("CARGO_BIN_EXE_clustat"), &["-s", "web"], 1, "", "Could not connect to CMAN: "),
    ];
    for (path, arguments, code, out, err) in cases {
        let Some(ran) = as_nobody(&fake, path, arguments) else { return };
        // If corosync is running, clustat can still list the members.
        if path.ends_with("clustat") && Path::new("/run/corosync.pid").exists() {
            continue;
        }
        assert_eq!((ran.code, ran.out.as_str()), (code, out), "{path}: {ran:?}");
        assert!(ran.err.starts_with(err), "{path}: {}", ran.err);
    }
    assert!(fake.asked().is_empty());
}

#[test]
fn every_command_reports_an_unresponsive_daemon() {
    let fake = FakeRgmanager::start(|_: &SocketRequest| FakeResponse::Nothing);
    for (program, arguments) in [
        ("clusvcadm", &["-e", "web"][..]),
        ("clusvcadm", &["-S"]),
        ("fence_tool", &["ls"]),
        ("fence_tool", &["dump"]),
        ("fence_check", &[]),
        ("fence_ack_manual", &["node3"]),
        ("cman_tool", &["services"]),
        ("cman_tool", &["version"]),
    ] {
        let ran = run_impatiently(program, arguments, &fake.socket());
        assert_ne!(ran.code, 0, "{program} {arguments:?}");
        assert_eq!(ran.out, "", "{program} {arguments:?}");
        assert!(ran.err.contains("rgmanager did not respond within"), "{program} {arguments:?}: {}", ran.err);
    }
}
