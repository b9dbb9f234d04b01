// What a process finds in its box: the task's conditions, the shared memory, and glibc.

#include "preload.h"

#include <dlfcn.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

// Ends the program as the loader does when it lacks a library.
static _Noreturn void fail(const char *problem, const char *name) {
    dprintf(STDERR_FILENO, "polity: %s %s: %m\n", problem, name);
    _exit(127);
}

static void *map_file(const char *path, long size, bool is_writable) {
    int flags = is_writable ? O_RDWR | O_CREAT : O_RDONLY;
    long file = KERNEL(SYS_open, (long)path, flags | O_CLOEXEC, 0600);
    if (file < 0 || (is_writable && KERNEL(SYS_ftruncate, file, size) < 0))
        fail("every program of a task must be able to open", path);
    int protection = is_writable ? PROT_READ | PROT_WRITE : PROT_READ;
    // With all pages in place, a task that fills /dev/shm can still start programs.
    long address = KERNEL(SYS_mmap, 0, size, protection, MAP_SHARED | MAP_POPULATE, file);
    if (address == -1)
        fail("cannot map", path);
    KERNEL(SYS_close, file);
    return (void *)address;
}

// The constructor of lineage.c calls this and `shared`, before the program starts a second thread.
const struct conditions *conditions(void) {
    static const struct conditions *mapped;
    if (!mapped)
        mapped = map_file("/polity/conditions", sizeof *mapped, false);
    return mapped;
}

struct shared *shared(void) {
    static struct shared *mapped;
    if (!mapped)
        mapped = map_file("/dev/shm/.polity", sizeof *mapped, true);
    return mapped;
}

void *find_original(const char *name, const char *version) {
    void *function = version ? dlvsym(RTLD_NEXT, name, version) : dlsym(RTLD_NEXT, name);
    if (!function) {
        errno = ENOSYS;
        fail("the environment needs a newer sysroot_linux-64 for", name);
    }
    return function;
}
