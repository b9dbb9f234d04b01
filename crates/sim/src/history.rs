//! Checks histories of client operations: whether one register for each key could have given these
//! answers.

use std::{
    collections::{BTreeMap, BTreeSet, HashSet},
    hash::{DefaultHasher, Hash, Hasher},
};

/// An operation on a register.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Action {
    /// Writes a value that no other operation writes.
    Write(u64),
    /// Writes such a value repeatedly until there is an answer. With an answer, the value is
    /// written once or several times between the request and the answer. Without one, it is written
    /// any number of times or never.
    Writes(u64),
    /// Reads this value.
    Read(Option<u64>),
}

/// One operation of one client.
#[derive(Clone, Copy, Debug, Hash)]
pub struct Operation {
    pub key: u8,
    pub act: Action,
    /// When the client sent the request, as an event number.
    pub invoked: u64,
    /// When the client got the answer; `None` if it does not know whether the operation was done.
    pub returned: Option<u64>,
}

/// All operations as the clients saw them.
#[derive(Default)]
pub struct History {
    events: u64,
    /// Operations that must be explained.
    pub operations: Vec<Operation>,
    /// Values that were refused according to the answer.
    pub refused: BTreeSet<u64>,
}

impl History {
    /// The number of the next event.
    pub fn next_event(&mut self) -> u64 {
        self.events += 1;
        self.events
    }

    /// A hash that distinguishes this history from others.
    pub fn digest(&self) -> u64 {
        let mut hasher = DefaultHasher::new();
        for operation in &self.operations {
            operation.hash(&mut hasher);
        }
        self.refused.hash(&mut hasher);
        hasher.finish()
    }

    /// Records an operation that was answered now.
    pub fn record_answer(&mut self, key: u8, act: Action, invoked: u64) {
        let returned = Some(self.next_event());
        self.operations.push(Operation { key, act, invoked, returned });
    }

    /// Records a write whose result is unknown.
    pub fn record_unanswered(&mut self, key: u8, value: u64, invoked: u64) {
        self.operations.push(Operation { key, act: Action::Write(value), invoked, returned: None });
    }

    /// Values whose writes were acknowledged.
    pub fn acknowledged(&self) -> BTreeSet<u64> {
        let value = |operation: &Operation| match operation.act {
            Action::Write(value) | Action::Writes(value) if operation.returned.is_some() => {
                Some(value)
            }
            _ => None,
        };
        self.operations.iter().filter_map(value).collect()
    }

    /// The first key whose operations fit no order. Each key can be checked separately (Herlihy and
    /// Wing, TOPLAS 1990, theorem 1).
    pub fn inconsistent_key(&self) -> Option<u8> {
        let mut keys: BTreeMap<u8, Vec<Operation>> = BTreeMap::new();
        for operation in &self.operations {
            keys.entry(operation.key).or_default().push(*operation);
        }
        keys.into_iter().find(|(_, operations)| !is_linearizable(operations)).map(|(key, _)| key)
    }
}

/// The possible states of a register at a time without pending operations. A long history is split
/// at such times, and its pieces are checked one after the other.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterState {
    /// The possible values.
    values: BTreeSet<Option<u64>>,
    /// Values whose writes were not answered. They may still be written at any time, so they are
    /// kept: eight bytes each.
    lost: BTreeSet<u64>,
}

impl Default for RegisterState {
    /// Nothing has been written.
    fn default() -> Self {
        Self { values: BTreeSet::from([None]), lost: BTreeSet::new() }
    }
}

impl RegisterState {
    /// The possible states after these operations; `None` if no order of them explains every
    /// answer.
    ///
    /// An unanswered write counts as [`Action::Writes`] from the next piece on, which accepts every
    /// correct history.
    pub fn after(&self, piece: &[Operation]) -> Option<Self> {
        let lingers = |value: &u64| Operation {
            key: 0,
            act: Action::Writes(*value),
            invoked: 0,
            returned: None,
        };
        let all: Vec<Operation> =
            self.lost.iter().map(lingers).chain(piece.iter().copied()).collect();
        let search = Search::of(&all);
        let mut values = BTreeSet::new();
        search.explore(&self.values, |value| {
            values.insert(value);
            true
        });
        let mut lost = self.lost.clone();
        lost.extend(piece.iter().filter(|operation| operation.returned.is_none()).filter_map(
            |operation| match operation.act {
                Action::Write(value) | Action::Writes(value) => Some(value),
                Action::Read(_) => None,
            },
        ));
        (!values.is_empty()).then_some(Self { values, lost })
    }
}

