//! Why a part of a flow could not do something.

use api::{ApiError, Code};
use concurrency::Interrupted;
use work::flow::{FlowRefusal, Problem};

/// Characters of a problem in the cluster's log.
const MESSAGE_CHARS: usize = 4_000;

#[derive(Debug)]
pub(crate) enum Fault {
    /// The flow has changed meanwhile, was paused or removed, or the node stops. The part begins again
    /// from the present state.
    Outdated,
    /// Something that the owner should see. The code is for a client that waits.
    Problem(Code, Problem),
}

impl Fault {
    /// A problem that may go away by itself.
    pub(crate) fn retrying(message: impl Into<String>) -> Self {
        ApiError::new(Code::Unavailable, message).into()
    }

    /// A problem that stays until the owner changes something.
    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::new(ApiError::new(Code::Refused, message), true)
    }

    pub(crate) fn next(mut self, advice: impl Into<String>) -> Self {
        if let Self::Problem(_, problem) = &mut self {
            problem.next = Some(advice.into());
        }
        self
    }

    fn new(ApiError { code, message, next }: ApiError, is_permanent: bool) -> Self {
        let message = message.chars().take(MESSAGE_CHARS).collect();
        Self::Problem(code, Problem { is_permanent, message, next })
    }
}

impl From<ApiError> for Fault {
    fn from(error: ApiError) -> Self {
        Self::new(error, false)
    }
}

impl From<dataflow::Error> for Fault {
    fn from(error: dataflow::Error) -> Self {
        match error {
            dataflow::Error::Unavailable(message)
            | dataflow::Error::Deferred { message, .. }
            | dataflow::Error::TooSlow(message) => Self::retrying(message),
            dataflow::Error::Failed(message) | dataflow::Error::Rejected(message) => {
                Self::failed(message)
            }
        }
    }
}

impl From<FlowRefusal> for Fault {
    fn from(refusal: FlowRefusal) -> Self {
        match refusal {
            FlowRefusal::NoFlow | FlowRefusal::Outdated => Self::Outdated,
            FlowRefusal::TooManyFlows => Self::failed(refusal.to_string())
                .next("remove one that you do not need: polity stream remove NAME"),
            FlowRefusal::OutOfReach => Self::failed(refusal.to_string()),
        }
    }
}

impl From<Fault> for ApiError {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Outdated => {
                Self::new(Code::Busy, "the flow was changed or removed meanwhile").next("try again")
            }
            Fault::Problem(code, Problem { message, next, .. }) => Self { code, message, next },
        }
    }
}

/// The node stops.
impl From<Interrupted> for Fault {
    fn from(_: Interrupted) -> Self {
        Self::Outdated
    }
}
