//! Checks the functions of a module, on all processors.

use crate::{Error, GuestInterface, settings};
use rayon::iter::{IntoParallelIterator, ParallelIterator};
use std::mem;
use wasmparser::{
    BinaryReaderError, FuncToValidate, FuncValidatorAllocations, FunctionBody, Operator, Parser,
    ValidPayload, Validator, ValidatorResources, WasmFeatures, types::Types,
};

/// Catch clauses that may be around one call. The engine compares a thrown exception with all of them,
/// which costs no fuel.
pub(crate) const CLAUSES_PER_CALL: usize = 256;
/// The sum of these clauses over all calls of a program. The compiler lists them for each call.
pub(crate) const CLAUSES_PER_PROGRAM: usize = 4 << 20;

/// Checks that a module is valid, and that exceptions in it can be caught in little time. Returns its
/// types.
pub(super) fn validate(interface: GuestInterface, module: &[u8]) -> Result<Types, Error> {
    let features = settings::features(interface);
    // A module without tags can have clauses, too.
    let catches = features.contains(WasmFeatures::EXCEPTIONS);
    let mut validator = Validator::new_with_features(features);
    let (mut functions, mut types) = (Vec::new(), None);
    let mut parser = Parser::new(0);
    parser.set_features(features);
    for payload in parser.parse_all(module) {
        let payload = payload.map_err(invalid)?;
        match validator.payload(&payload).map_err(invalid)? {
            ValidPayload::Func(function, body) => functions.push((function, body)),
            ValidPayload::End(all) => types = Some(all),
            _ => {}
        }
    }
    let checked = functions.into_par_iter().map_init(
        FuncValidatorAllocations::default,
        |allocations, (function, body)| {
            check(allocations, function, &body).map_err(invalid)?;
            if catches { clauses_of(&body) } else { Ok(0) }
        },
    );
    // All results in their order, so that the error does not depend on the processors.
    let checked: Vec<Result<usize, Error>> = checked.collect();
    let clauses: usize = checked.into_iter().sum::<Result<_, _>>()?;
    if clauses > CLAUSES_PER_PROGRAM {
        return Err(Error::CatchClauses {
            clauses,
            limit: CLAUSES_PER_PROGRAM,
            around: "all calls together",
        });
    }
    types.ok_or_else(|| Error::NotWasm("it has no end".into()))
}

fn invalid(error: BinaryReaderError) -> Error {
    Error::NotWasm(error.to_string())
}

fn check(
    allocations: &mut FuncValidatorAllocations,
    function: FuncToValidate<ValidatorResources>,
    body: &FunctionBody<'_>,
) -> Result<(), BinaryReaderError> {
    let mut validator = function.into_validator(mem::take(allocations));
    validator.validate(body)?;
    *allocations = validator.into_allocations();
    Ok(())
}

/// The number of catch clauses around each call of a valid function, added up.
fn clauses_of(body: &FunctionBody<'_>) -> Result<usize, Error> {
    // The clauses around the code in each block that is open.
    let mut around = vec![0];
    let mut sum = 0;
    for operator in body.get_operators_reader().map_err(invalid)? {
        let now = around.last().copied().unwrap_or(0);
        match operator.map_err(invalid)? {
            Operator::Block { .. } | Operator::Loop { .. } | Operator::If { .. } => {
                around.push(now)
            }
            Operator::TryTable { try_table } => around.push(now + try_table.catches.len()),
            Operator::End => {
                around.pop();
            }
            Operator::Call { .. }
            | Operator::CallIndirect { .. }
            | Operator::Throw { .. }
            | Operator::ThrowRef => {
                if now > CLAUSES_PER_CALL {
                    let around = "one call";
                    return Err(Error::CatchClauses {
                        clauses: now,
                        limit: CLAUSES_PER_CALL,
                        around,
                    });
                }
                sum += now;
            }
            _ => {}
        }
    }
    Ok(sum)
}
