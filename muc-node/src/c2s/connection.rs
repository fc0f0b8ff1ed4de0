//! A client's socket, with its WebSocket decoder and the output that the socket has not accepted yet.

use std::future::poll_fn;
use std::io::{self, ErrorKind, Read, Write};
use std::os::fd::AsFd;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::server::TlsStream;
use tokio_tungstenite::tungstenite::protocol::frame::coding::CloseCode;
use tokio_tungstenite::tungstenite::protocol::{CloseFrame, Role, WebSocketConfig, WebSocketContext};
use tokio_tungstenite::tungstenite::{Error as WebSocketError, Message};
use warren_gateway::Framing;
use warren_tls::BoxedIo;
use warren_xmpp::{StreamCondition, StreamFault};

/// The time allowed for writing a stream's last bytes, and for the client to close its side.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// The initial size of a WebSocket's input buffer. The library's default is 128 KiB.
const WEBSOCKET_BUFFER_BYTES: usize = 256;
/// The maximum size of a WebSocket message before authentication.
const MAX_UNAUTHENTICATED_MESSAGE_BYTES: usize = 16 << 10;

/// A byte stream to a client.
trait Socket: AsyncRead + AsyncWrite + Send + Unpin {
    /// Registers the socket with the current runtime, so that its readiness no longer passes through another thread.
    fn move_to_current_runtime(&mut self) {}
}

impl Socket for TcpStream {
    fn move_to_current_runtime(&mut self) {
        // If this fails for lack of file descriptors, the socket keeps working through the login runtime.
        if let Ok(moved) = self.as_fd().try_clone_to_owned().and_then(|fd| Self::from_std(fd.into())) {
            *self = moved;
        }
    }
}

impl Socket for TlsStream<Box<dyn Socket>> {
    fn move_to_current_runtime(&mut self) {
        self.get_mut().0.move_to_current_runtime();
    }
}

impl Socket for BoxedIo {}

/// Why input cannot be decoded.
pub(super) enum DecodeError {
    /// The client has closed the WebSocket.
    Closed,
    /// The client has violated the WebSocket protocol or a limit.
    Fault(StreamFault),
}

pub(super) struct Connection {
    socket: Box<dyn Socket>,
    websocket: Option<Box<WebSocketContext>>,
    /// Output that the socket has not accepted. It ends at the boundary of a WebSocket frame.
    unwritten: Vec<u8>,
    /// The last write left nothing in the socket's own buffers.
    is_flushed: bool,
}

impl Connection {
    pub fn tcp(socket: TcpStream) -> Self {
        Self { socket: Box::new(socket), websocket: None, unwritten: Vec::new(), is_flushed: false }
    }

    pub fn websocket(io: BoxedIo) -> Self {
        let config = WebSocketConfig::default().read_buffer_size(WEBSOCKET_BUFFER_BYTES);
        let websocket = Some(Box::new(WebSocketContext::new(Role::Server, Some(config))));
        let mut connection = Self { socket: Box::new(io), websocket, unwritten: Vec::new(), is_flushed: false };
        connection.set_max_message_bytes(MAX_UNAUTHENTICATED_MESSAGE_BYTES);
        connection
    }

    pub fn framing(&self) -> Framing {
        if self.websocket.is_some() { Framing::WebSocket } else { Framing::Tcp }
    }

    pub fn set_max_message_bytes(&mut self, max: usize) {
        if let Some(websocket) = &mut self.websocket {
            websocket.set_config(|config| (config.max_message_size, config.max_frame_size) = (Some(max), Some(max)));
        }
    }

    /// Runs the server side of a TLS handshake.
    pub async fn accept_tls(self, config: Arc<ServerConfig>) -> io::Result<Self> {
        let socket = Box::new(TlsAcceptor::from(config).accept(self.socket).await?);
        Ok(Self { socket, websocket: self.websocket, unwritten: self.unwritten, is_flushed: false })
    }

    pub fn move_to_current_runtime(&mut self) {
        self.socket.move_to_current_runtime();
    }