/// Searches for an order of the operations on one register that explains every answer (Wing and
/// Gong, JPDC 1993), and visits no state twice (Lowe, CCPE 2017).
pub fn is_linearizable(operations: &[Operation]) -> bool {
    let mut found = false;
    Search::of(operations).explore(&BTreeSet::from([None]), |_| {
        found = true;
        false
    });
    found
}

/// The operations that are done, the repeated writes that have taken effect but are not done, and
/// the value of the register.
#[derive(Clone, PartialEq, Eq, Hash)]
struct SearchState {
    done: Vec<u64>,
    begun: Vec<u64>,
    value: Option<u64>,
}

fn has(bits: &[u64], at: usize) -> bool {
    bits[at / 64] >> (at % 64) & 1 == 1
}

impl SearchState {
    fn with_done(&self, at: usize, value: Option<u64>) -> Self {
        let mut next = Self { value, ..self.clone() };
        next.done[at / 64] |= 1 << (at % 64);
        next.begun[at / 64] &= !(1 << (at % 64));
        next
    }

    fn with_begun(&self, at: usize, value: u64) -> Self {
        let mut next = Self { value: Some(value), ..self.clone() };
        next.begun[at / 64] |= 1 << (at % 64);
        next
    }
}

/// The operations that the search must order.
struct Search<'a> {
    operations: Vec<&'a Operation>,
}

impl<'a> Search<'a> {
    fn of(operations: &'a [Operation]) -> Self {
        let read: BTreeSet<u64> = operations
            .iter()
            .filter_map(|operation| match operation.act {
                Action::Read(value) => value,
                Action::Write(_) | Action::Writes(_) => None,
            })
            .collect();
        // An unanswered write whose value was never read explains nothing.
        let matters = |operation: &&Operation| match operation.act {
            Action::Write(value) | Action::Writes(value) => {
                operation.returned.is_some() || read.contains(&value)
            }
            Action::Read(_) => true,
        };
        Self { operations: operations.iter().filter(matters).collect() }
    }

    /// Searches from the possible initial values. Calls `ends` with each possible final value once
    /// all answered operations are done, until `ends` returns false.
    fn explore(&self, first: &BTreeSet<Option<u64>>, mut ends: impl FnMut(Option<u64>) -> bool) {
        let words = self.operations.len().div_ceil(64);
        let start = |value: &Option<u64>| SearchState {
            done: vec![0; words],
            begun: vec![0; words],
            value: *value,
        };
        let mut rest: Vec<SearchState> = first.iter().map(start).collect();
        let mut seen: HashSet<SearchState> = rest.iter().cloned().collect();
        while let Some(state) = rest.pop() {
            let open = self.open(&state);
            let Some(horizon) = open.iter().filter_map(|(_, operation)| operation.returned).min()
            else {
                if !ends(state.value) {
                    return;
                }
                continue;
            };
            let next = next_states(&state, &open, horizon);
            rest.extend(next.into_iter().filter(|state| seen.insert(state.clone())));
        }
    }

    fn open(&self, state: &SearchState) -> Vec<(usize, &'a Operation)> {
        let all = self.operations.iter().copied().enumerate();
        all.filter(|(at, _)| !has(&state.done, *at)).collect()
    }
}

