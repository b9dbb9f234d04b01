// The same cores, caches and kernel version on every machine, as in src/linux/repeat.rs.

#include "preload.h"

#include <pthread.h>
#include <sched.h>
#include <string.h>
#include <sys/sysinfo.h>
#include <sys/utsname.h>
#include <unistd.h>

// glibc's other name for `sysconf`, which needs no look-up while an allocator starts.
long __sysconf(int name);

EXPORT int get_nprocs(void) {
    return conditions()->cpus;
}
ALIAS(get_nprocs_conf, get_nprocs);

EXPORT long sysconf(int name) {
    switch (name) {
    case _SC_NPROCESSORS_CONF:
    case _SC_NPROCESSORS_ONLN:
        return get_nprocs();
    // Libraries divide their sums into blocks of these sizes, which changes the rounding.
    case _SC_LEVEL1_DCACHE_SIZE:
    case _SC_LEVEL1_ICACHE_SIZE:
        return 32 << 10;
    case _SC_LEVEL2_CACHE_SIZE:
        return 256 << 10;
    case _SC_LEVEL3_CACHE_SIZE:
        return 8 << 20;
    case _SC_LEVEL4_CACHE_SIZE:
        return 0;
    default:
        return __sysconf(name);
    }
}

EXPORT int sched_getaffinity(pid_t, size_t size, cpu_set_t *set) {
    if (size < CPU_ALLOC_SIZE(get_nprocs()) || is_null(set)) {
        errno = is_null(set) ? EFAULT : EINVAL;
        return -1;
    }
    memset(set, 0, size);
    for (int cpu = 0; cpu < get_nprocs(); cpu++)
        CPU_SET_S(cpu, size, set);
    return 0;
}

EXPORT int pthread_getaffinity_np(pthread_t, size_t size, cpu_set_t *set) {
    return sched_getaffinity(0, size, set) < 0 ? errno : 0;
}

// A task's numbers name no true cores. If they did, all tasks would crowd onto the first one.
EXPORT int sched_setaffinity(pid_t, size_t, const cpu_set_t *) {
    return 0;
}
ALIAS(pthread_setaffinity_np, sched_setaffinity);
ALIAS(pthread_attr_setaffinity_np, sched_setaffinity);

EXPORT int sched_getcpu(void) {
    return 0;
}

EXPORT int uname(struct utsname *names) {
    if (KERNEL(SYS_uname, (long)names) < 0)
        return -1;
    strncpy(names->release, "5.15.0", sizeof names->release);
    strncpy(names->version, "#1 SMP", sizeof names->version);
    strncpy(names->domainname, "(none)", sizeof names->domainname);
    return 0;
}
