//! Reduces client acknowledgements with QUIC's ACK frequency extension (draft-ietf-quic-ack-frequency).
//!
//! At twenty messages per second a client acknowledges every datagram separately, 25 ms after it arrives, so
//! the edge receives as many datagrams as it sends. The extension lets a sender request fewer
//! acknowledgements, but quinn-proto caps the requested delay at one round trip or 25 ms unless the peer
//! advertises a longer one.
//!
//! This module therefore rewrites the transport parameters of a client that supports the extension as if it
//! had advertised the longer delay. That delay is then requested once, regardless of the round-trip time. If
//! that frame is lost, the client acknowledges as it would without the extension. Invalid parameters, and
//! those of clients without the extension, are left unchanged.
//!
//! A worker with many connections also [advertises](advertise_local_ack_delay) a longer delay of its own.

use std::cell::Cell;
use std::time::Duration;

use bytes::Buf;
use quinn_proto::coding::Codec as _;
use quinn_proto::transport_parameters::{Error, TransportParameters};
use quinn_proto::{Side, VarInt};

/// `max_ack_delay`, in milliseconds (RFC 9000, 18.2).
const MAX_ACK_DELAY: u64 = 0x0b;
/// The value of `max_ack_delay` if a client omits it.
const MAX_ACK_DELAY_DEFAULT: u64 = 25;
/// `min_ack_delay`, in microseconds. Its presence signals support for the extension.
const MIN_ACK_DELAY: u64 = 0xff04_de1b;

/// A worker advertises a millisecond of `max_ack_delay` for this many of its connections: less than one turn of each takes.
const CONNECTIONS_PER_MS: u64 = 100;
/// The longest advertised delay, in milliseconds. It adds to the time after which a client repeats a lone lost packet.
const LOCAL_ACK_DELAY_MAX: u64 = 300;

thread_local! {
    /// The connections of the worker that is accepting a client. quinn-proto has no setting or argument for `max_ack_delay`.
    pub(crate) static WORKER_CONNECTIONS: Cell<usize> = const { Cell::new(0) };
}

/// Adds a large worker's queuing delay to its own transport parameters, so that clients do not retransmit what is only waiting.
/// quinn-proto always has the default, which it omits.
pub(crate) fn advertise_local_ack_delay(parameters: &mut Vec<u8>) {
    let delay_ms = (WORKER_CONNECTIONS.take() as u64 / CONNECTIONS_PER_MS).min(LOCAL_ACK_DELAY_MAX);
    if delay_ms > MAX_ACK_DELAY_DEFAULT {
        put_parameter(parameters, MAX_ACK_DELAY, delay_ms);
    }
}

/// The ACK frequency that a server requests from its clients.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Acks {
    /// quinn's behaviour under throng's settings: a delay of at most one round trip or 25 ms.
    OfQuinn,
    /// An edge's behaviour: a random delay from `CLIENT_ACK_DELAY`.
    OfThrong,
    /// An edge's behaviour, with a fixed delay.
    #[cfg(test)]
    After(Duration),
}

/// Parses a client's transport parameters, rewritten so that the server requests an ACK delay of `delay`.
pub(crate) fn client_parameters(
    original_bytes: &[u8],
    delay: Duration,
) -> Result<TransportParameters, Error> {
    // Parse the original first, so that the rewrite cannot mask invalid parameters.
    let parameters = TransportParameters::read(Side::Server, &mut &*original_bytes)?;
    match with_delay(original_bytes, delay) {
        Some(delayed) => TransportParameters::read(Side::Server, &mut &*delayed),
        None => Ok(parameters),
    }
}

/// Raises both delay parameters to at least `delay`; `None` if the client lacks the extension or its minimum is that long already.
fn with_delay(original_bytes: &[u8], delay: Duration) -> Option<Vec<u8>> {
    let mut rest = original_bytes;
    let mut others = Vec::with_capacity(original_bytes.len());
    let mut max_ms = MAX_ACK_DELAY_DEFAULT;
    let mut min_us = None;
    while rest.has_remaining() {
        let original = rest;
        let (id, mut value) = next_parameter(&mut rest)?;
        match id {
            MAX_ACK_DELAY => max_ms = VarInt::decode(&mut value).ok()?.into_inner(),
            MIN_ACK_DELAY => min_us = Some(VarInt::decode(&mut value).ok()?.into_inner()),
            _ => others.extend_from_slice(&original[..original.len() - rest.len()]),
        }
    }
    let delay_us = u64::try_from(delay.as_micros()).ok()?;
    if min_us? >= delay_us {
        return None;
    }
    put_parameter(&mut others, MIN_ACK_DELAY, delay_us)?;
    put_parameter(&mut others, MAX_ACK_DELAY, max_ms.max(delay_us.div_ceil(1_000)))?;
    Some(others)
}

