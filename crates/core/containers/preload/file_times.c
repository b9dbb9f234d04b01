// The times of files. An input's time follows from its path, and lies before the task's start. A
// written file gets the next time of a counter when a program closes it or asks for its status.
//
// The library stamps that time on the disk, in a form that the kernel's clock never gives. So it
// notices every later write, also by a static program or within one tick of the kernel.

#include "preload.h"

#include <fcntl.h>
#include <limits.h>
#include <linux/magic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statfs.h>
#include <sys/statvfs.h>

// Inputs differ by whole microseconds, because Python and R keep times as doubles.
#define INPUT_SPAN_SECONDS 1000
// 1980-01-02. A zip archive holds no earlier year.
#define EARLIEST_START_SECONDS 315619200
// The disk has the times from the oldest input onwards as 100 days of 1973.
#define STAMP_SECONDS 100000000
#define STAMP_SPAN_SECONDS 8640000
// It has any other time that the task has set with these nanoseconds.
#define CHOSEN_MARK_NS 999999937
// The number of looks at a changing directory often varies. A file's larger step absorbs that.
#define FILE_STEP_NS (100 * MICROSECOND_NS)
#define DIRECTORY_STEP_NS MICROSECOND_NS

enum origin { SYSTEM, INPUT, WRITTEN };

// The path of a descriptor, which also serves one that was opened with O_PATH.
struct link {
    char path[40];
};

static struct link link_of(int file) {
    struct link link;
    snprintf(link.path, sizeof link.path, "/proc/thread-self/fd/%d", file);
    return link;
}

static int64_t first_write_seconds(void) {
    int64_t start = conditions()->start_seconds;
    return start > EARLIEST_START_SECONDS ? start : EARLIEST_START_SECONDS;
}

static int64_t oldest_input_seconds(void) {
    return first_write_seconds() - INPUT_SPAN_SECONDS;
}

static struct timespec time_after(int64_t seconds, int64_t ns) {
    return (struct timespec){seconds + ns / SECOND_NS, ns % SECOND_NS};
}

static bool is_before(struct timespec one, struct timespec other) {
    return one.tv_sec != other.tv_sec ? one.tv_sec < other.tv_sec : one.tv_nsec < other.tv_nsec;
}

static bool is_within(struct timespec time, int64_t from_seconds, int64_t span_seconds) {
    return time.tv_sec >= from_seconds && time.tv_sec < from_seconds + span_seconds;
}

static struct timespec next_time(int64_t step_ns, int64_t least_ns) {
    _Atomic int64_t *counter = &shared()->written_ns;
    int64_t last = *counter;
    int64_t next;
    do
        next = ((last > least_ns ? last : least_ns) / step_ns + 1) * step_ns;
    while (!__c11_atomic_compare_exchange_weak(counter, &last, next, __ATOMIC_SEQ_CST,
                                               __ATOMIC_SEQ_CST));
    return time_after(first_write_seconds(), shared()->slept_ns + next);
}

void skip_file_second(void) {
    shared()->written_ns += SECOND_NS;
}

// No written file is this far ahead of any thread's date.
int64_t file_lead_seconds(void) {
    int64_t newest = first_write_seconds() + shared()->written_ns / SECOND_NS;
    return newest + 1 - conditions()->start_seconds;
}

static struct timespec encode(struct timespec time) {
    if (!is_within(time, oldest_input_seconds(), STAMP_SPAN_SECONDS))
        return (struct timespec){time.tv_sec, CHOSEN_MARK_NS};
    return time_after(time.tv_sec - oldest_input_seconds() + STAMP_SECONDS, time.tv_nsec);
}

static bool is_stamp(struct timespec time) {
    return time.tv_nsec == CHOSEN_MARK_NS || is_within(time, STAMP_SECONDS, STAMP_SPAN_SECONDS);
}

static struct timespec decode(struct timespec stamp) {
    if (stamp.tv_nsec == CHOSEN_MARK_NS)
        return (struct timespec){.tv_sec = stamp.tv_sec};
    return time_after(stamp.tv_sec - STAMP_SECONDS + oldest_input_seconds(), stamp.tv_nsec);
}

static bool store(int file, struct timespec stamp) {
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}, stamp};
    struct link link = link_of(file);
    return KERNEL(SYS_utimensat, AT_FDCWD, (long)link.path, (long)times) == 0;
}

static bool is_in_environment(const char *path) {
    return strncmp(path, ENVIRONMENT, strlen(ENVIRONMENT)) == 0;
}

// An overlay may show a directory whose files have their own times, even future ones. Its writes
// have this machine's clock, unlike those on NFS.
static bool predates_box(const struct stat *status) {
    struct stat box;
    return is_before(status->st_ctim, status->st_mtim) ||
           (KERNEL(SYS_stat, (long)"/polity/conditions", (long)&box) == 0 &&
            is_before(status->st_mtim, box.st_mtim));
}

static bool has_kept_time(const struct stat *status) {
    return status->st_mtime == GIVEN_FILE_SECONDS && status->st_mtim.tv_nsec != 0;
}

