/*
 * delayLink NAME NAME MILLISECONDS: creates two TUN devices, and passes each IP packet to the other
 * one that much later. Does what `tc netem delay` does, on kernels without it. SIGUSR1 cuts the
 * link, so that packets vanish; SIGUSR2 mends it.
 */
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define PACKETS 16384
#define PACKET_BYTES 9000

static struct packet {
  double due_ms;
  int to;
  ssize_t length;
  char bytes[PACKET_BYTES];
} waiting[PACKETS];
static volatile sig_atomic_t is_cut;

static void on_signal(int number) { is_cut = number == SIGUSR1; }

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

static int open_device(const char *name) {
  struct ifreq wanted = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  strncpy(wanted.ifr_name, name, IFNAMSIZ - 1);
  int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (device >= 0 && ioctl(device, TUNSETIFF, &wanted) == 0) return device;
  perror(name);
  exit(1);
}

int main(int count, char **words) {
  if (count != 4) return 2;
  struct pollfd ends[] = {{open_device(words[1]), POLLIN, 0}, {open_device(words[2]), POLLIN, 0}};
  double delay_ms = atof(words[3]);
  signal(SIGUSR1, on_signal);
  signal(SIGUSR2, on_signal);
  puts("ready");
  fflush(stdout);
  for (unsigned long first = 0, end = 0;;) {
    for (; first < end && waiting[first % PACKETS].due_ms <= now_ms(); first++) {
      struct packet *due = &waiting[first % PACKETS];
      if (!is_cut && write(due->to, due->bytes, due->length) < 0) continue;
    }
    double left_ms = waiting[first % PACKETS].due_ms - now_ms();
    poll(ends, 2, first == end ? -1 : left_ms < 0 ? 0 : (int)left_ms + 1);
    for (int side = 0; side < 2; side++)
      for (; end - first < PACKETS; end++) {
        struct packet *next = &waiting[end % PACKETS];
        next->length = read(ends[side].fd, next->bytes, PACKET_BYTES);
        if (next->length <= 0) break;
        next->to = ends[1 - side].fd;
        next->due_ms = now_ms() + delay_ms;
      }
  }
}
