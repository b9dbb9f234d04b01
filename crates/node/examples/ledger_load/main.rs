//! Measures the throughput of the ledger: sends signed transactions that were made before the clock
//! starts, and follows them until they are final. `cargo xtask bench ledger` starts the validators
//! between `found` and `load`.

mod junk;
mod junk_txs;
mod load;
mod polity;
mod progress;
mod txs;
mod year;

use anyhow::{Context, bail};
use load::Load;
use polity::Polity;
use std::{path::PathBuf, str::FromStr, time::Duration};
use txs::Kind;

const HELP: &str = "\
ledger_load found DIR OWNERS VALIDATORS
    Founds a polity: directories owner-1, … of the validators, and genesis.polity.
    For validators of an earlier release, set LEDGER_RULES to the number of its rules.
ledger_load load DIR OWNERS VALIDATORS KIND COUNT RATE LIMIT_S
    Sends COUNT transactions of OWNERS keys to all validators and prints what came of them, as JSON.
    KIND is order (one signature) or agree (three); RATE is how many in a second, 0 for as many as
    they take; after LIMIT_S it gives up. It prints 'started' when the clock starts.
ledger_load junk DIR OWNERS VALIDATORS all|valid
    Floods those validators until it is ended: with all junk of the last owner and of a stranger, or
    only with the owner's transactions that apply.
ledger_load year DIR BLOCKS TXS_PER_BLOCK CHANGES HEARTBEAT_MS
    Founds a polity a year ago, and writes its ledger with that many changes of the validators into
    the directory owner-1 of its last validator. Prints the bytes of all blocks.";

fn main() -> anyhow::Result<()> {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = args.iter().map(String::as_str).collect();
    match words.as_slice() {
        ["found", dir, owners, validators] => {
            Polity::new(dir.into(), number(owners)?, number(validators)?).found()
        }
        ["load", dir, owners, validators, kind, count, rate, limit_s] => {
            let polity = Polity::new(PathBuf::from(dir), number(owners)?, number(validators)?);
            let kind: Kind = kind.parse()?;
            let load = Load {
                count: number(count)?,
                rate: number(rate)?,
                limit: Duration::from_secs(number(limit_s)?),
            };
            let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
            let report = runtime.block_on(load.run(&polity, kind))?;
            println!("{report}");
            Ok(())
        }
        ["junk", dir, owners, validators, kinds @ ("all" | "valid")] => {
            let polity = Polity::new(dir.into(), number(owners)?, number(validators)?);
            tokio::runtime::Runtime::new()?.block_on(junk::run(&polity, *kinds == "valid"))
        }
        ["year", dir, blocks, txs_per_block, changes, heartbeat_ms] => {
            let year = year::Year {
                blocks: number(blocks)?,
                txs_per_block: number(txs_per_block)?,
                changes: number(changes)?,
                heartbeat_ms: number(heartbeat_ms)?,
            };
            println!("{}", tokio::runtime::Runtime::new()?.block_on(year.write(dir.as_ref()))?);
            Ok(())
        }
        _ => bail!("{HELP}"),
    }
}

fn number<T: FromStr>(text: &str) -> anyhow::Result<T>
where
    T::Err: std::error::Error + Send + Sync + 'static,
{
    text.parse().with_context(|| format!("{text} is not a number"))
}
