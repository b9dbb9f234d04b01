//! Turns opinions into trust. Each party has one voice, and only praise travels along the walk.

use crate::{
    fading::fade,
    walk::{self, CERTAIN, Edges},
};
use identity::PublicKey;
use objects::Cid;
use protocol::{
    Roster, Time,
    trust::{Grade, Opinion, Reputation, Subject, Trust},
};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

/// The chance that the walk takes another step, as in PageRank.
const DAMPING_PERCENT: u64 = 85;
/// Only this many of a party's opinions about other parties count, the strongest first.
const MAX_EDGES: usize = 128;
/// Only the judging owner's own opinion gives an owner or a node the grade 3.
const MAX_DERIVED: Trust = Trust(2_400);

/// Weights and chances are fractions of [`CERTAIN`].
#[derive(Clone, Debug, Default)]
pub(crate) struct Reputations {
    me: Option<PublicKey>,
    own: BTreeMap<Subject, AgedOpinion>,
    /// The opinions about nodes and services of all owners that speak for a party.
    others: BTreeMap<Subject, Vec<AgedOpinion>>,
    parties: BTreeMap<PublicKey, Party>,
    /// Owners whose nearest graded sponsor has the grade 0, with that sponsor.
    invited_by_distrusted: BTreeMap<PublicKey, PublicKey>,
}

#[derive(Clone, Copy, Debug)]
struct AgedOpinion {
    by: PublicKey,
    party: PublicKey,
    grade: Grade,
    freshness: u64,
}

#[derive(Clone, Debug)]
struct Party {
    reach: u64,
    /// The judging owner's praise of its best member.
    direct: u64,
    /// The praise that arrives through other parties.
    derived: u64,
    through: Vec<PublicKey>,
}

impl Reputations {
    /// Opinions of `excluded` owners do not count.
    pub(crate) fn new(
        me: PublicKey,
        roster: &Roster,
        opinions: &[Opinion],
        excluded: &BTreeSet<PublicKey>,
        (now, half_life_ms): (Time, u64),
    ) -> Self {
        let members = roster.owners().map(|(owner, _)| *owner).filter(|it| !roster.is_expelled(it));
        let party_of: BTreeMap<_, _> = members.map(|owner| (owner, roster.party(&owner))).collect();
        // Ages count in whole steps, so that a new opinion has its exact grade.
        let step_ms = (half_life_ms / 90).max(1);
        let aged = |&Opinion { by, grade, time, .. }: &Opinion, party| {
            let freshness = fade(CERTAIN, now.since_ms(time) / step_ms * step_ms, half_life_ms);
            AgedOpinion { by, party, grade, freshness }
        };
        let own = opinions.iter().filter(|it| it.by == me).map(|it| (it.subject, aged(it, me)));
        let mut this = Self { me: Some(me), own: own.collect(), ..Self::default() };
        for owner in party_of.keys() {
            let mut sponsors = roster.sponsor_chain(owner).take_while(|it| *it != me);
            if let Some((sponsor, Grade::DISTRUSTED)) =
                sponsors.find_map(|it| Some((it, this.own_grade(&it)?)))
            {
                this.invited_by_distrusted.insert(*owner, sponsor);
            }
        }

        let mut direct = BTreeMap::new();
        let mut speakers = party_of.clone();
        speakers.retain(|owner, _| *owner != me && !excluded.contains(owner));
        for (owner, party) in &speakers {
            keep_best(&mut direct, *party, this.own_grade(owner).map_or(0, praise));
        }
        // A party speaks through the members that the judging owner trusts, or else through its
        // head.
        speakers.retain(|owner, party| match this.own_grade(owner) {
            Some(grade) => grade >= Grade::TRUSTED,
            None => owner == party && !direct.contains_key(party),
        });

        let parties = Vec::from_iter(party_of.values().copied().collect::<BTreeSet<_>>());
        let index = |party: &PublicKey| parties.binary_search(party).ok();
        let mut praised = vec![BTreeMap::new(); parties.len()];
        for opinion in opinions {
            let Some(party) = speakers.get(&opinion.by) else { continue };
            let aged = aged(opinion, *party);
            let Subject::Owner(owner) = opinion.subject else {
                this.others.entry(opinion.subject).or_default().push(aged);
                continue;
            };
            // Praise of an invited owner has no index, so invitations add no way into a party.
            if let Some((from, to)) = index(party).zip(index(&owner))
                && from != to
                && owner != me
            {
                keep_best(&mut praised[from], to, times(praise(aged.grade), aged.freshness));
            }
        }
        let start = direct.iter().filter_map(|(party, weight)| Some((index(party)?, *weight)));
        this.walk(&parties, start.collect(), praised);
        this
    }

    fn walk(
        &mut self,
        parties: &[PublicKey],
        direct: BTreeMap<usize, u64>,
        praised: Vec<BTreeMap<usize, u64>>,
    ) {
        let total = direct.values().sum::<u64>().max(CERTAIN);
        let first_step = |weight: u64| weight * CERTAIN / total;
        let start = direct.iter().map(|(to, weight)| (*to, first_step(*weight))).collect();
        let edges: Vec<_> = praised.into_iter().map(edges_of).collect();
        let found =
            walk::reach(&start, &edges).into_iter().zip(walk::likeliest_paths(&start, &edges));
        for (at, (reach, path)) in found.enumerate().filter(|(_, (reach, _))| *reach > 0) {
            let direct = direct.get(&at).copied().unwrap_or(0);
            // Trusting one more owner takes nothing from the friends of the others.
            let derived = times(reach - first_step(direct), total);
            let through = path.into_iter().map(|at| parties[at]).collect();
            self.parties.insert(parties[at], Party { reach, direct, derived, through });
        }
    }

