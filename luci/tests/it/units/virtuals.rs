//! Tests of `luci::http::resources::virtuals`.

use luci::http::resources::virtuals::{BalancerFields, changed};
use model::conf::services::ldirectord::parse;

fn entered(config: &str, fields: &[(&str, &str)]) -> Result<String, String> {
    let fields: BalancerFields = fields.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
    let config = changed(config, &fields).map_err(|error| error.text().to_string())?;
    assert_eq!(parse(&config).faults, []);
    Ok(config)
}

#[test]
fn fields_become_a_virtual_service() {
    let fields = [
        ("address", " 192.0.2.80:443 "),
        ("servers", "10.0.0.11,\r\n10.0.0.12:8443"),
        ("path", "/ok"),
        ("method", "gate"),
    ];
    let expected = "virtual=192.0.2.80:443\n    real=10.0.0.11:443 gate\n    real=10.0.0.12:8443 gate\n    \
        protocol=tcp\n    scheduler=wlc\n    checktype=negotiate\n    service=https\n    request=\"/ok\"\n";
    assert_eq!(entered("", &fields).unwrap(), expected);
    let second = entered(expected, &[("address", "[2001:db8::1]:25"), ("servers", "2001:db8::2")]).unwrap();
    assert!(second.starts_with(expected) && second.contains("real6=[2001:db8::2]:25 masq"), "{second}");
    assert_eq!(parse(&second).services.len(), 2);
}

#[test]
fn servers_are_added_and_removed_among_untouched_lines() {
    let config = "# shop\nvirtual=192.0.2.80:80\n\treal=10.0.0.11:80 gate 5\n\treal=10.0.0.12:80 gate\n\tpersistent=60";
    assert_eq!(entered(config, &[("add-2", ""), ("method", "masq")]).unwrap(), config);
    assert_eq!(
        entered(config, &[("remove-4", "on"), ("add-2", "10.0.0.13")]).unwrap(),
        "# shop\nvirtual=192.0.2.80:80\n\treal=10.0.0.11:80 gate 5\n    real=10.0.0.13:80 gate\n\tpersistent=60\n"
    );
}

#[test]
fn mistakes_name_their_cause() {
    let valid = [("address", "192.0.2.80:80"), ("servers", "10.0.0.11")];
    for (field, cause) in [
        (("address", "192.0.2.80"), "and the port"),
        (("servers", ""), "at least one"),
        (("servers", "10.0.0.11 10.0.0.300"), "10.0.0.300 is not an address"),
        (("servers", "2001:db8::2"), "both use IPv4"),
        (("path", "/a\"\nexecute=x"), "only the path"),
        (("path", "http://shop/ok"), "only the path"),
    ] {
        let error = entered("", &[&valid[..], &[field]].concat()).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}
