// Moves and links inputs with their times, and moves directories of inputs in an overlay.
//
// The kernel refuses that with EXDEV, because an overlay in a user namespace has no `redirect_dir`.
// It does move a new directory with the same entries.

#include "preload.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>

static bool renew(int dir, const char *path);

static int open_entry(int dir, const char *path, int flags) {
    return KERNEL(SYS_openat, dir, (long)path, O_PATH | O_NOFOLLOW | O_CLOEXEC | flags);
}

static void close_entry(int file) {
    if (file >= 0)
        KERNEL(SYS_close, file);
}

static bool move(int from_dir, const char *from, int to_dir, const char *to, unsigned flags) {
    return KERNEL(SYS_renameat2, from_dir, (long)from, to_dir, (long)to, flags) == 0;
}

// An overlay copies the inputs here, so a full disk stops a move before it begins. Other errors are
// for the move to report.
static bool keep_times(int dir, const char *path, int) {
    int file = open_entry(dir, path, 0);
    struct stat status;
    bool is_kept = file >= 0 && KERNEL(SYS_fstat, file, (long)&status) == 0 &&
                   (S_ISDIR(status.st_mode) ? visit_entries(file, keep_times, 0)
                                            : keep_input_time(file, &status));
    close_entry(file);
    return is_kept || (errno != ENOSPC && errno != EDQUOT);
}

static bool move_entry(int dir, const char *name, int target) {
    struct stat status;
    if (KERNEL(SYS_newfstatat, dir, (long)name, (long)&status, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    // Only a writable directory can get another parent.
    bool is_protected = S_ISDIR(status.st_mode) && !(status.st_mode & S_IWUSR);
    if (is_protected && fchmodat(dir, name, 0700, 0) < 0)
        return false;
    bool is_moved = move(dir, name, target, name, 0) ||
                    (errno == EXDEV && renew(dir, name) && move(dir, name, target, name, 0));
    if (is_protected && fchmodat(is_moved ? target : dir, name, status.st_mode & ALLPERMS, 0) < 0)
        return false;
    return is_moved;
}

// After an error, the entries return to `old`.
static bool replace(int dir, const char *path, int old, int parent) {
    char spare[32];
    snprintf(spare, sizeof spare, ".polity-%ld", KERNEL(SYS_gettid, 0));
    if (KERNEL(SYS_mkdirat, parent, (long)spare, 0700) < 0)
        return false;
    int new = open_entry(parent, spare, 0);
    bool is_done =
        new >= 0 && visit_entries(old, move_entry, new) && move(parent, spare, dir, path, 0);
    if (!is_done) {
        int error = errno;
        visit_entries(new, move_entry, old);
        KERNEL(SYS_unlinkat, parent, (long)spare, AT_REMOVEDIR);
        errno = error;
    }
    close_entry(new);
    return is_done;
}

// Replaces a directory by a new one with the same entries, mode and time.
static bool renew(int dir, const char *path) {
    struct stat status;
    if (KERNEL(SYS_newfstatat, dir, (long)path, (long)&status, AT_SYMLINK_NOFOLLOW) < 0)
        return false;
    if (!S_ISDIR(status.st_mode))
        return true;
    if (fchmodat(dir, path, 0700, 0) < 0)
        return false;
    int old = open_entry(dir, path, 0);
    int parent = old < 0 ? -1 : open_entry(old, "..", 0);
    bool is_done = parent >= 0 && replace(dir, path, old, parent);
    close_entry(parent);
    close_entry(old);
    struct timespec times[2] = {status.st_atim, status.st_mtim};
    return fchmodat(dir, path, status.st_mode & ALLPERMS, 0) == 0 &&
           KERNEL(SYS_utimensat, dir, (long)path, (long)times) == 0 && is_done;
}

// The kernel never moves ".", but it compares the mounts before it says so.
static bool is_directory_on_mount(int dir, const char *path, int other_dir, const char *other) {
    int file = open_entry(dir, path, O_DIRECTORY);
    bool is_on_mount = file >= 0 && !move(file, ".", other_dir, other, 0) && errno == EBUSY;
    close_entry(file);
    return is_on_mount;
}

static bool move_renewed(int from_dir, const char *from, int to_dir, const char *to,
                         unsigned flags) {
    bool swaps = flags & RENAME_EXCHANGE;
    if (!is_directory_on_mount(from_dir, from, to_dir, to) &&
        !(swaps && is_directory_on_mount(to_dir, to, from_dir, from))) {
        errno = EXDEV;
        return false;
    }
    return renew(from_dir, from) && (!swaps || renew(to_dir, to)) &&
           move(from_dir, from, to_dir, to, flags);
}

EXPORT int renameat2(int from_dir, const char *from, int to_dir, const char *to, unsigned flags) {
    int earlier_error = errno;
    from = UNIX_PATH(from);
    to = UNIX_PATH(to);
    if (!keep_times(from_dir, from, 0) || (flags & RENAME_EXCHANGE && !keep_times(to_dir, to, 0)))
        return -1;
    if (!move(from_dir, from, to_dir, to, flags) &&
        !(errno == EXDEV && move_renewed(from_dir, from, to_dir, to, flags)))
        return -1;
    // Python moves new bytecode into place. It stays valid while its source has the same second.
    const char *ending = strrchr(to, '.');
    if (ending && strcmp(ending, ".pyc") == 0)
        skip_file_second();
    errno = earlier_error;
    return 0;
}

EXPORT int renameat(int from_dir, const char *from, int to_dir, const char *to) {
    return renameat2(from_dir, from, to_dir, to, 0);
}

EXPORT int rename(const char *from, const char *to) {
    return renameat2(AT_FDCWD, from, AT_FDCWD, to, 0);
}

EXPORT int linkat(int from_dir, const char *from, int to_dir, const char *to, int flags) {
    if (!keep_times(from_dir, from, 0))
        return -1;
    return KERNEL(SYS_linkat, from_dir, (long)from, to_dir, (long)to, flags);
}

EXPORT int link(const char *from, const char *to) {
    return linkat(AT_FDCWD, from, AT_FDCWD, to, 0);
}
