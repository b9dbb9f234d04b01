//! The window of a stream over TCP grows on a line with a delay.

use crate::support::{TCP, config, node, within};
use futures::{StreamExt, future::join, io};
use network::Config;
use protocol::port::{Protocol, Streams};
use std::time::Duration;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpStream,
        tcp::{ReadHalf, WriteHalf},
    },
    sync::{mpsc, watch},
    time::{Instant, sleep_until},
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
