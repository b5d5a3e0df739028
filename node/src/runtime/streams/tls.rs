//! The kernel's streams with TLS around them, with the cluster's key, or without.

use std::cell::RefCell;
use std::io;
use std::pin::Pin;
use std::rc::Rc;
use std::sync::Arc;
use std::task::{Context, Poll};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio_rustls::rustls::pki_types::ServerName;
use tokio_rustls::rustls::{ClientConfig, ServerConfig};
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

use super::kernel::{Plain, ReadWrite};
use super::noise::{self, End, NodeStream};
use crate::runtime::cluster_key::ClusterKey;

/// A connected stream.
#[derive(Debug)]
pub enum Stream {
    /// A socket.
    Plain(Plain),
    /// TLS through one.
    Tls(Box<TlsStream<Plain>>),
    /// A connection with a node of a cluster that may have a key.
    Node(Box<NodeStream>),
}

/// What each handshake begins with anew: it may be replaced while a port listens.
#[derive(Debug)]
pub struct Current<T>(Rc<RefCell<Arc<T>>>);

impl<T> Current<T> {
    /// Handshakes that begin from now on have this.
    pub fn replace(&self, next: &Self) {
        let next = next.get();
        *self.0.borrow_mut() = next;
    }

    fn get(&self) -> Arc<T> {
        Arc::clone(&self.0.borrow())
    }
}

impl<T> Clone for Current<T> {
    /// The same: what replaces one replaces the other.
    fn clone(&self) -> Self {
        Self(Rc::clone(&self.0))
    }
}

impl<T> From<Arc<T>> for Current<T> {
    fn from(first: Arc<T>) -> Self {
        Self(Rc::new(RefCell::new(first)))
    }
}

/// This end's role in a TLS handshake, with its certificate and the authorities it trusts.
#[derive(Clone, Debug)]
pub enum Handshake {
    /// As the end that was dialled.
    Accepts(Current<ServerConfig>),
    /// As the end that dials.
    Dials(Current<ClientConfig>),
    /// With another node, by the cluster's key instead of TLS.
    Node(ClusterKey, End),
}

impl Handshake {
    pub(super) async fn secure(&self, stream: Stream) -> io::Result<Stream> {
        let Stream::Plain(plain) = stream else { return Ok(stream) };
        let stream = match self {
            Self::Node(key, end) => return noise::secure(plain, key, *end).await,
            Self::Accepts(config) => TlsStream::Server(TlsAcceptor::from(config.get()).accept(plain).await?),
            Self::Dials(config) => {
                // The verifier ignores the name: nodes are known by their ids.
                let name = ServerName::try_from("node").map_err(io::Error::other)?;
                TlsStream::Client(TlsConnector::from(config.get()).connect(name, plain).await?)
            }
        };
        Ok(Stream::Tls(Box::new(stream)))
    }
}

impl Stream {
    pub(super) fn plain(&self) -> &Plain {
        match self {
            Self::Plain(plain) => plain,
            Self::Tls(stream) => stream.get_ref().0,
            Self::Node(stream) => &stream.plain,
        }
    }

    fn outermost(self: Pin<&mut Self>) -> Pin<&mut dyn ReadWrite> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream),
            Self::Tls(stream) => Pin::new(stream),
            Self::Node(stream) => Pin::new(stream),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        self.outermost().poll_read(cx, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.outermost().poll_write(cx, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outermost().poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.outermost().poll_shutdown(cx)
    }
}
