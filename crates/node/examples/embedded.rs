//! Starts a node inside this program, runs a WebAssembly program with it, and stops the node.
//!
//! ```sh
//! cargo run -p polity --example embedded -- program.wasm results
//! ```

use anyhow::{Context, Result};
use client::{DataDir, Session, founding::found_alone, job::order::Plan};
use node::{Node, NodeOptions};
use std::path::Path;

#[tokio::main]
async fn main() -> Result<()> {
    let mut args = std::env::args().skip(1);
    let program = args.next().context("name a program")?;
    let results = args.next().context("name a directory for results")?;

    // A network of one owner, in a directory of its own. Without `found_alone` the directory must
    // belong to a network that this node has joined.
    let data = DataDir::at("embedded-node");
    found_alone(&data)?;
    let mut node = Node::start(NodeOptions::new(data.clone())).await?;
    let admitted = node.executors_admitted();

    // The node runs until this work is done, or until a part of the node fails.
    let mut done = None;
    let work = async {
        admitted.await;
        done = Some(run(&data, Path::new(&program), Path::new(&results)).await);
    };
    let ended = node.run(work).await;
    node.stop().await?;
    ended?;
    done.context("the node ended before the job")?
}

async fn run(data: &DataDir, program: &Path, results: &Path) -> Result<()> {
    let plan = Plan::single(program, &[], &[])?;
    let session = Session::connect(data).await?;
    let job = session.run(plan, &session.default_options()?, results, &mut ()).await?;
    println!("{}; the receipt is {}", job.tasks[0].1.end, job.receipt.display());
    Ok(())
}
