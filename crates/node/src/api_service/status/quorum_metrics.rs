//! The metrics of the two quorums that a node depends on: the validators, and its cluster.

use crate::api_service::ApiService;
use api::Totals;
use node_core::metrics::MetricsText;
use protocol::Certificate;

impl ApiService {
    pub(crate) fn quorum_metrics(&self) -> String {
        let mut text = MetricsText::default();
        self.write_validator_metrics(&mut text);
        // A cluster worker knows the leader only while it follows the log.
        if !self.home().cluster.is_worker() {
            self.write_cluster_metrics(&mut text);
        }
        text.into_string()
    }

    fn write_validator_metrics(&self, text: &mut MetricsText) {
        let status = self.current_status(Totals::default());
        let validators = self.home().chain.ledger().validators().to_vec();
        let connected = validators.iter().filter(|it| self.context.seems_online(it)).count();
        for (name, help, value) in [
            ("polity_admitted", "1 if the ledger admits this node", usize::from(status.admitted)),
            (
                "polity_ledger_stalled",
                "1 if this node gets no new blocks",
                usize::from(status.ledger_is_stalled()),
            ),
            ("polity_validators", "Validators of the ledger", validators.len()),
            ("polity_validators_connected", "Validators that this node reaches", connected),
            (
                "polity_validators_needed",
                "Validators that a block needs",
                Certificate::quorum(validators.len()),
            ),
        ] {
            text.gauge(name, help, value);
        }
    }

    fn write_cluster_metrics(&self, text: &mut MetricsText) {
        let (status, me) = (self.home().cluster.status(), self.me());
        let voters: Vec<_> = status.members.iter().filter(|member| member.votes).collect();
        let connected = voters.iter().filter(|it| self.context.seems_online(&it.node)).count();
        let needed = voters.len() / 2 + 1;
        // Without a majority a member still remembers its last leader.
        let leader = status.leader.filter(|leader| match *leader == me {
            true => connected >= needed,
            false => self.context.seems_online(leader),
        });
        let problems = status.problems.len() + usize::from(status.behind.is_some());
        for (name, help, value) in [
            (
                "polity_cluster_has_leader",
                "1 if the cluster has a leader",
                usize::from(leader.is_some()),
            ),
            ("polity_cluster_is_leader", "1 if this node leads", usize::from(leader == Some(me))),
            ("polity_cluster_voters", "Voters of the cluster", voters.len()),
            ("polity_cluster_voters_connected", "Voters that this node reaches", connected),
            ("polity_cluster_voters_needed", "Voters that form a majority", needed),
            ("polity_cluster_problems", "Problems that 'polity cluster status' lists", problems),
        ] {
            text.gauge(name, help, value);
        }
        text.gauge(
            "polity_cluster_term",
            "The Raft term, which grows with each election",
            status.term,
        );
    }
}
