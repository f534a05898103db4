//! The daemon reads the private records of earlier releases. It treats a record that it cannot read as empty, so only
//! these tests notice a changed format.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use model::ids::{ServiceName, Time};
use serde::Serialize;

use crate::readiness::failed_runs::{self, FailedRun};
use crate::readiness::last_served::{self, LastServedTimes};
use crate::resources::units::ServerRecord;

#[path = "../../../engine/tests/it/kept_json.rs"]
mod kept_json;

fn fixture(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/fixtures/released/53b4085d/node").join(name)
}

fn assert_whole(path: &Path, read: &impl Serialize) {
    let stored = serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap();
    kept_json::assert_kept(&stored, &serde_json::to_value(read).unwrap());
}

#[test]
fn unit_record_of_53b4085d_is_read_whole() {
    let folder = fixture("run/cluster/servers");
    let record = ServerRecord::load(&folder, "nginx.service");
    assert_eq!(record.units, ["nginx.service"]);
    assert_whole(&folder.join("nginx.service"), &record);
}

#[test]
fn failed_start_of_53b4085d_is_read_whole() {
    let path = fixture("var/lib/cluster").join(failed_runs::FILE);
    let runs: BTreeMap<ServiceName, FailedRun> = serde_json::from_slice(&std::fs::read(&path).unwrap()).unwrap();
    assert!(runs.contains_key(&ServiceName::parse("mailer")));
    assert_whole(&path, &runs);
}

#[test]
fn last_run_of_53b4085d_is_known() {
    let text = std::fs::read_to_string(fixture("etc/cluster/cluster.conf")).unwrap();
    let conf = model::conf::load_view(&text).unwrap();
    let served = LastServedTimes::load(&fixture("var/lib/cluster").join(last_served::FILE));
    let web = served.of(conf.service(&ServiceName::parse("web")).unwrap()).unwrap();
    assert_eq!((web.at, web.had_clients), (Time(1_798_982_130_700), true));
}
