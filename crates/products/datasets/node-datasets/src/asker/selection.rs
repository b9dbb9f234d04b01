//! The sites and aggregators of one question while nodes drop out, and what the asker can do if too
//! few remain.

use crate::{members, wire::QueryError};
use api::{
    ApiError, Code,
    datasets::{LeftOutSite, Participants},
};
use identity::{Digest, PublicKey, canonical};
use node_core::errors::refused;
use protocol::{
    Roster,
    datasets::{AGGREGATORS, MIN_SITES, Question},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

pub(super) struct Selection {
    pub(super) sites: Vec<PublicKey>,
    pub(super) notes: Vec<String>,
    pub(super) failed_aggregators: BTreeMap<PublicKey, QueryError>,
    left_out: Vec<(PublicKey, QueryError)>,
    /// For each aggregator that the asker named, the nodes that can be it.
    named_aggregators: Vec<BTreeSet<PublicKey>>,
    is_partial: bool,
    asker: PublicKey,
    roster: Arc<Roster>,
}

impl Selection {
    pub(super) fn new(
        roster: Arc<Roster>,
        asker: PublicKey,
        named_aggregators: Vec<BTreeSet<PublicKey>>,
        is_partial: bool,
    ) -> Self {
        Self {
            sites: Vec::new(),
            notes: Vec::new(),
            failed_aggregators: BTreeMap::new(),
            left_out: Vec::new(),
            named_aggregators,
            is_partial,
            asker,
            roster,
        }
    }

    pub(super) fn leave_out(&mut self, site: PublicKey, failure: QueryError) {
        self.sites.retain(|other| *other != site);
        self.left_out.push((site, failure));
    }

    /// Keeps quarantined and banned nodes from aggregating. They can still be sites.
    pub(super) fn exclude_aggregators(&mut self, is_excluded: impl Fn(PublicKey) -> bool) {
        for node in self.sites.iter().chain(self.named_aggregators.iter().flatten()) {
            if is_excluded(*node) {
                let cause = "you have quarantined or banned it; see: polity trust list";
                self.failed_aggregators.insert(*node, QueryError::refused(cause));
            }
        }
    }

    /// Checks that the question can go on with these sites.
    pub(super) fn check_sites(&self, dataset: &str) -> Result<(), ApiError> {
        let is_enough = self.sites.len() >= MIN_SITES;
        if !(self.left_out.is_empty() || (is_enough && self.is_partial)) {
            let next = match is_enough {
                true => {
                    let option = |(site, _): &(_, _)| {
                        format!("--without {}", members::quoted(&self.roster, site))
                    };
                    format!(
                        "to ask only the other sites, add: {}",
                        self.left_out.iter().map(option).collect::<Vec<_>>().join(" ")
                    )
                }
                false => format!("at least {MIN_SITES} sites must answer"),
            };
            return Err(self
                .error("not every site can answer", &self.left_out)
                .next(format!("no budget was spent; {next}")));
        }
        if !is_enough {
            let names: Vec<_> = self.sites.iter().map(|site| self.name(site)).collect();
            let found = if names.is_empty() {
                "none".into()
            } else {
                format!("only {}", names.join(" and "))
            };
            let message = format!(
                "a question needs {MIN_SITES} sites that offer you '{dataset}', and found {found}"
            );
            return Err(refused([&[message], &self.notes[..]].concat().join("\n  ")).next(
                format!(
                    "see the offers with 'polity dataset list'; a site's operator can run: polity \
                 dataset add {dataset} FILE --epsilon-budget 3 --allow {}",
                    members::quoted(&self.roster, &self.asker)
                ),
            ));
        }
        self.check_independent(&self.sites, "sites", "leave one out with --without")
    }

    /// The named aggregators, or two sites that depend on the question, so that the work is spread
    /// and a dry run names the same ones. The asker's party never gets a share.
    pub(super) fn aggregators(&self, question: &Question) -> Result<Vec<PublicKey>, ApiError> {
        let works = |node: &PublicKey| !self.failed_aggregators.contains_key(node);
        let chosen: Option<Vec<_>> = if self.named_aggregators.is_empty() {
            let party = |node: &PublicKey| self.roster.party_of_node(node);
            let mut others = self.sites.clone();
            others.retain(|site| works(site) && party(site) != party(&self.asker));
            let seed = match question {
                // With new aggregators in each round, any two colluding sites would get some round.
                Question::Training(round) => round.fit.0.to_vec(),
                Question::Statistics { .. } => canonical::encode(question),
            };
            others.sort_by_cached_key(|site| Digest::of("polity aggregator", &[&seed, &site.0]));
            others.get(..*AGGREGATORS.start()).map(<[_]>::to_vec)
        } else {
            let best = |nodes: &BTreeSet<_>| {
                nodes.iter().copied().filter(works).max_by_key(|it| self.sites.contains(it))
            };
            self.named_aggregators.iter().map(best).collect()
        };
        let chosen = chosen.ok_or_else(|| {
            let failed: Vec<_> = self.failed_aggregators.clone().into_iter().collect();
            self.error("too few aggregators can take part", &failed)
                .next("no budget was spent; name others with --aggregator")
        })?;
        let with_asker = [&[self.asker], &chosen[..]].concat();
        self.check_independent(
            &with_asker,
            "the asker and the aggregators",
            "name another --aggregator than",
        )?;
        Ok(chosen)
    }

    fn check_independent(
        &self,
        nodes: &[PublicKey],
        roles: &str,
        remedy: &str,
    ) -> Result<(), ApiError> {
        let (roster, mut by_party) = (&self.roster, BTreeMap::new());
        let clash = nodes
            .iter()
            .find_map(|node| Some((by_party.insert(roster.party_of_node(node), node)?, node)));
        let Some((first, second)) = clash else { return Ok(()) };
        let (rule, remedy) =
            (format!("{roles} must be independent"), format!("{remedy} {}", second.short()));
        let owner = |node| roster.owner_of(node);
        if owner(first) == owner(second) {
            return Err(refused(format!("{rule}, and {} is among them twice", self.name(first)))
                .next(remedy));
        }
        let depth = |node| owner(node).map(|owner| roster.sponsor_chain(&owner).count());
        let invited =
            members::quoted(roster, if depth(first) > depth(second) { first } else { second });
        let (first, second) = (self.name(first), self.name(second));
        Err(refused(format!("{rule}, and {first} and {second} count as one party")).next(format!(
            "{remedy}; or, if they are independent, another party's operator can run: \
             polity vouch {invited}"
        )))
    }

    /// One line for each cause, with the nodes that gave it.
    pub(super) fn error(&self, headline: &str, failures: &[(PublicKey, QueryError)]) -> ApiError {
        let mut by_cause = BTreeMap::<_, Vec<_>>::new();
        for (node, failure) in failures {
            by_cause.entry(failure.to_string()).or_default().push(self.name(node));
        }
        let lines: Vec<_> = by_cause
            .iter()
            .map(|(cause, names)| format!("{}: {cause}", names.join(", ")))
            .collect();
        let is_lost = failures.iter().all(|(_, failure)| matches!(failure, QueryError::Lost(_)));
        let code = if is_lost { Code::Unavailable } else { Code::Refused };
        ApiError::new(code, format!("{headline}\n  {}", lines.join("\n  ")))
    }

    pub(super) fn participants(&self, aggregators: &[PublicKey]) -> Participants {
        let named = |node: &PublicKey| members::named(&self.roster, node);
        let left_out = self.left_out.iter();
        Participants {
            sites: self.sites.iter().map(named).collect(),
            aggregators: aggregators.iter().map(named).collect(),
            left_out: left_out
                .map(|(site, why)| LeftOutSite { site: named(site), cause: why.to_string() })
                .collect(),
        }
    }

    fn name(&self, node: &PublicKey) -> String {
        members::name(&self.roster, node)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use protocol::{Height, NodeRecord, OwnerRecord, datasets::question::Query};

    #[test]
    fn an_excluded_node_stays_a_site_but_never_aggregates() {
        let node = |n: u8| PublicKey([100 + n; 32]);
        let mut roster = Roster::default();
        for n in 1..=4_u8 {
            let (owner, name) = (PublicKey([n; 32]), format!("lab{n}"));
            let record =
                OwnerRecord { name, sponsor: None, seconds: BTreeSet::new(), barred: None };
            roster.set_owner(owner, record);
            roster.set_node(node(n), NodeRecord { owner, since: Height(0) });
        }
        let roster = Arc::new(roster);
        let question = Question::Statistics { query: Query::default(), checked: false };
        let sites = [2, 3, 4].map(node);
        for excluded in sites {
            let choose = |named: Vec<BTreeSet<PublicKey>>| {
                let mut selection = Selection::new(roster.clone(), node(1), named, false);
                selection.sites = sites.to_vec();
                selection.exclude_aggregators(|it| it == excluded);
                assert_eq!(selection.sites, sites);
                selection.aggregators(&question)
            };
            assert!(!choose(Vec::new()).unwrap().contains(&excluded));
            let error = choose(sites.map(|site| BTreeSet::from([site])).to_vec()).unwrap_err();
            assert!(error.message.contains("quarantined or banned"), "{}", error.message);
        }
    }
}
