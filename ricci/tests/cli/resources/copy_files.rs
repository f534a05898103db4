//! The two passes of `ricci copy-files`, with the real rsync. `diff` and `find` judge the copy.

use std::process::Command;

/// `pass first` and `pass last` copy the directory `a` to `b`.
const FUNCTIONS: &str = r#"
pass() { "$0" copy-files "$1" a b state; }
list() { (cd "$1"; find . -printf '%p %y %U:%G %m %l %n\n' | sort); }
same() { diff -r --no-dereference a b; diff <(list a) <(list b); }
age() { touch -d 2020-01-01 "$@"; }
mkdir a
"#;

fn story(script: &str) {
    let folder = tempfile::tempdir().unwrap();
    let words = ["-exc", &format!("{FUNCTIONS}{script}"), env!("CARGO_BIN_EXE_ricci")];
    let done = Command::new("bash").args(words).current_dir(folder.path()).output().unwrap();
    assert!(
        done.status.success(),
        "{}{}",
        String::from_utf8_lossy(&done.stdout),
        String::from_utf8_lossy(&done.stderr)
    );
}

#[test]
fn changes_with_the_same_size_and_time_arrive() {
    for between in ["", "rm -r state", "pass first"] {
        story(&format!(
            r"mkdir a/x a/y a/tree; odd=$'a/-line\nend \xff*'
            for f in a/rewritten a/gone a/linked a/x/f a/tree/f a/file; do echo old >$f; done; echo two >a/y/f
            IFS=; set -f; echo old >$odd; ln a/linked a/link; age a/rewritten a/linked a/x/f a/y/f $odd
            pass first; same
            echo new >a/rewritten; echo new >$odd; rm a/gone a/link a/file; echo new >a/link; age a/rewritten a/link $odd
            mv a/x a/z; mv a/y a/x; mv a/z a/y; rm -r a/tree; ln -s x a/tree; mkdir a/file; chmod 751 a
            {between}
            pass last; same"
        ));
    }
}

#[test]
fn writes_through_a_mapping_arrive() {
    // The target of the first pass is synced, which makes the next write update the ctime. A tmpfs never does that.
    story(
        r#"rmdir a; ln -s "$(mktemp -dp /dev/shm)" a; trap 'rm -r "$(readlink a)"' EXIT; echo old >a/table
        python3 - "$0" <<'END'
import ctypes, os, subprocess, sys
mmap = ctypes.CDLL(None).mmap
mmap.restype = ctypes.c_void_p
file = os.open("a/table", os.O_RDWR)
page = mmap(None, 4, 3, 1, file if os.getuid() == 0 else os.dup(file), 0)
os.close(file)
ctypes.memmove(page, b"one", 3)
subprocess.run([sys.argv[1], "copy-files", "first", "a", "b", "state"], check=True)
ctypes.memmove(page, b"two", 3)
END
        grep one b/table; pass last; grep two b/table"#,
    );
}

#[test]
fn last_pass_does_not_touch_unchanged_files_and_keeps_holes() {
    story(
        "echo old >a/still; truncate -s 64M a/sparse; pass first; pass first; before=$(stat -c '%i %z' b/still)
        echo end >>a/sparse; pass last; same
        [ \"$(stat -c '%i %z' b/still)\" = \"$before\" ]; [ $(du -k b/sparse | cut -f1) -lt 1000 ]",
    );
}

#[test]
fn file_that_changes_after_rsync_has_read_it_arrives_or_fails_the_last_pass() {
    story(
        r#"echo 000 >a/file; age a/file; mkdir bin
        printf '#!/bin/sh\n%s "$@"; date +%%N | tail -c 4 >a/file; touch -d 2020-01-01 a/file' "$(type -p rsync)" >bin/rsync
        chmod +x bin/rsync; PATH=$PWD/bin:$PATH pass first; pass last; same
        if PATH=$PWD/bin:$PATH pass last 2>said; then exit 1; fi; grep 'files have changed during the last pass' said"#,
    );
}

#[test]
fn missing_source_deletes_nothing() {
    story("echo kept >a/file; pass last; rm -r a; if pass last; then exit 1; fi; grep kept b/file");
}

#[test]
fn error_that_would_fail_the_last_pass_fails_the_first() {
    story(
        r#"echo kept >a/file; chmod 0 a/file; [ $UID != 0 ] || as='setpriv --bounding-set=-dac_override,-dac_read_search'
        if $as "$0" copy-files first a b state 2>said; then exit 1; fi; grep 'rsync failed.*a/file.*Permission denied' said"#,
    );
}
