// Names of temporary files, which glibc would take from the true clock or from the kernel.

#include "preload.h"

#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define PLACEHOLDER "XXXXXX"
#define PLACES (sizeof PLACEHOLDER - 1)

static const char LETTERS[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";

enum entry { NEW_FILE, NEW_DIRECTORY, NAME_ONLY };

static int create(const char *path, enum entry entry, int flags) {
    if (entry == NEW_FILE)
        return open(path, (flags & ~O_ACCMODE) | O_RDWR | O_CREAT | O_EXCL, 0600);
    if (entry == NEW_DIRECTORY)
        return mkdir(path, 0700);
    struct stat status;
    if (lstat(path, &status) == 0)
        errno = EEXIST;
    return errno == ENOENT ? 0 : -1;
}

static int create_unique(char *pattern, int suffix_length, enum entry entry, int flags) {
    size_t length = strlen(pattern);
    bool fits = suffix_length >= 0 && length >= PLACES + suffix_length;
    char *places = fits ? pattern + length - suffix_length - PLACES : NULL;
    if (!places || memcmp(places, PLACEHOLDER, PLACES) != 0) {
        errno = EINVAL;
        return -1;
    }
    for (int attempt = 0; attempt < TMP_MAX; attempt++) {
        for (size_t place = 0; place < PLACES; place++)
            places[place] = LETTERS[draw() % (sizeof LETTERS - 1)];
        int result = create(pattern, entry, flags);
        if (result >= 0 || errno != EEXIST)
            return result;
    }
    return -1;
}

EXPORT int mkostemps(char *pattern, int suffix_length, int flags) {
    return create_unique(pattern, suffix_length, NEW_FILE, flags);
}
ALIAS(mkostemps64, mkostemps);

EXPORT int mkstemps(char *pattern, int suffix_length) {
    return mkostemps(pattern, suffix_length, 0);
}
ALIAS(mkstemps64, mkstemps);

EXPORT int mkostemp(char *pattern, int flags) {
    return mkostemps(pattern, 0, flags);
}
ALIAS(mkostemp64, mkostemp);

EXPORT int mkstemp(char *pattern) {
    return mkostemps(pattern, 0, 0);
}
ALIAS(mkstemp64, mkstemp);

EXPORT char *mkdtemp(char *pattern) {
    return create_unique(pattern, 0, NEW_DIRECTORY, 0) < 0 ? NULL : pattern;
}

EXPORT char *mktemp(char *pattern) {
    if (create_unique(pattern, 0, NAME_ONLY, 0) < 0)
        pattern[0] = '\0';
    return pattern;
}
