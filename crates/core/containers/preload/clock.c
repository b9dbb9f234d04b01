// The date and the processor time: counters that advance whenever their thread reads them.
//
// The monotonic clocks stay true, because the timeouts between threads and processes rely on them.

#include "preload.h"

#include <string.h>
#include <sys/resource.h>
#include <sys/timeb.h>
#include <sys/times.h>

// It is odd, so the low bits of a seed from the clock take all their values.
#define READING_NS 100003
// The unit of `times`.
#define TICK_NS (10 * MILLISECOND_NS)

static __typeof__(&clock_gettime) original_clock_gettime;

CONSTRUCTOR void find_clock(void) {
    original_clock_gettime = ORIGINAL(clock_gettime);
}

struct timespec timespec_of(int64_t ns) {
    return (struct timespec){ns / SECOND_NS, ns % SECOND_NS};
}

static struct timeval timeval_of(struct timespec time) {
    return (struct timeval){time.tv_sec, time.tv_nsec / MICROSECOND_NS};
}

struct timespec task_time(void) {
    struct timespec time = timespec_of(shared()->slept_ns + this_thread()->elapsed_ns);
    time.tv_sec += conditions()->start_seconds;
    // make warns of files from the future.
    if (is_make)
        time.tv_sec += file_lead_seconds();
    return time;
}

void advance_clock(int64_t ns) {
    // A shell waits through this command, and then asks another program for the time. Other waits
    // stay within their thread, since their number often depends on the machine's load.
    if (strcmp(program_invocation_short_name, "sleep") == 0)
        shared()->slept_ns += ns;
    else
        this_thread()->elapsed_ns += ns;
}

static struct timespec read_date(void) {
    struct thread *thread = this_thread();
    thread->elapsed_ns += READING_NS + thread->polled_ns;
    thread->polled_ns = 0;
    return task_time();
}

// With these two, src/linux/site_profile.R takes back the time that R has waited for its workers.
EXPORT void polity_save_clock(int64_t *elapsed_ns) {
    *elapsed_ns = this_thread()->elapsed_ns;
}

EXPORT void polity_restore_clock(const int64_t *elapsed_ns) {
    this_thread()->elapsed_ns = *elapsed_ns;
}

static int64_t read_processor_ns(void) {
    return this_thread()->processor_ns += READING_NS;
}

static int read_true_clock(clockid_t clock, struct timespec *time) {
    int result = original_clock_gettime ? original_clock_gettime(clock, time)
                                        : KERNEL(SYS_clock_gettime, clock, (long)time);
    if (result == 0 && clock == CLOCK_MONOTONIC)
        this_thread()->monotonic_time = *time;
    return result;
}

EXPORT int clock_gettime(clockid_t clock, struct timespec *time) {
    switch (clock) {
    case CLOCK_REALTIME:
    case CLOCK_REALTIME_COARSE:
    case CLOCK_TAI:
        *time = read_date();
        return 0;
    case CLOCK_PROCESS_CPUTIME_ID:
    case CLOCK_THREAD_CPUTIME_ID:
        *time = timespec_of(read_processor_ns());
        return 0;
    default:
        return read_true_clock(clock, time);
    }
}

// <sys/time.h> is left out because it forbids a null `time`, which glibc accepts.
EXPORT int gettimeofday(struct timeval *time, int zone[2]) {
    if (time)
        *time = timeval_of(read_date());
    if (zone)
        zone[0] = zone[1] = 0;
    return 0;
}

EXPORT time_t time(time_t *copy) {
    time_t seconds = read_date().tv_sec;
    if (copy)
        *copy = seconds;
    return seconds;
}

EXPORT int timespec_get(struct timespec *time, int base) {
    if (base != TIME_UTC)
        return ORIGINAL(timespec_get)(time, base);
    *time = read_date();
    return base;
}

EXPORT int ftime(struct timeb *time) {
    struct timespec now = read_date();
    *time = (struct timeb){.time = now.tv_sec, .millitm = now.tv_nsec / MILLISECOND_NS};
    return 0;
}

EXPORT clock_t clock(void) {
    return read_processor_ns() / MICROSECOND_NS;
}

EXPORT clock_t times(struct tms *used) {
    if (used)
        *used = (struct tms){.tms_utime = read_processor_ns() / TICK_NS};
    struct timespec now = read_date();
    return ((now.tv_sec - conditions()->start_seconds) * SECOND_NS + now.tv_nsec) / TICK_NS;
}

EXPORT int getrusage(__rusage_who_t who, struct rusage *used) {
    if (KERNEL(SYS_getrusage, who, (long)used) < 0)
        return -1;
    *used = (struct rusage){0};
    if (who != RUSAGE_CHILDREN)
        used->ru_utime = timeval_of(timespec_of(read_processor_ns()));
    return 0;
}
