/* A library for LD_PRELOAD that shifts the wall clock of a process. The file in CLOCK_SHIFT_FILE has two 64-bit numbers:
 * the shift in seconds, and how often the process has read a shifted time. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static volatile int64_t *numbers;
static int (*original)(clockid_t, struct timespec *);

[[gnu::constructor]] static void start() {
    const char *path = getenv("CLOCK_SHIFT_FILE");
    void *mapped = mmap(nullptr, 2 * sizeof *numbers, PROT_READ | PROT_WRITE, MAP_SHARED, open(path ? path : "", O_RDWR), 0);
    if (mapped == MAP_FAILED) {
        abort();
    }
    numbers = mapped;
    original = dlsym(RTLD_NEXT, "clock_gettime");
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    /* The allocator reads the clock before `start` has run. */
    if (original == nullptr) {
        return (int)syscall(SYS_clock_gettime, clock, time);
    }
    int result = original(clock, time);
    int64_t shift = numbers[0];
    if (result == 0 && clock == CLOCK_REALTIME && shift != 0) {
        time->tv_sec += shift;
        __atomic_add_fetch(&numbers[1], 1, __ATOMIC_RELAXED);
    }
    return result;
}

/* Kerberos reads the clock with these. They are optional, because librdkafka can take deadlines for the kernel from them. */
#ifdef SHIFT_ALL
#include <sys/time.h>

int gettimeofday(struct timeval *restrict result, [[maybe_unused]] void *restrict zone) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    TIMESPEC_TO_TIMEVAL(result, &now);
    return 0;
}

time_t time(time_t *result) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    if (result != nullptr) {
        *result = now.tv_sec;
    }
    return now.tv_sec;
}
#endif
