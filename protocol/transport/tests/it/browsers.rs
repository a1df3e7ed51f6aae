//! Browser clients: WebTransport at the byte level, and WebSocket.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use futures_util::{SinkExt, StreamExt};
use throng_protocol::code::Code;
use throng_protocol::frame;
use throng_protocol::limits::FRAME_BYTES_MAX;
use throng_transport::dev_ca::DevCa;
use throng_transport::link::LinkKind;
use throng_transport::tcp::TcpTls;
use throng_transport::web_socket::{SUBPROTOCOL, WebSocketListener, WebSocketPort};
use throng_transport::{FrameReader, FrameWriter, HandshakeError, Limits, Link, LinkClosed};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::{WebSocketStream, client_async};
use web_transport_proto::{Capsule, ConnectRequest, ConnectResponse, Frame, Settings, VarInt};

use crate::support::{PATIENCE, Pair, local};

const PAGE: &str = "https://chat.example";

/// A simulated browser with a WebTransport session.
struct Browser {
    connection: quinn::Connection,
    connect: (quinn::SendStream, quinn::RecvStream),
    _own: quinn::SendStream,
}

impl Browser {
    /// Connects as a page of `origin`. Like a browser, it requests the session only after receiving the edge's settings.
    async fn connect(pair: &Pair, origin: &str) -> Self {
        let config = pair.stranger(b"h3");
        let endpoint = quinn::Endpoint::client(local()).unwrap();
        let connection = endpoint.connect_with(config, pair.addr, "localhost").unwrap();
        let connection = connection.await.unwrap();

        let mut settings = connection.accept_uni().await.unwrap();
        let first_chunk = settings.read_chunk(1_000, true).await.unwrap().unwrap().bytes;
        assert!(
            Settings::decode(&mut &first_chunk[..])
                .unwrap()
                .supports_webtransport()
                > 0
        );
        let mut own = connection.open_uni().await.unwrap();
        own.write_all(&[0, 4, 0]).await.unwrap();

        let (mut send, mut recv) = connection.open_bi().await.unwrap();
        let mut bytes = Vec::new();
        let url: url::Url = format!("https://{}/", pair.addr).parse().unwrap();
        ConnectRequest::new(url)
            .with_header("origin".parse().unwrap(), origin.parse().unwrap())
            .encode(&mut bytes)
            .unwrap();
        // Send the request in two writes, because the edge must accept a fragmented one.
        send.write_all(&bytes[..10]).await.unwrap();
        send.write_all(&bytes[10..]).await.unwrap();
        let mut answer = BytesMut::new();
        while ConnectResponse::decode(&mut &answer[..]).is_err() {
            answer.extend_from_slice(&recv.read_chunk(1, true).await.unwrap().unwrap().bytes);
        }
        Self {
            connection,
            connect: (send, recv),
            _own: own,
        }
    }

    /// The code and reason of the edge's close capsule.
    async fn closed(mut self) -> (u32, String) {
        let bytes = self.connect.1.read_to_end(4_096).await.unwrap();
        let mut rest = &bytes[..];
        assert_eq!(Frame::decode(&mut rest).unwrap(), Frame::DATA);
        assert_eq!(VarInt::decode(&mut rest).unwrap().into_inner(), rest.len() as u64);
        match Capsule::decode(&mut rest).unwrap() {
            Capsule::CloseWebTransportSession { code, reason } => (code, reason),
            other => panic!("{other:?}"),
        }
    }
}

/// A server that allows only the origin [`PAGE`].
fn pair() -> Pair {
    let pair = Pair::new();
    pair.server.origins().set(&[PAGE.to_owned()]);
    pair
}

async fn taken(pair: &Pair) -> Result<Arc<dyn Link>, HandshakeError> {
    timeout(PATIENCE, pair.server.accept().await.unwrap().finish(PATIENCE))
        .await
        .unwrap()
}

