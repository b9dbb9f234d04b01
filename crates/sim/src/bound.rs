//! Upper bounds on the gain from lying: for colluders that lie rarely, and for owners that one
//! owner invents.
//!
//! All results are derived from the parameters of the genesis; `tests/bound.rs` compares them with
//! the real draw. `m` parties can be drawn, `c` of them collude, and `k` replicas must agree.
//! Colluders lie about a task only if they have all its replicas, and then all claim the same
//! outcome. No replica disagrees, so only an audit can detect the lie. (With one honest replica
//! there is a dispute, and the lie is always refuted: see "Disputes" in docs/dev/code-map.md.)

/// The parameters of the calculation.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Game {
    pub parties: u32,
    /// Parties that collude.
    pub colluding: u32,
    /// Replicas that must agree.
    pub k: u32,
    /// Whether the home colludes too and chooses a colluder for the first replica. Then only the
    /// other `k - 1` replicas are drawn, from the other parties.
    pub home: bool,
    /// The share of lies among the tasks of which colluders have all replicas.
    pub rate: f64,
    /// The share of audited tasks among all final ones.
    pub audited: f64,
    /// Auditors of each audited task.
    pub auditors: u32,
    /// Tasks that become final each hour.
    pub tasks_per_hour: f64,
    /// Duration of a sanction, in hours.
    pub sanction_hours: f64,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Gain {
    /// The probability that colluders have all replicas of a task.
    pub captured: f64,
    /// The probability that a lie is detected.
    pub detected: f64,
    /// The average number of wrong final tasks before the first sanction. Infinite without audits.
    pub before_sanction: f64,
    /// The long-term share of wrong tasks among all final ones.
    pub wrong_share: f64,
}

/// The probability that `k` of `m` parties, drawn without replacement, are all among `c` colluders.
pub fn all_colluding(m: u32, c: u32, k: u32) -> f64 {
    if k > c || k > m {
        return 0.0;
    }
    (0..k).map(|i| f64::from(c - i) / f64::from(m - i)).product()
}

/// The probability that colluders have all `k` replicas: all are drawn or, if the home colludes,
/// all but the first.
fn captured(home: bool, m: u32, c: u32, k: u32) -> f64 {
    if home && c > 0 && m > 0 && k > 0 {
        return all_colluding(m - 1, c - 1, k - 1);
    }
    all_colluding(m, c, k)
}

/// The probability that a lie is detected: the task is chosen for an audit, and not all auditors
/// collude. Auditors are drawn from the parties that did not run the task, of which `c - k`
/// collude. One honest auditor is enough, because it opens a dispute. Without any candidates there
/// is no audit.
pub fn detection_probability(game: &Game) -> f64 {
    let (m, c) = (game.parties.saturating_sub(game.k), game.colluding.saturating_sub(game.k));
    let drawn = game.auditors.min(m);
    if drawn == 0 { 0.0 } else { game.audited * (1.0 - all_colluding(m, c, drawn)) }
}

/// Computes the gain of colluders.
///
/// A detected lie sanctions the `k` owners that told it, so the others have `k` fewer colluding
/// parties until the sanction ends. The result is the worst case for everyone else: the colluders
/// lie again as soon as they are back, and every sanction is as short as the first.
pub fn gain(game: &Game) -> Gain {
    let captured = captured(game.home, game.parties, game.colluding, game.k);
    let detected = detection_probability(game);
    let before_sanction = if detected > 0.0 { 1.0 / detected } else { f64::INFINITY };
    let free = captured * game.rate;
    let fewer = |n: u32| n.saturating_sub(game.k);
    let (parties, colluding) = (fewer(game.parties), fewer(game.colluding));
    let barred = self::captured(game.home, parties, colluding, game.k) * game.rate;
    let lies_per_hour = free * game.tasks_per_hour;
    let wrong_share = if lies_per_hour == 0.0 || detected == 0.0 {
        free
    } else {
        // One cycle: the colluders lie until one lie is detected, and are then sanctioned.
        let free_hours = before_sanction / lies_per_hour;
        let hours = free_hours + game.sanction_hours;
        (free * free_hours + barred * game.sanction_hours) / hours
    };
    Gain { captured, detected, before_sanction, wrong_share }
}

/// The number of parties that colluding sponsors can create if each sponsors any number of owners
/// and all of them endorse each other. A sponsored owner belongs to its sponsor's party until an
/// owner of another party endorses it. A single sponsor finds no such owner. Two sponsors can
/// endorse each other's owners, and only the number of admissions on the ledger limits them.
pub fn sybil_parties(colluding_sponsors: u32, admissions: u32) -> u32 {
    match colluding_sponsors {
        0 => 0,
        1 => 1,
        sponsors => sponsors.saturating_add(admissions),
    }
}

