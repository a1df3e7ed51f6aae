//! Parsing of edge addresses (`HOST:PORT`).
//!
//! Malformed addresses are rejected before any connection attempt. Host names are not resolved here, because DNS may
//! change during a client's lifetime.

use std::net::Ipv6Addr;
use std::str::FromStr;

/// An edge address is malformed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("invalid edge address `{address}`: {why}")]
pub struct AddressError {
    /// The address as configured.
    pub address: String,
    /// The problem, and the expected form.
    pub why: String,
}

/// An edge's address.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Address {
    /// A name or an IP address, without brackets.
    pub(crate) host: String,
    pub(crate) port: u16,
}

impl FromStr for Address {
    type Err = AddressError;

    fn from_str(text: &str) -> Result<Self, AddressError> {
        parse(text).map_err(|why| AddressError {
            address: text.to_owned(),
            why,
        })
    }
}

fn parse(text: &str) -> Result<Address, String> {
    if text.is_empty() {
        return Err("the address is empty; write HOST:PORT".to_owned());
    }
    if let Some((scheme, rest)) = text.split_once("://") {
        let rest = rest.split('/').next().unwrap_or_default();
        return Err(format!(
            "remove `{scheme}://` and write HOST:PORT, as in `{rest}`"
        ));
    }
    if text.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return Err("the address contains whitespace or a control character".to_owned());
    }
    let (host, port) = match text.strip_prefix('[') {
        Some(rest) => {
            let closed = rest.split_once(']');
            let (host, port) = closed.ok_or_else(|| "the bracket `]` is missing".to_owned())?;
            if !is_ipv6(host) {
                return Err("the brackets must contain an IPv6 address".to_owned());
            }
            (host, port.strip_prefix(':'))
        }
        // Ambiguous: `::1:4433` is itself an IPv6 address, so the last group may or may not be a port.
        None if text.parse::<Ipv6Addr>().is_ok() => {
            return Err(
                "write an IPv6 address in brackets and the port after it, as in `[::1]:4433`".to_owned(),
            );
        }
        None => match text.rsplit_once(':') {
            Some((host, port)) => (host, Some(port)),
            None => (text, None),
        },
    };
    let port = port.ok_or_else(|| "the port is missing; write HOST:PORT".to_owned())?;
    let port = port.parse().ok().filter(|port| *port != 0);
    let port = port.ok_or_else(|| "the port must be a number from 1 to 65535; write HOST:PORT".to_owned())?;
    check_host(host)?;
    let host = host.to_owned();
    Ok(Address { host, port })
}

/// Whether `host` is an IPv6 address, optionally with a zone index (`%eth0`).
fn is_ipv6(host: &str) -> bool {
    let address = host.split_once('%').map_or(host, |(address, _)| address);
    address.parse::<Ipv6Addr>().is_ok()
}

fn check_host(host: &str) -> Result<(), String> {
    if host.is_empty() {
        return Err("the host is missing; write HOST:PORT".to_owned());
    }
    if is_ipv6(host) {
        return Ok(());
    }
    let strange = |c: &char| c.is_ascii() && !c.is_ascii_alphanumeric() && !"-_.".contains(*c);
    if let Some(strange) = host.chars().find(strange) {
        return Err(format!(
            "`{strange}` is not allowed in a host name; write HOST:PORT"
        ));
    }
    // A fully qualified name may end with a dot.
    let labels = host.strip_suffix('.').unwrap_or(host).split('.');
    match labels.into_iter().all(|label| (1..=63).contains(&label.len())) {
        true => Ok(()),
        false => Err("each label of the host name must have 1 to 63 bytes".to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_names_and_ip_addresses_with_a_port_are_accepted() {
        for (text, host, port) in [
            ("edge-1:4433", "edge-1", 4433),
            ("edge_1.chat.example.:1", "edge_1.chat.example.", 1),
            ("127.0.0.1:65535", "127.0.0.1", 65_535),
            ("[::1]:4433", "::1", 4433),
            ("[fe80::1%eth0]:4433", "fe80::1%eth0", 4433),
            ("fe80::1%eth0:4433", "fe80::1%eth0", 4433),
            ("münchen.example:4433", "münchen.example", 4433),
        ] {
            let host = host.to_owned();
            assert_eq!(text.parse(), Ok(Address { host, port }), "{text}");
        }
    }

    #[test]
    fn a_malformed_address_is_rejected_with_the_reason() {
        for (text, why) in [
            ("", "the address is empty"),
            ("edge-1", "the port is missing"),
            ("127.0.0.1", "the port is missing"),
            ("edge-1:", "the port must be a number"),
            ("edge-1:0", "the port must be a number"),
            ("edge-1:65536", "the port must be a number"),
            ("edge-1:quic", "the port must be a number"),
            ("edge-1:4433/chat", "the port must be a number"),
            (":4433", "the host is missing"),
            (".:4433", "each label of the host name"),
            ("edge..example:4433", "each label of the host name"),
            (
                "https://edge-1:4433/",
                "remove `https://` and write HOST:PORT, as in `edge-1:4433`",
            ),
            ("user@edge-1:4433", "`@` is not allowed"),
            ("edge-1:4433,edge-2:4433", "`:` is not allowed"),
            (" edge-1:4433", "the address contains whitespace"),
            ("edge-1:4433\n", "the address contains whitespace"),
            ("::1", "write an IPv6 address in brackets"),
            ("2001:db8::1:4433", "write an IPv6 address in brackets"),
            ("[::1]", "the port is missing"),
            ("[::1]4433", "the port is missing"),
            ("[::1:4433", "the bracket `]` is missing"),
            ("[edge-1]:4433", "the brackets must contain"),
        ] {
            let refused = text.parse::<Address>().unwrap_err();
            assert!(refused.why.starts_with(why), "{text}: {refused}");
        }
    }
}
