/*
 * usage: delay-line NAMESPACE_FILE DEVICE
 * Makes a TUN device in that network namespace, and hands each packet that is routed to it back later, in the same order.
 * Each line of the input sets the delay and its jitter, in milliseconds, and is answered with an empty line.
 * The program ends with its input, and the device with the program.
 */
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/resource.h>
#include <time.h>
#include <unistd.h>

/* A full ring takes no more packets, and the kernel then drops them as a router would. */
enum { MTU = 1500, RING = 16384 };
static struct slot {
  double due_ms;
  ssize_t length;
  char data[MTU];
} ring[RING];

static double now_ms(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1e3 + now.tv_nsec / 1e6;
}

/* This process leaves the namespace again, because a fault of the host signals every process in it. */
static int open_device(const char *namespace_file, const char *name) {
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  snprintf(request.ifr_name, sizeof request.ifr_name, "%s", name);
  int outside = open("/proc/self/ns/net", O_RDONLY);
  if (setns(open(namespace_file, O_RDONLY), CLONE_NEWNET) < 0) err(1, "cannot enter %s", namespace_file);
  int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (device < 0 || ioctl(device, TUNSETIFF, &request) < 0) err(1, "cannot make a TUN device");
  if (setns(outside, CLONE_NEWNET) < 0) err(1, "cannot leave %s", namespace_file);
  return device;
}

int main(int argc, char **argv) {
  if (argc != 3) errx(2, "usage: delay-line NAMESPACE_FILE DEVICE");
  int device = open_device(argv[1], argv[2]);
  /* A real network does not become slower when its hosts are busy. */
  if (sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 1}) < 0) setpriority(PRIO_PROCESS, 0, -20);
  setbuf(stdin, NULL);
  setbuf(stdout, NULL);
  double delay_ms = 0, jitter_ms = 0;
  for (size_t head = 0, tail = 0;;) {
    for (struct slot *next; head < tail && (next = &ring[head % RING])->due_ms <= now_ms(); head++)
      if (write(device, next->data, next->length) < 0) warn("a packet is lost");
    if (head == tail) head = tail = 0;

    long long wait_ns = (ring[head % RING].due_ms - now_ms()) * 1e6;
    if (wait_ns < 0) wait_ns = 0;
    struct timespec wait = {wait_ns / 1000000000, wait_ns % 1000000000};
    struct pollfd inputs[] = {{STDIN_FILENO, POLLIN, 0}, {device, tail - head < RING ? POLLIN : 0, 0}};
    ppoll(inputs, 2, head < tail ? &wait : NULL, NULL);
    if (inputs[1].revents & POLLERR) errx(1, "the device is gone");

    if (inputs[0].revents) {
      char line[100];
      if (!fgets(line, sizeof line, stdin)) return 0;
      if (sscanf(line, "%lf %lf", &delay_ms, &jitter_ms) != 2) errx(2, "expected two numbers, got %s", line);
      putchar('\n');
    }
    for (; tail - head < RING; tail++) {
      struct slot *last = &ring[tail % RING];
      if ((last->length = read(device, last->data, MTU)) <= 0) break;
      last->due_ms = now_ms() + delay_ms + jitter_ms * (2 * drand48() - 1);
    }
  }
}
