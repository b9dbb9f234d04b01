//! The scheduling of a job: its priority, its deadline, and its requirements for nodes.

use crate::{
    Error, Ineligible, Time, accounts::Amount, encoding::is_default, limits, trust::Grade,
};
use identity::PublicKey;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    str::FromStr,
};

/// How urgent a job is (paper Cell0, "Task Scheduler"), the most urgent first.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Priority {
    /// Before everything else.
    Critical,
    /// Before normal jobs.
    High,
    /// The default.
    #[default]
    Normal,
    /// After normal jobs.
    Low,
    /// When no other job waits, and now and then so that it never starves.
    Background,
}

impl Priority {
    /// All of them, the most urgent first.
    pub const ALL: [Self; 5] =
        [Self::Critical, Self::High, Self::Normal, Self::Low, Self::Background];

    fn name(self) -> &'static str {
        match self {
            Self::Critical => "critical",
            Self::High => "high",
            Self::Normal => "normal",
            Self::Low => "low",
            Self::Background => "background",
        }
    }
}

impl fmt::Display for Priority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl FromStr for Priority {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        let found = Self::ALL.into_iter().find(|priority| priority.name() == text);
        found.ok_or_else(|| {
            let names = Self::ALL.map(Self::name).join(", ");
            Error::invalid("priority", format!("'{text}' is not one of {names}"))
        })
    }
}

/// Which nodes may see the data of a job.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Class {
    /// Every node of the polity.
    #[default]
    Public,
    /// Nodes of the submitter, and of owners that the job names.
    Internal,
    /// Nodes of the submitter that carry the label `restricted=yes`.
    Restricted,
}

impl Class {
    /// The label that a node must carry for restricted data, and its value.
    pub const RESTRICTED: (&'static str, &'static str) = ("restricted", "yes");
}

impl fmt::Display for Class {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Public => "public",
            Self::Internal => "internal",
            Self::Restricted => "restricted",
        })
    }
}

impl FromStr for Class {
    type Err = Error;
    fn from_str(text: &str) -> Result<Self, Error> {
        match text {
            "public" => Ok(Self::Public),
            "internal" => Ok(Self::Internal),
            "restricted" => Ok(Self::Restricted),
            _ => {
                let reason = format!("'{text}' is not one of public, internal, restricted");
                Err(Error::invalid("class", reason))
            }
        }
    }
}

/// The requirements of a job for the nodes that run it. The default requires nothing.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct NodeRequirements {
    /// Labels that the node must have, with these values.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The processor, as in `x86_64` or `aarch64`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub arch: Option<String>,
    /// Cores that one task has for itself while it runs, together with the memory of its limits.
    /// With 0 it shares cores and memory with other tasks.
    #[serde(skip_serializing_if = "is_default")]
    pub cpus: u16,
    /// GPUs that one task has for itself while it runs.
    #[serde(skip_serializing_if = "is_default")]
    pub gpus: u16,
    /// Free bytes of disk.
    #[serde(skip_serializing_if = "is_default")]
    pub disk_bytes: u64,
    /// If not empty, the node must belong to one of these owners.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub owners: BTreeSet<PublicKey>,
    /// If not empty, the node must be one of these.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub nodes: BTreeSet<PublicKey>,
    /// The longest round trip of a message to the node, in milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub near_ms: Option<u32>,
    #[serde(skip_serializing_if = "is_default")]
    pub class: Class,
    /// The minimum trust of the home's owner in the node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub min_trust: Option<Grade>,
    /// Whether the node must have proven boot values that the home's owner pinned.
    #[serde(skip_serializing_if = "is_default")]
    pub measured_boot: bool,
}

impl NodeRequirements {
    /// Whether only a worker in a Slurm allocation meets them.
    pub fn asks_for_slurm(&self) -> bool {
        let (name, value) = crate::slurm_label();
        self.labels.get(&name) == Some(&value)
    }

    /// Whether the job asks for trust or a measured boot, which only its home can judge.
    pub fn asks_for_trust(&self) -> bool {
        self.min_trust.is_some() || self.measured_boot
    }

    /// Why the nodes of an owner may not run a job of `submitter`, if so. Owners whom the submitter
    /// has invited count like all others.
    pub fn excludes_owner(&self, submitter: &PublicKey, owner: &PublicKey) -> Option<Ineligible> {
        let (is_own, is_named) = (owner == submitter, self.owners.contains(owner));
        match self.class {
            Class::Internal => (!is_own && !is_named).then_some(Ineligible::Class),
            Class::Restricted if !is_own => Some(Ineligible::Class),
            Class::Public | Class::Restricted => {
                (!self.owners.is_empty() && !is_named).then_some(Ineligible::Owner)
            }
        }
    }
}

