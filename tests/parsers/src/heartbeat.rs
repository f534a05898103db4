//! The files of Heartbeat. One text holds a whole folder, so that files that refer to each other are damaged together.

use imports::decode;
use imports::heartbeat::{Folder, GROUPS_MAX, import};
use model::conf::Document;

/// The files in the order of a text, and the character between them.
const FILES: [&str; 5] = ["ha.cf", "haresources", "authkeys", "ldirectord.cf", "cib.xml"];
const SEPARATOR: &str = "\u{1c}";

const HA_CF: &str =
    "node a b\nbcast eth0\nkeepalive 2\ndeadtime 10\nstonith_host a external/ipmi b 10.0.0.9 root pw lanplus\n";
const HARESOURCES: &str = "a 10.0.0.1/24/eth0 Filesystem::/dev/sdb1::/data::ext4 mysqld\n";
const CIB: &str = r#"<cib><configuration><crm_config/><resources><group id="g"><primitive id="p" class="ocf" type="IPaddr"
provider="heartbeat"><instance_attributes id="i"><attributes><nvpair id="n" name="ip" value="10.0.0.1"/></attributes>
</instance_attributes></primitive></group></resources><constraints/></configuration></cib>"#;

pub(crate) fn samples() -> Vec<String> {
    let fixtures = ["directors", "mysql", "nginx", "serial"].map(|name| {
        let folder = format!("shared/model/tests/fixtures/heartbeat/{name}");
        FILES.map(|file| crate::files(&folder, file).concat()).join(SEPARATOR)
    });
    let with_crm = [&format!("{HA_CF}crm on\n"), "", "", "", CIB].join(SEPARATOR);
    fixtures.into_iter().chain([[HA_CF, HARESOURCES].join(SEPARATOR), with_crm]).collect()
}

fn folder(text: &str) -> Folder {
    let mut files = text.splitn(FILES.len(), SEPARATOR);
    let [ha_cf, haresources, authkeys, director, cib] =
        FILES.map(|_| files.next().filter(|file| !file.is_empty()).and_then(|file| decode(file.as_bytes()).ok()));
    Folder {
        ha_cf,
        haresources,
        authkeys,
        authkeys_mode: Some(0o600),
        cib,
        directors: director.map(|text| ("ldirectord.cf".to_owned(), text)).into_iter().collect(),
        scripts: vec!["mysqld".to_owned()],
        ..Folder::default()
    }
}

pub(crate) fn check(text: &str) {
    if let Some(document) = import(&folder(text)).document {
        let printed = document.print();
        let (read, _) = Document::parse(&printed);
        assert!(read.is_well_formed(), "the new cluster.conf cannot be read:\n{printed}");
        assert_eq!(read.print(), printed);
    }
}

pub(crate) fn large(parts: usize) -> String {
    // 1,000 parts are as many groups as an import accepts.
    let groups = (0..parts * GROUPS_MAX / 1000).map(|group| format!("a script{group}::x 10.0.0.{}\n", group + 1));
    [HA_CF, &groups.collect::<String>()].join(SEPARATOR)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_sample_is_imported_with_its_services() {
        for sample in samples() {
            assert!(!import(&folder(&sample)).groups.is_empty(), "{sample}");
        }
    }
}
