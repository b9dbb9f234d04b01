// The library that every program of a Linux task loads first. It replaces the functions of glibc
// whose answers differ between runs; docs/reference/linux-box.md lists them.
//
// It may call only what glibc 2.17 has. Allocators and signal handlers call some of these functions,
// even before the constructors have run, so the library takes no lock.

#pragma once
#define _GNU_SOURCE

#include <errno.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/types.h>
#include <time.h>

#define EXPORT __attribute__((visibility("default")))
#define CONSTRUCTOR __attribute__((constructor)) static

// Another name of an exported function. On x86-64, the types that end in 64 equal the plain ones.
#define ALIAS(name, function) __asm__(".globl " #name "\n.set " #name ", " #function)

// The function of glibc that this library hides.
#define ORIGINAL(name) ORIGINAL_OF_VERSION(name, NULL)
#define ORIGINAL_OF_VERSION(name, version)                                                         \
    ({                                                                                             \
        static void *_Atomic found;                                                                \
        if (!found)                                                                                \
            found = find_original(#name, version);                                                 \
        (__typeof__(&name))(void *)found;                                                          \
    })

// A system call that this library does not change. It sets errno, as `syscall` does.
#define KERNEL(number, ...) kernel(number, (const long[6]){__VA_ARGS__})

#define MICROSECOND_NS 1000L
#define MILLISECOND_NS 1000000L
#define SECOND_NS 1000000000L

#define ENVIRONMENT "/opt/env/"
// 2000-01-01, the true time of all inputs and of all files of the environment.
#define GIVEN_FILE_SECONDS 946684800

// The file /polity/conditions, which src/linux/repeat.rs writes.
struct conditions {
    uint64_t seed;
    int64_t start_seconds;
    int64_t cpus;
};

// The memory that all processes of a task share.
#define PROCESS_SLOTS 4000
struct shared {
    // The total time of all `sleep` commands.
    _Atomic int64_t slept_ns;
    // The time of the last written file, without `slept_ns`.
    _Atomic int64_t written_ns;
    // For each process id, the key of the next program that starts under it, or zero.
    _Atomic uint64_t next_keys[PROCESS_SLOTS];
};

// Each thread has its own random numbers and clocks, so the order in which threads run changes none.
struct thread {
    uint64_t key;
    uint64_t draws;
    uint64_t started_threads;
    uint64_t started_processes;
    int64_t elapsed_ns;
    // Timeouts of `select` and `poll`, which count only once the thread reads the date.
    int64_t polled_ns;
    int64_t processor_ns;
    // Its last reading of the monotonic clock, or zero.
    struct timespec monotonic_time;
};

// Keeps apart the numbers that follow from one key.
enum purpose { DRAW = 1, THREAD, PROCESS, PROGRAM, KERNEL_ID };

// glibc accepts null in some places where its headers forbid it, and where the compiler would
// therefore drop a plain comparison.
static inline bool is_null(const void *volatile pointer) {
    return !pointer;
}

// The kernel ignores the directory of an absolute path. With this one, a trial does not stop the
// program for a file of the environment.
#define UNTRACED_DIR (-4242)
static inline bool needs_no_trace(const char *path) {
    return !is_null(path) && __builtin_strncmp(path, ENVIRONMENT, sizeof ENVIRONMENT - 1) == 0 &&
           !__builtin_strstr(path, "..");
}

// task.c
const struct conditions *conditions(void);
struct shared *shared(void);
void *find_original(const char *name, const char *version);

// lineage.c
struct thread *this_thread(void);
uint64_t derive(uint64_t key, enum purpose purpose, uint64_t index);

// random.c
uint64_t draw(void);
void fill_random(void *buffer, size_t size);

// clock.c
struct timespec task_time(void);
struct timespec timespec_of(int64_t ns);
void advance_clock(int64_t ns);

// waits.c
long wait_on_futex(const long args[6]);

// file_times.c. An empty path stands for `dir` itself.
void fix_time_and_links(int dir, const char *path, struct stat *status);
void stamp_if_written(int file);
bool keep_input_time(int file, const struct stat *status);
int set_times(int dir, const char *path, const struct timespec times[2], int flags);
int64_t file_lead_seconds(void);
void skip_file_second(void);

// drives.c. The result lasts until the calling function returns.
const char *find_drive(const char *path);
const char *from_root(const char *drive, char *buffer);
#define UNIX_PATH(path)                                                                            \
    ({                                                                                             \
        const char *drive = find_drive(path);                                                      \
        drive ? from_root(drive, __builtin_alloca(__builtin_strlen(drive) + 2)) : path;            \
    })

// tools.c
extern bool is_make;
extern bool is_build_tool;

// directories.c. Visits unlisted entries too, in any order, until `visit` fails.
bool visit_entries(int dir, bool (*visit)(int dir, const char *name, int other), int other);

// unlisted.c. Returns the number of entries that remain, or -1.
struct dirent;
long remove_unlisted(int dir, struct dirent **sorted, long count);

// system_calls.c
long kernel(long number, const long args[6]);
