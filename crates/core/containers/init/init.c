// Process 1 of a task under gVisor. It starts the command as src/helper/init.rs does on the
// machine's own kernel, and reports the end. It needs no library, because the task chooses all files.
//
// src/helper/gvisor.rs writes the plan and reads the report.

#include "kernel.h"

#include <fcntl.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sched.h>
#include <signal.h>
#include <stdint.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/sysinfo.h>
#include <sys/wait.h>
#include <time.h>

#define NOBODY 65534
#define COUNT_INTERVAL_NS 50000000

// The descriptors after the three streams. At the start, stderr is the log of runsc.
enum { PLAN = 3, REPORT, TASK_STDERR };

// The first byte of a report. The second is the exit code, or the number of an error.
enum event { EXITED = 1, NO_COMMAND, NO_DIRECTORY, NO_STDOUT, TOO_MANY_PROCESSES, BROKEN };

// Strings follow: the maps of the user and the group, the working directory, the file for stdout,
// and three lists.
struct plan {
    uint32_t capabilities;
    uint32_t uptime_seconds;
    uint32_t max_processes;
    uint32_t paths;
    uint32_t args;
    uint32_t variables;
};

// The file REPORT is mapped and closed, because gVisor lets a task open all of /proc/1/fd.
static volatile uint8_t *reported;

static _Noreturn void report(enum event event, long value) {
    // A command that did not start has reported the cause already.
    if (!reported[0]) {
        reported[1] = value;
        reported[0] = event;
    }
    KERNEL(SYS_exit_group, 0);
    __builtin_unreachable();
}

static long or_report(enum event event, long result) {
    if (result < 0)
        report(event, -result);
    return result;
}
#define MUST(...) or_report(BROKEN, KERNEL(__VA_ARGS__))

static char *take_string(char **rest) {
    char *string = *rest;
    while (*(*rest)++) {
    }
    return string;
}

// The list has one free place before its start.
static char **take_list(char **rest, uint32_t count) {
    long size = (count + 2L) * sizeof(char *);
    long flags = MAP_PRIVATE | MAP_ANONYMOUS;
    char **list = (char **)MUST(SYS_mmap, 0, size, PROT_READ | PROT_WRITE, flags, -1) + 1;
    for (uint32_t at = 0; at < count; at++)
        list[at] = take_string(rest);
    return list;
}

static void write_file(const char *path, char *text) {
    char *end = text;
    take_string(&end);
    long file = MUST(SYS_open, (long)path, O_WRONLY);
    MUST(SYS_write, file, (long)text, end - text - 1);
    MUST(SYS_close, file);
}

static void redirect_stdout(char *path) {
    for (char *at = path + 1; *at; at++) {
        if (*at != '/')
            continue;
        *at = 0;
        // If this fails and the directory is missing, `open` fails too.
        KERNEL(SYS_mkdir, (long)path, 0777);
        *at = '/';
    }
    long flags = O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC;
    MUST(SYS_dup2, or_report(NO_STDOUT, KERNEL(SYS_open, (long)path, flags, 0666)), 1);
}

// Another user namespace would give back all capabilities. The filter is short, because gVisor
// evaluates it for all system calls at each fork.
static void forbid_namespaces(void) {
    static struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_unshare, 4, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clone3, 3, 0),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_clone, 0, 3),
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, args[0])),
        BPF_JUMP(BPF_JMP | BPF_JSET | BPF_K, CLONE_NEWUSER, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | ENOSYS),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog filter = {sizeof steps / sizeof *steps, steps};
    MUST(SYS_prctl, PR_SET_NO_NEW_PRIVS, 1);
    MUST(SYS_prctl, PR_SET_SECCOMP, SECCOMP_MODE_FILTER, (long)&filter);
}

