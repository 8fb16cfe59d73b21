// Makes storage slow for scripts/test-conditions.sh. With this library in LD_PRELOAD, fsync,
// fdatasync and each write to a file with O_DSYNC or O_SYNC take 20 ms longer, also in LevelDB.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

static void delay(void) {
  struct timespec left = {0, 20 * 1000 * 1000};
  while (nanosleep(&left, &left) != 0 && errno == EINTR) {}
}

// O_SYNC includes the bit of O_DSYNC.
static int is_synced(int fd) {
  int flags = fcntl(fd, F_GETFL);
  return flags != -1 && (flags & O_DSYNC) != 0;
}

#define SLOW(type, name, when, parameters, arguments) \
  type name parameters {                              \
    static type(*real) parameters;                    \
    if (!real) real = dlsym(RTLD_NEXT, #name);        \
    if (when) delay();                                \
    return real arguments;                            \
  }

SLOW(int, fsync, 1, (int fd), (fd))
SLOW(int, fdatasync, 1, (int fd), (fd))

// Writes at a position are all that the brokers use with these flags.
#define SLOW_WRITE(name, data, count, offset) \
  SLOW(ssize_t, name, is_synced(fd), (int fd, const data *from, count n, offset at), (fd, from, n, at))

SLOW_WRITE(pwrite, void, size_t, off_t)
SLOW_WRITE(pwrite64, void, size_t, off64_t)
SLOW_WRITE(pwritev, struct iovec, int, off_t)
SLOW_WRITE(pwritev64, struct iovec, int, off64_t)