    /// In millionths.
    pub(crate) fn rank(&self, party: &PublicKey) -> u32 {
        self.parties.get(party).map_or(0, |party| times(party.reach, 1_000_000) as u32)
    }

    pub(crate) fn of_owner(&self, owner: &PublicKey) -> Reputation {
        let own = self.own_grade(owner);
        let (trust, through) = match (own, self.parties.get(owner)) {
            _ if Some(*owner) == self.me => (Trust::FULL, Vec::new()),
            (Some(grade), _) => (grade.into(), Vec::new()),
            (None, Some(party)) => (derived_trust(party.derived), party.through.clone()),
            (None, None) => match self.invited_by_distrusted.get(owner) {
                Some(sponsor) => (Grade::DISTRUSTED.into(), vec![*sponsor]),
                None => (Trust::NEUTRAL, Vec::new()),
            },
        };
        Reputation { trust, own, through }
    }

    /// A node has the trust of its owner, and returns to it as opinions about the node age.
    pub(crate) fn of_node(&self, node: &PublicKey, roster: &Roster) -> Reputation {
        let Some(record) = roster.node(node) else { return Reputation::default() };
        let of_owner = self.of_owner(&record.owner);
        if let Some(own) = self.own.get(&Subject::Node(*node)) {
            return own.overrule(of_owner.trust, own.freshness);
        }
        // Only directly trusted parties count, because the node's party cannot raise their weight.
        let others = self.others.get(&Subject::Node(*node)).into_iter().flatten();
        let praised =
            others.filter(|it| it.party != roster.party(&record.owner)).filter_map(|it| {
                let weight = times(self.parties.get(&it.party)?.direct, it.freshness);
                Some((derived_trust(damped(times(weight, praise(it.grade)))), it.by))
            });
        let is_ungraded = of_owner.own.is_none() && of_owner.trust >= Trust::NEUTRAL;
        match praised.max().filter(|(trust, _)| is_ungraded && *trust > of_owner.trust) {
            Some((trust, by)) => Reputation { trust, own: None, through: vec![by] },
            None => of_owner,
        }
    }

    /// The mean of the parties' grades, weighted by the trust in each party.
    pub(crate) fn of_service(&self, service: &Cid, is_sealed: bool) -> Reputation {
        let subject = Subject::Service(*service);
        let freshness = |it: &AgedOpinion| if is_sealed { CERTAIN } else { it.freshness };
        let others = self.others.get(&subject).into_iter().flatten().filter_map(|it| {
            let party = self.parties.get(&it.party)?;
            let weight =
                if party.direct > 0 { party.direct } else { party.derived.min(damped(CERTAIN)) };
            Some((times(weight, freshness(it)), it))
        });
        let mut voices: Vec<_> = others.collect();
        voices.sort_by_key(|(weight, it)| (Reverse(*weight), it.by));
        let mut heard = BTreeSet::new();
        voices.retain(|(weight, it)| *weight > 0 && heard.insert(it.party));
        let trust = mean(Trust::NEUTRAL, voices.iter().map(|(weight, it)| (*weight, it.grade)));
        match self.own.get(&subject) {
            Some(own) => own.overrule(trust, freshness(own)),
            None => Reputation {
                trust,
                own: None,
                through: voices.iter().map(|(_, it)| it.by).collect(),
            },
        }
    }

    fn own_grade(&self, owner: &PublicKey) -> Option<Grade> {
        self.own.get(&Subject::Owner(*owner)).map(|opinion| opinion.grade)
    }
}

impl AgedOpinion {
    fn overrule(&self, otherwise: Trust, weight: u64) -> Reputation {
        let trust = mean(otherwise, [(weight, self.grade)].into_iter());
        Reputation { trust, own: Some(self.grade), through: Vec::new() }
    }
}

/// A party divides one full recommendation among those that it praises.
fn edges_of(praised: BTreeMap<usize, u64>) -> Edges {
    let mut edges = Edges::from_iter(praised);
    edges.sort_by_key(|(_, weight)| Reverse(*weight));
    edges.truncate(MAX_EDGES);
    let total = edges.iter().map(|(_, weight)| weight).sum::<u64>().max(CERTAIN);
    edges.into_iter().map(|(to, weight)| (to, damped(weight * CERTAIN / total))).collect()
}

fn keep_best<K: Ord>(weights: &mut BTreeMap<K, u64>, key: K, weight: u64) {
    if weight > 0 {
        let best = weights.entry(key).or_default();
        *best = weight.max(*best);
    }
}

/// Nothing for the grades 0 and 1, a half for 2, and all for 3.
fn praise(grade: Grade) -> u64 {
    u64::from(u8::from(grade).saturating_sub(1)) * CERTAIN / 2
}

fn derived_trust(praise: u64) -> Trust {
    mean(Trust::NEUTRAL, [(praise, Grade::FULL)].into_iter()).min(MAX_DERIVED)
}

/// The weighted mean of grades. If the weights add up to less than one, `otherwise` has the rest.
fn mean(otherwise: Trust, grades: impl Iterator<Item = (u64, Grade)> + Clone) -> Trust {
    let weights: u64 = grades.clone().map(|(weight, _)| weight).sum();
    let sum: u64 = grades.map(|(weight, grade)| weight * u64::from(Trust::from(grade).0)).sum();
    let total = weights.max(CERTAIN);
    Trust(((sum + (total - weights) * u64::from(otherwise.0) + total / 2) / total) as u16)
}

fn damped(weight: u64) -> u64 {
    weight * DAMPING_PERCENT / 100
}

fn times(fraction: u64, value: u64) -> u64 {
    ((u128::from(fraction) * u128::from(value) + u128::from(CERTAIN / 2)) / u128::from(CERTAIN))
        as u64
}
