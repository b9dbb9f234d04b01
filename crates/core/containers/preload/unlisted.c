// An input opens both at its place in the project and by its plain name, but listings must show it
// only once. /polity/unlisted has the paths to leave out, one on each line.

#include "preload.h"

#include <dirent.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int has_name(const void *name, const void *entry) {
    return strcmp(name, (*(struct dirent *const *)entry)->d_name);
}

// Once the task has written the file, it is a result like any other.
static bool is_untouched(int dir, const char *name) {
    struct stat status;
    return KERNEL(SYS_newfstatat, dir, (long)name, (long)&status, AT_SYMLINK_NOFOLLOW) == 0 &&
           status.st_mtime == GIVEN_FILE_SECONDS && status.st_mtim.tv_nsec == 0;
}

long remove_unlisted(int dir, struct dirent **sorted, long count) {
    FILE *list = fopen("/polity/unlisted", "re");
    if (!list)
        return errno == ENOENT ? count : -1;
    char link[32];
    char parent[PATH_MAX];
    char path[PATH_MAX];
    snprintf(link, sizeof link, "/proc/self/fd/%d", dir);
    ssize_t length = readlink(link, parent, sizeof parent - 1);
    while (length > 0 && fgets(path, sizeof path, list)) {
        path[strcspn(path, "\n")] = '\0';
        if (strncmp(path, parent, length) != 0 || path[length] != '/')
            continue;
        const char *name = path + length + 1;
        struct dirent **found = bsearch(name, sorted, count, sizeof *sorted, has_name);
        if (found && is_untouched(dir, name)) {
            count--;
            memmove(found, found + 1, (sorted + count - found) * sizeof *sorted);
        }
    }
    fclose(list);
    return count;
}
