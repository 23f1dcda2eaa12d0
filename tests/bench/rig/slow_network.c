// Usage: slow_network DELAY_FILE
//
// Creates the TUN devices far1 to far3, and delivers each IPv4 packet for x.x.x.N
// to farN after half of the round trip in DELAY_FILE. It does not need netem, and
// TCP observes the delay, which it would not through a proxy.
#define _GNU_SOURCE
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>

#include "delay.h"

enum { HOST_COUNT = 3, QUEUE_MAX = 1 << 16, PACKET_BYTES_MAX = 1 << 16 };
// The position of the last byte of the destination address in an IPv4 header.
enum { HOST_BYTE = 19 };

static struct pollfd devices[HOST_COUNT];
static struct packet { unsigned char *bytes; long size, due_us; } queue[QUEUE_MAX];
static unsigned head, tail;

static int create_device(int host) {
  struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
  snprintf(request.ifr_name, IFNAMSIZ, "far%d", host);
  int device = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
  if (device < 0 || ioctl(device, TUNSETIFF, &request) < 0) err(1, "cannot create a TUN device");
  return device;
}

// Queues the next packet of a device. Like a router, it drops a packet that has
// no route or does not fit.
static void receive(int device, long delay_us) {
  static unsigned char bytes[PACKET_BYTES_MAX];
  long size = read(device, bytes, sizeof bytes);
  if (size <= HOST_BYTE || bytes[0] >> 4 != 4 || tail - head == QUEUE_MAX) return;
  if (bytes[HOST_BYTE] < 1 || bytes[HOST_BYTE] > HOST_COUNT) return;
  unsigned char *copy = malloc(size);
  if (copy == NULL) err(1, "cannot queue a packet");
  queue[tail++ % QUEUE_MAX] = (struct packet){memcpy(copy, bytes, size), size, now_us() + delay_us};
}

static void deliver(struct packet packet) {
  // The write fails if the device is down, which drops the packet.
  (void)!write(devices[packet.bytes[HOST_BYTE] - 1].fd, packet.bytes, packet.size);
  free(packet.bytes);
}

int main(int argc, char **argv) {
  if (argc != 2) errx(2, "usage: slow_network DELAY_FILE");
  int delay_file = open_delay_file(argv[1]);
  for (int i = 0; i < HOST_COUNT; i++) devices[i] = (struct pollfd){create_device(i + 1), POLLIN};
  prctl(PR_SET_TIMERSLACK, 1);
  for (;;) {
    long wait_us = head == tail ? IDLE_WAIT_US : queue[head % QUEUE_MAX].due_us - now_us();
    if (wait_us <= 0) {
      deliver(queue[head++ % QUEUE_MAX]);
      continue;
    }
    struct timespec timeout = to_timespec(wait_us);
    if (ppoll(devices, HOST_COUNT, &timeout, NULL) < 1) continue;
    long delay_us = read_delay_us(delay_file) / 2;
    for (int i = 0; i < HOST_COUNT; i++) {
      if (devices[i].revents & POLLERR) usleep(1000); // The device is not up yet.
      if (devices[i].revents & POLLIN) receive(devices[i].fd, delay_us);
    }
  }
}
