// The searches of glibc, which would read directories without the functions of directories.c.

#include "preload.h"

#include <dirent.h>
#include <glob.h>
#include <stdlib.h>
#include <string.h>

static void *open_directory(const char *path) {
    return opendir(path);
}

static struct dirent *read_directory(void *dir) {
    return readdir(dir);
}

static void close_directory(void *dir) {
    closedir(dir);
}

EXPORT int glob(const char *pattern, int flags, int (*on_error)(const char *, int), glob_t *found) {
    // Callers that bring their own functions, such as an old make, may lack the `gl_lstat` that
    // later versions call.
    __auto_type search = ORIGINAL_OF_VERSION(glob, "GLIBC_2.2.5");
    if (!(flags & GLOB_ALTDIRFUNC)) {
        found->gl_opendir = open_directory;
        found->gl_readdir = read_directory;
        found->gl_closedir = close_directory;
        found->gl_stat = stat;
        found->gl_lstat = lstat;
        search = ORIGINAL(glob);
    }
    return search(pattern, flags | GLOB_ALTDIRFUNC, on_error, found);
}
ALIAS(glob64, glob);

static bool append_copy(struct dirent ***list, int count, const struct dirent *entry) {
    struct dirent **longer = realloc(*list, (count + 1) * sizeof *longer);
    if (!longer)
        return false;
    *list = longer;
    longer[count] = malloc(entry->d_reclen);
    return longer[count] && memcpy(longer[count], entry, entry->d_reclen);
}

EXPORT int scandir(const char *path, struct dirent ***result, int (*filter)(const struct dirent *),
                   int (*compare)(const struct dirent **, const struct dirent **)) {
    DIR *dir = opendir(path);
    if (!dir)
        return -1;
    struct dirent **list = NULL;
    int count = 0;
    errno = 0;
    for (struct dirent *entry; (entry = readdir(dir)); errno = 0) {
        if (filter && !filter(entry))
            continue;
        if (!append_copy(&list, count, entry))
            break;
        count++;
    }
    int error = errno;
    closedir(dir);
    if (error) {
        while (count > 0)
            free(list[--count]);
        free(list);
        errno = error;
        return -1;
    }
    if (list && compare)
        qsort(list, count, sizeof *list, (comparison_fn_t)compare);
    *result = list;
    return count;
}
ALIAS(scandir64, scandir);
