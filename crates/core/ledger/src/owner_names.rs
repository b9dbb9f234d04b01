//! Tells whether two names of owners look alike. The tables are part of the rules; those of the
//! standard library change with the version of Unicode, so validators could disagree.

/// Cyrillic and Greek letters, and the Latin letters that they resemble.
const LOOKALIKES: &str = "АВЕКМНОРСТХІЈЅаеорсухіјѕΑΒΕΖΗΙΚΜΝΟΡΤΥΧο";
const LATIN: &str = "abekmhopctxijsaeopcyxijsabezhikmnoptyxo";
/// Stands for any Latin letter with accents, whether it is one character or several.
const ACCENTED: char = '\u{300}';

/// A form of a name that is equal for names that a reader would easily confuse.
pub(crate) fn skeleton(name: &str) -> String {
    let mut skeleton = String::new();
    for c in name.chars() {
        match c {
            ' ' | '\u{a0}' | '\u{ad}' | '\u{34f}' | '\u{61c}' | '\u{3000}' | '\u{feff}' => {}
            '\u{2000}'..='\u{200f}' | '\u{2028}'..='\u{202f}' | '\u{205f}'..='\u{206f}' => {}
            '\u{fe00}'..='\u{fe0f}' | '\u{e0000}'..='\u{e0fff}' => {}
            '\u{300}'..='\u{36f}' => {
                skeleton.pop();
                skeleton.push(ACCENTED);
            }
            '\u{c0}'..='\u{24f}' | '\u{1e00}'..='\u{1eff}' => skeleton.push(ACCENTED),
            _ if c.is_ascii() => skeleton.push(c.to_ascii_lowercase()),
            _ => {
                let pair = LOOKALIKES.chars().zip(LATIN.chars()).find(|(other, _)| *other == c);
                skeleton.push(pair.map_or(c, |(_, latin)| latin));
            }
        }
    }
    skeleton
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_that_look_alike_have_one_skeleton() {
        assert_eq!(LOOKALIKES.chars().count(), LATIN.len());
        for name in ["lab a", "Lab\u{200b} A", "Lab\u{a0}\u{410}", "Lab \u{391}"] {
            assert_eq!(skeleton(name), skeleton("Lab A"), "{name:?}");
        }
        assert_eq!(skeleton("Labe\u{301}"), skeleton("Lab\u{e9}"));
        for (one, other) in [("Labe", "Lab\u{e9}"), ("Lab α", "Lab β"), ("東京", "京都")] {
            assert_ne!(skeleton(one), skeleton(other));
        }
    }
}