#[tokio::test]
async fn web_transport_carries_frames_lanes_datagrams_and_the_close_reason() {
    let pair = pair();
    let browser = async {
        let browser = Browser::connect(&pair, PAGE).await;
        let (mut send, recv) = browser.connection.open_bi().await.unwrap();
        send.write_all(&[0x40, 0x41, 0]).await.unwrap();
        send.write_all(&frame::encode(9, b"hello")).await.unwrap();
        (browser, send, recv)
    };
    let ((browser, _send, mut recv), link) = tokio::join!(browser, taken(&pair));
    let link = link.unwrap();
    assert_eq!(link.kind(), LinkKind::WebTransport);
    let (send, from_browser) = link.accept_bi().await.unwrap();
    let (mut writer, mut reader) = (FrameWriter::new(send), FrameReader::new(from_browser));
    assert_eq!(reader.next().await.unwrap().unwrap().payload, b"hello"[..]);
    writer.write_one(frame::encode(9, b"and you")).await.unwrap();
    let mut answer = [0; 9];
    recv.read_exact(&mut answer).await.unwrap();
    assert_eq!(answer, frame::encode(9, b"and you")[..]);

    // The edge's lanes and datagrams are prefixed with the session id.
    let mut lane = link.open_uni().await.unwrap();
    lane.write_all_chunks(&mut [Bytes::from_static(b"\x01live")])
        .await
        .unwrap();
    lane.finish();
    let mut lane = browser.connection.accept_uni().await.unwrap();
    assert_eq!(lane.read_to_end(100).await.unwrap(), b"\x40\x54\0\x01live");
    link.send_datagram(Bytes::from_static(b"signal")).unwrap();
    assert_eq!(browser.connection.read_datagram().await.unwrap(), b"\0signal"[..]);

    link.close(Code::Draining.number().into(), "see you");
    assert_eq!(
        browser.closed().await,
        (Code::Draining.number().into(), "see you".to_owned())
    );
}

#[tokio::test]
async fn an_unlisted_origin_is_refused_with_a_remedy() {
    let pair = pair();
    let (browser, refused) = tokio::join!(Browser::connect(&pair, "https://evil.example"), taken(&pair));
    assert!(matches!(refused, Err(HandshakeError::Origin(_))), "{refused:?}");
    let (code, reason) = browser.closed().await;
    assert_eq!(code, Code::Forbidden.number().into());
    assert!(
        reason.contains("https://evil.example") && reason.contains("web_origins"),
        "{reason}"
    );
}

#[tokio::test]
async fn a_browsers_close_capsule_becomes_the_close_reason() {
    let pair = pair();
    let browser = async {
        let mut browser = Browser::connect(&pair, PAGE).await;
        let (mut send, _) = browser.connection.open_bi().await.unwrap();
        send.write_all(&[0x40, 0x41, 0]).await.unwrap();
        let (mut capsule, mut bytes) = (Vec::new(), Vec::new());
        let reason = "the tab was closed".to_owned();
        Capsule::CloseWebTransportSession { code: 7, reason }.encode(&mut capsule);
        Frame::DATA.encode(&mut bytes);
        VarInt::from_u32(capsule.len() as u32).encode(&mut bytes);
        bytes.extend(capsule);
        browser.connect.0.write_all(&bytes).await.unwrap();
        (browser, send)
    };
    let (_browser, link) = tokio::join!(browser, taken(&pair));
    let closed = timeout(PATIENCE, link.unwrap().closed()).await.unwrap();
    let reason = "the tab was closed".to_owned();
    assert_eq!(closed, LinkClosed::Peer { code: 7, reason });
}

/// A WebSocket port, and the endpoint that does its admission control.
struct Sockets {
    port: WebSocketPort,
    pair: Pair,
}

type Socket = WebSocketStream<TcpStream>;

impl Sockets {
    fn new() -> Self {
        let pair = pair();
        let files = DevCa::open(pair.folder.path()).unwrap();
        let files = files.server("edge", &[]).unwrap();
        let tls = TcpTls::load(&files.cert, &files.key).unwrap();
        let port = WebSocketPort::bind(local(), tls).unwrap();
        Self { port, pair }
    }

    /// Accepts the next client and completes its handshake.
    async fn take(&self, listener: &WebSocketListener) -> Result<Arc<dyn Link>, HandshakeError> {
        let handshake = listener.accept().await.unwrap();
        let server = &self.pair.server;
        let admitted = server.admit(handshake.remote_address()).unwrap();
        handshake.finish(server.origins(), admitted).await
    }

    /// Connects as a page of `origin`; returns the client's socket and the edge's result.
    async fn open(&self, origin: &str) -> (Socket, Result<Arc<dyn Link>, HandshakeError>) {
        let addr = self.port.local_addr().unwrap();
        let mut request = format!("ws://{addr}/").into_client_request().unwrap();
        let headers = request.headers_mut();
        headers.insert("origin", HeaderValue::from_str(origin).unwrap());
        headers.insert("sec-websocket-protocol", HeaderValue::from_static(SUBPROTOCOL));
        let listener = self.port.listen().unwrap();
        let stream = TcpStream::connect(addr).await.unwrap();
        let accept = self.take(&listener);
        let (socket, link) = timeout(PATIENCE, async {
            tokio::join!(client_async(request, stream), accept)
        })
        .await
        .unwrap();
        let (socket, answer) = socket.unwrap();
        assert_eq!(answer.headers()["sec-websocket-protocol"], SUBPROTOCOL);
        (socket, link)
    }
}

/// The client's next message.
async fn next_message(socket: &mut Socket) -> Message {
    timeout(PATIENCE, socket.next()).await.unwrap().unwrap().unwrap()
}