    /// Reads into `buffer`. The end of the input is an error.
    pub fn poll_read<'a>(&mut self, cx: &mut Context<'_>, buffer: &'a mut [u8]) -> Poll<io::Result<&'a [u8]>> {
        let mut read = ReadBuf::new(buffer);
        ready!(Pin::new(&mut self.socket).poll_read(cx, &mut read))?;
        match read.filled().len() {
            0 => Poll::Ready(Err(ErrorKind::UnexpectedEof.into())),
            length => Poll::Ready(Ok(&buffer[..length])),
        }
    }

    /// Passes the XML in the received `bytes` to `receive`. The responses to WebSocket pings are left for
    /// [`Connection::poll_flush`].
    pub fn decode(&mut self, bytes: &[u8], mut receive: impl FnMut(&[u8])) -> Result<(), DecodeError> {
        let Some(websocket) = &mut self.websocket else {
            receive(bytes);
            return Ok(());
        };
        let mut buffers = Buffers { input: bytes, output: &mut self.unwritten };
        let (condition, text) = loop {
            match websocket.read(&mut buffers) {
                Ok(Message::Text(text)) => receive(text.as_bytes()),
                Ok(Message::Ping(_) | Message::Pong(_) | Message::Frame(_)) => {}
                Ok(Message::Close(_)) => return Err(DecodeError::Closed),
                Ok(Message::Binary(_)) => break (StreamCondition::BadFormat, "WebSocket messages must be text"),
                Err(WebSocketError::Io(_)) => return Ok(()),
                Err(WebSocketError::Capacity(_)) => {
                    break (StreamCondition::PolicyViolation, "a WebSocket message exceeds the size limit");
                }
                Err(_) => break (StreamCondition::BadFormat, "invalid WebSocket frame"),
            }
        };
        Err(DecodeError::Fault(StreamFault::new(condition, text)))
    }

    pub fn unwritten_bytes(&self) -> usize {
        self.unwritten.len()
    }

    /// Adds output for the next [`Connection::poll_flush`].
    pub fn queue(&mut self, bytes: &[u8]) {
        self.unwritten.extend_from_slice(bytes);
    }

    /// Writes `bytes` without copying them, if the socket accepts them. All earlier output must have been flushed. If
    /// the result is pending, the rest is queued.
    pub fn poll_send(&mut self, cx: &mut Context<'_>, mut bytes: &[u8]) -> Poll<io::Result<()>> {
        let written = write_all(&mut *self.socket, cx, &mut bytes);
        self.is_flushed = matches!(written, Poll::Ready(Ok(())));
        self.queue(bytes);
        written
    }

    /// Writes the queued output.
    pub fn poll_flush(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_flushed && self.unwritten.is_empty() {
            return Poll::Ready(Ok(()));
        }
        let mut rest = self.unwritten.as_slice();
        let written = write_all(&mut *self.socket, cx, &mut rest);
        self.is_flushed = matches!(written, Poll::Ready(Ok(())));
        match rest.len() {
            0 => self.unwritten = Vec::new(),
            remaining => drop(self.unwritten.drain(..self.unwritten.len() - remaining)),
        }
        written
    }

    /// Writes the queued output and closes the connection. It then reads until the client closes too, because unread
    /// input would reset the connection, and the client could lose the stream error.
    pub async fn close(mut self) {
        if let Some(websocket) = &mut self.websocket {
            let frame = CloseFrame { code: CloseCode::Normal, reason: "".into() };
            drop(websocket.close(&mut Buffers { input: &[], output: &mut self.unwritten }, Some(frame)));
        }
        let close = async {
            poll_fn(|cx| self.poll_flush(cx)).await?;
            self.socket.shutdown().await?;
            let mut discarded = [0; 512];
            while self.socket.read(&mut discarded).await? > 0 {}
            io::Result::Ok(())
        };
        drop(tokio::time::timeout(CLOSE_TIMEOUT, close).await);
    }
}

