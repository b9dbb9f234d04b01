//! Tells the user when the ledger stalls while a command runs, whichever request it waits for.

use crate::terminal::{advice, out::Out};
use api::{Code, NodeApi};
use client::{connect, data::DataDir, failure::Failure, stall::Stall};
use std::{convert::Infallible, thread, time::Duration};
use tokio::{sync::oneshot, time::sleep};

/// A command that ends sooner causes no request.
const FIRST_CHECK: Duration = Duration::from_millis(2_500);
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Runs `command`, while another thread watches the ledger of the node in `data`.
pub(crate) fn during<T>(
    data: &DataDir,
    out: Out,
    command: impl FnOnce() -> Result<T, Failure>,
) -> Result<T, Failure> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(Failure::internal)?;
    thread::scope(|scope| {
        let (_running, ended) = oneshot::channel::<Infallible>();
        let watching = move || {
            runtime.block_on(async {
                tokio::select! {
                    () = watch(data, out) => {}
                    _ended = ended => {}
                }
            });
            // The lookup of a host name must not delay the end of the command.
            runtime.shutdown_background();
        };
        thread::Builder::new().spawn_scoped(scope, watching).map_err(Failure::internal)?;
        command()
    })
}

/// Reports each new cause once. It never starts a node, and leaves it to the command to report one
/// that does not answer.
async fn watch(data: &DataDir, out: Out) {
    let mut reported = None;
    sleep(FIRST_CHECK).await;
    loop {
        if let Ok(node) = connect::running(data) {
            let asking = async { Stall::of_ledger(&node, &node.status().await?).await };
            match asking.await {
                Ok(Some(stall)) if reported != Some(stall) => {
                    out.interject(&advice::for_data_dir(data, &stall.to_string()));
                    reported = Some(stall);
                }
                // A node that reaches too few validators may still get blocks through others.
                Ok(None) if reported == Some(Stall::NoBlock) => reported = None,
                // The user's grant does not cover these requests.
                Err(error) if error.code == Code::Unauthorized => {
                    return;
                }
                Ok(_) | Err(_) => {}
            }
        }
        sleep(CHECK_INTERVAL).await;
    }
}