/// The possible next states. Only operations that were requested before the first pending answer
/// can come next.
fn next_states(
    state: &SearchState,
    open: &[(usize, &Operation)],
    horizon: u64,
) -> Vec<SearchState> {
    let mut next = Vec::new();
    for &(at, operation) in open.iter().filter(|(_, operation)| operation.invoked < horizon) {
        match operation.act {
            // A read that fits can come first, because it changes nothing.
            Action::Read(value) if value == state.value => return vec![state.with_done(at, value)],
            Action::Read(_) => {}
            Action::Write(value) => next.push(state.with_done(at, Some(value))),
            Action::Writes(value) => {
                if operation.returned.is_none() {
                    next.push(SearchState { value: Some(value), ..state.clone() });
                    continue;
                }
                next.push(state.with_begun(at, value));
                // It ends as late as possible.
                if operation.returned == Some(horizon) && has(&state.begun, at) {
                    next.push(state.with_done(at, state.value));
                }
            }
        }
    }
    next
}

#[cfg(test)]
mod tests {
    use super::{
        Action::{Read, Write, Writes},
        Operation, RegisterState, is_linearizable,
    };

    type Brief = (super::Action, u64, u64);

    fn operations(all: &[Brief]) -> Vec<Operation> {
        let operation = |&(act, invoked, returned): &Brief| {
            // Zero means no answer.
            Operation { key: 0, act, invoked, returned: Some(returned).filter(|at| *at > 0) }
        };
        all.iter().map(operation).collect()
    }

    fn fits(all: &[Brief]) -> bool {
        let whole = is_linearizable(&operations(all));
        let rest = RegisterState::default().after(&operations(all));
        assert_eq!(whole, rest.is_some());
        whole
    }

    #[test]
    fn sequential_operations_see_earlier_writes() {
        assert!(fits(&[]));
        assert!(fits(&[(Read(None), 1, 2), (Write(7), 3, 4), (Read(Some(7)), 5, 6)]));
        assert!(!fits(&[(Write(7), 1, 2), (Read(None), 3, 4)]));
        assert!(!fits(&[(Read(Some(7)), 1, 2), (Write(7), 3, 4)]));
        assert!(!fits(&[(Write(7), 1, 2), (Write(8), 3, 4), (Read(Some(7)), 5, 6)]));
        assert!(!fits(&[(Write(7), 1, 2), (Read(Some(9)), 3, 4)]));
    }

    #[test]
    fn concurrent_operations_may_have_any_single_order() {
        let writes = [(Write(7), 1, 10), (Write(8), 2, 9)];
        let with = |more: &[(super::Action, u64, u64)]| [&writes[..], more].concat();
        assert!(fits(&with(&[(Read(Some(7)), 11, 12)])));
        assert!(fits(&with(&[(Read(Some(8)), 11, 12)])));
        assert!(fits(&with(&[(Read(Some(8)), 3, 4), (Read(Some(7)), 5, 6)])));
        assert!(fits(&with(&[(Read(None), 3, 8), (Read(Some(7)), 4, 5)])));
        assert!(!fits(&with(&[(Read(Some(8)), 11, 12), (Read(Some(7)), 13, 14)])));
        let again = [(Read(Some(7)), 3, 4), (Read(Some(8)), 5, 6), (Read(Some(7)), 7, 8)];
        assert!(!fits(&with(&again)));
    }

    #[test]
    fn an_unanswered_write_happens_once_at_any_time_or_never() {
        let lost = (Write(7), 1, 0);
        assert!(fits(&[lost, (Read(None), 2, 3)]));
        assert!(fits(&[lost, (Read(None), 2, 3), (Read(Some(7)), 4, 5)]));
        assert!(fits(&[lost, (Write(8), 2, 3), (Read(Some(8)), 4, 5), (Read(Some(7)), 6, 7)]));
        assert!(!fits(&[lost, (Read(Some(7)), 2, 3), (Read(None), 4, 5)]));
        let back = [(Write(8), 2, 3), (Read(Some(7)), 4, 5), (Write(9), 6, 7)];
        assert!(fits(&[&[lost], &back[..]].concat()));
        assert!(!fits(&[&[lost], &back[..], &[(Read(Some(7)), 8, 9)]].concat()));
    }

    #[test]
    fn many_unanswered_writes_are_checked_quickly() {
        let mut all: Vec<_> = (0..100).map(|value| (Write(value), value + 1, 0)).collect();
        all.push((Write(500), 200, 201));
        all.extend((0..100).map(|n| (Read(Some(500)), 300 + 2 * n, 301 + 2 * n)));
        assert!(fits(&all));
        all.push((Read(None), 900, 901));
        assert!(!fits(&all));
    }

