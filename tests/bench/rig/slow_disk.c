// Usage: slow_disk DELAY_FILE MOUNT_POINT
//
// Mounts 8 GiB of memory over the file MOUNT_POINT, as the backing file of a loop
// device that behaves like a network volume. Each read and write takes the time
// in DELAY_FILE, and together they move at most 125 MB/s. Flushes take no time.
// A delay of 0 also lifts the bandwidth limit.
#define FUSE_USE_VERSION 31
#define _FILE_OFFSET_BITS 64
#include <fuse3/fuse.h>
#include <pthread.h>
#include <string.h>
#include <sys/mman.h>

#include "delay.h"

static const long IMAGE_BYTES = 8L << 30;
static const long BYTES_PER_US = 125;

static char *image;
static int delay_file;

// Sleeps until a transfer of `size` bytes would be complete.
static void delay_transfer(size_t size) {
  static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
  static long busy_until_us;
  long latency_us = read_delay_us(delay_file);
  if (latency_us == 0) return;
  long start_us = now_us();
  pthread_mutex_lock(&lock);
  if (busy_until_us < start_us) busy_until_us = start_us;
  long end_us = busy_until_us += size / BYTES_PER_US;
  pthread_mutex_unlock(&lock);
  usleep(end_us - start_us + latency_us);
}

static int stat_image(const char *path, struct stat *status, struct fuse_file_info *file) {
  *status = (struct stat){.st_mode = S_IFREG | 0600, .st_nlink = 1, .st_size = IMAGE_BYTES};
  return 0;
}

static int open_image(const char *path, struct fuse_file_info *file) {
  file->direct_io = 1;
  return 0;
}

static int read_image(const char *path, char *to, size_t size, off_t position,
                      struct fuse_file_info *file) {
  if (position + size > IMAGE_BYTES) return 0;
  delay_transfer(size);
  memcpy(to, image + position, size);
  return size;
}

static int write_image(const char *path, const char *from, size_t size, off_t position,
                       struct fuse_file_info *file) {
  if (position + size > IMAGE_BYTES) return 0;
  delay_transfer(size);
  memcpy(image + position, from, size);
  return size;
}

int main(int argc, char **argv) {
  if (argc != 3) errx(2, "usage: slow_disk DELAY_FILE MOUNT_POINT");
  delay_file = open_delay_file(argv[1]);
  int flags = MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE;
  image = mmap(NULL, IMAGE_BYTES, PROT_READ | PROT_WRITE, flags, -1, 0);
  if (image == MAP_FAILED) err(1, "cannot allocate the image");
  struct fuse_operations operations = {
      .getattr = stat_image, .open = open_image, .read = read_image, .write = write_image};
  char *arguments[] = {argv[0], "-f", argv[2]};
  return fuse_main(3, arguments, &operations, NULL);
}
