//! The allowlist of web origins. Browsers send the page's origin with each request, and a page cannot forge
//! it.

use std::net::Ipv4Addr;
use std::sync::Arc;

use parking_lot::RwLock;

/// The wildcard that allows every origin.
const ANY: &str = "*";

/// Allowed origins, such as `https://chat.example`. Clones share the list.
#[derive(Debug, Clone, Default)]
pub struct Origins(Arc<RwLock<Vec<String>>>);

impl Origins {
    /// Replaces the list; `*` allows every origin.
    pub fn set(&self, origins: &[String]) {
        *self.0.write() = origins.to_vec();
    }

    /// Whether `origin` may connect. A request without an origin is not from a browser, and is allowed.
    pub(crate) fn allow(&self, origin: Option<&[u8]>) -> bool {
        let Some(origin) = origin else { return true };
        let list = self.0.read();
        let is_allowed = |allowed: &String| allowed == ANY || allowed.as_bytes().eq_ignore_ascii_case(origin);
        list.iter().any(is_allowed)
    }

    /// The close reason for a refused origin, with its remedy.
    pub(crate) fn refusal(origin: Option<&[u8]>) -> String {
        let origin = String::from_utf8_lossy(origin.unwrap_or_default());
        let origin: String = origin.chars().take(200).collect();
        // Short, because WebSocket cuts a close reason after 123 bytes.
        format!(
            "this edge does not allow the origin {origin}: add it to `web_origins` or `throng up --web-origin`"
        )
    }
}

/// Whether `origin` is the URL of the requested `host`. React Native sends that origin with every WebSocket.
///
/// An edge serves no pages, so a page has that origin only through DNS rebinding, which needs a domain name and fails with TLS.
pub(crate) fn is_same_origin(origin: &[u8], host: &[u8]) -> bool {
    let (Ok(origin), Ok(host)) = (str::from_utf8(origin), str::from_utf8(host)) else {
        return false;
    };
    let name = host.split(':').next().unwrap_or(host);
    let cannot_be_rebound = name == "localhost" || name.starts_with('[') || name.parse::<Ipv4Addr>().is_ok();
    let (authority, default_port) = match origin.split_once("://") {
        Some(("https", authority)) => (authority, ":443"),
        Some(("http", authority)) if cannot_be_rebound => (authority, ":80"),
        _ => return false,
    };
    let authority = authority.trim_end_matches(default_port);
    authority.eq_ignore_ascii_case(host.trim_end_matches(default_port))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn browsers_need_a_listed_origin_and_other_clients_need_none() {
        let origins = Origins::default();
        let page = Some(&b"https://Chat.example"[..]);
        assert!(origins.allow(None) && !origins.allow(page));
        origins.set(&["https://chat.example".to_owned()]);
        assert!(origins.allow(page));
        assert!(!origins.allow(Some(b"https://chat.example.evil")));
        assert!(!origins.allow(Some(b"null")));
        origins.set(&["*".to_owned()]);
        assert!(origins.allow(Some(b"null")));
        assert!(Origins::refusal(page).contains("https://Chat.example"));
    }

    #[test]
    fn the_same_origin_has_the_host_and_the_port_of_the_request() {
        for (origin, host, same) in [
            ("https://Edge.example", "edge.example", true),
            ("https://edge.example:443", "edge.example", true),
            ("https://edge.example", "edge.example:443", true),
            ("http://[::1]:7445", "[::1]:7445", true),
            ("http://10.0.2.2:7445", "10.0.2.2:7445", true),
            ("http://rebound.example:7445", "rebound.example:7445", false),
            ("http://localhost", "localhost:443", false),
            ("http://127.0.0.1:3000", "127.0.0.1:7445", false),
            ("https://edge.example.evil", "edge.example", false),
            ("null", "null", false),
        ] {
            assert_eq!(
                is_same_origin(origin.as_bytes(), host.as_bytes()),
                same,
                "{origin} at {host}"
            );
        }
    }
}
