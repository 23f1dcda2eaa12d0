// The clock and the delay file that the simulators share. A delay file holds a
// decimal number of microseconds.
#include <err.h>
#include <fcntl.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

// How long a simulator sleeps when nothing is pending.
enum { IDLE_WAIT_US = 10000000 };

static inline long now_us(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * 1000000 + now.tv_nsec / 1000;
}

static inline struct timespec to_timespec(long us) {
  return (struct timespec){us / 1000000, us % 1000000 * 1000};
}

static inline int open_delay_file(const char *path) {
  int file = open(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) err(1, "cannot open %s", path);
  return file;
}

static inline long read_delay_us(int file) {
  char text[16] = {0};
  if (pread(file, text, sizeof text - 1, 0) < 0) err(1, "cannot read the delay");
  return atol(text);
}
