// Makes storage slow for scripts/test/conditions.sh. With this library in LD_PRELOAD, fsync,
// fdatasync and each write to a file with O_DSYNC or O_SYNC take 20 ms longer, also in LevelDB.
// If SLOW_SYNC_FILE names a file, they take as many ms as it says instead, and so does msync. The
// file is read again during the wait, so a disk that hangs can recover. SLOW_SYNC_MS gives a
// constant delay in the same way, which may be a fraction, without the cost of reading a file.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define DEFAULT_MS 20
#define STEP_MS 100

static double delay_ms(void) {
  const char *constant = getenv("SLOW_SYNC_MS");
  if (constant) return atof(constant);
  const char *path = getenv("SLOW_SYNC_FILE");
  if (!path) return DEFAULT_MS;
  char text[16] = "";
  int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) return 0;
  ssize_t length = read(file, text, sizeof text - 1);
  close(file);
  return length > 0 ? atol(text) : 0;
}

static void delay(void) {
  // The kernel may otherwise end each wait of this thread 50 µs late.
  prctl(PR_SET_TIMERSLACK, 1);
  for (double waited = 0, rest; (rest = delay_ms() - waited) > 0;) {
    double step = rest < STEP_MS ? rest : STEP_MS;
    struct timespec left = {0, step * 1000 * 1000};
    while (nanosleep(&left, &left) != 0 && errno == EINTR) {}
    waited += step;
  }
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
SLOW(int, msync, getenv("SLOW_SYNC_FILE") || getenv("SLOW_SYNC_MS"),
     (void *from, size_t n, int flags), (from, n, flags))

// Writes at a position are all that the brokers use with these flags.
#define SLOW_WRITE(name, data, count, offset) \
  SLOW(ssize_t, name, is_synced(fd), (int fd, const data *from, count n, offset at), (fd, from, n, at))

SLOW_WRITE(pwrite, void, size_t, off_t)
SLOW_WRITE(pwrite64, void, size_t, off64_t)
SLOW_WRITE(pwritev, struct iovec, int, off_t)
SLOW_WRITE(pwritev64, struct iovec, int, off64_t)
