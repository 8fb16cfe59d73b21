/*
 * Delays traffic by MILLISECONDS each way, which may be a fraction. Does what `tc netem delay` does,
 * on kernels without it.
 *
 * delayLink NAME NAME MILLISECONDS: creates two TUN devices, and passes each IP packet to the other
 * one. Needs root. SIGUSR1 cuts the link, so that packets vanish; SIGUSR2 mends it.
 *
 * delayLink --tcp PORT... MILLISECONDS: relays connections to these ports of 127.0.0.1. Prints
 * PORT:RELAY_PORT for each, in one line.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/queue.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

#define READ_BYTES (256 * 1024)
// Each direction stops reading while it holds this much.
#define WAITING_BYTES_MAX (128 * 1024 * 1024)
#define NS_PER_SECOND 1000000000LL
#define NICENESS -10
#define EARLY_NS_MAX 50000
#define EARLY_STEP_NS 1000

struct packet {
  STAILQ_ENTRY(packet) queue;
  long long due_ns;
  ssize_t length;
  char bytes[];
};

struct direction {
  int from, to;
};

static long long delay_ns;
static volatile sig_atomic_t is_cut;

static void on_signal(int number) { is_cut = number == SIGUSR1; }

static void fail(const char *what) {
  perror(what);
  exit(1);
}

static long long now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * NS_PER_SECOND + now.tv_nsec;
}

// Passes on what it reads, each part after the delay, until the input ends.
static void *forward(void *argument) {
  const struct direction *direction = argument;
  STAILQ_HEAD(, packet) waiting = STAILQ_HEAD_INITIALIZER(waiting);
  char bytes[READ_BYTES];
  ssize_t waiting_bytes = 0;
  // Waking up takes tens of µs, so each wait ends earlier by the median of that time.
  long long early_ns = 0;
  for (int is_open = 1; is_open || waiting_bytes > 0;) {
    struct packet *first = STAILQ_FIRST(&waiting);
    long long left_ns = first ? first->due_ns - early_ns - now_ns() : 0;
    if (first && left_ns <= 0) {
      // A device that is down loses the packet. A broken connection ends the other direction.
      if (!is_cut) (void)!write(direction->to, first->bytes, first->length);
      waiting_bytes -= first->length;
      STAILQ_REMOVE_HEAD(&waiting, queue);
      free(first);
      continue;
    }
    struct pollfd input = {direction->from, POLLIN, 0};
    struct timespec left = {left_ns / NS_PER_SECOND, left_ns % NS_PER_SECOND};
    int may_read = is_open && waiting_bytes < WAITING_BYTES_MAX;
    int ready = ppoll(&input, may_read, first ? &left : NULL, NULL);
    if (ready == 0 && now_ns() < first->due_ns) early_ns -= EARLY_STEP_NS;
    else if (ready == 0 && early_ns < EARLY_NS_MAX) early_ns += EARLY_STEP_NS;
    if (ready <= 0) continue;
    long long due_ns = now_ns() + delay_ns;
    ssize_t length = read(direction->from, bytes, sizeof bytes);
    is_open = length > 0;
    if (!is_open) continue;
    struct packet *next = malloc(sizeof *next + length);
    if (!next) fail("malloc");
    next->due_ns = due_ns;
    next->length = length;
    memcpy(next->bytes, bytes, length);
    STAILQ_INSERT_TAIL(&waiting, next, queue);
    waiting_bytes += length;
  }
  shutdown(direction->to, SHUT_WR);
  return NULL;
}

// Forwards both ways until both have ended. Two threads, so that a full socket blocks only one way.
static void join(int one, int other) {
  struct direction there = {one, other}, back = {other, one};
  pthread_t thread;
  if (pthread_create(&thread, NULL, forward, &back) != 0) fail("pthread_create");
  forward(&there);
  pthread_join(thread, NULL);
}

static int open_device(const char *name) {
  struct ifreq wanted = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  strncpy(wanted.ifr_name, name, IFNAMSIZ - 1);
  int device = open("/dev/net/tun", O_RDWR);
  if (device < 0 || ioctl(device, TUNSETIFF, &wanted) != 0) fail(name);
  return device;
}

static void link_devices(const char *one_name, const char *other_name) {
  int one = open_device(one_name), other = open_device(other_name);
  signal(SIGUSR1, on_signal);
  signal(SIGUSR2, on_signal);
  puts("ready");
  fflush(stdout);
  join(one, other);
}

// Accepted connections inherit TCP_NODELAY.
static int open_socket(void) {
  int on = 1, opened = socket(AF_INET, SOCK_STREAM, 0);
  if (opened < 0 || setsockopt(opened, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on) != 0)
    fail("socket");
  return opened;
}

static struct sockaddr_in loopback(int port) {
  return (struct sockaddr_in){
      .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
}

// Relays one connection in a process of its own, which ends with its parent.
static void relay_connection(int accepted, int port) {
  if (fork() == 0) {
    prctl(PR_SET_PDEATHSIG, SIGKILL);
    struct sockaddr_in address = loopback(port);
    int onward = open_socket();
    if (connect(onward, (struct sockaddr *)&address, sizeof address) == 0) join(accepted, onward);
    _exit(0);
  }
  close(accepted);
}

static void relay_ports(int count, char **ports) {
  struct pollfd listeners[count];
  for (int i = 0; i < count; i++) {
    struct sockaddr_in address = loopback(0);
    socklen_t length = sizeof address;
    int listener = open_socket();
    if (bind(listener, (struct sockaddr *)&address, length) != 0 ||
        listen(listener, SOMAXCONN) != 0 ||
        getsockname(listener, (struct sockaddr *)&address, &length) != 0)
      fail(ports[i]);
    listeners[i] = (struct pollfd){listener, POLLIN, 0};
    printf("%s:%d%c", ports[i], ntohs(address.sin_port), i + 1 < count ? ' ' : '\n');
  }
  fflush(stdout);
  signal(SIGPIPE, SIG_IGN);
  signal(SIGCHLD, SIG_IGN);
  while (poll(listeners, count, -1) > 0)
    for (int i = 0; i < count; i++) {
      int accepted = listeners[i].revents ? accept(listeners[i].fd, NULL, NULL) : -1;
      if (accepted >= 0) relay_connection(accepted, atoi(ports[i]));
    }
}

int main(int count, char **words) {
  if (count < 4) return 2;
  delay_ns = atof(words[count - 1]) * 1e6;
  // The kernel may otherwise end each wait 50 µs late.
  prctl(PR_SET_TIMERSLACK, 1);
  // A real link does not wait for a CPU. Only root may do this.
  setpriority(PRIO_PROCESS, 0, NICENESS);
  if (strcmp(words[1], "--tcp") == 0) relay_ports(count - 3, words + 2);
  else link_devices(words[1], words[2]);
  return 1;
}
