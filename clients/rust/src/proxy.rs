//! An HTTP proxy for the WebSocket fallback.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use crate::address::Address;

/// An HTTP proxy, parsed from `http://HOST:PORT` or `http://USER:PASSWORD@HOST:PORT`. The port defaults to 80, and the
/// credentials are percent-decoded. They appear in no log, error or debug output.
#[derive(Clone, PartialEq, Eq)]
pub struct Proxy {
    pub(crate) address: Address,
    /// The value of `Proxy-Authorization`.
    pub(crate) authorization: Option<String>,
}

/// A proxy's URL is malformed. The error does not quote it, because it may contain a password.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error(
    "invalid proxy: write http://HOST:PORT, or http://USER:PASSWORD@HOST:PORT with percent-encoded credentials"
)]
#[non_exhaustive]
pub struct InvalidProxy;

impl fmt::Debug for Proxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proxy({})", self.address.authority())
    }
}

impl FromStr for Proxy {
    type Err = InvalidProxy;

    fn from_str(url: &str) -> Result<Self, InvalidProxy> {
        let is_http = |(scheme, _): &(&str, &str)| scheme.eq_ignore_ascii_case("http");
        let (_, rest) = url.split_once("://").filter(is_http).ok_or(InvalidProxy)?;
        let rest = rest.strip_suffix('/').unwrap_or(rest);
        let (credentials, authority) = rest.rsplit_once('@').unwrap_or(("", rest));
        let address = authority.parse().or_else(|_| format!("{authority}:80").parse());
        let address = address.ok().filter(|address: &Address| address.url.is_none());
        let mut decoded = percent_decode(credentials).ok_or(InvalidProxy)?;
        if !credentials.contains(':') {
            decoded.push(b':');
        }
        Ok(Self {
            address: address.ok_or(InvalidProxy)?,
            authorization: (!credentials.is_empty()).then(|| format!("Basic {}", STANDARD.encode(decoded))),
        })
    }
}

fn percent_decode(text: &str) -> Option<Vec<u8>> {
    let (mut bytes, mut decoded) = (text.bytes(), Vec::new());
    while let Some(byte) = bytes.next() {
        let mut digit = || char::from(bytes.next()?).to_digit(16);
        decoded.push(match byte {
            b'%' => u8::try_from(digit()? * 16 + digit()?).ok()?,
            byte => byte,
        });
    }
    Some(decoded)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_proxy_is_an_http_url_whose_credentials_are_not_shown() {
        for (url, shown, credentials) in [
            ("http://proxy.test", "Proxy(proxy.test:80)", None),
            ("HTTP://a:b%40c@[::1]:3128/", "Proxy([::1]:3128)", Some("a:b@c")),
            ("http://key@proxy.test:1", "Proxy(proxy.test:1)", Some("key:")),
        ] {
            let proxy: Proxy = url.parse().unwrap();
            let authorization = credentials.map(|text| format!("Basic {}", STANDARD.encode(text)));
            assert_eq!(
                (&*format!("{proxy:?}"), proxy.authorization),
                (shown, authorization)
            );
        }
        let invalid =
            "p:80 https://p:80 http:// http://p:0 http://p:80/pac http://a:b http://a:%4@p http://wss://p";
        for url in invalid.split(' ') {
            assert_eq!(url.parse::<Proxy>(), Err(InvalidProxy), "{url}");
        }
    }
}
