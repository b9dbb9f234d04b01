// Checks that the functions which a box replaces still keep their promises, and prints their answers.

#define _GNU_SOURCE
#include <assert.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <glob.h>
#include <linux/futex.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

#define SECOND_NS 1000000000L
#define WAIT_NS 50000000L

static long now_ns(clockid_t clock) {
    struct timespec time;
    assert(clock_gettime(clock, &time) == 0);
    return time.tv_sec * SECOND_NS + time.tv_nsec;
}

// A wait must end, and not before its deadline on either clock. Load can only make it longer.
#define CHECK_WAIT(clock, has_timed_out)                                                           \
    do {                                                                                           \
        long true_start_ns = now_ns(CLOCK_MONOTONIC);                                              \
        long end_ns = now_ns(clock) + WAIT_NS;                                                     \
        struct timespec end = {end_ns / SECOND_NS, end_ns % SECOND_NS};                            \
        assert(has_timed_out);                                                                     \
        assert(now_ns(clock) >= end_ns);                                                           \
        assert(now_ns(CLOCK_MONOTONIC) - true_start_ns >= WAIT_NS / 2);                            \
    } while (0)

static void check_waits(void) {
    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_mutex_lock(&mutex);
    for (clockid_t clock = CLOCK_REALTIME; clock <= CLOCK_MONOTONIC; clock++) {
        pthread_condattr_t attributes;
        pthread_condattr_init(&attributes);
        pthread_condattr_setclock(&attributes, clock);
        pthread_cond_t condition;
        pthread_cond_init(&condition, &attributes);
        CHECK_WAIT(clock, pthread_cond_timedwait(&condition, &mutex, &end) == ETIMEDOUT);
        CHECK_WAIT(clock, clock_nanosleep(clock, TIMER_ABSTIME, &end, NULL) == 0);
    }
    CHECK_WAIT(CLOCK_REALTIME, pthread_mutex_timedlock(&mutex, &end) == ETIMEDOUT);
    sem_t semaphore;
    sem_init(&semaphore, 0, 0);
    CHECK_WAIT(CLOCK_REALTIME, sem_timedwait(&semaphore, &end) < 0 && errno == ETIMEDOUT);
    int word = 0;
    int operation = FUTEX_WAIT_BITSET | FUTEX_CLOCK_REALTIME;
    CHECK_WAIT(CLOCK_REALTIME, syscall(SYS_futex, &word, operation, 0, &end, NULL, -1) < 0);
    printf("%ld\n", now_ns(CLOCK_REALTIME));
}

static void check_directories(void) {
    enum { FILES = 500 };
    char path[] = "/tmp/XXXXXX";
    assert(mkdtemp(path) && chdir(path) == 0);
    assert(mkstemp(path) < 0 && errno == EINVAL);
    DIR *dir = opendir(".");
    assert(readdir(dir) && readdir(dir) && !readdir(dir));
    for (int count = 0; count < FILES; count++) {
        char name[] = "XXXXXX.txt";
        assert(close(mkstemps(name, 4)) == 0);
    }
    struct dirent **list;
    assert(scandir(".", &list, NULL, NULL) == FILES + 2);
    rewinddir(dir);
    for (int at = 0; at < FILES + 2; at++) {
        assert(at == 0 || strcmp(list[at - 1]->d_name, list[at]->d_name) < 0);
        long position = telldir(dir);
        assert(readdir(dir));
        seekdir(dir, position);
        assert(strcmp(readdir(dir)->d_name, list[at]->d_name) == 0);
    }
    errno = 0;
    assert(!readdir(dir) && errno == 0 && closedir(dir) == 0);
    glob_t found;
    assert(glob("*.txt", GLOB_NOSORT, NULL, &found) == 0 && found.gl_pathc == FILES);
    assert(!opendir(found.gl_pathv[0]) && errno == ENOTDIR);
    printf("%s/%s\n", path, found.gl_pathv[0]);
}

static void *check_devices(void *unused) {
    long draws[2];
    int file = dup(open("/dev/urandom", O_RDONLY));
    struct stat status;
    assert(fstat(file, &status) == 0 && S_ISCHR(status.st_mode));
    assert(read(file, &draws[0], sizeof(long)) == sizeof(long));
    FILE *stream = fopen("/dev/urandom", "rb");
    assert(fread(&draws[1], sizeof(long), 1, stream) == 1 && fclose(stream) == 0);
    assert(draws[0] != draws[1]);
    printf("%lx %lx\n", draws[0], draws[1]);
    return unused;
}

int main(void) {
    check_waits();
    check_directories();
    pthread_t thread;
    printf("%p %p\n", (void *)&thread, malloc(1));
    assert(pthread_create(&thread, NULL, check_devices, NULL) == 0);
    return pthread_join(thread, NULL);
}
