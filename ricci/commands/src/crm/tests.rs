//! The calls that agents make, against a cluster whose attributes change with them.

use super::*;

/// Seen from node1 by the agent of `db`, whose primary is on Node2. node3 waits to be fenced.
fn cluster() -> Cluster {
    let node = |id: u32, name: &str, member: &str| {
        serde_json::json!({"id": id, "name": name, "configured": true, "local": id == 1, "online": member == "member",
            "member": member})
    };
    let status = serde_json::json!({
        "cluster": "c", "at": 0, "local": 1, "phase": "member", "quorum": {"quorate": true}, "locked": false,
        "nodes": [node(1, "node1", "member"), node(2, "Node2.example.com", "member"), node(3, "node3", "lost")],
        "services": [], "waits_for_fencing_of": [],
    });
    let status = serde_json::from_value(status).unwrap();
    let mut cluster = Cluster { status, attributes: Attributes::default(), instance: Some("db:0".into()) };
    call(&mut cluster, "attrd_updater -n #role-db -U Unpromoted");
    call(&mut cluster, "attrd_updater -n #role-db -U Promoted -N node2");
    cluster
}

/// The output, or the exit code.
fn call(cluster: &mut Cluster, line: &str) -> String {
    let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
    match answer(&words[0], &words[1..], cluster) {
        Ok(Effect { output, changes }) => {
            changes.iter().for_each(|change| assert!(cluster.attributes.apply(change).is_ok(), "{change:?}"));
            output.trim_end().to_owned()
        }
        Err(CrmError(code, _)) => format!("exit {}", code as u8),
    }
}

fn expect(calls: &[(&str, &str)]) {
    let mut cluster = cluster();
    for (line, expected) in calls {
        assert_eq!(call(&mut cluster, line), *expected, "{line}");
    }
}

#[test]
fn all_three_tools_reach_the_same_score() {
    expect(&[
        ("crm_master -l reboot -G --quiet", "exit 105"),
        ("crm_master -Q -l reboot -v -INFINITY", ""),
        ("crm_attribute -l reboot -N node1 -n master-db -G -q", "-INFINITY"),
        ("crm_attribute --promotion=db -v 100", ""),
        ("attrd_updater -n master-db -Q", "name=\"master-db\" host=\"node1\" value=\"100\""),
        ("crm_master --quiet --get-value", "exit 105"),
        ("crm_master --lifetime forever --node node2 --update 1001", ""),
        ("crm_attribute -N NODE2 -n master-db", "scope=nodes  name=master-db value=1001"),
        ("crm_attribute -p db -D", ""),
        ("crm_attribute -p -q -d none", "none"),
    ]);
}

#[test]
fn calls_of_the_sap_agents_are_answered() {
    expect(&[
        ("crm_attribute -N node1 -v PRIM -n hana_ha1_sync_state -l reboot", ""),
        ("crm_attribute -N node1 -G -n hana_ha1_sync_state -l reboot -q -d -", "PRIM"),
        ("crm_attribute -n hana_ha1_site_srHook_B -v SOK -t crm_config -s SAPHanaSR", ""),
        ("crm_attribute -G -n hana_ha1_site_srHook_B -q -t crm_config", "SOK"),
        ("crm_attribute -N node1 -G -n standby -q -l forever", "off"),
        ("crm_attribute -N node1 -n standby -v on", "exit 64"),
        ("crm_attribute -N node9 -n a -v 1", "exit 105"),
        ("attrd_updater -R", ""),
        ("crm_node -n", "node1"),
        ("crm_node -l", "1 node1 member\n2 Node2.example.com member\n3 node3 lost"),
        ("crm_node --partition", "node1 Node2.example.com"),
        (
            "crm_resource -W -r db",
            "resource db is running on: Node2.example.com Master\nresource db is running on: node1",
        ),
        ("crm_resource --cleanup", "exit 64"),
    ]);
    let text = call(&mut cluster(), "crm_mon -1 --include none,nodes");
    assert!(text.contains("* Online: [ node1 Node2.example.com ]\n  * OFFLINE: [ node3 ]"), "{text}");
}

#[test]
fn status_as_xml_has_one_line_for_each_node_and_copy() {
    let text = call(&mut cluster(), "crm_mon -1X");
    assert!(model::conf::Document::parse(&text).0.is_well_formed(), "{text}");
    let count = |parts: [&str; 2]| text.lines().filter(|line| parts.iter().all(|part| line.contains(part))).count();
    assert_eq!(count(["<resource id=\"db\"", "role=\"Master\" active=\"true\""]), 1);
    assert_eq!([count(["<node name=", "online=\"true\""]), count(["node3", "unclean=\"true\""])], [2, 1]);
}

#[test]
fn ban_lasts_until_it_is_cleared() {
    expect(&[
        ("crm_resource -B -r db -N node1 -Q", ""),
        ("crm_attribute -l forever -n #banned-db -q", "1"),
        ("crm_resource --clear -r db", ""),
        ("crm_attribute -l forever -n #banned-db -q", "exit 105"),
    ]);
}

#[test]
fn any_words_give_an_answer_or_an_exit_code() {
    let words: Vec<&str> = "- -- --= = -n -N -v -U -l -t -G -D -Q -q -p -r -W -d -s -1 -Qn -Gqv -é é --name --name= \
        --node=NODE2 --update --promotion --promotion=db --lifetime --query --delete --xpath --locate --as-xml --include \
        reboot forever crm_config status node1 db db:0 master-db -INFINITY //node_state \n \0"
        .split(' ')
        .collect();
    let (mut cluster, mut state, mut changed) = (cluster(), 1_u64, 0);
    let mut below = |limit: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        usize::try_from(state >> 33).unwrap() % limit
    };
    for _ in 0..50_000 {
        let arguments: Vec<String> = (0..below(6)).map(|_| words[below(words.len())].to_owned()).collect();
        match answer(TOOLS[below(TOOLS.len())], &arguments, &cluster) {
            Ok(effect) => changed += effect.changes.iter().filter(|it| cluster.attributes.apply(it).is_ok()).count(),
            Err(CrmError(_, text)) => assert!(!text.is_empty(), "{arguments:?}"),
        }
    }
    assert!(changed > 20, "only {changed} calls were valid changes");
}
