//! Names the limit when an HTTP server refuses long headers. `hyper` answers such a request by
//! itself, with status 431 and no text, so its reply is replaced on the way to the socket.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

const STATUS_LINE: &str = "HTTP/1.1 431 Request Header Fields Too Large\r\n";

/// The connection of a server that limits the headers of a request.
#[derive(Debug)]
pub struct HeaderLimit<S> {
    stream: S,
    max_bytes: usize,
    /// Bytes of the replacement that the stream has accepted.
    sent: usize,
}

impl<S> HeaderLimit<S> {
    pub const fn new(stream: S, max_bytes: usize) -> Self {
        Self { stream, max_bytes, sent: 0 }
    }

    fn refusal(&self) -> String {
        let text = format!("a request has at most 100 headers with {} bytes\n", self.max_bytes);
        let headers = "connection: close\r\ncontent-type: text/plain\r\ncontent-length";
        format!("{STATUS_LINE}{headers}: {}\r\n\r\n{text}", text.len())
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for HeaderLimit<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for HeaderLimit<S> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if !bytes.starts_with(STATUS_LINE.as_bytes()) {
            return Pin::new(&mut self.stream).poll_write(context, bytes);
        }
        let refusal = self.refusal();
        while self.sent < refusal.len() {
            let rest = &refusal.as_bytes()[self.sent..];
            match ready!(Pin::new(&mut self.stream).poll_write(context, rest))? {
                0 => return Poll::Ready(Ok(0)),
                count => self.sent += count,
            }
        }
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}
