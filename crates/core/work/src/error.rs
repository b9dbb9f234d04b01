//! Errors of the home: refused orders and invalid settings.

use protocol::{TaskIndex, Time};

/// Why the home refuses an order, a quota, a reservation or a config.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The home has the maximum number of jobs.
    #[error("this node accepts at most {live} jobs at a time; wait for one to finish")]
    TooManyJobs { live: usize },
    /// The jobs of the home have too many tasks.
    #[error("this node accepts {allowed} tasks at a time and has {live}; wait, or split the job")]
    TooManyTasks { live: u64, allowed: u32 },
    /// The submitter has reached its quota of jobs.
    #[error(
        "you have reached your quota of jobs here (allowed: {allowed}, yours: {live}); wait for \
         one to finish, or cancel one"
    )]
    QuotaOfJobs { live: u32, allowed: u32 },
    /// The order would exceed the submitter's quota of tasks.
    #[error(
        "this job exceeds your quota of tasks here (allowed: {allowed}, yours: {live}); wait, \
         or split the job"
    )]
    QuotaOfTasks { live: u64, allowed: u32 },
    /// The job is not a standing order, or takes no more tasks.
    #[error("the job takes no tasks: it was closed, has ended, or is not a standing order")]
    Closed,
    /// The tasks do not follow those that the order has.
    #[error("the next task of this order has the index {next}")]
    NotNext { next: TaskIndex },
    /// The order has as many tasks as a receipt has room for.
    #[error("this standing order is full, with {tasks} tasks")]
    FullOrder { tasks: u32 },
    /// The reservation is invalid.
    #[error("the reservation is invalid: {reason}")]
    Reservation { reason: &'static str },
    /// The home has the maximum number of quotas or reservations.
    #[error("there are {most} {what} already; remove one that you no longer need")]
    Full { what: &'static str, most: usize },
    /// The deadline has passed.
    #[error("the deadline {deadline} has passed; submit with a later one, or without one")]
    Deadline { deadline: Time },
    /// The config is invalid.
    #[error("config: {field} {reason}")]
    Config { field: &'static str, reason: String },
}
