// The calls by which a program finishes a file or sets its time. file_times.c chooses the times.

#include "preload.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdio_ext.h>
#include <stdlib.h>
#include <sys/time.h>
#include <unistd.h>
#include <utime.h>

// A file with a higher descriptor gets its time when a program next looks at it.
#define FILES_AT_EXIT 16

// glibc's other name for `close`, which needs no look-up in a signal handler.
int __close(int file);

EXPORT int close(int file) {
    stamp_if_written(file);
    return __close(file);
}

// A shell ends a redirection with this call.
EXPORT int dup2(int file, int replaced) {
    stamp_if_written(replaced);
    return KERNEL(SYS_dup2, file, replaced);
}

EXPORT int fclose(FILE *stream) {
    int error = 0;
    if (__fwritable(stream) && stream->_fileno >= 0) {
        if (__fpending(stream) && fflush(stream) != 0)
            error = errno;
        stamp_if_written(stream->_fileno);
    }
    int result = ORIGINAL(fclose)(stream);
    if (error)
        errno = error;
    return error ? EOF : result;
}

static void stamp_open_files(int, void *) {
    // In glibc this closes nothing. It flushes the streams, as `exit` does next.
    fcloseall();
    for (int file = 0; file < FILES_AT_EXIT; file++)
        stamp_if_written(file);
}

// A handler that is registered this early runs after those of the program, and after destructors.
CONSTRUCTOR void watch_exit(void) {
    if (on_exit(stamp_open_files, NULL) != 0)
        abort();
}

EXPORT int utimensat(int dir, const char *path, const struct timespec times[2], int flags) {
    return set_times(dir, path, times, flags);
}

EXPORT int futimens(int file, const struct timespec times[2]) {
    return set_times(file, NULL, times, 0);
}

static int set_microseconds(int dir, const char *path, const struct timeval times[2], int flags) {
    if (!times)
        return set_times(dir, path, NULL, flags);
    struct timespec both[2];
    TIMEVAL_TO_TIMESPEC(&times[0], &both[0]);
    TIMEVAL_TO_TIMESPEC(&times[1], &both[1]);
    return set_times(dir, path, both, flags);
}

EXPORT int futimesat(int dir, const char *path, const struct timeval times[2]) {
    return set_microseconds(dir, path, times, 0);
}

EXPORT int futimes(int file, const struct timeval times[2]) {
    return set_microseconds(file, NULL, times, 0);
}

EXPORT int lutimes(const char *path, const struct timeval times[2]) {
    return set_microseconds(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW);
}

EXPORT int utimes(const char *path, const struct timeval times[2]) {
    return set_microseconds(AT_FDCWD, path, times, 0);
}

EXPORT int utime(const char *path, const struct utimbuf *times) {
    return utimes(path, times ? (struct timeval[]){{times->actime, 0}, {times->modtime, 0}} : NULL);
}
