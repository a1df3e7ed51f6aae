//! The handshakes and the driver of a WebSocket connection (SPEC §1.4).

use anyhow::{Result, ensure};
use futures_util::stream::{SplitSink, SplitStream};
use futures_util::{SinkExt, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::handshake::server::{Request, Response};
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, WebSocketConfig};
use tokio_tungstenite::{WebSocketStream, accept_hdr_async_with_config, client_async_with_config};
use url::Url;

use super::{
    CLOSE_TIMEOUT, Close, Command, Commands, Connection, Dial, Event, Events, Kind, Stream, framing,
};

pub(super) const SUBPROTOCOL: &str = "throng.1";
const SUBPROTOCOL_HEADER: &str = "sec-websocket-protocol";

/// The status codes of TR-1.4-M4.
const NORMAL: u16 = 1_000;
const ERROR_BASE: u16 = 4_000;

/// The longest reason in a close frame (RFC 6455).
const REASON_BYTES_MAX: usize = 123;

/// Bytes per read.
const BUFFER_BYTES: usize = 8_192;

/// TCP, with or without TLS.
pub(super) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Socket for T {}

type WebSocket = WebSocketStream<Box<dyn Socket>>;

pub(super) async fn connect(socket: Box<dyn Socket>, url: &Url, dial: &Dial) -> Result<Connection> {
    let mut request = url.as_str().into_client_request()?;
    if !dial.subprotocols.is_empty() {
        request
            .headers_mut()
            .insert(SUBPROTOCOL_HEADER, dial.subprotocols.join(", ").parse()?);
    }
    if let Some(origin) = &dial.origin {
        request.headers_mut().insert("origin", origin.parse()?);
    }
    let (socket, _) = client_async_with_config(request, socket, Some(config())).await?;
    Ok(start(socket, true))
}

pub(super) async fn accept(socket: Box<dyn Socket>) -> Result<Connection> {
    let mut is_offered = false;
    let negotiate = |request: &Request, mut response: Response| {
        let headers = request.headers().get_all(SUBPROTOCOL_HEADER);
        let mut names = headers
            .iter()
            .flat_map(|names| names.to_str().unwrap_or_default().split(','));
        is_offered = names.any(|name| name.trim() == SUBPROTOCOL);
        response
            .headers_mut()
            .insert(SUBPROTOCOL_HEADER, HeaderValue::from_static(SUBPROTOCOL));
        Ok(response)
    };
    let socket = accept_hdr_async_with_config(socket, negotiate, Some(config())).await?;
    ensure!(
        is_offered,
        "the client did not offer the subprotocol {SUBPROTOCOL}"
    );
    Ok(start(socket, false))
}

/// Has room above the limit, so that an oversized frame is reported with its clause.
fn config() -> WebSocketConfig {
    let limit = Some(4 * framing::PAYLOAD_BYTES_MAX);
    WebSocketConfig::default()
        .read_buffer_size(BUFFER_BYTES)
        .max_message_size(limit)
        .max_frame_size(limit)
}

fn start(socket: WebSocket, is_client: bool) -> Connection {
    let (connection, commands, events) = Connection::new(Kind {
        is_client,
        datagrams: false,
    });
    let (mut sink, source) = socket.split();
    let mut reader = tokio::spawn(read(source, events));
    tokio::spawn(async move {
        let close = tokio::select! {
            close = write(&mut sink, commands) => close,
            _ = &mut reader => None,
        };
        if let Some((code, reason)) = close {
            let status = match code {
                0 => NORMAL,
                _ => ERROR_BASE.saturating_add(code.try_into().unwrap_or(u16::MAX)),
            };
            let reason = reason[..reason.floor_char_boundary(REASON_BYTES_MAX)].into();
            let frame = Message::Close(Some(CloseFrame {
                code: status.into(),
                reason,
            }));
            let _ = timeout(CLOSE_TIMEOUT, async {
                tokio::join!(sink.send(frame), &mut reader)
            })
            .await;
        }
        reader.abort();
        // Confirms a close by the peer.
        let _ = timeout(CLOSE_TIMEOUT, sink.flush()).await;
    });
    connection
}

/// Writes until the case ends the connection. Returns the code and reason, unless it aborts.
async fn write(sink: &mut SplitSink<WebSocket, Message>, mut commands: Commands) -> Option<(u32, String)> {
    loop {
        let message = match commands.recv().await {
            Some(Command::Send(_, bytes)) => Message::binary(bytes),
            Some(Command::Text(text)) => Message::text(text),
            Some(Command::Finish(Stream::Control)) | None => return Some((0, String::new())),
            Some(Command::Finish(_)) => continue,
            Some(Command::Close(code, reason)) => return Some((code, reason)),
            Some(Command::Abort) => return None,
        };
        // The reader reports a broken connection.
        let _ = sink.send(message).await;
    }
}

async fn read(mut source: SplitStream<WebSocket>, events: Events) {
    let close = loop {
        let event = match source.next().await {
            Some(Ok(Message::Binary(bytes))) => framing::message(Stream::Control, bytes.into()),
            Some(Ok(Message::Text(_))) => Event::Violation {
                clause: "TR-1.4-M1",
                text: "received a text message".to_owned(),
            },
            Some(Ok(Message::Close(Some(frame)))) => {
                let status = u16::from(frame.code);
                let code = match status {
                    NORMAL => Some(0),
                    _ => (status > ERROR_BASE).then(|| u32::from(status - ERROR_BASE)),
                };
                break Close {
                    code,
                    status: Some(status),
                    reason: frame.reason.to_string(),
                };
            }
            Some(Ok(Message::Close(None))) | None => break Close::lost("closed without a status code"),
            Some(Ok(_)) => continue,
            Some(Err(error)) => break Close::lost(error),
        };
        events.emit(event).await;
    };
    events.emit(Event::Closed(close)).await;
}
