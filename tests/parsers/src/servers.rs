//! Configuration files of servers, which service templates read and extend, and the settings and access rules of a
//! database.

use management::setup::databases::edits::{read_access, read_settings, write_access, write_settings};
use ricci::read_server_config;

const NGINX: &str = "http {\n  server { listen [::]:80 default_server; root \"/var/www\"; } # listen 1;\n}\n";
const REDIS: &str = "# requirepass foobared\nbind 127.0.0.1 -::1\nsave \"\"\n";

pub(crate) fn samples() -> Vec<String> {
    vec![
        NGINX.to_owned(),
        "work_mem = 64MB # more\nsearch_path = 'a, it''s'\n".to_owned(),
        "host a, b \"Ann #1\" 10.0.0.0/8 ldap ldapserver=x # more\r\nlocal all all peer\n".to_owned(),
        read_server_config(REDIS, "appendonly yes\n").1,
    ]
}

pub(crate) fn check(text: &str) {
    if let Ok(settings) = read_settings(text) {
        assert_eq!(read_settings(&write_settings(&settings)), Ok(settings), "the form shows what was saved");
    }
    if let Ok(rules) = read_access(text) {
        assert_eq!(read_access(&write_access(&rules)), Ok(rules), "the form shows the rules that were saved");
    }
    let (_, written) = read_server_config(text, "port 1\n");
    assert!(written.contains("\nport 1\n"));
    if !text.contains("# END") {
        assert!(written.starts_with(text), "the administrator's lines stay");
        assert_eq!(read_server_config(&written, "port 1\n").1, written, "a repeated step changes nothing");
    }
}

pub(crate) fn large(parts: usize) -> String {
    [NGINX, REDIS].concat().repeat(parts)
}