/// Splits the next parameter's id and value off `rest`.
pub(crate) fn next_parameter<'a>(rest: &mut &'a [u8]) -> Option<(u64, &'a [u8])> {
    let id = VarInt::decode(rest).ok()?.into_inner();
    let length = usize::try_from(VarInt::decode(rest).ok()?.into_inner()).ok()?;
    let (value, after) = rest.split_at_checked(length)?;
    *rest = after;
    Some((id, value))
}

pub(crate) fn put_parameter(parameters: &mut Vec<u8>, id: u64, value: u64) -> Option<()> {
    let mut encoded = Vec::with_capacity(8);
    VarInt::from_u64(value).ok()?.encode(&mut encoded);
    VarInt::from_u64(id).ok()?.encode(parameters);
    VarInt::try_from(encoded.len()).ok()?.encode(parameters);
    parameters.extend_from_slice(&encoded);
    Some(())
}

#[cfg(test)]
mod timing;

#[cfg(test)]
mod tests {
    use super::*;

    const DELAY: Duration = Duration::from_millis(120);

    fn sent(parameters: &[(u64, u64)]) -> Vec<u8> {
        let mut encoded = Vec::new();
        for (id, value) in parameters {
            put_parameter(&mut encoded, *id, *value).unwrap();
        }
        encoded
    }

    fn read(encoded: &[u8]) -> TransportParameters {
        TransportParameters::read(Side::Server, &mut &*encoded).unwrap()
    }

    #[test]
    fn only_a_worker_with_many_connections_advertises_a_longer_delay() {
        for (connections, delay_ms) in [(0, 25), (2_500, 25), (10_000, 100), (1_000_000, 300)] {
            let mut own = Vec::new();
            read(&[]).write(&mut own);
            WORKER_CONNECTIONS.set(connections);
            advertise_local_ack_delay(&mut own);
            assert_eq!(read(&own), read(&sent(&[(MAX_ACK_DELAY, delay_ms)])));
        }
    }

    #[test]
    fn a_client_with_the_extension_gets_its_ack_delays_raised() {
        // A flow control window and an unknown parameter are preserved.
        let client = sent(&[
            (0x04, 70_000),
            (MIN_ACK_DELAY, 1_000),
            (0x7fff, 5),
            (MAX_ACK_DELAY, 40),
        ]);
        let expected = [
            (0x04, 70_000),
            (0x7fff, 5),
            (MIN_ACK_DELAY, 120_000),
            (MAX_ACK_DELAY, 120),
        ];
        assert_eq!(with_delay(&client, DELAY), Some(sent(&expected)));
        assert_eq!(client_parameters(&client, DELAY).unwrap(), read(&sent(&expected)));
    }

    #[test]
    fn an_advertised_delay_is_never_lowered() {
        let client = sent(&[(MIN_ACK_DELAY, 1_000), (MAX_ACK_DELAY, 300)]);
        let read_as = client_parameters(&client, DELAY).unwrap();
        assert_eq!(
            read_as,
            read(&sent(&[(MIN_ACK_DELAY, 120_000), (MAX_ACK_DELAY, 300)]))
        );
        let slower = sent(&[(MIN_ACK_DELAY, 200_000), (MAX_ACK_DELAY, 300)]);
        assert_eq!(client_parameters(&slower, DELAY).unwrap(), read(&slower));
    }

    #[test]
    fn a_client_without_the_extension_keeps_its_parameters() {
        for client in [sent(&[]), sent(&[(0x04, 70_000), (MAX_ACK_DELAY, 40)])] {
            assert_eq!(with_delay(&client, DELAY), None);
            assert_eq!(client_parameters(&client, DELAY).unwrap(), read(&client));
        }
    }

    #[test]
    fn invalid_transport_parameters_are_still_rejected() {
        let twice = sent(&[(MAX_ACK_DELAY, 30), (MIN_ACK_DELAY, 1_000), (MAX_ACK_DELAY, 30)]);
        assert_eq!(client_parameters(&twice, DELAY), Err(Error::Malformed));
        let min_above_max = sent(&[(MIN_ACK_DELAY, 30_000)]);
        assert_eq!(client_parameters(&min_above_max, DELAY), Err(Error::IllegalValue));
        let whole = sent(&[(0x04, 70_000), (MIN_ACK_DELAY, 1_000)]);
        for length in 0..whole.len() {
            // Parsing a truncated input must not panic. The result is ignored, because a cut at a parameter boundary is valid.
            let _ = client_parameters(&whole[..length], DELAY);
        }
        assert_eq!(
            client_parameters(&whole[..whole.len() - 1], DELAY),
            Err(Error::Malformed)
        );
    }
}