async fn expect_close(socket: &mut Socket, code: Code, reason_part: &str) {
    let Message::Close(Some(closed)) = next_message(socket).await else {
        panic!("it is not closed");
    };
    assert_eq!(u16::from(closed.code), 4_000 + code.number());
    assert!(closed.reason.contains(reason_part), "{closed:?}");
}

#[tokio::test]
async fn each_web_socket_message_is_one_frame() {
    let sockets = Sockets::new();
    let (mut socket, link) = sockets.open(PAGE).await;
    let link = link.unwrap();
    let (send, recv) = link.accept_bi().await.unwrap();
    let (mut writer, mut reader) = (FrameWriter::new(send), FrameReader::new(recv));
    for payload in [&b"hello"[..], &vec![7; FRAME_BYTES_MAX]] {
        let message = Message::Binary(frame::encode(9, payload));
        socket.send(message.clone()).await.unwrap();
        let frame = timeout(PATIENCE, reader.next()).await.unwrap().unwrap().unwrap();
        assert_eq!(frame.payload, payload);
        writer
            .write_one(frame::encode(frame.kind, &frame.payload))
            .await
            .unwrap();
        assert_eq!(next_message(&mut socket).await, message);
    }
    // The lane's kind byte is not sent: the client receives only the frame.
    let mut lane = link.open_uni().await.unwrap();
    let deliver = frame::encode(15, b"news");
    let mut chunks = [Bytes::from_static(&[1]), deliver.slice(..3), deliver.slice(3..)];
    lane.write_all_chunks(&mut chunks).await.unwrap();
    assert_eq!(next_message(&mut socket).await, Message::Binary(deliver));
    link.close(Code::Draining.number().into(), "see you");
    expect_close(&mut socket, Code::Draining, "see you").await;
}

#[tokio::test]
async fn an_invalid_web_socket_message_closes_the_connection() {
    let frame = frame::encode(9, b"hello");
    let two = Bytes::from([&frame[..], &frame[..]].concat());
    let wrong = [
        (Message::text("hello"), Code::MalformedFrame),
        (Message::Binary(frame.slice(..4)), Code::MalformedFrame),
        (Message::Binary(two), Code::MalformedFrame),
        (
            Message::Binary(vec![0; FRAME_BYTES_MAX + 100].into()),
            Code::FrameTooLarge,
        ),
    ];
    for (message, code) in wrong {
        let sockets = Sockets::new();
        let (mut socket, link) = sockets.open(PAGE).await;
        let _link = link.unwrap();
        socket.send(message).await.unwrap();
        expect_close(&mut socket, code, "").await;
    }
}

#[tokio::test]
async fn a_web_socket_whose_origin_is_the_edge_itself_needs_no_listing() {
    let sockets = Sockets::new();
    let own = format!("http://{}", sockets.port.local_addr().unwrap());
    let (_socket, link) = sockets.open(&own).await;
    assert!(link.is_ok(), "{link:?}");
}

#[tokio::test]
async fn a_web_socket_from_an_unlisted_origin_is_refused() {
    let sockets = Sockets::new();
    let (mut socket, refused) = sockets.open("https://evil.example").await;
    assert!(matches!(refused, Err(HandshakeError::Origin(_))), "{refused:?}");
    expect_close(&mut socket, Code::Forbidden, "web_origins").await;
}

#[tokio::test]
async fn a_web_socket_without_the_protocol_is_refused() {
    let sockets = Sockets::new();
    let addr = sockets.port.local_addr().unwrap();
    let listener = sockets.port.listen().unwrap();
    let stream = TcpStream::connect(addr).await.unwrap();
    let accept = sockets.take(&listener);
    let (refused, _) = tokio::join!(client_async(format!("ws://{addr}/"), stream), accept);
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("400"), "{refused}");
}

#[tokio::test]
async fn clients_of_a_local_proxy_are_exempt_from_per_network_limits() {
    let pair = pair();
    let admitted = |from: &str| {
        let from = from.parse().unwrap();
        let all: Vec<_> = (0..300).map_while(|_| pair.server.admit(from)).collect();
        all.len()
    };
    assert_eq!(admitted("127.0.0.1:1"), 300);
    assert!(admitted("192.0.2.1:1") < 300);
}

#[tokio::test]
async fn tcp_and_quic_connections_share_the_connection_limit() {
    let sockets = Sockets::new();
    let server = &sockets.pair.server;
    server.set_limits(Limits {
        connections_max: 1,
        ..Limits::default()
    });
    let (_socket, link) = sockets.open(PAGE).await;
    let _link = link.unwrap();
    assert!(server.admit(local()).is_none());
    tokio::select! {
        taken = server.accept() => panic!("there is no room: {taken:?}"),
        refused = sockets.pair.client.connect(sockets.pair.addr, "localhost") => assert!(refused.is_err()),
    }
}
