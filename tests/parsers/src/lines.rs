//! Program output: agents, tools of the old ricci protocol, systemd, the kernel, and rgmanager on its socket.

use model::agents::metadata::{AgentClass, parse};
use model::control_socket::{Reply, SocketRequest};
use serde::Serialize;
use serde::de::DeserializeOwned;

const METADATA: &str = r#"a warning
<?xml version="1.0"?><!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">
<resource-agent name="sample" version="1"><longdesc lang="en">Runs it</longdesc><parameters>
<parameter name="file" unique="1" required="1"><content type="string" default="/x"/></parameter>
<parameter name="mode"><getopt mixed="-m, --mode=[x]"/><content type="select"><option value="a"/></content></parameter>
</parameters><actions><action name="start" timeout="20s"/><action name="monitor" depth="0" timeout="2min" interval="10"/>
</actions></resource-agent>"#;

const MESSAGES: [&str; 3] = [
    r#"<ricci version="1.0" function="authenticate" password="westos"/>"#,
    r#"<?xml version="1.0" ?><ricci version="1.0" function="process_batch" async="false"><batch><module name="cluster">
<request API_version="1.0"><function_call name="set_cluster.conf"><var mutable="false" name="cluster.conf" type="xml">
<cluster name="a" config_version="2"/></var></function_call></request></module></batch></ricci>"#,
    r#"<ricci version="1.0" success="0"><var name="x" value="&lt;a&#10;b &amp; c&gt;"/></ricci>"#,
];

const OUTPUTS: [&str; 10] = [
    "[Network]\nKeepConfiguration=static\n[DHCP]\nCriticalConnection=true\n[main]\nignore-carrier=*\n",
    r#"[{"backup":[{"archive":{"start":"000000010000000000000002","stop":"000000010000000000000002"},"database":{"id":1},
"info":{"size":22992589},"label":"20261229-071848F","lsn":{"start":"0/2000028","stop":"0/2000100"},"type":"full",
"timestamp":{"start":1798528728,"stop":1798528735}}],"db":[{"id":1,"system-id":7724622045903424537,"version":"15"}],
"repo":[{"status":{"code":0,"message":"ok"}}]}]"#,
    r#"{"00000002.history":{"time":1798528728},"0000000100000000/000000010000000000000002-a72b.zst":{"time":1798528735}}"#,
    "1\t0/3016338\tbefore 2026-12-29\n# rgmanager left timeline 1 at 1798528735000\nDETAIL: file (8KB, 0.04%) checksum\n",
    "*2\r\n$3\r\nabc\r\n$-1\r\n:1\r\n",
    "{title} {listen-addr} term 5 after 4:70+ aa\nrole:master\nmaster_replid:bb\nmaster_repl_offset:90\n\
     slave0:ip=node2,port=1,state=online,offset=80,lag=0\ndir /srv\nRedis server v=7.0.15\n",
    "Id=web.service\nLoadState=loaded\nActiveState=active\nJob=\nTimeoutStartUSec=1min 30s\nTimeoutStopUSec=infinity\nRequiredBy=a b\n",
    "Id=web.service\nUnitFileState=enabled\n\nId=db.service\nUnitFileState=disabled\n",
    "36 35 98:0 / /mnt/my\\040data rw,noatime master:1 - ext3 /dev/root rw,errors=continue\n",
    "{\"__REALTIME_TIMESTAMP\":\"1790000000000000\",\"PRIORITY\":\"3\",\"MESSAGE\":\"x\"}\nNov 21 02:00:00.123 notice x\n\
     2026-11-21T02:00:00Z rgmanager: y\n",
];

const SOCKET_LINES: [&str; 4] = [
    r#"{"ask":"request","request":{"id":"1","command":{"enable":{"service":"service:web","on":null}},"origin":"root"}}"#,
    r#"{"ask":"put-conf","text":"<cluster/>","origin":"root"}"#,
    r#"{"reply":"put-conf","result":{"result":"refused","findings":[]}}"#,
    r#"{"reply":"conf","version":3,"digest":"00","text":"<cluster/>"}"#,
];

pub(crate) fn metadata() -> Vec<String> {
    vec![METADATA.to_owned()]
}

pub(crate) fn check_metadata(text: &str) {
    for class in [AgentClass::Resource, AgentClass::Fence] {
        if let Ok(schema) = parse(class, text) {
            check_json(&schema);
        }
    }
}

pub(crate) fn large_metadata(parts: usize) -> String {
    let part = |part| format!("<parameter name=\"p{part}\"><content type=\"integer\" default=\"{part}\"/></parameter>");
    let parameters: String = (0..parts).map(part).collect();
    format!("<?xml version=\"1.0\"?><resource-agent name=\"x\"><parameters>{parameters}</parameters></resource-agent>")
}

pub(crate) fn messages() -> Vec<String> {
    MESSAGES.map(str::to_owned).to_vec()
}

pub(crate) fn check_message(text: &str) {
    if let Some(once) = ricci::rewrite_message(text) {
        assert_eq!(ricci::rewrite_message(&once).as_ref(), Some(&once), "what was written is read otherwise");
    }
}

pub(crate) fn large_message(parts: usize) -> String {
    let vars: String = (0..parts).map(|part| format!("<var name=\"v{part}\" value=\"{part}\"/>")).collect();
    format!("<ricci version=\"1.0\"><request>{vars}</request></ricci>")
}

pub(crate) fn outputs() -> Vec<String> {
    OUTPUTS.map(str::to_owned).to_vec()
}

pub(crate) fn check_output(text: &str) {
    ricci::read_log(text);
    rgmanager::read_output(text);
    ricci::service_files::local::read_output(text);
}

pub(crate) fn large_output(parts: usize) -> String {
    OUTPUTS.concat().repeat(parts)
}

pub(crate) fn socket_lines() -> Vec<String> {
    // The file has the status over several lines.
    let status =
        crate::files("tests/fixtures/released/62508c84", "status.json").into_iter().map(|text| text.replace('\n', ""));
    let status = status.map(|status| format!("{{\"reply\":\"status\",\"status\":{status}}}"));
    status.chain(SOCKET_LINES.map(str::to_owned)).collect()
}

pub(crate) fn check_socket(text: &str) {
    let _: Option<SocketRequest> = read_json(text);
    let _: Option<Reply> = read_json(text);
}

fn read_json<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(text: &str) -> Option<T> {
    let value: T = serde_json::from_str(text).ok()?;
    check_json(&value);
    Some(value)
}

fn check_json<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(value: &T) {
    let written = serde_json::to_string(value).unwrap_or_default();
    assert_eq!(serde_json::from_str::<T>(&written).ok().as_ref(), Some(value), "what was written is read otherwise");
}

pub(crate) fn large_socket(parts: usize) -> String {
    let conf = serde_json::Value::String(crate::conf::large(parts));
    format!("{{\"reply\":\"conf\",\"version\":3,\"digest\":\"00\",\"text\":{conf}}}")
}
