//! The chance that a random walk of at most four steps reaches each vertex of a graph.
//!
//! PageRank counts every visit, so a vertex gains from cycles that lead back to it. This walk
//! counts only the first visit, which the vertex's own edges cannot influence (Hopcroft and
//! Sheldon, "Manipulation-resistant reputations using hitting time", 2008). Nothing is rounded
//! before the end, so that holds exactly.

/// Bits after the point in the chance of one step. A product of four fits into 128 bits.
const BITS: usize = 30;
pub(crate) const CERTAIN: u64 = 1 << BITS;
const STEPS: usize = 4;

/// Targets with their chances, which add up to at most [`CERTAIN`]. No edge is a loop.
pub(crate) type Edges = Vec<(usize, u64)>;

/// The chance of reaching each vertex. `start` is the first step.
pub(crate) fn reach(start: &Edges, edges: &[Edges]) -> Vec<u64> {
    let mut visits = vec![[0_u128; STEPS]; edges.len()];
    let mut incoming = vec![Edges::new(); edges.len()];
    start.iter().for_each(|&(to, chance)| visits[to][0] = chance.into());
    all_edges(edges).for_each(|(from, to, chance)| incoming[to].push((from, chance)));
    for step in 1..STEPS {
        for (from, to, chance) in all_edges(edges) {
            visits[to][step] += visits[from][step - 1] * u128::from(chance);
        }
    }
    // The chance of a step from each vertex to the current one.
    let mut back = vec![0; edges.len()];
    let first_visits = |(vertex, [one, two, three, four]): (usize, [u128; STEPS])| {
        incoming[vertex].iter().for_each(|&(from, chance)| back[from] = chance);
        let back_in_two = |from: usize| {
            u128::from(edges[from].iter().map(|&(to, chance)| chance * back[to]).sum::<u64>())
        };
        // Only a walk that arrives with its first step has time for a cycle of three.
        let onward = edges[vertex].iter().filter(|_| one > 0);
        let cycle_of_three: u128 =
            onward.map(|&(to, chance)| u128::from(chance) * back_in_two(to)).sum();
        let cycle_of_two = back_in_two(vertex);
        incoming[vertex].iter().for_each(|&(from, _)| back[from] = 0);
        let first = [
            one,
            two,
            three - one * cycle_of_two,
            four - two * cycle_of_two - one * cycle_of_three,
        ];
        let sum = first.into_iter().fold(0, |sum, chance| (sum << BITS) + chance);
        (sum >> (BITS * (STEPS - 1))) as u64
    };
    visits.into_iter().enumerate().map(first_visits).collect()
}

/// For each vertex, the vertices before it on the likeliest path to it.
pub(crate) fn likeliest_paths(start: &Edges, edges: &[Edges]) -> Vec<Vec<usize>> {
    let mut best = vec![(0, Vec::new()); edges.len()];
    start.iter().for_each(|&(to, chance)| best[to].0 = chance);
    for _ in 1..STEPS {
        let before = best.clone();
        for (from, to, chance) in all_edges(edges) {
            let chance = before[from].0 * chance / CERTAIN;
            if chance > best[to].0 {
                best[to] = (chance, [&before[from].1[..], &[from]].concat());
            }
        }
    }
    best.into_iter().map(|(_, path)| path).collect()
}

fn all_edges(edges: &[Edges]) -> impl Iterator<Item = (usize, usize, u64)> {
    edges
        .iter()
        .enumerate()
        .flat_map(|(from, all)| all.iter().map(move |&(to, chance)| (from, to, chance)))
}
