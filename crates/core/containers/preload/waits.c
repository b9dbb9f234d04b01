// Sleeps and timeouts take their true time, and then advance the task's clock by what was asked.
// Without that, a program that waits until the clock has passed a time would never continue.

#include "preload.h"

#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <sys/select.h>
#include <unistd.h>

// About 30 years. Programs write "for ever" as the largest time, whose nanoseconds would overflow.
#define LONGEST_WAIT_SECONDS 1000000000L
// Without a version, old loaders find the condition variables from before 2003.
#define CONDITION_VERSION "GLIBC_2.3.2"

struct deadline {
    struct timespec on_true_clock;
    int64_t wait_ns;
};

static int64_t ns_between(struct timespec from, struct timespec to) {
    if (to.tv_sec < from.tv_sec)
        return 0;
    if (to.tv_sec - from.tv_sec > LONGEST_WAIT_SECONDS)
        return LONGEST_WAIT_SECONDS * SECOND_NS;
    int64_t ns = (to.tv_sec - from.tv_sec) * SECOND_NS + to.tv_nsec - from.tv_nsec;
    return ns > 0 ? ns : 0;
}

static int64_t ns_of(struct timespec duration) {
    return ns_between((struct timespec){0}, duration);
}

static struct timespec true_time(clockid_t clock) {
    struct timespec now;
    KERNEL(SYS_clock_gettime, clock, (long)&now);
    return now;
}

// Leaves a deadline on a true clock as it is, and an invalid one for glibc to refuse.
static struct deadline translate(clockid_t clock, const struct timespec *time) {
    if (clock != CLOCK_REALTIME || time->tv_nsec < 0 || time->tv_nsec >= SECOND_NS)
        return (struct deadline){*time, 0};
    int64_t wait_ns = ns_between(task_time(), *time);
    struct timespec now = true_time(clock);
    return (struct deadline){timespec_of(now.tv_sec * SECOND_NS + now.tv_nsec + wait_ns), wait_ns};
}

// Calls a function whose last argument is a deadline. It may return its error or set errno.
#define WAIT_UNTIL(clock, time, function, ...)                                                     \
    ({                                                                                             \
        struct deadline deadline = translate(clock, time);                                         \
        int result = function(__VA_ARGS__, &deadline.on_true_clock);                               \
        if ((result == -1 ? errno : result) == ETIMEDOUT)                                          \
            advance_clock(deadline.wait_ns);                                                       \
        result;                                                                                    \
    })

// Defines the function that waits for a date, and its variant that takes a clock.
#define TIMED_WAITS(timed, with_clock, type)                                                       \
    EXPORT int timed(type *object, const struct timespec *time) {                                  \
        return WAIT_UNTIL(CLOCK_REALTIME, time, ORIGINAL(timed), object);                          \
    }                                                                                              \
    EXPORT int with_clock(type *object, clockid_t clock, const struct timespec *time) {            \
        return WAIT_UNTIL(clock, time, ORIGINAL(with_clock), object, clock);                       \
    }

TIMED_WAITS(sem_timedwait, sem_clockwait, sem_t)
TIMED_WAITS(pthread_mutex_timedlock, pthread_mutex_clocklock, pthread_mutex_t)
TIMED_WAITS(pthread_rwlock_timedrdlock, pthread_rwlock_clockrdlock, pthread_rwlock_t)
TIMED_WAITS(pthread_rwlock_timedwrlock, pthread_rwlock_clockwrlock, pthread_rwlock_t)

// glibc keeps the clock in one bit, whose place depends on its version. That is the only bit set in
// a new condition variable on the monotonic clock.
static clockid_t clock_of(const pthread_cond_t *condition) {
    pthread_condattr_t attributes;
    pthread_condattr_init(&attributes);
    pthread_condattr_setclock(&attributes, CLOCK_MONOTONIC);
    pthread_cond_t monotonic = PTHREAD_COND_INITIALIZER;
    ORIGINAL_OF_VERSION(pthread_cond_init, CONDITION_VERSION)(&monotonic, &attributes);
    for (size_t at = 0; at < sizeof monotonic; at++)
        if (monotonic.__size[at] & condition->__size[at])
            return CLOCK_MONOTONIC;
    return CLOCK_REALTIME;
}

