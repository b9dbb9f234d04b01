// Replaces those parts of a file's status that depend on the run or on the file system.

#include "preload.h"

#include <fcntl.h>

#define BLOCK_BYTES 4096
#define SECTOR_BYTES 512

static void fix(int dir, const char *path, struct stat *status) {
    fix_time_and_links(dir, is_null(path) ? "" : path, status);
    status->st_atim = status->st_ctim = status->st_mtim;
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
    path = UNIX_PATH(path);
    if (needs_no_trace(path))
        dir = UNTRACED_DIR;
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
    path = UNIX_PATH(path);
    if (KERNEL(SYS_statx, dir, (long)path, flags, mask | STATX_BASIC_STATS, (long)status) < 0)
        return -1;
    struct stat plain = {.st_mode = status->stx_mode,
                         .st_ino = status->stx_ino,
                         .st_nlink = status->stx_nlink,
                         .st_size = status->stx_size,
                         .st_ctim = {status->stx_ctime.tv_sec, status->stx_ctime.tv_nsec},
                         .st_mtim = {status->stx_mtime.tv_sec, status->stx_mtime.tv_nsec}};
    fix(dir, path, &plain);
    struct statx_timestamp time = {.tv_sec = plain.st_mtime, .tv_nsec = plain.st_mtim.tv_nsec};
    status->stx_atime = status->stx_btime = status->stx_ctime = status->stx_mtime = time;
    status->stx_mask |= STATX_BTIME;
    status->stx_ino = plain.st_ino;
    status->stx_nlink = plain.st_nlink;
    status->stx_size = plain.st_size;
    status->stx_blksize = plain.st_blksize;
    status->stx_blocks = plain.st_blocks;
    return 0;
}
