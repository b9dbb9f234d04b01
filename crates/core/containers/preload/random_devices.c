// Replaces what programs read from /dev/random and /dev/urandom.
//
// Both stay true devices: libsodium checks that, and a program that gets past this library must
// receive fresh numbers instead of the same ones at each opening.

#include "preload.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

// Major number 1, with the minor numbers 8 and 9.
#define RANDOM_DEVICE 0x108
#define URANDOM_DEVICE 0x109

// glibc's other name for `read`, which needs no look-up in a signal handler.
ssize_t __read(int file, void *buffer, size_t size);

static bool is_random_device(int file) {
    struct stat status;
    return KERNEL(SYS_fstat, file, (long)&status) == 0 && S_ISCHR(status.st_mode) &&
           (status.st_rdev == RANDOM_DEVICE || status.st_rdev == URANDOM_DEVICE);
}

EXPORT ssize_t read(int file, void *buffer, size_t size) {
    ssize_t filled = __read(file, buffer, size);
    // Asking the kernel also finds descriptors that were duplicated or inherited.
    if (filled > 0 && is_random_device(file))
        fill_random(buffer, filled);
    return filled;
}

EXPORT ssize_t __read_chk(int file, void *buffer, size_t size, size_t capacity) {
    if (size > capacity)
        abort();
    return read(file, buffer, size);
}

static ssize_t read_stream(void *device, char *buffer, size_t size) {
    return read(fileno(device), buffer, size);
}

static int close_stream(void *device) {
    return fclose(device);
}

static int seek_stream(void *device, off64_t *offset, int origin) {
    *offset = lseek(fileno(device), *offset, origin);
    return *offset < 0 ? -1 : 0;
}

// The streams of glibc do not call the exported `read`.
static FILE *wrap(FILE *device) {
    cookie_io_functions_t calls = {.read = read_stream, .seek = seek_stream, .close = close_stream};
    FILE *stream = fopencookie(device, "r", calls);
    if (!stream)
        abort();
    // The streams of C++ read from the descriptor.
    stream->_fileno = fileno(device);
    return stream;
}

EXPORT FILE *fopen(const char *path, const char *mode) {
    FILE *stream = ORIGINAL(fopen)(UNIX_PATH(path), mode);
    bool only_reads = mode[0] == 'r' && !strchr(mode, '+');
    return stream && only_reads && is_random_device(fileno(stream)) ? wrap(stream) : stream;
}
ALIAS(fopen64, fopen);

CONSTRUCTOR void wrap_stdin(void) {
    if (is_random_device(STDIN_FILENO))
        stdin = wrap(stdin);
}
