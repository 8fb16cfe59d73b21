// With this library in LD_PRELOAD, connections to some ports go to other ports of the same address.
// REDIRECTED_PORTS lists them as FROM:TO, with spaces. A member listens on the port that the others
// have in their settings, so no setting could put a relay between them.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

static in_port_t redirected(in_port_t port) {
  const char *rest = getenv("REDIRECTED_PORTS");
  for (int from, to, length; rest && sscanf(rest, "%d:%d%n", &from, &to, &length) == 2; rest += length)
    if (from == ntohs(port)) return htons(to);
  return port;
}

// glibc declares the address as a union of pointers.
int connect(int fd, __CONST_SOCKADDR_ARG any, socklen_t length) {
  const struct sockaddr *address = any.__sockaddr__;
  static int (*real)(int, const struct sockaddr *, socklen_t);
  if (!real) real = dlsym(RTLD_NEXT, "connect");
  // Java reaches IPv4 addresses through IPv6 sockets. Both families have the port at the same offset.
  struct sockaddr_in6 copy;
  int is_ip = address->sa_family == AF_INET || address->sa_family == AF_INET6;
  if (!is_ip || length > sizeof copy) return real(fd, address, length);
  memcpy(&copy, address, length);
  copy.sin6_port = redirected(copy.sin6_port);
  return real(fd, (struct sockaddr *)&copy, length);
}