/// Whether an error means that the client has closed its connection, as opposed to a failure of the network. A client
/// that exits with unread input resets the connection.
pub(super) fn is_closed_by_client(error: &io::Error) -> bool {
    matches!(error.kind(), ErrorKind::UnexpectedEof | ErrorKind::ConnectionReset | ErrorKind::BrokenPipe)
}

/// Writes and flushes `bytes`, and advances it past what the socket has accepted. Output for a client that has closed
/// its connection is discarded without an error, because its last stanzas may be unread. Reading reports the end.
fn write_all(socket: &mut dyn Socket, cx: &mut Context<'_>, bytes: &mut &[u8]) -> Poll<io::Result<()>> {
    let mut write = || {
        while !bytes.is_empty() {
            match ready!(Pin::new(&mut *socket).poll_write(cx, bytes))? {
                0 => return Poll::Ready(Err(ErrorKind::WriteZero.into())),
                written => *bytes = &bytes[written..],
            }
        }
        Pin::new(&mut *socket).poll_flush(cx)
    };
    match ready!(write()) {
        Err(error) if is_closed_by_client(&error) => {
            *bytes = &[];
            Poll::Ready(Ok(()))
        }
        result => Poll::Ready(result),
    }
}

/// Stands in for the socket, so that the WebSocket library performs no I/O.
struct Buffers<'a> {
    input: &'a [u8],
    output: &'a mut Vec<u8>,
}

impl Read for Buffers<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.input.is_empty() { Err(ErrorKind::WouldBlock.into()) } else { Read::read(&mut self.input, buffer) }
    }
}

impl Write for Buffers<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        Write::write(self.output, bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use futures::{SinkExt, StreamExt};
    use tokio::io::DuplexStream;
    use tokio_tungstenite::WebSocketStream;

    use super::*;

    async fn websocket(capacity: usize) -> (WebSocketStream<DuplexStream>, Connection) {
        let (client, server) = tokio::io::duplex(capacity);
        (WebSocketStream::from_raw_socket(client, Role::Client, None).await, Connection::websocket(Box::pin(server)))
    }

    /// Reads a few bytes at a time until a message is complete.
    async fn receive(connection: &mut Connection) -> Result<Vec<u8>, DecodeError> {
        let mut xml = Vec::new();
        while xml.is_empty() {
            let bytes = poll_fn(|cx| connection.poll_read(cx, &mut [0; 3]).map_ok(<[u8]>::to_vec)).await.unwrap();
            connection.decode(&bytes, |text| xml.extend_from_slice(text))?;
        }
        Ok(xml)
    }

    #[tokio::test]
    async fn pong_follows_a_partly_written_frame() {
        let (mut client, mut connection) = websocket(64).await;
        let frame = [&[0x81, 100][..], &[b'x'; 100]].concat();
        assert!(connection.poll_send(&mut Context::from_waker(std::task::Waker::noop()), &frame).is_pending());
        client.send(Message::Ping("ping".into())).await.unwrap();
        client.send(Message::text("<r/>")).await.unwrap();
        assert_eq!(receive(&mut connection).await.ok().unwrap(), b"<r/>");
        let ((), received) = tokio::join!(connection.close(), client.take(3).map(Result::unwrap).collect::<Vec<_>>());
        assert_eq!(received[..2], [Message::text("x".repeat(100)), Message::Pong("ping".into())]);
        assert!(received[2].is_close());
    }

    #[tokio::test]
    async fn binary_and_oversized_messages_are_faults() {
        let oversized = Message::text("x".repeat(MAX_UNAUTHENTICATED_MESSAGE_BYTES + 1));
        let cases = [
            (Message::binary(&b"<r/>"[..]), StreamCondition::BadFormat),
            (oversized, StreamCondition::PolicyViolation),
        ];
        for (message, condition) in cases {
            let (mut client, mut connection) = websocket(1 << 20).await;
            client.send(message).await.unwrap();
            assert!(matches!(receive(&mut connection).await, Err(DecodeError::Fault(it)) if it.condition == condition));
        }
    }
}
