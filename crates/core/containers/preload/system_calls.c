// Calls the kernel, and gives programs that use `syscall` the same answers as all others.

#include "preload.h"

#include <sched.h>
#include <stdio.h>
#include <sys/random.h>

// The kernel returns an error as a negative number down to this one.
#define LAST_ERROR (-4095)

long kernel(long number, const long args[6]) {
    register long fourth __asm__("r10") = args[3];
    register long fifth __asm__("r8") = args[4];
    register long sixth __asm__("r9") = args[5];
    long result;
    __asm__ volatile("syscall"
                     : "=a"(result)
                     : "a"(number), "D"(args[0]), "S"(args[1]), "d"(args[2]), "r"(fourth),
                       "r"(fifth), "r"(sixth)
                     : "rcx", "r11", "memory");
    if (result >= 0 || result < LAST_ERROR)
        return result;
    errno = -result;
    return -1;
}

// Like glibc's function, this takes six arguments however many the caller has passed.
EXPORT long syscall(long number, long a, long b, long c, long d, long e, long f) {
    const long args[6] = {a, b, c, d, e, f};
    switch (number) {
    case SYS_getrandom:
        return getrandom((void *)a, b, c);
    case SYS_clock_gettime:
        return clock_gettime(a, (struct timespec *)b);
    case SYS_futex:
        return wait_on_futex(args);
    case SYS_statx:
        return statx(a, (const char *)b, c, d, (struct statx *)e);
    case SYS_renameat2:
        return renameat2(a, (const char *)b, c, (const char *)d, e);
    case SYS_utimensat:
        return set_times(a, (const char *)b, (const struct timespec *)c, d);
    case SYS_sched_getaffinity:
        if (sched_getaffinity(a, (unsigned)b, (cpu_set_t *)c) < 0)
            return -1;
        return CPU_ALLOC_SIZE(conditions()->cpus);
    case SYS_sched_setaffinity:
        // OpenMP tests for this call with a null set, and expects the kernel's error.
        return c ? 0 : kernel(number, args);
    default:
        return kernel(number, args);
    }
}