// For a file without a stamp. An input also gets its microseconds after the oldest time.
static enum origin find_origin(int file, const struct stat *status, long *input_us) {
    bool is_given = status->st_mtime == GIVEN_FILE_SECONDS;
    struct statfs disk = {0};
    if (!is_given && (KERNEL(SYS_fstatfs, file, (long)&disk) < 0 || disk.f_flags & ST_RDONLY ||
                      disk.f_type == PROC_SUPER_MAGIC))
        return SYSTEM;
    char path[PATH_MAX];
    struct link link = link_of(file);
    long length = KERNEL(SYS_readlink, (long)link.path, (long)path, sizeof path - 1);
    path[length < 0 ? 0 : length] = '\0';
    if (is_in_environment(path))
        return SYSTEM;
    if (!is_given && !(disk.f_type == OVERLAYFS_SUPER_MAGIC && predates_box(status)))
        return WRITTEN;
    uint64_t hash = 0;
    for (long at = 0; at < length && !S_ISDIR(status->st_mode); at++)
        hash = derive(hash, DRAW, path[at]);
    *input_us = has_kept_time(status) ? status->st_mtim.tv_nsec : 1 + hash % (CHOSEN_MARK_NS - 1);
    return INPUT;
}

static void assign_time(int dir, const char *path, struct stat *status) {
    mode_t mode = status->st_mode;
    bool is_system = is_in_environment(path) || !(S_ISREG(mode) || S_ISDIR(mode) || S_ISLNK(mode));
    bool opens = !is_system && (*path || dir == AT_FDCWD);
    int flags = O_PATH | O_CLOEXEC | (S_ISLNK(mode) ? O_NOFOLLOW : 0);
    int file = opens ? KERNEL(SYS_openat, dir, (long)(*path ? path : "."), flags) : dir;
    long input_us = 0;
    enum origin origin = is_system || file < 0 ? SYSTEM : find_origin(file, status, &input_us);
    // Tasks share files by hard links. gzip refuses such a file, and cp a copy onto its other name.
    if (origin != WRITTEN && S_ISREG(mode) && status->st_nlink > 1 && !has_kept_time(status)) {
        status->st_nlink = 1;
        status->st_ino ^= input_us << 32;
    }
    // The environment's bytecode and font caches are valid only with this time.
    status->st_mtim = (struct timespec){.tv_sec = GIVEN_FILE_SECONDS};
    if (origin == INPUT)
        status->st_mtim = time_after(oldest_input_seconds(), input_us * MICROSECOND_NS);
    if (origin == WRITTEN) {
        status->st_mtim = next_time(S_ISDIR(mode) ? DIRECTORY_STEP_NS : FILE_STEP_NS, 0);
        // If this fails, the file only looks newly written again.
        store(file, encode(status->st_mtim));
    }
    if (opens && file >= 0)
        KERNEL(SYS_close, file);
}

void fix_time_and_links(int dir, const char *path, struct stat *status) {
    int earlier_error = errno;
    if (is_stamp(status->st_mtim) && !is_in_environment(path))
        status->st_mtim = decode(status->st_mtim);
    else
        assign_time(dir, path, status);
    // The order of inputs means nothing, so it must not cause a build.
    if (is_build_tool && is_within(status->st_mtim, oldest_input_seconds(), INPUT_SPAN_SECONDS))
        status->st_mtim = (struct timespec){.tv_sec = oldest_input_seconds()};
    errno = earlier_error;
}

void stamp_if_written(int file) {
    int earlier_error = errno;
    struct stat status;
    if (KERNEL(SYS_fstat, file, (long)&status) == 0 && S_ISREG(status.st_mode) &&
        status.st_mtime != GIVEN_FILE_SECONDS && !is_stamp(status.st_mtim))
        assign_time(file, "", &status);
    errno = earlier_error;
}

// Before an input gets another path. src/linux/outputs.rs still knows it by the seconds.
bool keep_input_time(int file, const struct stat *status) {
    long input_us;
    return is_stamp(status->st_mtim) || find_origin(file, status, &input_us) != INPUT ||
           store(file, (struct timespec){GIVEN_FILE_SECONDS, input_us});
}

// R touches a file by giving it the date, rounded to a double. That counts as a write.
static struct timespec ordered_if_now(struct timespec time) {
    if (!is_within(time, first_write_seconds(), STAMP_SPAN_SECONDS))
        return time;
    struct timespec now = task_time();
    if (labs((now.tv_sec - time.tv_sec) * SECOND_NS + now.tv_nsec - time.tv_nsec) > MICROSECOND_NS)
        return time;
    int64_t ns = (time.tv_sec - first_write_seconds()) * SECOND_NS + time.tv_nsec;
    struct timespec next = next_time(DIRECTORY_STEP_NS, 0);
    next_time(DIRECTORY_STEP_NS, ns - shared()->slept_ns);
    return is_before(time, next) ? next : time;
}

int set_times(int dir, const char *path, const struct timespec times[2], int flags) {
    struct timespec stored[2] = {{.tv_nsec = UTIME_NOW}, {.tv_nsec = UTIME_NOW}};
    if (times)
        memcpy(stored, times, sizeof stored);
    struct timespec time = stored[1];
    if (time.tv_nsec == UTIME_NOW) {
        stored[1] = encode(next_time(FILE_STEP_NS, 0));
    } else if (time.tv_nsec >= 0 && time.tv_nsec < SECOND_NS) {
        stored[1] = encode(ordered_if_now(time));
    }
    return KERNEL(SYS_utimensat, dir, (long)UNIX_PATH(path), (long)stored, flags);
}
