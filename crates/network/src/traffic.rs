//! Counts the bytes that arrive from each peer, under any protocol, as a sign of life.

use concurrency::lock;
use futures::io::{AsyncRead, AsyncWrite};
use libp2p::{
    PeerId,
    core::muxing::{StreamMuxer, StreamMuxerBox, StreamMuxerEvent, SubstreamBox},
};
use std::{
    collections::HashMap,
    io,
    pin::Pin,
    sync::{
        Arc, Mutex, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    task::{Context, Poll, ready},
};

/// A peer, and whether its bytes come over a relay. One route can fail while the other works.
type Route = (PeerId, bool);

/// The counters of all routes. Cheap to clone.
#[derive(Clone, Default)]
pub(crate) struct Traffic(Arc<Mutex<HashMap<Route, Weak<AtomicUsize>>>>);

impl Traffic {
    /// The counter of a route. It lives as long as a connection or the caller holds it.
    pub(crate) fn counter(&self, route: Route) -> Arc<AtomicUsize> {
        let mut counters = lock(&self.0);
        if let Some(counter) = counters.get(&route).and_then(Weak::upgrade) {
            return counter;
        }
        if counters.len() == counters.capacity() {
            counters.retain(|_, counter| counter.strong_count() > 0);
        }
        let counter = Arc::default();
        counters.insert(route, Arc::downgrade(&counter));
        counter
    }

    pub(crate) fn meter(&self, route: Route, inner: StreamMuxerBox) -> StreamMuxerBox {
        StreamMuxerBox::new(Metered { inner, received: self.counter(route) })
    }
}

/// A connection or one of its streams.
struct Metered<T> {
    inner: T,
    received: Arc<AtomicUsize>,
}

impl StreamMuxer for Metered<StreamMuxerBox> {
    type Substream = Metered<SubstreamBox>;
    type Error = io::Error;

    fn poll_inbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Self::Substream>> {
        let stream = Pin::new(&mut self.inner).poll_inbound(cx);
        stream.map_ok(|inner| Metered { inner, received: self.received.clone() })
    }

    fn poll_outbound(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
    ) -> Poll<io::Result<Self::Substream>> {
        let stream = Pin::new(&mut self.inner).poll_outbound(cx);
        stream.map_ok(|inner| Metered { inner, received: self.received.clone() })
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<StreamMuxerEvent>> {
        Pin::new(&mut self.inner).poll(cx)
    }
}

impl AsyncRead for Metered<SubstreamBox> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let read = ready!(Pin::new(&mut self.inner).poll_read(cx, buf))?;
        self.received.fetch_add(read, Ordering::Relaxed);
        Poll::Ready(Ok(read))
    }
}

impl AsyncWrite for Metered<SubstreamBox> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buf: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.inner).poll_write(cx, buf)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_flush(cx)
    }

    fn poll_close(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.inner).poll_close(cx)
    }
}
