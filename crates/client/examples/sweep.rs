//! Runs a program once for each file, on machines of different owners, and verifies the receipt.
//!
//! This needs a running node: that of `polity up`, or the one that every `polity run` starts in the
//! background.
//!
//! ```sh
//! cargo run -p client --example sweep -- cycles.wasm results 'data/*.csv'
//! ```

use client::{DataDir, Failure, Session, job::order::Plan};
use std::path::Path;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Failure> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let [program, results, files @ ..] = args.as_slice() else {
        return Err(Failure::usage("name a program, a directory for results, and files"));
    };

    // The tasks: one for each file. Nothing is sent yet.
    let plan = Plan::sweep(Path::new(program), &["{}"], files)?;

    // The job: signed with the owner's key, run by several owners, recorded on the ledger.
    let session = Session::connect(&DataDir::select()?).await?;
    let options = session.default_options()?;
    println!("each result is compared as {} says", options.verification);
    let job = session.run(plan, &options, Path::new(results), &mut ()).await?;

    for (name, outcome) in &job.tasks {
        println!("{name}: {}, {} files", outcome.end, outcome.outputs.len());
    }
    println!("anybody can verify this with: polity verify {}", job.receipt.display());
    Ok(())
}