/// How the queue treats a job, and which nodes may run it. Orders from before these fields existed
/// have the default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
pub struct Scheduling {
    #[serde(skip_serializing_if = "is_default")]
    pub priority: Priority,
    /// When the job should be done. Among jobs of one priority, the one with the earliest deadline
    /// goes first. A late job still runs, until it expires.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deadline: Option<Time>,
    #[serde(skip_serializing_if = "is_default")]
    pub needs: NodeRequirements,
    /// What the owner pays to each executor for a billion units of fuel.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub price: Option<Amount>,
    /// The cost at which the home stops the job. At most one task exceeds it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub budget: Option<Amount>,
    /// Lets a task that exits with 85 run again with the files that it wrote.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checkpoints: Option<crate::Checkpoints>,
    /// Lets the owners who lend to the submitter run its Linux tasks or images.
    #[serde(skip_serializing_if = "is_default")]
    pub borrows: bool,
}

impl Scheduling {
    /// Checks every field against the others, and against when the job was issued and expires.
    ///
    /// # Errors
    /// [`Error::Invalid`] with the first thing that is wrong.
    pub fn check(&self, issued: Time, expires: Time) -> Result<(), Error> {
        let wrong = |reason: String| Err(Error::invalid("job", reason));
        if let Some(deadline) = self.deadline {
            if deadline <= issued {
                return wrong(format!(
                    "its deadline {deadline} is past: it was issued at {issued}"
                ));
            }
            if deadline > expires {
                return wrong(format!("it expires at {expires}, before its deadline {deadline}"));
            }
        }
        if self.budget.is_some() && self.price.is_none() {
            return wrong("it has a budget, but no price; add a price".into());
        }
        if self.budget == Some(Amount::ZERO) {
            return wrong("its budget is 0, so no task could run; raise the budget".into());
        }
        let needs = &self.needs;
        check_labels(&needs.labels)?;
        let named = needs.owners.len().max(needs.nodes.len());
        if named > limits::NAMED {
            return wrong(format!("{named} owners or nodes are named, at most {}", limits::NAMED));
        }
        if needs.arch.as_ref().is_some_and(|arch| !is_label_text(arch)) {
            return wrong("its processor architecture is not a plain name".into());
        }
        Ok(())
    }
}

/// Checks the labels of a node, or those that a job asks for.
///
/// # Errors
/// [`Error::Invalid`] with the first one that is wrong.
pub fn check_labels(labels: &BTreeMap<String, String>) -> Result<(), Error> {
    let wrong = |reason: String| Err(Error::invalid("labels", reason));
    if labels.len() > limits::LABELS {
        return wrong(format!("there are {}, at most {}", labels.len(), limits::LABELS));
    }
    for (name, value) in labels {
        if !is_label_text(name) || !is_label_text(value) {
            return wrong(format!(
                "'{name}={value}': names and values have 1 to {} letters, digits, '.', '_', '-' or '/'",
                limits::LABEL_BYTES
            ));
        }
    }
    Ok(())
}

fn is_label_text(text: &str) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-' | '/');
    (1..=limits::LABEL_BYTES).contains(&text.len()) && text.chars().all(plain)
}

#[cfg(test)]
mod tests {
    use super::*;
    use identity::canonical;

    #[test]
    fn the_default_is_an_empty_map() {
        assert_eq!(canonical::encode(&Scheduling::default()), [0xa0]);
    }

    #[test]
    fn encoded_scheduling_is_decoded_to_the_same_value() {
        let needs = NodeRequirements {
            labels: BTreeMap::from([("zone".into(), "north".into())]),
            arch: Some("x86_64".into()),
            cpus: 4,
            near_ms: Some(20),
            class: Class::Internal,
            ..NodeRequirements::default()
        };
        let terms = Scheduling {
            priority: Priority::High,
            deadline: Some(Time(9)),
            needs,
            ..Scheduling::default()
        };
        let bytes = canonical::encode(&terms);
        assert_eq!(canonical::decode::<Scheduling>(&bytes, bytes.len()), Ok(terms));
    }

    #[test]
    fn impossible_values_are_refused_with_the_reason() {
        let late = Scheduling { deadline: Some(Time(5)), ..Scheduling::default() };
        let message = |terms: &Scheduling, issued, expires| {
            terms.check(Time(issued), Time(expires)).unwrap_err().to_string()
        };
        assert!(message(&late, 5, 10).contains("past"));
        assert!(message(&late, 1, 4).contains("before its deadline"));
        assert_eq!(late.check(Time(1), Time(10)), Ok(()));
        let labels = BTreeMap::from([("a b".to_string(), "c".to_string())]);
        let invalid = Scheduling {
            needs: NodeRequirements { labels, ..NodeRequirements::default() },
            ..Scheduling::default()
        };
        assert!(message(&invalid, 1, 10).contains("'a b=c'"));
    }

    #[test]
    fn priorities_are_named_and_ordered() {
        for priority in Priority::ALL {
            assert_eq!(priority.to_string().parse(), Ok(priority));
        }
        assert!(Priority::Critical < Priority::Background);
        assert!("urgent".parse::<Priority>().unwrap_err().to_string().contains("background"));
    }
}