// As `execvp` of glibc.
static _Noreturn void execute(char **paths, char **args, char **variables) {
    long error = ENOENT;
    for (; *paths; paths++) {
        long failure = -KERNEL(SYS_execve, (long)*paths, (long)args, (long)variables);
        if (failure == ENOEXEC) {
            args[-1] = "/bin/sh";
            args[0] = *paths;
            report(NO_COMMAND, -KERNEL(SYS_execve, (long)args[-1], (long)&args[-1], (long)variables));
        }
        if (failure == EACCES)
            error = failure;
        else if (failure != ENOENT && failure != ENOTDIR)
            report(NO_COMMAND, failure);
    }
    report(NO_COMMAND, error);
}

static _Noreturn void become_command(struct plan *plan) {
    char *rest = (char *)(plan + 1);
    // All files belong to gVisor's root, who appears as the user that the command expects.
    MUST(SYS_unshare, CLONE_NEWUSER);
    write_file("/proc/self/uid_map", take_string(&rest));
    write_file("/proc/self/gid_map", take_string(&rest));
    for (long capability = 0; KERNEL(SYS_prctl, PR_CAPBSET_READ, capability) >= 0; capability++)
        if (!((uint64_t)plan->capabilities >> capability & 1))
            MUST(SYS_prctl, PR_CAPBSET_DROP, capability);
    or_report(NO_DIRECTORY, KERNEL(SYS_chdir, (long)take_string(&rest)));
    char *stdout_path = take_string(&rest);
    if (*stdout_path)
        redirect_stdout(stdout_path);
    char **paths = take_list(&rest, plan->paths);
    char **args = take_list(&rest, plan->args);
    char **variables = take_list(&rest, plan->variables);
    forbid_namespaces();
    execute(paths, args, variables);
}

static _Noreturn void wait_for(long command, uint32_t max_processes) {
    uint64_t signals = 1UL << (SIGCHLD - 1);
    MUST(SYS_rt_sigprocmask, SIG_BLOCK, (long)&signals, 0, sizeof signals);
    for (;;) {
        struct sysinfo machine;
        MUST(SYS_sysinfo, (long)&machine);
        if (machine.procs > max_processes)
            report(TOO_MANY_PROCESSES, 0);
        int status;
        long ended = MUST(SYS_wait4, -1, (long)&status, WNOHANG);
        if (ended == command)
            report(EXITED, WIFEXITED(status) ? WEXITSTATUS(status) : 128 + WTERMSIG(status));
        struct timespec interval = {0, COUNT_INTERVAL_NS};
        if (!ended)
            KERNEL(SYS_rt_sigtimedwait, (long)&signals, 0, (long)&interval, sizeof signals);
    }
}

ENTRY {
    reported = (uint8_t *)KERNEL(SYS_mmap, 0, 2, PROT_READ | PROT_WRITE, MAP_SHARED, REPORT);
    MUST(SYS_close, REPORT);
    long size = MUST(SYS_lseek, PLAN, 0, SEEK_END);
    struct plan *plan =
        (struct plan *)MUST(SYS_mmap, 0, size, PROT_READ | PROT_WRITE, MAP_PRIVATE, PLAN);
    MUST(SYS_close, PLAN);
    MUST(SYS_dup2, TASK_STDERR, 2);
    MUST(SYS_close, TASK_STDERR);
    struct timespec uptime = {plan->uptime_seconds, 0};
    MUST(SYS_clock_nanosleep, CLOCK_MONOTONIC, TIMER_ABSTIME, (long)&uptime);
    int gate[2];
    MUST(SYS_pipe2, (long)gate, O_CLOEXEC);
    long command = MUST(SYS_fork, 0);
    if (command == 0) {
        MUST(SYS_read, gate[0], (long)&(char){0}, 1);
        become_command(plan);
    }
    // gVisor does not protect process 1. As another user, it is beyond the task's signals, and its
    // memory is closed to the task.
    MUST(SYS_setresgid, NOBODY, NOBODY, NOBODY);
    MUST(SYS_setresuid, NOBODY, NOBODY, NOBODY);
    MUST(SYS_write, gate[1], (long)"", 1);
    MUST(SYS_close, gate[0]);
    MUST(SYS_close, gate[1]);
    wait_for(command, plan->max_processes);
}