/// The table for the documentation.
pub fn table() -> String {
    let mut text = String::from(
        "   m  c  k  home  rate  audited  auditors   captured  lies before     wrong in\n\
         \x20                                                    a sanction  the long run\n",
    );
    let base = Game {
        parties: 10,
        colluding: 3,
        k: 2,
        home: false,
        rate: 1.0,
        audited: 0.02,
        auditors: 2,
        tasks_per_hour: 1_000.0,
        sanction_hours: 24.0,
    };
    let games = [
        Game { colluding: 1, ..base },
        Game { colluding: 2, ..base },
        base,
        Game { rate: 0.1, ..base },
        Game { colluding: 5, ..base },
        Game { k: 3, ..base },
        Game { home: true, ..base },
        Game { k: 3, home: true, ..base },
        Game { audited: 0.1, ..base },
        Game { audited: 0.0, ..base },
        Game { k: 1, colluding: 1, ..base },
        Game { parties: 30, colluding: 5, ..base },
    ];
    for game in games {
        let Gain { captured, before_sanction, wrong_share, .. } = gain(&game);
        let Game { parties, colluding, k, rate, audited, auditors, .. } = game;
        let home = if game.home { "yes" } else { "no" };
        text += &format!(
            "{parties:>4} {colluding:>2} {k:>2} {home:>5} {rate:>5.2} {audited:>8.3} {auditors:>9} \
             {captured:>10.5} {before_sanction:>12.1} {wrong_share:>13.7}\n"
        );
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    const GAME: Game = Game {
        parties: 6,
        colluding: 3,
        k: 2,
        home: false,
        rate: 1.0,
        audited: 0.5,
        auditors: 1,
        tasks_per_hour: 100.0,
        sanction_hours: 10.0,
    };

    #[test]
    fn a_single_colluder_cannot_capture_two_replicas() {
        assert_eq!(all_colluding(10, 1, 2), 0.0);
        assert_eq!(gain(&Game { colluding: 1, ..GAME }).wrong_share, 0.0);
    }

    #[test]
    fn small_cases_match_manual_calculations() {
        // 3 of 15 pairs collude.
        assert!((all_colluding(6, 3, 2) - 0.2).abs() < 1e-12);
        // Half of the tasks are audited, by one of the other four parties, one of which colludes.
        assert!((detection_probability(&GAME) - 0.375).abs() < 1e-12);
        let gain = gain(&GAME);
        assert!((gain.before_sanction - 8.0 / 3.0).abs() < 1e-12);
        // 20 lies an hour: 0.1333 hours until detection, then ten hours of sanction.
        let free_hours = 8.0 / 3.0 / 20.0;
        assert!((gain.wrong_share - 0.2 * free_hours / (free_hours + 10.0)).abs() < 1e-12);
    }

    #[test]
    fn a_home_can_choose_only_the_first_replica() {
        let game = Game { home: true, ..GAME };
        // Two of the other five parties collude.
        assert!((gain(&game).captured - 0.4).abs() < 1e-12);
        let alone = Game { colluding: 1, ..game };
        assert_eq!(gain(&alone).captured, 0.0, "one drawn honest node is enough");
        assert_eq!(
            gain(&Game { k: 1, ..alone }).captured,
            1.0,
            "with one replica there is no draw"
        );
        assert_eq!(
            gain(&Game { k: 1, ..alone }).detected,
            GAME.audited,
            "an audit detects the lie"
        );
    }

    #[test]
    fn lying_less_often_does_not_change_the_number_of_lies_before_detection() {
        let (all, some) = (gain(&GAME), gain(&Game { rate: 0.1, ..GAME }));
        assert!(some.wrong_share < all.wrong_share);
        assert_eq!(some.before_sanction, all.before_sanction);
    }

    #[test]
    fn without_audits_or_auditors_no_lie_is_detected() {
        for game in [Game { audited: 0.0, ..GAME }, Game { parties: 2, colluding: 2, ..GAME }] {
            assert_eq!(gain(&game).before_sanction, f64::INFINITY);
        }
        let alone = gain(&Game { parties: 2, colluding: 2, ..GAME });
        assert_eq!(alone.wrong_share, 1.0, "all owners collude");
    }

    #[test]
    fn one_sponsor_is_one_party_regardless_of_its_invitations() {
        assert_eq!(sybil_parties(1, 1_000), 1);
        assert_eq!(sybil_parties(2, 1_000), 1_002);
    }
}
