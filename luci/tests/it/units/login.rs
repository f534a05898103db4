//! Tests of `luci::http::accounts::login`.

use luci::http::accounts::login::local;

#[test]
fn login_redirects_only_to_local_paths() {
    for next in ["/", "/clusters/alpha?tab=1#x", "/clusters/%E2%82%AC", "/a//b"] {
        assert_eq!(local(next), next);
    }
    for next in
        ["//host", "/\t/host", "/\\host", "\\/host", "/\n/host", "/\u{b}/host", "https://host", "host", "", " //host"]
    {
        assert_eq!(local(next), "/", "{next:?}");
    }
}
