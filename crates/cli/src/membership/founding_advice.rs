//! The advice that `polity key show` prints with a founding line.

/// Texts that are printed beside the founding line. Users who copy the whole output pass them to
/// `polity found`, which must ignore them.
pub(crate) const ADVICE: [&str; 4] = [FOUNDING_LINE, NO_LEDGER, NOT_REACHABLE, LOCAL_ONLY];

pub(crate) const FOUNDING_LINE: &str = "The last line is your founding line. It contains no secret: send it \
                             to the person who runs 'polity found'.";

pub(crate) const NO_LEDGER: &str = "No running node knows this key. If you have ever replaced owner.key, start the \
                         node to see your id as an owner.";

pub(crate) const NOT_REACHABLE: &str = "This machine has no address that other machines can reach. Connect it \
                             to a network, or name the IP address at which others reach it, and \
                             send the new line: polity key show --listen 4870 --address IP";

pub(crate) const LOCAL_ONLY: &str = "The address above works only in your local network. If other founders \
                          are elsewhere, forward the port to this machine, and send the line with \
                          your public address instead: polity key show --listen 4870 --address IP";
