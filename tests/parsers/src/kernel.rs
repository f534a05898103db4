//! Tables of the kernel: the state of DRBD and of the load balancer; and the output of sbd.

const DRBD_DUMP: &str = r#"<config><resource name="r0"><host name="node1"><volume vnr="0"><device minor="1"/></volume>
<address family="ipv4" port="7789">10.0.0.1</address></host></resource></config>"#;

const PROC_DRBD: &str = " 1: cs:SyncSource ro:Primary/Secondary ds:UpToDate/Inconsistent C r-----\n    ns:0 oos:2052\n";

const PROC_IP_VS: &str = "TCP  C0000250:0050 wlc\n  -> C000020B:0050 Masq 5 12 3\nFWM  00000010 rr\n";

const SBD: &str = "Timeout (watchdog) : 5\nTimeout (msgwait)  : 10\n0\tnode1\treset\tnode2\n";

const SBD_TITLE: &str = "sbd: watcher: /dev/vda - slot: 1 - uuid: 1f";

pub(crate) fn samples() -> Vec<String> {
    [DRBD_DUMP, PROC_DRBD, PROC_IP_VS, SBD, SBD_TITLE].map(str::to_owned).to_vec()
}

pub(crate) fn check(text: &str) {
    management::setup::balancer::read_table(text);
    // The text as the superblock of a folder, with the magic number of ext4.
    let mut superblock: Vec<u8> = text.bytes().chain([0]).cycle().take(1024).collect();
    superblock[0x38..0x3A].copy_from_slice(&[0x53, 0xEF]);
    for bytes in [text.as_bytes(), &superblock] {
        let is_marked = ["ricci", "tmp-", "out-"].iter().any(|mark| text.contains(mark));
        assert!(is_marked || !management::setup::folders::Contents::read(bytes).may_free(None));
    }
    let disk = management::setup::storage::sbd::SbdDisk::read(text, text);
    assert!(disk.is_none_or(|disk| text.contains("(msgwait)") && disk.slots.len() <= text.lines().count()));
    assert!(management::setup::storage::sbd::watched(text).is_none_or(|(path, _)| text.contains(path)));
    management::setup::storage::drbd::read(text, PROC_DRBD, "node1");
    let resources = management::setup::storage::drbd::read(DRBD_DUMP, text, "node1").unwrap_or_default();
    assert_eq!(resources.len(), 1, "a configured resource is listed in any state");
    assert!(!resources[0].primary || text.contains("ro:Primary"));
}

pub(crate) fn large(parts: usize) -> String {
    [PROC_DRBD, PROC_IP_VS].concat().repeat(parts)
}
