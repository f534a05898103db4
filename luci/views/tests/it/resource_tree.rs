//! Tests of `views::resources::tree`.

use model::conf::edit::ResourceSpec;
use views::resources::state::States;
use views::resources::tree::resource_nodes;

fn spec(kind: &str, name: &str, children: Vec<ResourceSpec>) -> ResourceSpec {
    let attributes = [("name".to_owned(), name.to_owned())].into();
    ResourceSpec { kind: kind.into(), reference: None, attributes, actions: Vec::new(), children }
}

#[test]
fn resources_are_numbered_in_start_order() {
    // The script starts after the file systems (rhel6.md#start-order), although it comes first in the file.
    let tree = resource_nodes(
        &[
            spec("script", "httpd", vec![]),
            spec("fs", "data", vec![spec("ip", "web", vec![])]),
            spec("apache", "site", vec![]),
        ],
        &States::default(),
    );
    let numbers: Vec<(&str, usize)> = tree.iter().map(|node| (node.name.as_str(), node.order)).collect();
    assert_eq!(numbers, [("httpd", 3), ("data", 1), ("site", 4)]);
    assert_eq!((tree[1].children[0].order, tree[1].below, tree[1].children[0].nested), (2, 1, true));
}
