//! Finds the word that somebody meant to type.

/// The maximum number of letters in which a mistyped word may differ from the suggested one.
const MAX_DISTANCE: usize = 3;

/// The known word that a mistyped one probably means.
pub fn closest<'a>(word: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let best = known.into_iter().min_by_key(|known| (edit_distance(word, known), known.len()))?;
    (edit_distance(word, best) <= MAX_DISTANCE.min(word.len() / 2)).then_some(best)
}

/// The number of letters to add, remove or change to get from one word to the other (Levenshtein
/// distance).
fn edit_distance(one: &str, other: &str) -> usize {
    let other: Vec<_> = other.chars().collect();
    let mut row: Vec<_> = (0..=other.len()).collect();
    for (at, c) in one.chars().enumerate() {
        let mut before = std::mem::replace(&mut row[0], at + 1);
        for (place, letter) in other.iter().enumerate() {
            let change = before + usize::from(*letter != c);
            before = row[place + 1];
            row[place + 1] = change.min(before + 1).min(row[place] + 1);
        }
    }
    row[other.len()]
}
