/*
 * A library for LD_PRELOAD that slows the clocks, timers and disk syncs of a node. A node with an
 * eighth of a core and a clock that is eight times slower behaves like a node with a whole core: its
 * idle work, batch windows and timeouts keep their proportions.
 *
 * SLOW_CLOCK_FILE names a file that holds a `struct setting`. bench/server/growing-cluster/slow-clock.ts
 * rewrites the file, but only while the node is stopped.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/time.h>
#include <unistd.h>

enum { NS_PER_SECOND = 1000000000 };
/* A later deadline is a time of the wall clock, because no machine has been running for 31 years. */
enum { MAX_MONOTONIC_SECONDS = 1000000000 };

/* Declares `original` as the function of the C library that this library replaces. */
#define DECLARE_ORIGINAL(name)       \
  static __typeof__(name) *original; \
  if (!original) original = dlsym(RTLD_NEXT, #name)

static const volatile struct setting {
  /* The real monotonic time at which the setting took effect, and the node's time at that moment. */
  int64_t real_start_ns, slow_start_ns;
  /* The wall clock minus the monotonic clock. */
  int64_t wall_offset_ns;
  int64_t slowdown;
  /* The minimum duration of a synchronous write, in the node's time. */
  int64_t sync_ns;
} *setting;

__attribute__((constructor)) static void map_setting(void) {
  if (setting) return;
  const char *file = getenv("SLOW_CLOCK_FILE");
  int fd = file ? open(file, O_RDONLY) : -1;
  setting = mmap(NULL, sizeof *setting, PROT_READ, MAP_SHARED, fd, 0);
  if (setting == MAP_FAILED) {
    perror("SLOW_CLOCK_FILE");
    _exit(1);
  }
  close(fd);
}

static int64_t ns_of(const struct timespec *time) { return time->tv_sec * NS_PER_SECOND + time->tv_nsec; }

static struct timespec timespec_of(int64_t ns) { return (struct timespec){ns / NS_PER_SECOND, ns % NS_PER_SECOND}; }

static int64_t real_ns(clockid_t clock) {
  DECLARE_ORIGINAL(clock_gettime);
  struct timespec time = {0};
  original(clock, &time);
  return ns_of(&time);
}

static int64_t slow_ns(clockid_t clock) {
  int is_wall = clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE;
  int is_monotonic = clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE;
  if (!is_wall && !is_monotonic) return real_ns(clock);
  /* A shared libnode reads its start time before this library's constructor. The real time would lie in the node's
   * future, so performance.now() would wrap around. */
  map_setting();
  int64_t start, now;
  /* The node may be stopped in the middle of this computation, and continue with another setting. */
  do {
    start = setting->real_start_ns;
    now = setting->slow_start_ns + (real_ns(CLOCK_MONOTONIC) - start) / setting->slowdown;
  } while (start != setting->real_start_ns);
  return is_wall ? now + setting->wall_offset_ns : now;
}

int clock_gettime(clockid_t clock, struct timespec *time) {
  *time = timespec_of(slow_ns(clock));
  return 0;
}

int gettimeofday(struct timeval *time, void *zone) {
  (void)zone;
  struct timespec now = timespec_of(slow_ns(CLOCK_REALTIME));
  TIMESPEC_TO_TIMEVAL(time, &now);
  return 0;
}

/* The event loop waits here for its next timer. */
int epoll_pwait(int poll, struct epoll_event *events, int count, int timeout_ms, const sigset_t *signals) {
  DECLARE_ORIGINAL(epoll_pwait);
  int64_t real_ms = timeout_ms > 0 ? timeout_ms * setting->slowdown : timeout_ms;
  return original(poll, events, count, real_ms > INT_MAX ? INT_MAX : real_ms, signals);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *deadline) {
  clockid_t clock = deadline->tv_sec > MAX_MONOTONIC_SECONDS ? CLOCK_REALTIME : CLOCK_MONOTONIC;
  struct timespec end = timespec_of(real_ns(clock) + (ns_of(deadline) - slow_ns(clock)) * setting->slowdown);
  return pthread_cond_clockwait(condition, mutex, clock, &end);
}

/* The write-ahead log syncs through O_DSYNC. */
ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t offset) {
  DECLARE_ORIGINAL(pwrite64);
  struct timespec end = timespec_of(real_ns(CLOCK_MONOTONIC) + setting->sync_ns * setting->slowdown);
  ssize_t written = original(fd, bytes, length, offset);
  if (written > 0 && (fcntl(fd, F_GETFL) & O_DSYNC)) clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &end, NULL);
  return written;
}
