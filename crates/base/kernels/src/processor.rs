//! Runs calls with one form of the kernels.

use crate::{
    Call, Threads,
    call::Operation,
    elementary,
    functions::{self, Function},
    known_answers,
    matrix::Matrix,
    number::Element,
    scalar,
    threads::Pool,
    vector::Routines,
};
use std::sync::{
    Mutex, PoisonError,
    atomic::{AtomicUsize, Ordering::Relaxed},
};

/// Less work than this does not pay for another thread.
const FUEL_PER_THREAD: u64 = 30_000;
/// Values that a function changes between two checks for a stop.
const TILE_VALUES: usize = 1 << 13;

/// The instructions that the kernels use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Form {
    Avx512,
    /// With FMA and F16C.
    Avx2,
    Neon,
    Scalar,
}

impl Form {
    /// The fastest comes first.
    pub const ALL: [Self; 4] = [Self::Avx512, Self::Avx2, Self::Neon, Self::Scalar];

    pub fn name(self) -> &'static str {
        ["avx512", "avx2", "neon", "scalar"][self as usize]
    }
}

/// A call was stopped, and its outputs are incomplete.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Stopped;

/// Runs calls, also several at once. Its threads start with the first large call.
pub struct Processor {
    /// `None` for the scalar form.
    routines: Option<Routines>,
    pool: Pool,
}

impl Processor {
    /// `None` if this machine lacks the instructions.
    pub fn new(form: Form, threads: Threads) -> Option<Self> {
        let routines = if form == Form::Scalar { None } else { Some(Routines::detect(form)?) };
        Some(Self { routines, pool: Pool::new(threads) })
    }

    /// Runs every kernel on fixed inputs. Takes less than a millisecond.
    pub fn gives_known_answers(&self) -> bool {
        known_answers::digest(self) == known_answers::DIGEST
            && known_answers::elementary_digest(self) == known_answers::ELEMENTARY_DIGEST
    }

    /// Asks `must_stop` between tiles of work.
    pub fn run(&self, call: Call, must_stop: &(dyn Fn() -> bool + Sync)) -> Result<(), Stopped> {
        let threads = match call.operation {
            Operation::Elementary(_) => 1,
            _ => self.pool.available(call.fuel() / FUEL_PER_THREAD),
        };
        let context = &Context { pool: &self.pool, threads, must_stop };
        let Call { memory, operation } = call;
        match (&operation, &self.routines) {
            _ if !operation.has_outputs() => Ok(()),
            (Operation::Product(product), Some(routines)) => {
                routines.product(product, memory, context)
            }
            (Operation::Product(product), None) => match product.c.element {
                Element::F64 => scalar::product::<f64>(product, memory, context),
                _ => scalar::product::<f32>(product, memory, context),
            },
            (Operation::Quantized(product), Some(routines)) => {
                routines.quantized_product(product, memory, context)
            }
            (Operation::Quantized(product), None) => {
                scalar::quantized_product(product, memory, context)
            }
            (Operation::Function(function, values), _) => {
                self.apply(*function, values, memory, context)
            }
            (Operation::Elementary(call), routines) => {
                match routines {
                    Some(routines) => routines.elementary(call, memory),
                    None => elementary::run(call, memory),
                }
                Ok(())
            }
        }
    }

    fn apply(
        &self,
        function: Function,
        values: &Matrix,
        memory: &mut [u8],
        context: &Context,
    ) -> Result<(), Stopped> {
        let [rows, columns, _] = values.counts;
        let values = &mut memory[values.start..].as_chunks_mut().0[..rows * columns];
        let columns = if matches!(function, Function::Softmax { .. }) { columns } else { 1 };
        let tile_rows = TILE_VALUES.div_ceil(columns);
        let tiles = values.chunks_mut(tile_rows * columns);
        let (count, tiles) = (tiles.len(), Mutex::new(tiles.enumerate()));
        context.for_each_tile(count, &|_| {
            let next = tiles.lock().unwrap_or_else(PoisonError::into_inner).next();
            let (index, tile) = next.expect("the tiles were counted");
            match &self.routines {
                Some(routines) => routines.apply(function, tile, columns, index * tile_rows),
                None => functions::apply::<false>(function, tile, columns, index * tile_rows),
            }
            Ok(())
        })
    }
}

/// The threads and the stop condition of one call.
pub(crate) struct Context<'a> {
    pool: &'a Pool,
    pub(crate) threads: usize,
    must_stop: &'a (dyn Fn() -> bool + Sync),
}

impl Context<'_> {
    pub(crate) fn check_stop(&self) -> Result<(), Stopped> {
        if (self.must_stop)() { Err(Stopped) } else { Ok(()) }
    }

    /// Calls `work` once for each number below `count`, in any order.
    pub(crate) fn for_each_tile(
        &self,
        count: usize,
        work: &(dyn Fn(usize) -> Result<(), Stopped> + Sync),
    ) -> Result<(), Stopped> {
        let (next, finished) = (AtomicUsize::new(0), AtomicUsize::new(0));
        self.pool.share(self.threads.min(count), &|| loop {
            let tile = next.fetch_add(1, Relaxed);
            if tile >= count || (self.must_stop)() || work(tile).is_err() {
                break;
            }
            finished.fetch_add(1, Relaxed);
        });
        // The count also notices a thread that panicked.
        if finished.into_inner() == count { Ok(()) } else { Err(Stopped) }
    }
}
