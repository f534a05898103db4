//! Tests of `views::resources::service_type`.

use views::resources::service_type::service_type;

#[test]
fn service_is_named_after_its_program() {
    for (resources, expected) in [
        ("<systemd name='a' unit='postgresql@15-main.service'/>", "PostgreSQL"),
        ("<systemd name='a' unit='smbd.service'/><systemd name='b' unit='wsdd.service'/>", "Samba"),
        ("<script name='a' file='/etc/init.d/httpd'/>", "Apache"),
        ("<systemd name='a' unit='gitea.service'/>", "gitea"),
        ("<systemd name='a' unit='shop.service'/>", "Systemd unit"),
        ("", ""),
    ] {
        let conf = model::conf::load_view(&format!(
            "<cluster name='c' config_version='1'><clusternodes><clusternode name='n' nodeid='1'/></clusternodes>\
             <rm><service name='shop'>{resources}<ip address='10.0.0.1'/></service></rm></cluster>"
        ));
        assert_eq!(service_type(&conf.unwrap().services[0]), expected);
    }
}
