//! The system calls that a box does not get: those that no namespace confines, and those parts of the
//! kernel that programs hardly need and attackers often do.

use seccompiler::{
    BpfProgram, SeccompAction, SeccompCmpArgLen, SeccompCmpOp, SeccompCondition, SeccompFilter,
    SeccompRule,
};
use std::collections::BTreeMap;

macro_rules! calls {
    ($($number:ident),*) => { &[$((stringify!($number), libc::$number)),*] };
}

/// Each with its name after `SYS_`.
pub(super) const DENIED: &[(&str, libc::c_long)] = calls![
    SYS_add_key,
    SYS_keyctl,
    SYS_request_key,
    SYS_bpf,
    SYS_perf_event_open,
    SYS_userfaultfd,
    SYS_syslog,
    SYS_io_uring_setup,
    SYS_io_uring_enter,
    SYS_io_uring_register,
    SYS_open_by_handle_at,
    SYS_fanotify_init,
    SYS_mount,
    SYS_umount2,
    SYS_pivot_root,
    SYS_fsopen,
    SYS_fspick,
    SYS_open_tree,
    SYS_move_mount,
    SYS_unshare,
    SYS_setns,
    SYS_init_module,
    SYS_finit_module,
    SYS_delete_module,
    SYS_kexec_load,
    SYS_quotactl
];
/// The other families include AF_VSOCK, which leads to the host of a virtual machine from any namespace.
pub(super) const FAMILIES: [i32; 4] =
    [libc::AF_UNIX, libc::AF_INET, libc::AF_INET6, libc::AF_NETLINK];
/// On x86_64 a number with this bit names the same call in another ABI.
const X32_BIT: i64 = 0x4000_0000;

/// Denied calls fail as on a kernel without them, so that programs fall back to others. A program for
/// another processor, such as a 32-bit one, is killed.
pub(super) fn install() -> Result<(), seccompiler::Error> {
    let is_not = |family: i32| {
        SeccompCondition::new(0, SeccompCmpArgLen::Dword, SeccompCmpOp::Ne, family as u64)
    };
    let other_family =
        SeccompRule::new(FAMILIES.into_iter().map(is_not).collect::<Result<_, _>>()?)?;
    let always = DENIED.iter().map(|(_, number)| (*number, Vec::new()));
    let by_family =
        [libc::SYS_socket, libc::SYS_socketpair].map(|number| (number, vec![other_family.clone()]));
    let in_both_abis =
        |(number, rules): (i64, Vec<_>)| [(number, rules.clone()), (number | X32_BIT, rules)];
    let rules: BTreeMap<_, _> = always.chain(by_family).flat_map(in_both_abis).collect();
    let denial = SeccompAction::Errno(libc::ENOSYS as u32);
    let filter = SeccompFilter::new(
        rules,
        SeccompAction::Allow,
        denial,
        std::env::consts::ARCH.try_into()?,
    )?;
    seccompiler::apply_filter(&BpfProgram::try_from(filter)?)
}
