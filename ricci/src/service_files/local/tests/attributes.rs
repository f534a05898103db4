//! Capabilities, ACLs and labels. The tools of administrators set them, and judge the result.

use std::process::Command;

use serde_json::Value;

use super::*;

const SET: &str = "setcap cap_net_bind_service=ep x; chmod 600 x; setfacl -m u:daemon:r,g:4242:r x";

impl Node {
    fn sh(&self, line: &str) -> String {
        let ended = Command::new("sh").args(["-ec", line]).current_dir(self.path("")).output().unwrap();
        assert!(ended.status.success(), "{line}: {ended:?}");
        String::from_utf8(ended.stdout).unwrap()
    }

    fn attributes(&self) -> String {
        self.sh("find . | sort | xargs getfacl; getcap -r . | sort")
    }

    fn takes(&mut self, owner: &mut Self) {
        owner.record();
        assert!(self.follow(owner, false, usize::MAX).unwrap().is_whole());
    }

    /// Leaves the store as a release without attributes would have written it.
    fn forget_attributes(&mut self) {
        fn strip(value: &mut Value) {
            let Some(fields) = value.as_object_mut() else { return };
            fields.retain(|name, _| !name.ends_with("attributes"));
            fields.values_mut().for_each(strip);
        }
        let versions = self.replica.history().versions.into_iter().map(|version| format!("versions/{}", version.id));
        for name in versions.chain(["state.json".into()]) {
            let mut value: Value = self.store.load(&name).unwrap().unwrap();
            strip(&mut value);
            self.store.save(&name, &value).unwrap();
        }
        self.reboot();
    }
}

#[test]
fn each_change_of_only_an_attribute_is_copied() {
    let [mut owner, mut standby] = pair("a 1");
    for change in [
        "setcap cap_net_bind_service=ep x",
        "chmod 600 x; setfacl -m u:daemon:r,u:bin:w,g:4242:r x",
        "setfacl -m u:daemon:rw x",
        "echo a 2 >x; setcap cap_net_raw=ep x",
        "mkdir d; setfacl -m u:bin:rx -dm u:bin:rwx,o::- d; touch d/inherits",
        "touch d/plain; setfacl -b d/plain",
        "setfacl -k d; setfacl -dm g::r d",
        "setcap -r x",
        "for id in $(seq 5000 5040); do setfacl -m u:$id:r x; done",
        "setfacl -Rb .",
    ] {
        let before = standby.attributes();
        owner.sh(change);
        standby.takes(&mut owner);
        assert_ne!(standby.attributes(), before, "{change}");
        assert_eq!(standby.attributes(), owner.attributes(), "{change}");
        assert!(standby.follow(&owner, false, usize::MAX).unwrap().take.is_empty(), "{change}");
    }
}

#[test]
fn interrupted_copy_is_undone_with_its_attributes() {
    let [mut owner, mut standby] = pair("a 1");
    owner.sh(SET);
    standby.takes(&mut owner);
    let before = standby.attributes();
    owner.sh("rm x; echo a 2 >x; echo b >y");
    owner.record();
    standby.follow(&owner, false, 1).unwrap_err();
    assert_ne!(standby.attributes(), before);
    standby.store.undo_files(&|| true).unwrap();
    assert_eq!(standby.attributes(), before);
}

#[test]
fn acl_for_a_user_that_the_node_lacks_changes_no_file() {
    let [mut owner, mut standby] = pair("a 1");
    owner.sh("echo b >first; setfacl -m u:daemon:r x");
    owner.record();
    let mut version = Arc::unwrap_or_clone(owner.replica.current().unwrap());
    let entry = Arc::make_mut(&mut version.tree).get_mut("/etc/a/x").unwrap();
    entry.attributes.acl.as_mut().unwrap().users.insert("only-on-the-owner".into(), 4);
    owner.replica.state.current = Some(Arc::new(version));
    let why = standby.follow(&owner, false, usize::MAX).unwrap_err();
    assert_eq!(why.to_string(), "the user or group only-on-the-owner does not exist");
    assert!(!standby.path("first").exists());
}

#[test]
fn own_attribute_of_a_standby_is_an_edit() {
    let [mut owner, mut standby] = pair("a 1");
    standby.sh("setcap cap_net_raw=ep x");
    owner.edit("x", Some("a 2"));
    owner.record();
    assert_eq!(standby.follow(&owner, false, usize::MAX).unwrap().conflict, Some(Conflict::Forked));
}

#[test]
fn version_of_an_earlier_release_leaves_each_node_its_own() {
    let [mut owner, mut standby] = pair("a 1");
    let set = format!("{SET}; setfacl -dm u:bin:r .");
    owner.sh(&set);
    standby.takes(&mut owner);
    standby.forget_attributes();
    for edit in ["echo a 2 >x; setcap cap_net_bind_service=ep x", "echo b >new; mkdir d; touch d/new"] {
        owner.sh(edit);
        owner.record();
        owner.forget_attributes();
        assert!(standby.follow(&owner, false, usize::MAX).unwrap().is_whole(), "{edit}");
        assert_eq!((standby.files(), standby.attributes()), (owner.files(), owner.attributes()), "{edit}");
    }
}

#[test]
fn node_that_has_lost_them_before_its_upgrade_does_not_spread_the_loss() {
    let [mut lost, mut intact] = pair("a 1");
    intact.sh("setcap cap_net_bind_service=ep x");
    let expected = intact.attributes();
    lost.forget_attributes();
    intact.forget_attributes();
    for text in ["a 2", "a 3"] {
        lost.edit("x", Some(text));
        intact.takes(&mut lost);
        assert_eq!((intact.files(), intact.attributes()), (lost.files(), expected.clone()));
    }
    // The service moves. From then on, their removal is copied, too.
    lost.takes(&mut intact);
    assert_eq!(lost.attributes(), expected);
    intact.sh("setcap -r x");
    lost.takes(&mut intact);
    assert_eq!(lost.sh("getcap x"), "");
}

#[test]
fn contents_of_another_user_do_not_get_the_capabilities_of_a_standby() {
    let [mut owner, mut standby] = pair("a 1");
    standby.sh("setcap cap_net_raw=ep x");
    owner.forget_attributes();
    standby.forget_attributes();
    owner.sh("echo a 2 >x; chown daemon x");
    owner.record();
    assert_eq!(standby.follow(&owner, false, usize::MAX).unwrap().conflict, Some(Conflict::Forked));
}

#[test]
fn replaced_file_keeps_its_selinux_label() {
    let [mut owner, mut standby] = pair("a 1");
    let label = b"system_u:object_r:httpd_sys_content_t:s0\0";
    rustix::fs::setxattr(standby.path("x"), "security.selinux", label, rustix::fs::XattrFlags::empty()).unwrap();
    owner.edit("x", Some("a 2"));
    standby.takes(&mut owner);
    assert_eq!(standby.files(), owner.files());
    assert_eq!(machine::selinux::type_of(&standby.path("x")).unwrap(), "httpd_sys_content_t");
}
