// Lists every directory in the order of the names' bytes, whatever the file system.
//
// This file replaces all functions that take a DIR, so glibc never sees one of these.

#include "preload.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define BATCH_BYTES 4096
#define OPEN_FLAGS (O_RDONLY | O_DIRECTORY | O_NONBLOCK | O_CLOEXEC)

struct __dirstream {
    int file;
    // The kernel's records, one after the other.
    char *records;
    // Null until the first entry is read.
    struct dirent **sorted;
    long count;
    _Atomic long position;
};

// Reads a directory in the kernel's order.
struct reader {
    int file;
    long at;
    // Negative after an error.
    long filled;
    _Alignas(struct dirent) char batch[BATCH_BYTES];
};

static struct dirent *next_record(struct reader *reader) {
    if (reader->at == reader->filled) {
        reader->at = 0;
        reader->filled = KERNEL(SYS_getdents64, reader->file, (long)reader->batch, BATCH_BYTES);
        if (reader->filled <= 0)
            return NULL;
    }
    struct dirent *record = (struct dirent *)(reader->batch + reader->at);
    reader->at += record->d_reclen;
    return record;
}

bool visit_entries(int dir, bool (*visit)(int dir, const char *name, int other), int other) {
    struct reader reader = {.file = KERNEL(SYS_openat, dir, (long)".", OPEN_FLAGS)};
    if (reader.file < 0)
        return false;
    for (struct dirent *record; (record = next_record(&reader));) {
        const char *name = record->d_name;
        if (strcmp(name, ".") != 0 && strcmp(name, "..") != 0 && !visit(dir, name, other))
            break;
    }
    KERNEL(SYS_close, reader.file);
    return reader.filled == 0;
}

static int by_name(const void *one, const void *other) {
    return strcmp((*(struct dirent *const *)one)->d_name, (*(struct dirent *const *)other)->d_name);
}

static bool read_records(DIR *dir) {
    struct reader reader = {.file = dir->file};
    size_t size = 0;
    size_t capacity = 0;
    dir->count = 0;
    for (struct dirent *record; (record = next_record(&reader)); dir->count++) {
        // Some programs copy a whole `struct dirent`, which is longer than its record.
        if (size + record->d_reclen + sizeof *record > capacity) {
            capacity = 2 * capacity + BATCH_BYTES;
            char *larger = realloc(dir->records, capacity);
            if (!larger)
                return false;
            dir->records = larger;
        }
        memcpy(dir->records + size, record, record->d_reclen);
        size += record->d_reclen;
    }
    // POSIX treats a removed directory as an empty one.
    return reader.filled == 0 || errno == ENOENT;
}

static bool load(DIR *dir) {
    if (dir->sorted)
        return true;
    int earlier_error = errno;
    if (!read_records(dir) || !(dir->sorted = calloc(dir->count + 1, sizeof *dir->sorted)))
        return false;
    char *record = dir->records;
    for (long index = 0; index < dir->count; index++) {
        dir->sorted[index] = (struct dirent *)record;
        record += dir->sorted[index]->d_reclen;
    }
    qsort(dir->sorted, dir->count, sizeof *dir->sorted, by_name);
    dir->count = remove_unlisted(dir->file, dir->sorted, dir->count);
    if (dir->count < 0)
        return false;
    for (long index = 0; index < dir->count; index++)
        dir->sorted[index]->d_off = index + 1;
    errno = earlier_error;
    return true;
}

EXPORT DIR *fdopendir(int file) {
    struct stat status;
    if (KERNEL(SYS_fstat, file, (long)&status) < 0)
        return NULL;
    if (!S_ISDIR(status.st_mode)) {
        errno = ENOTDIR;
        return NULL;
    }
    DIR *dir = calloc(1, sizeof *dir);
    if (dir)
        dir->file = file;
    return dir;
}

EXPORT DIR *opendir(const char *path) {
    int file = open(path, OPEN_FLAGS);
    if (file < 0)
        return NULL;
    DIR *dir = fdopendir(file);
    if (!dir)
        close(file);
    return dir;
}

EXPORT struct dirent *readdir(DIR *dir) {
    if (!load(dir))
        return NULL;
    long position = dir->position++;
    return position >= 0 && position < dir->count ? dir->sorted[position] : NULL;
}
ALIAS(readdir64, readdir);

EXPORT int readdir_r(DIR *dir, struct dirent *copy, struct dirent **result) {
    *result = NULL;
    if (!load(dir))
        return errno;
    struct dirent *entry = readdir(dir);
    if (entry)
        *result = memcpy(copy, entry, offsetof(struct dirent, d_name) + strlen(entry->d_name) + 1);
    return 0;
}
ALIAS(readdir64_r, readdir_r);

EXPORT void rewinddir(DIR *dir) {
    lseek(dir->file, 0, SEEK_SET);
    free(dir->sorted);
    dir->sorted = NULL;
    dir->position = 0;
}

EXPORT long telldir(DIR *dir) {
    return dir->position;
}

EXPORT void seekdir(DIR *dir, long position) {
    dir->position = position;
}

EXPORT int dirfd(DIR *dir) {
    return dir->file;
}

EXPORT int closedir(DIR *dir) {
    if (is_null(dir)) {
        errno = EINVAL;
        return -1;
    }
    int file = dir->file;
    free(dir->sorted);
    free(dir->records);
    free(dir);
    return close(file);
}