    #[test]
    fn a_repeated_write_may_happen_several_times_before_its_answer() {
        let said = (Writes(7), 1, 20);
        let between = [(Read(Some(7)), 2, 3), (Write(8), 4, 5), (Read(Some(8)), 6, 7)];
        let with = |more: &[Brief]| [&[said], &between[..], more].concat();
        assert!(fits(&with(&[])));
        assert!(fits(&with(&[(Read(Some(7)), 8, 9), (Read(Some(7)), 21, 22)])));
        assert!(fits(&with(&[(Read(Some(7)), 8, 9), (Write(9), 10, 11), (Read(Some(9)), 21, 22)])));
        assert!(fits(&with(&[(Read(Some(8)), 21, 22)])));
        assert!(!fits(&with(&[(Read(Some(8)), 21, 22), (Read(Some(7)), 23, 24)])));
        // A single write does not explain these reads, so the same history without the repetition
        // is refused.
        let once = [(Write(7), 1, 20)];
        assert!(!fits(&[&once, &between[..], &[(Read(Some(7)), 8, 9)]].concat()));
    }

    #[test]
    fn an_answered_repeated_write_happens_at_least_once() {
        assert!(!fits(&[(Writes(7), 1, 2), (Read(None), 3, 4)]));
        assert!(!fits(&[(Writes(7), 3, 4), (Read(Some(7)), 1, 2)]));
        assert!(fits(&[(Writes(7), 1, 4), (Read(None), 2, 3), (Read(Some(7)), 5, 6)]));
        let both = [(Writes(7), 1, 4), (Writes(8), 2, 3)];
        assert!(fits(&[&both[..], &[(Read(Some(8)), 5, 6)]].concat()));
        assert!(!fits(&[&both[..], &[(Read(None), 5, 6)]].concat()));
    }

    #[test]
    fn an_unanswered_repeated_write_may_happen_at_any_later_time() {
        let lost = (Writes(7), 1, 0);
        let other = |at| [(Write(at), at, at + 1), (Read(Some(7)), at + 2, at + 3)];
        assert!(fits(&[&[lost], &other(10)[..], &other(20), &other(30)].concat()));
        assert!(fits(&[lost, (Read(None), 2, 3)]));
        assert!(!fits(&[lost, (Read(Some(7)), 2, 3), (Read(None), 4, 5)]));
        let mut many: Vec<Brief> = (0..60).map(|value| (Writes(value), value + 1, 0)).collect();
        many.extend((0..60).map(|n| (Read(Some(59 - n)), 100 + 2 * n, 101 + 2 * n)));
        assert!(fits(&many));
    }

    #[test]
    fn checking_a_history_in_pieces_is_as_strict_as_checking_the_whole() {
        let after = |rest: &RegisterState, piece: &[Brief]| rest.after(&operations(piece));
        let both = [(Writes(7), 1, 4), (Writes(8), 2, 3), (Writes(9), 2, 0)];
        let rest =
            after(&RegisterState::default(), &both).expect("writes alone are always consistent");
        for value in [7, 8, 9] {
            let seen = after(&rest, &[(Read(Some(value)), 5, 6)])
                .expect("any of the values may be the last one");
            // Certain values are kept, and so are values that may be written late.
            let other = if value == 7 { 8 } else { 7 };
            assert!(after(&seen, &[(Read(Some(other)), 7, 8)]).is_none());
            assert!(after(&seen, &[(Read(Some(9)), 7, 8)]).is_some());
        }
        assert!(after(&rest, &[(Read(None), 5, 6)]).is_none());
        let settled =
            after(&rest, &[(Write(10), 5, 6)]).expect("a single write is always consistent");
        assert!(after(&settled, &[(Read(Some(7)), 7, 8)]).is_none());
        assert!(after(&settled, &[(Read(Some(10)), 7, 8), (Read(Some(9)), 9, 10)]).is_some());
        assert!(after(&settled, &[(Read(Some(9)), 7, 8), (Read(Some(10)), 9, 10)]).is_none());
    }
}
