//! Both roles against each other, for the observations that a conforming implementation never triggers.

use super::*;

fn deadline() -> Instant {
    Instant::now() + Duration::from_secs(30)
}

fn pair(transport: Transport, certificate: Certificate) -> Result<(Connection, Connection), String> {
    let listener = Listener::bind(transport, certificate)?;
    let client = Dial::new(transport, &listener.target(), ca_pem()).connect(deadline())?;
    Ok((client, block_until(deadline(), listener.next()).ok_or("no connection")??))
}

#[test]
fn a_close_arrives_with_its_code_after_the_queued_frame() {
    for transport in Transport::ALL {
        let (client, edge) = pair(transport, Certificate::Trusted).unwrap();
        client.send(Stream::Control, &join(35, b"last"));
        client.close(102, "why");
        assert!(matches!(edge.recv(deadline()), Some(Event::Frame(_, bytes)) if bytes == b"\x04#last"));
        assert!(matches!(edge.recv(deadline()), Some(Event::Closed(Close { code: Some(102), .. }))));
    }
}

#[test]
fn broken_framing_is_reported_with_its_clause() {
    for transport in Transport::ALL {
        let truncated = if transport == Transport::WebSocket { "TR-1.4-M1" } else { "TR-1.2-M3" };
        for (bytes, expected) in [([0x80, 0, 35], "FR-2.1-M1"), ([0x80; 3], "FR-2.1-M1"), ([0x81, 0x80, 12], "FR-2.1-M2"), ([2, 35, 0], truncated)] {
            let (client, edge) = pair(transport, Certificate::Trusted).unwrap();
            client.send(Stream::Control, &bytes);
            client.finish(Stream::Control);
            let event = edge.recv(deadline());
            assert!(matches!(event, Some(Event::Violation { clause, .. }) if clause == expected), "{transport}: {event:?}");
        }
    }
}

#[test]
fn each_bad_certificate_fails_for_its_own_reason() {
    for transport in Transport::ALL {
        for (certificate, reason) in [(Certificate::Untrusted, "BadSignature"), (Certificate::WrongName, "not valid for name")] {
            let error = pair(transport, certificate).unwrap_err();
            assert!(error.contains(reason), "{error}");
        }
    }
}
