// Receives real-time signals in a trial. Its tracer can pass on only standard signals, so it sends
// SIGSTKFLT, which Linux never uses, with the true number in `si_errno`. glibc needs such a signal
// for `pthread_cancel`, which R's package cli calls at every exit.

#include "preload.h"

#include <signal.h>
#include <stdlib.h>

#define CARRIER SIGSTKFLT

// glibc's `sigaction` does not reveal its own handlers.
struct kernel_action {
    void (*handler)(int, siginfo_t *, void *);
    uint64_t flags;
    void *restorer;
    uint64_t mask;
};

static void unwrap(int, siginfo_t *info, void *context) {
    int number = info->si_signo = info->si_errno;
    info->si_errno = 0;
    struct kernel_action action;
    if (KERNEL(SYS_rt_sigaction, number, 0, (long)&action, sizeof action.mask) < 0)
        abort();
    action.mask |= action.flags & SA_NODEFER ? 0 : 1UL << (number - 1);
    KERNEL(SYS_rt_sigprocmask, SIG_BLOCK, (long)&action.mask, 0, sizeof action.mask);
    action.handler(number, info, context);
}

CONSTRUCTOR void receive_carrier(void) {
    int flags = SA_SIGINFO | SA_RESTART | SA_NODEFER | SA_ONSTACK;
    if (sigaction(CARRIER, &(struct sigaction){.sa_sigaction = unwrap, .sa_flags = flags}, NULL) < 0)
        abort();
}

// A thread that blocks all signals can still be cancelled. glibc leaves out its own in the same way.
EXPORT int sigfillset(sigset_t *set) {
    if (sigemptyset(set) < 0)
        return -1;
    for (int number = 1; number < NSIG; number++) {
        if (number != CARRIER && (number < __SIGRTMIN || number >= SIGRTMIN))
            sigaddset(set, number);
    }
    return 0;
}
