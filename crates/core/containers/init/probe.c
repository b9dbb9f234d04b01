// The command of the self-test. It names on stderr what a task would miss under this gVisor.
//
// src/linux/gvisor_test.rs prepares its box, and checks its streams, its file and its exit code.

#include "kernel.h"

#include <fcntl.h>
#include <net/if.h>
#include <sys/ioctl.h>
#include <sys/ptrace.h>
#include <sys/socket.h>
#include <sys/stat.h>

#define PASSED 42
#define USER 1000

static int exit_code = PASSED;

#define EXPECT(condition, problem)                                                                 \
    if (!(condition)) {                                                                            \
        KERNEL(SYS_write, 2, (long)problem "\n", sizeof problem);                                  \
        exit_code = 1;                                                                             \
    }

static void copy(long from, long to) {
    char bytes[64];
    KERNEL(SYS_write, to, (long)bytes, KERNEL(SYS_read, from, (long)bytes, sizeof bytes));
}

ENTRY {
    EXPECT(KERNEL(SYS_getpid, 0) == 2, "the command is not process 2");
    EXPECT(KERNEL(SYS_getuid, 0) == USER, "the command has another user");
    EXPECT(KERNEL(SYS_kill, 1, 0) == -EPERM, "a task can signal process 1");
    EXPECT(KERNEL(SYS_open, (long)"/proc/1/mem", O_WRONLY) < 0, "a task can change process 1");
    EXPECT(KERNEL(SYS_ptrace, PTRACE_ATTACH, 1) == -EPERM, "a task can trace process 1");
    EXPECT(KERNEL(SYS_unshare, 0) == -ENOSYS, "a task can create namespaces");
    EXPECT(KERNEL(SYS_mkdir, (long)"/new", 0777) == -EROFS, "the root can be written");

    long socket = KERNEL(SYS_socket, AF_INET, SOCK_DGRAM);
    struct ifreq device = {.ifr_ifindex = 1};
    EXPECT(KERNEL(SYS_ioctl, socket, SIOCGIFNAME, (long)&device) == 0, "loopback is missing");
    device.ifr_ifindex = 2;
    EXPECT(KERNEL(SYS_ioctl, socket, SIOCGIFNAME, (long)&device) < 0, "a task has a network");

    copy(0, 1);
    long file = KERNEL(SYS_open, (long)"result", O_WRONLY | O_CREAT, 0644);
    copy(KERNEL(SYS_open, (long)"/proc/version", O_RDONLY), file);
    // The preloaded library keeps its notes in the times of files.
    struct timespec times[2] = {{1, 2}, {3, 4}};
    KERNEL(SYS_utimensat, file, 0, (long)times);
    struct stat status = {};
    KERNEL(SYS_stat, (long)"result", (long)&status);
    EXPECT(status.st_mtim.tv_sec == 3 && status.st_mtim.tv_nsec == 4, "files lose their times");
    EXPECT(status.st_uid == USER, "a task does not own its files");

    KERNEL(SYS_exit_group, exit_code);
    __builtin_unreachable();
}
