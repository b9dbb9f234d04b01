// Hides the times of files, and the sizes that depend on the file system.

#include "preload.h"

#include <fcntl.h>
#include <string.h>
#include <sys/time.h>
#include <utime.h>

#define ENVIRONMENT "/opt/env/"
// On disk, these nanoseconds mark a time that the task has set itself.
#define CHOSEN_MARK_NS 314159265
#define BLOCK_BYTES 4096
#define SECTOR_BYTES 512
// Bounds the cost of asking for the status of a directory.
#define COUNTED_ENTRIES 200

static struct timespec shown_time(int dir, const char *path, const struct stat *status) {
    if (is_null(path) || !*path)
        path = ".";
    // The environment's bytecode and font caches are valid only with this time.
    if (strncmp(path, ENVIRONMENT, strlen(ENVIRONMENT)) == 0)
        return (struct timespec){.tv_sec = GIVEN_FILE_SECONDS};
    if (status->st_mtim.tv_nsec == CHOSEN_MARK_NS)
        return (struct timespec){.tv_sec = status->st_mtim.tv_sec};
    // Python finds a new module only if the time of its directory has changed.
    long entries = S_ISDIR(status->st_mode) ? count_entries(dir, path, COUNTED_ENTRIES) : 0;
    return (struct timespec){conditions()->start_seconds, entries * MICROSECOND_NS};
}

static void fix(int dir, const char *path, struct stat *status) {
    status->st_atim = status->st_ctim = status->st_mtim = shown_time(dir, path, status);
    if (S_ISDIR(status->st_mode)) {
        status->st_size = BLOCK_BYTES;
        // As on Btrfs, this says that the number of subdirectories is unknown.
        status->st_nlink = 1;
    }
    long blocks = (status->st_size + BLOCK_BYTES - 1) / BLOCK_BYTES;
    status->st_blksize = BLOCK_BYTES;
    status->st_blocks = blocks * (BLOCK_BYTES / SECTOR_BYTES);
}

EXPORT int fstatat(int dir, const char *path, struct stat *status, int flags) {
    if (KERNEL(SYS_newfstatat, dir, (long)path, (long)status, flags) < 0)
        return -1;
    fix(dir, path, status);
    return 0;
}
ALIAS(fstatat64, fstatat);

EXPORT int fstat(int file, struct stat *status) {
    if (KERNEL(SYS_fstat, file, (long)status) < 0)
        return -1;
    fix(file, "", status);
    return 0;
}
ALIAS(fstat64, fstat);

EXPORT int stat(const char *path, struct stat *status) {
    return fstatat(AT_FDCWD, path, status, 0);
}
ALIAS(stat64, stat);

EXPORT int lstat(const char *path, struct stat *status) {
    return fstatat(AT_FDCWD, path, status, AT_SYMLINK_NOFOLLOW);
}
ALIAS(lstat64, lstat);

// Programs built for glibc before 2.33 call these four, with the version of `struct stat` first.
EXPORT int __fxstatat(int, int dir, const char *path, struct stat *status, int flags) {
    return fstatat(dir, path, status, flags);
}
ALIAS(__fxstatat64, __fxstatat);

EXPORT int __fxstat(int, int file, struct stat *status) {
    return fstat(file, status);
}
ALIAS(__fxstat64, __fxstat);

EXPORT int __xstat(int, const char *path, struct stat *status) {
    return stat(path, status);
}
ALIAS(__xstat64, __xstat);

EXPORT int __lxstat(int, const char *path, struct stat *status) {
    return lstat(path, status);
}
ALIAS(__lxstat64, __lxstat);

EXPORT int statx(int dir, const char *path, int flags, unsigned mask, struct statx *status) {
    if (KERNEL(SYS_statx, dir, (long)path, flags, mask | STATX_BASIC_STATS, (long)status) < 0)
        return -1;
    struct stat plain = {.st_mode = status->stx_mode,
                         .st_nlink = status->stx_nlink,
                         .st_size = status->stx_size,
                         .st_mtim = {status->stx_mtime.tv_sec, status->stx_mtime.tv_nsec}};
    fix(dir, path, &plain);
    struct statx_timestamp time = {.tv_sec = plain.st_mtime, .tv_nsec = plain.st_mtim.tv_nsec};
    status->stx_atime = status->stx_btime = status->stx_ctime = status->stx_mtime = time;
    status->stx_mask |= STATX_BTIME;
    status->stx_nlink = plain.st_nlink;
    status->stx_size = plain.st_size;
    status->stx_blksize = plain.st_blksize;
    status->stx_blocks = plain.st_blocks;
    return 0;
}

static int set_times(int dir, const char *path, const struct timespec times[2], int flags) {
    struct timespec marked[2] = {{.tv_nsec = UTIME_NOW}, {.tv_nsec = UTIME_NOW}};
    if (times)
        memcpy(marked, times, sizeof marked);
    if (marked[1].tv_nsec >= 0 && marked[1].tv_nsec < SECOND_NS)
        marked[1].tv_nsec = CHOSEN_MARK_NS;
    return KERNEL(SYS_utimensat, dir, (long)path, (long)marked, flags);
}

EXPORT int utimensat(int dir, const char *path, const struct timespec times[2], int flags) {
    return set_times(dir, path, times, flags);
}

EXPORT int futimens(int file, const struct timespec times[2]) {
    return set_times(file, NULL, times, 0);
}

EXPORT int utime(const char *path, const struct utimbuf *times) {
    if (!times)
        return set_times(AT_FDCWD, path, NULL, 0);
    struct timespec both[2] = {{.tv_sec = times->actime}, {.tv_sec = times->modtime}};
    return set_times(AT_FDCWD, path, both, 0);
}

EXPORT int utimes(const char *path, const struct timeval times[2]) {
    return utime(path, times ? &(struct utimbuf){times[0].tv_sec, times[1].tv_sec} : NULL);
}
