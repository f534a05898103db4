//! The resource agent of load balancers, run as rgmanager runs it, with a stand-in for ipvsadm: the
//! kernel of a test machine has no LVS. Needs root and the packaged resource agents.

use std::path::Path;
use std::process::Command;

/// Runs in private namespaces.
const PREPARE: &str = "
mount -t tmpfs tmpfs /mnt
mkdir /mnt/upper /mnt/work
mount -t overlay overlay -o lowerdir=/usr/sbin,upperdir=/mnt/upper,workdir=/mnt/work /usr/sbin
mount -t tmpfs tmpfs /run
ip link set lo up
export OCF_ROOT=/usr/lib/ocf OCF_RESOURCE_INSTANCE=web.lvs.lvs HA_LOGFACILITY=none
";

/// The fake daemon exits immediately, or never, depending on its file.
const SCRIPT: &str = r#"
cat >/usr/sbin/ldirectord <<'END'
#!/bin/sh
pid_file=/run/ldirectord.${1##*/}.pid
case $2 in
status) ! grep -q oops "$1" || { echo "Error [1] reading file at line 2: Unknown command oops"; exit 2; } ;;
start) setsid "$0" "$1" daemon >/dev/null 2>&1 & ;;
daemon)
    trap 'grep -q silent "$1" || { rm "$pid_file"; exit; }' TERM
    echo $$ >"$pid_file"
    while :; do sleep 0.1; done
    ;;
esac
END
cat >/usr/sbin/ipvsadm <<'END'
#!/bin/sh
[ -e /proc/sys/net/ipv4/vs ] || { echo "Can't initialize ipvs: Protocol not available" >&2; exit 2; }
[ "$1" = -L ] && echo '  -> 192.0.2.11:80  Masq    1      0      0' || echo ipvsadm "$@" >>/run/ipvsadm
END
cp "$ricci" /usr/sbin/ricci
chmod 755 /usr/sbin/ldirectord /usr/sbin/ipvsadm
run() {
    for operation; do
        code=0
        "$agent" "$operation" >/run/output 2>&1 || code=$?
        echo "$operation: $code"
        grep -o 'ldirectord refuses.*\|cannot balance load.*' /run/output || true
    done
}
export OCF_RESKEY_config='virtual=192.0.2.80:80'
mount -t tmpfs tmpfs /proc/sys/net/ipv4
run validate-all start
mkdir /proc/sys/net/ipv4/vs
run monitor validate-all start
grep -r . /proc/sys/net/ipv4/vs | sort
run start monitor
stat -c '%a %n' /run/cluster/lvs/*.cf
export OCF_RESKEY_config='virtual=192.0.2.81:80'
run monitor
export OCF_RESKEY_config='oops'
run validate-all monitor
grep -h . /run/cluster/lvs/*.cf
run stop monitor stop
export OCF_RESKEY_config='virtual=127.0.0.80:80
    fallback=127.0.0.1:80'
page() {
    for _ in $(seq 50); do
        curl -s http://127.0.0.80/ | grep -o "$1" && return
        sleep 0.1
    done
}
run start
page 'This site is temporarily unavailable'
export OCF_RESKEY_page='Back at 8'
run monitor
page 'Back at 8'
run stop
curl -s http://127.0.0.80/ || echo "no page: $?"
export OCF_RESKEY_config='virtual=192.0.2.82:80 # silent'
run start stop monitor
cat /run/ipvsadm
ls /run/cluster/lvs
"#;

const EXPECTED: &str = "\
validate-all: 5
cannot balance load (Can't initialize ipvs: Protocol not available); install and boot a kernel with the module ip_vs
start: 5
cannot balance load (Can't initialize ipvs: Protocol not available); install and boot a kernel with the module ip_vs
monitor: 7
validate-all: 0
start: 0
/proc/sys/net/ipv4/vs/expire_nodest_conn:1
/proc/sys/net/ipv4/vs/expire_quiescent_template:1
start: 0
monitor: 0
600 /run/cluster/lvs/web.lvs.lvs.cf
monitor: 0
validate-all: 6
ldirectord refuses the configuration: Error [1] reading file at line 2: Unknown command oops
monitor: 0
ldirectord refuses the configuration: Error [1] reading file at line 2: Unknown command oops
virtual=192.0.2.81:80
autoreload = yes
supervised = no
stop: 0
monitor: 7
stop: 0
start: 0
This site is temporarily unavailable
monitor: 0
Back at 8
stop: 0
no page: 7
start: 0
stop: 0
monitor: 7
ipvsadm -D -t 192.0.2.82:80
";

/// The real ldirectord. A module that its first check needs for a page loads for longer than the timeout. The server
/// is absent, then answers, then hangs.
const SLOW_MODULE: &str = r#"
cat >/usr/sbin/ipvsadm <<'END'
#!/bin/sh
line=$*
case $line in
*' -w '*) echo "${line##* }" >/run/weight ;;
'-L -n') printf '.\n.\n.\nTCP 192.0.2.80:80 wrr\n  -> 127.0.0.11:80 Masq %s\n' "$(cat /run/weight)" ;;
esac
END
echo 1 >/run/weight
chmod 755 /usr/sbin/ipvsadm
mount -t tmpfs tmpfs /var/log
mkdir /run/HTML
{ echo 'BEGIN { sleep 3 }'; cat /usr/lib/*/perl5/*/HTML/HeadParser.pm; } >/run/HTML/HeadParser.pm
echo ok >/run/test.html
export PERL5LIB=/run OCF_RESKEY_config='checktimeout=2
checkinterval=1
quiescent=yes
virtual=192.0.2.80:80
    real=127.0.0.11:80 masq
    request="test.html"
    receive="ok"'
weight() {
    timeout 120 sh -c "until grep $1 /run/weight; do sleep 0.1; done"
}
"$agent" start >/dev/null 2>&1
weight 0
/usr/bin/python3 -m http.server --directory /run --bind 127.0.0.11 80 >/dev/null 2>&1 &
weight 1
kill -STOP $!
weight 0
"#;

fn expect(script: &str, expected: &str) {
    let agent = Path::new(env!("CARGO_MANIFEST_DIR")).join("../packaging/agents/lvs");
    let output = Command::new("unshare")
        .args(["--mount", "--net", "--pid", "--fork", "--kill-child=SIGKILL", "--mount-proc", "sh", "-euc"])
        .arg(format!("{PREPARE}{script}"))
        .env("agent", agent)
        .env("ricci", env!("CARGO_BIN_EXE_ricci"))
        .output()
        .unwrap();
    let told = (String::from_utf8(output.stdout).unwrap(), String::from_utf8(output.stderr).unwrap());
    assert_eq!(told, (expected.to_owned(), String::new()));
}

#[test]
fn the_agent_changes_a_running_load_balancer_and_stops_one_that_hangs() {
    expect(SCRIPT, EXPECTED);
}

#[test]
fn slow_first_check_does_not_disable_the_later_ones() {
    expect(SLOW_MODULE, "0\n1\n0\n");
}
