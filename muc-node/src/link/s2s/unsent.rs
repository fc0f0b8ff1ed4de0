//! Makes writes respect `TCP_NOTSENT_LOWAT`.
//!
//! Linux applies that limit only when a write needs a new buffer, and one buffer takes up to 64 KiB. New messages would
//! wait behind that data, and a fall of the bearer would put all of it into the router's queue. `poll` has no such slack.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;

/// A socket that accepts a write only while the kernel holds little unsent data.
pub(super) struct ShortQueue(pub TcpStream);

impl ShortQueue {
    fn poll_writable(&self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        // An error on the socket also counts as an event, and the write then reports it.
        let check = || match poll(&mut [PollFd::new(&self.0, PollFlags::OUT)], Some(&Timespec::default()))? {
            0 => Err(io::Error::from(io::ErrorKind::WouldBlock)),
            _ => Ok(()),
        };
        loop {
            ready!(self.0.poll_write_ready(cx))?;
            match self.0.try_io(Interest::WRITABLE, check) {
                Err(error) if matches!(error.kind(), io::ErrorKind::WouldBlock | io::ErrorKind::Interrupted) => {}
                result => return Poll::Ready(result),
            }
        }
    }
}

impl AsyncRead for ShortQueue {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buf)
    }
}

impl AsyncWrite for ShortQueue {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(cx, &[io::IoSlice::new(buf)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bufs: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_writable(cx))?;
        Pin::new(&mut self.0).poll_write_vectored(cx, bufs)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use socket2::SockRef;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::TcpListener;
    use tokio::time::timeout;

    use super::*;

    #[tokio::test]
    async fn write_waits_for_the_unsent_data_and_then_continues() -> io::Result<()> {
        const CHUNK: [u8; 1000] = [0; 1000];
        let listener = TcpListener::bind("127.0.0.1:0").await?;
        let socket = TcpStream::connect(listener.local_addr()?).await?;
        let (mut reader, _) = listener.accept().await?;
        SockRef::from(&socket).set_tcp_notsent_lowat(4000)?;
        // A cork holds the data back as a full congestion window would, for 200 ms.
        SockRef::from(&socket).set_tcp_cork(true)?;
        let mut writer = ShortQueue(socket);
        writer.write_all(&CHUNK).await?;
        let mut chunks = 1;
        while timeout(Duration::ZERO, writer.write_all(&CHUNK)).await.is_ok() {
            chunks += 1;
        }
        assert!(chunks < 10, "{chunks}");
        SockRef::from(&writer.0).set_tcp_cork(false)?;
        writer.write_all(&CHUNK).await?;
        reader.read_exact(&mut vec![0; (chunks + 1) * CHUNK.len()]).await.map(drop)
    }
}
