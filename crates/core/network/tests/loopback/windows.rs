//! A window grows on a line with a delay, and a full one does not end the connection.

use crate::support::{QUIC, TCP, config, node, pair, within};
use futures::{StreamExt, future::join, io};
use network::Config;
use protocol::port::{Protocol, Streams, read_frame, write_frame};
use std::{pin::pin, time::Duration};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::{mpsc, watch},
    time::{Instant, sleep_until, timeout},
};

const BULK: Protocol = Protocol("/polity/bulk/1");
/// The delay of the line in each direction.
const DELAY: Duration = Duration::from_millis(100);
/// The first window of yamux is 256 KiB. Headers and other streams add far less than half of that.
const GROWN_BYTES: usize = 384 << 10;

#[tokio::test]
async fn more_than_the_first_window_is_in_flight_on_a_long_line() {
    let settings = Config { dial_timeout_ms: 60_000, open_timeout_ms: 60_000, ..config(TCP) };
    let (a, b) = (node(1, settings.clone()).await, node(2, settings).await);
    let target: u16 = b.address().at.rsplit('/').next().unwrap().parse().unwrap();
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let port = listener.local_addr().unwrap().port();
    a.network.know(b.network.me(), vec![format!("/ip4/127.0.0.1/tcp/{port}")]);
    let (counter, mut in_flight) = watch::channel(0);
    let proxy = async {
        let (mut near, _) = listener.accept().await.unwrap();
        let mut far = TcpStream::connect(("127.0.0.1", target)).await.unwrap();
        let ((from_a, to_a), (from_b, to_b)) = (near.split(), far.split());
        join(delay(from_a, to_b, &counter), delay(from_b, to_a, &counter)).await
    };
    let mut incoming = b.network.accept(BULK).unwrap();
    let send = async {
        io::copy(io::repeat(0), &mut a.network.open(b.network.me(), BULK).await.unwrap()).await
    };
    let receive = async { io::copy(incoming.next().await.unwrap().stream, &mut io::sink()).await };
    let grown = within("a larger window", in_flight.wait_for(|bytes| *bytes > GROWN_BYTES));
    tokio::select! {
        _ = proxy => panic!("the connection ended"),
        ended = join(send, receive) => panic!("the stream ended: {ended:?}"),
        bytes = grown => assert!(bytes.is_ok()),
    }
}

#[tokio::test]
async fn a_full_quic_window_does_not_disconnect_a_live_peer() {
    let settings = Config {
        quic_stream_window_bytes: 256 << 10,
        quic_connection_window_bytes: 256 << 10,
        ..config(QUIC)
    };
    let fatal_silence = Duration::from_millis(settings.quic_idle_ms.into());
    let (a, b) = pair(settings).await;
    let mut incoming = b.network.accept(BULK).unwrap();
    let mut stream = a.network.open(b.network.me(), BULK).await.unwrap();
    let bytes = vec![7; 1 << 20];
    let mut send = pin!(write_frame(&mut stream, &bytes));
    let ended = timeout(2 * fatal_silence, &mut send).await;
    assert!(ended.is_err(), "the unread stream ended: {ended:?}");
    let mut unread = incoming.next().await.unwrap().stream;
    let (sent, read) = within("the rest", join(send, read_frame(&mut unread, bytes.len()))).await;
    sent.unwrap();
    assert_eq!(read.unwrap().unwrap().len(), bytes.len());
}

/// One direction of the line. It counts the bytes that it holds.
async fn delay(mut from: ReadHalf<'_>, mut to: WriteHalf<'_>, held: &watch::Sender<usize>) {
    let (line, mut arrivals) = mpsc::channel(4_096);
    let read = async move {
        let mut buffer = vec![0; 64 << 10];
        while let Ok(size @ 1..) = from.read(&mut buffer).await {
            held.send_modify(|bytes| *bytes += size);
            line.send((Instant::now() + DELAY, buffer[..size].to_vec())).await.unwrap();
        }
    };
    let write = async {
        while let Some((due, chunk)) = arrivals.recv().await {
            sleep_until(due).await;
            held.send_modify(|bytes| *bytes -= chunk.len());
            to.write_all(&chunk).await.unwrap();
        }
    };
    join(read, write).await;
}
