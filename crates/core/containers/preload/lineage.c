// Gives every thread and process a key of its own, from which its random numbers follow.
//
// A child's key depends on its parent's key and on the number of earlier children, because process
// ids vary when several parents start children at once. Only children that glibc starts by itself,
// as in `system` and `posix_spawn`, get a key from their id.

#include "preload.h"

#include <pthread.h>
#include <stdlib.h>
#include <unistd.h>

// A child's clock starts at the next multiple of this time, so that a few more readings by a
// parent that polls change nothing for the child.
#define START_STEP_NS (100 * MILLISECOND_NS)

struct thread_start {
    struct thread thread;
    void *(*function)(void *);
    void *argument;
};

// `pthread_atfork` is a wrapper of this function in a static library.
int __register_atfork(void (*before)(void), void (*parent)(void), void (*child)(void), void *owner);

static _Thread_local struct thread current;
static __typeof__(&execvpe) original_execvpe;

// The output function of SplitMix64.
static uint64_t mix(uint64_t bits) {
    bits = (bits ^ bits >> 30) * 0xbf58476d1ce4e5b9;
    bits = (bits ^ bits >> 27) * 0x94d049bb133111eb;
    return bits ^ bits >> 31;
}

uint64_t derive(uint64_t key, enum purpose purpose, uint64_t index) {
    return mix(mix(key + purpose) ^ mix((index + 1) * 0x9e3779b97f4a7c15));
}

// The key also sets the last digits of the clock, from which many programs take their seed.
static struct thread new_thread(uint64_t key, int64_t parent_ns) {
    int64_t start_ns = (parent_ns + START_STEP_NS - 1) / START_STEP_NS * START_STEP_NS;
    return (struct thread){.key = key, .elapsed_ns = start_ns + key % (10 * MILLISECOND_NS)};
}

static _Atomic uint64_t *next_key(void) {
    return &shared()->next_keys[KERNEL(SYS_getpid, 0) % PROCESS_SLOTS];
}

struct thread *this_thread(void) {
    if (current.key)
        return &current;
    long id = KERNEL(SYS_gettid, 0);
    uint64_t key = derive(conditions()->seed, KERNEL_ID, id);
    if (id == KERNEL(SYS_getpid, 0)) {
        _Atomic uint64_t *slot = next_key();
        if (*slot)
            key = *slot;
        *slot = derive(key, PROGRAM, 0);
    }
    current = new_thread(key, 0);
    return &current;
}

static void count_process(void) {
    this_thread()->started_processes++;
}

static void become_child(void) {
    uint64_t key = derive(current.key, PROCESS, current.started_processes);
    current = new_thread(key, current.elapsed_ns);
    *next_key() = derive(key, PROGRAM, 0);
}

CONSTRUCTOR void start_program(void) {
    this_thread();
    // The child of `vfork` must not enter the loader.
    original_execvpe = ORIGINAL(execvpe);
    if (__register_atfork(count_process, NULL, become_child, NULL) != 0)
        abort();
}

// After `vfork`, this runs in the parent's memory, and so counts among the parent's children.
static void pass_key_on(void) {
    count_process();
    *next_key() = derive(current.key, PROCESS, current.started_processes);
}

EXPORT int execve(const char *path, char *const args[], char *const variables[]) {
    pass_key_on();
    return KERNEL(SYS_execve, (long)path, (long)args, (long)variables);
}

EXPORT int execvpe(const char *name, char *const args[], char *const variables[]) {
    pass_key_on();
    return (original_execvpe ? original_execvpe : ORIGINAL(execvpe))(name, args, variables);
}

EXPORT int execv(const char *path, char *const args[]) {
    return execve(path, args, environ);
}

EXPORT int execvp(const char *name, char *const args[]) {
    return execvpe(name, args, environ);
}

static void *run_thread(void *allocated) {
    struct thread_start start = *(struct thread_start *)allocated;
    current = start.thread;
    free(allocated);
    return start.function(start.argument);
}

EXPORT int pthread_create(pthread_t *id, const pthread_attr_t *attributes,
                          void *(*function)(void *), void *argument) {
    struct thread_start *start = malloc(sizeof *start);
    if (!start)
        return EAGAIN;
    struct thread *parent = this_thread();
    uint64_t key = derive(parent->key, THREAD, parent->started_threads++);
    *start = (struct thread_start){new_thread(key, parent->elapsed_ns), function, argument};
    int error = ORIGINAL(pthread_create)(id, attributes, run_thread, start);
    if (error)
        free(start);
    return error;
}
