//! Kinds of jobs. Jobs of different kinds differ only in the answers of [`Kind::answers`], so a new
//! kind is a variant and a row here.

use crate::{Params, Placement};
use serde::{Deserialize, Serialize};

/// What a job asks for. An order without a kind is a sweep, and has the bytes that it had before
/// there were kinds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// Runs each task on nodes of different parties until K outcomes are equal.
    #[default]
    Sweep,
    /// Runs each task once, on a node of the submitter. Only networks that were founded as a
    /// demonstration accept it: their tests use it to introduce a kind.
    Trial,
    /// An order that is signed once, and to which its home adds tasks until it is closed or
    /// expires. Each task runs as in a sweep.
    Standing,
    /// A command: each device that the order names runs its one task once.
    Fleet,
    /// Lets nodes run a [`crate::service::Service`] until it expires. It has no tasks of its own.
    Service,
    /// Runs each task once, in a box on a node of the submitter. The outcome is that node's word.
    Box,
    /// A sweep whose content reaches only the nodes of the submitter and of the owners that it
    /// names.
    Private,
    /// Runs each task in a locked environment, on a node of the submitter or, with
    /// [`crate::Scheduling::borrows`], of a lender. Anybody can rerun it, but a different outcome
    /// refutes nobody.
    Linux,
    /// As `Linux`, but the tasks run in a container image, and nothing fixes their clock or their
    /// randomness.
    Image,
}

/// Everything in which kinds differ.
struct Answers {
    /// The first rules of the ledger that include this kind.
    rules: u32,
    only_in_demonstrations: bool,
    /// Whether only nodes of the submitter may run it.
    own_nodes: bool,
    /// Whether as many replicas must agree as the order says. If not, the one replica's outcome
    /// stands.
    compared: bool,
    /// Whether its content is kept from all owners that the order does not name.
    private: bool,
    /// Whether a later job may take its results instead of running the same task again.
    reusable: bool,
    /// Whether its order is on the ledger before any task starts, also without sealed placement.
    ordered_first: bool,
    /// Whether the home may add tasks after the submitter signed the order.
    grows: bool,
    /// Whether the order names the devices that run it. If not, nodes are drawn at random.
    names_devices: bool,
}

impl Kind {
    const fn answers(self) -> Answers {
        match self {
            Self::Sweep => Answers {
                rules: 1,
                only_in_demonstrations: false,
                own_nodes: false,
                compared: true,
                private: false,
                reusable: true,
                ordered_first: false,
                grows: false,
                names_devices: false,
            },
            Self::Trial => Answers {
                rules: 2,
                only_in_demonstrations: true,
                own_nodes: true,
                compared: false,
                private: false,
                reusable: false,
                ordered_first: true,
                grows: false,
                names_devices: false,
            },
            Self::Standing => Answers {
                rules: 3,
                only_in_demonstrations: false,
                own_nodes: false,
                compared: true,
                private: false,
                reusable: true,
                ordered_first: false,
                grows: true,
                names_devices: false,
            },
            Self::Fleet => Answers {
                rules: crate::fleet::FLEET_RULES,
                only_in_demonstrations: false,
                own_nodes: false,
                compared: false,
                private: false,
                reusable: false,
                ordered_first: true,
                grows: false,
                names_devices: true,
            },
            Self::Service => Answers {
                rules: crate::service::SERVICE_RULES,
                only_in_demonstrations: false,
                own_nodes: false,
                compared: false,
                private: false,
                reusable: false,
                ordered_first: true,
                grows: false,
                names_devices: false,
            },
            Self::Private => Answers {
                rules: super::private::PRIVATE_RULES,
                reusable: false,
                private: true,
                ..Self::Sweep.answers()
            },
            Self::Linux => {
                Answers { rules: crate::linux::LINUX_RULES, reusable: true, ..Self::Box.answers() }
            }
            Self::Image => Answers { rules: crate::lending::LENDING_RULES, ..Self::Box.answers() },
            Self::Box => Answers {
                rules: crate::service::SERVICE_RULES,
                only_in_demonstrations: false,
                own_nodes: true,
                compared: false,
                private: false,
                reusable: false,
                ordered_first: false,
                grows: false,
                names_devices: false,
            },
        }
    }

    /// The first rules of the ledger that include jobs of this kind.
    pub fn rules(self) -> u32 {
        self.answers().rules
    }

    /// Whether a network with these parameters accepts such jobs at all.
    pub fn is_allowed(self, params: &Params) -> bool {
        params.demonstration || !self.answers().only_in_demonstrations
    }

    /// Whether a node may run such a job without lending, given whether it belongs to the
    /// submitter. See [`crate::Job::may_run`].
    pub fn may_run(self, is_own: bool) -> bool {
        is_own || !self.answers().own_nodes
    }

    /// Whether each task has one right outcome, which its replicas must reach. If not, a task has
    /// one replica, unless [`crate::Job::compares_native_results`].
    pub fn is_compared(self) -> bool {
        self.answers().compared
    }

    /// Whether its tasks are native programs, which may give another outcome each time.
    pub fn runs_in_box(self) -> bool {
        self == Self::Box || self.is_linux_or_image()
    }

    /// Whether its tasks are native programs that a lender may run.
    pub fn is_linux_or_image(self) -> bool {
        matches!(self, Self::Linux | Self::Image)
    }

    /// Whether its tasks may be long, and have files that do not fit into memory.
    pub fn allows_large_tasks(self) -> bool {
        self.is_compared() || self.is_linux_or_image()
    }

    /// Whether validators and auditors may run its tasks again.
    pub fn is_audited(self) -> bool {
        self.is_compared() && !self.is_private()
    }

    pub fn is_private(self) -> bool {
        self.answers().private
    }

    /// Whether the order has a [`crate::fleet::Command`], which names the devices that run it. Such
    /// a job lives on the ledger, and not in the queue of its home.
    pub fn names_devices(self) -> bool {
        self.answers().names_devices
    }

    pub fn is_reusable(self) -> bool {
        self.answers().reusable
    }

    /// Whether the order goes on the ledger before any task starts. The beacon of the next block
    /// then draws the nodes.
    pub fn is_ordered_first(self, placement: Placement) -> bool {
        self.answers().ordered_first || placement == Placement::Sealed
    }

    /// Whether the home may add tasks after the order was signed. Such a job ends after it is
    /// closed or has expired, and every other one when its tasks have ended.
    pub fn accepts_tasks(self) -> bool {
        self.answers().grows
    }
}
