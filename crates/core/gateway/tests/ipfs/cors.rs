//! Tests which web pages can read what the gateway sends.

use super::fake::{TestServer, config};
use gateway::ipfs::Config;

const ALLOWED: &str = "access-control-allow-origin";

#[tokio::test]
async fn on_loopback_only_pages_of_this_machine_and_configured_origins_can_read() {
    let origins = vec!["https://example.org".into()];
    let hosts = vec!["gw.example".into()];
    let server = TestServer::start_with(Config { origins, hosts, ..config() }).await;
    let path = format!("/ipfs/{}", server.node.file(b"x"));
    for (origin, may) in [
        ("http://localhost:3000", true),
        ("http://127.0.0.1", true),
        ("http://[::1]:80", true),
        ("https://gw.example", true),
        ("https://example.org", true),
        ("http://example.org", false),
        ("https://example.org.evil.example", false),
        ("http://localhost.evil.example", false),
        ("null", false),
        ("", false),
    ] {
        let response = server.request("GET", &path, &[("origin", origin)]).await;
        let allowed = if may { origin } else { "" };
        assert_eq!((response.status, response.header(ALLOWED)), (200, allowed), "{origin}");
        assert!(response.header("vary").contains("Origin"));
    }
    assert_eq!(server.get(&path).await.header(ALLOWED), "");
    // A name that somebody points at loopback gets nothing, whatever the origin says.
    let rebound = [("host", "evil.example"), ("origin", "http://localhost")];
    let response = server.request("GET", &path, &rebound).await;
    assert_eq!((response.status, response.header(ALLOWED)), (403, ""));
}

#[tokio::test]
async fn all_pages_can_read_if_the_owner_allows_it() {
    let server = TestServer::start_with(Config { origins: vec!["*".into()], ..config() }).await;
    let path = format!("/ipfs/{}", server.node.file(b"x"));
    for (method, path, status) in
        [("GET", path.as_str(), 200), ("OPTIONS", &path, 204), ("GET", "/ipfs/nonsense", 400)]
    {
        let response = server.request(method, path, &[("origin", "https://a.example")]).await;
        assert_eq!((response.status, response.header(ALLOWED)), (status, "*"));
        assert!(response.header("access-control-allow-headers").contains("Range"));
        assert!(response.header("access-control-expose-headers").contains("X-Ipfs-Roots"));
        assert_eq!(response.header("access-control-allow-methods"), "GET, HEAD, OPTIONS");
    }
}
