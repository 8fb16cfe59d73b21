// Delays some events at random, for scripts/test/conditions.sh. With this library in LD_PRELOAD,
// Node.js learns late that a socket has data or that a disk operation has completed. Events of one
// descriptor keep their order, and nothing is lost. A test that assumes an order between two
// connections, or between a connection and a timer, fails far more often than on a busy machine.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <time.h>
#include <unistd.h>

// One event in SHORT_ONE_IN waits for up to SHORT_MS, and one in LONG_ONE_IN for up to LONG_MS.
#define SHORT_ONE_IN 4
#define SHORT_MS 16
#define LONG_ONE_IN 300
#define LONG_MS 300
#define DESCRIPTORS 4096

// Each thread with an event loop has its own. 0: the descriptor is not delayed.
static __thread long *delayed_until_ms;
static __thread unsigned seed;

// Other programs may poll by edge.
static int is_node;

// Runs before `process.title` overwrites the name.
__attribute__((constructor)) static void identify(void) {
  is_node = strcmp(program_invocation_short_name, "node") == 0;
}

static long now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static int is_delayed(int fd, long now) {
  if (fd < 0 || fd >= DESCRIPTORS) return 0;
  long *until = &delayed_until_ms[fd];
  if (*until == 0) {
    if (rand_r(&seed) % LONG_ONE_IN == 0) *until = now + rand_r(&seed) % LONG_MS;
    else if (rand_r(&seed) % SHORT_ONE_IN == 0) *until = now + rand_r(&seed) % SHORT_MS;
  }
  if (*until > now) return 1;
  *until = 0;
  return 0;
}

// libuv polls by level, so the kernel reports a withheld event again.
int epoll_pwait(int epoll, struct epoll_event *events, int max, int timeout, const sigset_t *mask) {
  static int (*real)(int, struct epoll_event *, int, int, const sigset_t *);
  if (!real) real = dlsym(RTLD_NEXT, "epoll_pwait");
  if (!is_node) return real(epoll, events, max, timeout, mask);
  if (!delayed_until_ms) {
    delayed_until_ms = calloc(DESCRIPTORS, sizeof(long));
    seed = getpid() * 7919 + now_ms();
  }
  for (long end = now_ms() + timeout;;) {
    int count = real(epoll, events, max, timeout, mask);
    if (count <= 0) return count;
    long now = now_ms();
    int kept = 0;
    for (int i = 0; i < count; i++)
      if (!is_delayed(events[i].data.fd, now)) events[kept++] = events[i];
    if (kept > 0 || timeout == 0) return kept;
    usleep(1000);
    if (timeout > 0 && (timeout = end - now_ms()) <= 0) return 0;
  }
}