EXPORT int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                                  const struct timespec *time) {
    __auto_type wait = ORIGINAL_OF_VERSION(pthread_cond_timedwait, CONDITION_VERSION);
    return WAIT_UNTIL(clock_of(condition), time, wait, condition, mutex);
}

EXPORT int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex,
                                  clockid_t clock, const struct timespec *time) {
    return WAIT_UNTIL(clock, time, ORIGINAL(pthread_cond_clockwait), condition, mutex, clock);
}

static int futex_until(const long args[6], const struct timespec *time) {
    return KERNEL(SYS_futex, args[0], args[1], args[2], (long)time, args[4], args[5]);
}

// The futures of C++ and the locks of Abseil pass dates to the kernel themselves.
long wait_on_futex(const long args[6]) {
    int operation = args[1] & ~FUTEX_PRIVATE_FLAG;
    const struct timespec *time = (const struct timespec *)args[3];
    if (operation != (FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME) || !time)
        return kernel(SYS_futex, args);
    return WAIT_UNTIL(CLOCK_REALTIME, time, futex_until, args);
}

static struct timespec last_monotonic_time(void) {
    struct timespec last = this_thread()->monotonic_time;
    // Under gVisor, this clock starts at zero.
    return last.tv_sec || last.tv_nsec ? last : true_time(CLOCK_MONOTONIC);
}

EXPORT int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time,
                           struct timespec *left) {
    struct deadline deadline = {*time, ns_of(*time)};
    if (flags & TIMER_ABSTIME) {
        deadline = translate(clock, time);
        // Python sleeps until its last reading of this clock plus the duration.
        if (clock == CLOCK_MONOTONIC)
            deadline.wait_ns = ns_between(last_monotonic_time(), *time);
    }
    int error = ORIGINAL(clock_nanosleep)(clock, flags, &deadline.on_true_clock, left);
    if (error)
        return error;
    advance_clock(deadline.wait_ns);
    if (flags & TIMER_ABSTIME && clock == CLOCK_MONOTONIC)
        this_thread()->monotonic_time = deadline.on_true_clock;
    return 0;
}

EXPORT int nanosleep(const struct timespec *duration, struct timespec *left) {
    int error = clock_nanosleep(CLOCK_MONOTONIC, 0, duration, left);
    if (error)
        errno = error;
    return error ? -1 : 0;
}

EXPORT int usleep(useconds_t microseconds) {
    struct timespec duration = timespec_of(microseconds * MICROSECOND_NS);
    return nanosleep(&duration, NULL);
}

EXPORT unsigned sleep(unsigned seconds) {
    struct timespec left = {.tv_sec = seconds};
    return nanosleep(&left, &left) == 0 ? 0 : left.tv_sec;
}

// Programs often wait for data in short steps. The number of these timeouts depends on the machine,
// so the clock forgets them when the data arrives, unless the thread has read the date meanwhile.
static void note_poll(bool has_files, int ready, int64_t timeout_ns) {
    if (ready > 0)
        this_thread()->polled_ns = 0;
    else if (ready == 0 && has_files)
        this_thread()->polled_ns += timeout_ns;
    else if (ready == 0)
        advance_clock(timeout_ns);
}

EXPORT int select(int count, fd_set *reads, fd_set *writes, fd_set *errors,
                  struct timeval *timeout) {
    struct timeval asked = timeout ? *timeout : (struct timeval){0};
    int ready = ORIGINAL(select)(count, reads, writes, errors, timeout);
    struct timespec duration = {asked.tv_sec, asked.tv_usec * MICROSECOND_NS};
    note_poll(count > 0, ready, ns_of(duration));
    return ready;
}

EXPORT int poll(struct pollfd *files, nfds_t count, int timeout_ms) {
    int ready = ORIGINAL(poll)(files, count, timeout_ms);
    note_poll(count > 0, ready, timeout_ms * MILLISECOND_NS);
    return ready;
}
