/*
 * An LD_PRELOAD library that injects disk and clock faults into one process. It
 * applies the faults configured in FAULTY_DIR/control, and keeps an undo journal
 * of every change to files under FAULTY_ROOT. power_loss.ts uses the journal to
 * undo the changes that were not synced.
 *
 * Durability follows POSIX strictly: a directory entry is durable only after an
 * fsync of its directory. Every inode that is touched gets a hard link,
 * FAULTY_DIR/kept/INODE, so that it can be restored after a rename or unlink.
 *
 * FAULTY_DIR/journal is append-only and little-endian. An entry is identified by
 * its position in the file, and has this layout (offset, size, field):
 *
 *   0  1  operation   1  7  zero
 *   8  8  a          16  8  b          24  8  c          32  8  d
 *  40  4  length of the text          44  4  length of the bytes
 *  48     text (one path, or two separated by NUL), then bytes
 *
 *   W  write:      a inode, b position, c old size, d length, bytes overwritten
 *   T  truncate:   a inode, b new size, c old size, bytes removed
 *   S  file sync:  a inode, b journal length when the sync began
 *   N  create:     a inode, text path
 *   D  mkdir:      text path
 *   R  rename:     a inode of the replaced file or 0, text "from\0to"
 *   U  unlink:     a inode, text path
 *   Y  dir sync:   b journal length when the sync began, text path
 *
 * FAULTY_DIR/control is read on every call, and has these 24 bytes:
 *
 *   i64  nanoseconds to add to the wall clock
 *   i32  milliseconds that each sync takes
 *   i32  1 if syncs fail
 *   i32  1 if the disk is full; 2 if a quota is exceeded, which statfs hides
 *   i32  1 for copy-on-write, as on ZFS: overwrites and truncations then need
 *        free space too, and unlinking a file frees space
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/statfs.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define ZFS_SUPER_MAGIC 0x2fc12fc1

struct control {
  int64_t clock_ns;
  int32_t sync_ms, sync_fails, is_full, copies_on_write;
};

struct head {
  char operation, zero[7];
  uint64_t a, b, c, d;
  uint32_t text_length, bytes_length;
};

static const char *root, *kept_path;
static int journal = -1;
static const struct control *control;
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
/* Bytes freed by unlinking files from a full copy-on-write disk. */
static int64_t free_bytes;

/* Returns the C library's implementation of an intercepted function. */
#define REAL(name)                                        \
  ({                                                      \
    static __typeof__(&name) found;                       \
    if (found == NULL) found = (__typeof__(&name))real(#name); \
    found;                                                \
  })

static void *real(const char *name) {
  void *found = dlsym(RTLD_NEXT, name);
  if (found == NULL) abort();
  return found;
}

__attribute__((constructor)) static void initialize(void) {
  static char kept[PATH_MAX];
  char path[PATH_MAX];
  const char *directory = getenv("FAULTY_DIR");
  root = getenv("FAULTY_ROOT");
  if (directory == NULL || root == NULL) return;
  snprintf(kept, sizeof kept, "%s/kept", directory);
  kept_path = kept;
  REAL(mkdir)(kept, 0700);
  snprintf(path, sizeof path, "%s/control", directory);
  int file = REAL(open64)(path, O_RDONLY | O_CLOEXEC);
  if (file < 0) abort();
  control = mmap(NULL, sizeof *control, PROT_READ, MAP_SHARED, file, 0);
  if (control == MAP_FAILED) abort();
  REAL(close)(file);
  snprintf(path, sizeof path, "%s/journal", directory);
  journal = REAL(open64)(path, O_RDWR | O_CREAT | O_APPEND | O_CLOEXEC, 0600);
  if (journal < 0) abort();
}

/* Reports whether a path is under FAULTY_ROOT or is that directory itself, whose
 * sync makes its entries durable. */
static int is_tracked(const char *path) {
  if (journal < 0 || path == NULL) return 0;
  size_t length = strlen(root);
  if (strncmp(path, root, length) == 0) return 1;
  return strlen(path) == length - 1 && strncmp(path, root, length - 1) == 0;
}

static uint64_t journal_length(void) { return lseek64(journal, 0, SEEK_END); }

/* Appends a journal entry, or aborts on failure. The caller must hold the lock. */
static void record(char operation, uint64_t a, uint64_t b, uint64_t c,
                   uint64_t d, const char *text, size_t text_length,
                   const void *bytes, size_t bytes_length) {
  struct head head = {operation, {0}, a, b, c, d, text_length, bytes_length};
  struct iovec parts[3] = {{&head, sizeof head},
                           {(void *)text, text_length},
                           {(void *)bytes, bytes_length}};
  ssize_t all = sizeof head + text_length + bytes_length;
  if (REAL(writev)(journal, parts, 3) != all) abort();
}

/* Accounts for a write of `length` bytes that grows its file by `growth`. Returns
 * 0 and sets errno if there is not enough space. */
static int reserve_space(int64_t length, int64_t growth) {
  if (!control->is_full) return 1;
  int64_t needed = control->copies_on_write ? length : growth;
  if (needed > 0 && needed > free_bytes) {
    errno = control->is_full == 2 ? EDQUOT : ENOSPC;
    return 0;
  }
  if (growth > 0) free_bytes -= growth;
  return 1;
}

/* Hard-links an inode, so that its content survives a rename or unlink. */
static void link_inode(const char *path, uint64_t inode) {
  char link_path[PATH_MAX];
  snprintf(link_path, sizeof link_path, "%s/%llu", kept_path,
           (unsigned long long)inode);
  if (link(path, link_path) != 0 && errno != EEXIST) abort();
}

/* Stats `fd` and reports whether it is a file or directory under FAULTY_ROOT. */
static int stat_tracked(int fd, struct stat64 *found) {
  char link_path[64], path[PATH_MAX];
  if (journal < 0 || fd < 0 || fd == journal) return 0;
  if (fstat64(fd, found) != 0) return 0;
  if (!S_ISREG(found->st_mode) && !S_ISDIR(found->st_mode)) return 0;
  snprintf(link_path, sizeof link_path, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link_path, path, sizeof path - 1);
  if (length <= 0) return 0;
  path[length] = 0;
  return is_tracked(path);
}

static int open_at(int directory, const char *path, int flags, mode_t mode) {
  struct stat64 found;
  int is_new = is_tracked(path) && (flags & O_CREAT) && access(path, F_OK) != 0;
  if (is_new && control->is_full && free_bytes <= 0) {
    errno = ENOSPC;
    return -1;
  }
  if (is_tracked(path)) pthread_mutex_lock(&lock);
  int fd = directory == AT_FDCWD
               ? REAL(open64)(path, flags, mode)
               : REAL(openat64)(directory, path, flags, mode);
  if (is_tracked(path)) {
    int saved_errno = errno;
    if (fd >= 0 && fstat64(fd, &found) == 0 && S_ISREG(found.st_mode)) {
      link_inode(path, found.st_ino);
      if (is_new) record('N', found.st_ino, 0, 0, 0, path, strlen(path), NULL, 0);
    }
    pthread_mutex_unlock(&lock);
    errno = saved_errno;
  }
  return fd;
}

static mode_t read_mode(int flags, va_list rest) {
  return flags & (O_CREAT | O_TMPFILE) ? va_arg(rest, mode_t) : 0;
}

#define OPEN(name)                                    \
  int name(const char *path, int flags, ...) {        \
    va_list rest;                                     \
    va_start(rest, flags);                            \
    mode_t mode = read_mode(flags, rest);               \
    va_end(rest);                                     \
    return open_at(AT_FDCWD, path, flags, mode);      \
  }
OPEN(open)
OPEN(open64)

int openat64(int directory, const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = read_mode(flags, rest);
  va_end(rest);
  return open_at(directory, path, flags, mode);
}

/* Journals the bytes in [position, position + length) before they are changed. */
static void record_region(char operation, int fd, const struct stat64 *found,
                          uint64_t position, uint64_t length, uint64_t b) {
  uint64_t size = found->st_size;
  uint64_t end = position + length < size ? position + length : size;
  uint64_t old_length = end > position ? end - position : 0;
  char *old = malloc(old_length + 1);
  uint64_t done = 0;
  while (done < old_length) {
    ssize_t count = pread64(fd, old + done, old_length - done, position + done);
    if (count <= 0) abort();
    done += count;
  }
  record(operation, found->st_ino, b, size, length, NULL, 0, old, old_length);
  free(old);
}

static ssize_t write_at(int fd, const struct iovec *parts, int count,
                        off64_t position) {
  struct stat64 found;
  if (!stat_tracked(fd, &found)) {
    return position < 0 ? REAL(writev)(fd, parts, count)
                        : REAL(pwrite64)(fd, parts->iov_base, parts->iov_len,
                                         position);
  }
  size_t length = 0;
  for (int n = 0; n < count; n++) length += parts[n].iov_len;
  off64_t begin = position < 0 ? lseek64(fd, 0, SEEK_CUR) : position;
  /* An overwrite in place usually needs no new blocks. */
  if (!reserve_space(length, begin + (off64_t)length - found.st_size)) return -1;
  pthread_mutex_lock(&lock);
  off64_t from = position < 0 ? lseek64(fd, 0, SEEK_CUR) : position;
  fstat64(fd, &found);
  record_region('W', fd, &found, from, length, from);
  ssize_t done =
      position < 0
          ? REAL(writev)(fd, parts, count)
          : REAL(pwrite64)(fd, parts->iov_base, parts->iov_len, position);
  pthread_mutex_unlock(&lock);
  return done;
}

ssize_t write(int fd, const void *bytes, size_t length) {
  struct iovec part = {(void *)bytes, length};
  return write_at(fd, &part, 1, -1);
}

ssize_t writev(int fd, const struct iovec *parts, int count) {
  return write_at(fd, parts, count, -1);
}

ssize_t pwrite64(int fd, const void *bytes, size_t length, off64_t position) {
  struct iovec part = {(void *)bytes, length};
  return write_at(fd, &part, 1, position);
}

static int truncate_to(int fd, off64_t size) {
  struct stat64 found;
  if (!stat_tracked(fd, &found)) return REAL(ftruncate64)(fd, size);
  if (!reserve_space(1, 0)) return -1;
  pthread_mutex_lock(&lock);
  fstat64(fd, &found);
  uint64_t cut = found.st_size > size ? found.st_size - size : 0;
  record_region('T', fd, &found, size, cut, size);
  int result = REAL(ftruncate64)(fd, size);
  pthread_mutex_unlock(&lock);
  return result;
}

int ftruncate(int fd, off_t size) { return truncate_to(fd, size); }
int ftruncate64(int fd, off64_t size) { return truncate_to(fd, size); }

static int sync_file(int fd, int is_data_only) {
  struct stat64 found;
  char link_path[64], path[PATH_MAX];
  if (!stat_tracked(fd, &found)) {
    return is_data_only ? REAL(fdatasync)(fd) : REAL(fsync)(fd);
  }
  pthread_mutex_lock(&lock);
  uint64_t sync_start = journal_length();
  pthread_mutex_unlock(&lock);
  int delay_ms = control->sync_ms;
  if (delay_ms > 0) {
    struct timespec pause = {delay_ms / 1000, delay_ms % 1000 * 1000000L};
    nanosleep(&pause, NULL);
  }
  if (control->sync_fails) {
    errno = EIO;
    return -1;
  }
  pthread_mutex_lock(&lock);
  if (S_ISDIR(found.st_mode)) {
    snprintf(link_path, sizeof link_path, "/proc/self/fd/%d", fd);
    ssize_t length = readlink(link_path, path, sizeof path);
    record('Y', 0, sync_start, 0, 0, path, length > 0 ? length : 0, NULL, 0);
  } else {
    record('S', found.st_ino, sync_start, 0, 0, NULL, 0, NULL, 0);
  }
  pthread_mutex_unlock(&lock);
  return 0;
}

int fdatasync(int fd) { return sync_file(fd, 1); }
int fsync(int fd) { return sync_file(fd, 0); }

int mkdir(const char *path, mode_t mode) {
  if (!is_tracked(path)) return REAL(mkdir)(path, mode);
  pthread_mutex_lock(&lock);
  int result = REAL(mkdir)(path, mode);
  int saved_errno = errno;
  if (result == 0) record('D', 0, 0, 0, 0, path, strlen(path), NULL, 0);
  pthread_mutex_unlock(&lock);
  errno = saved_errno;
  return result;
}

int rename(const char *from, const char *to) {
  struct stat64 found;
  char both[2 * PATH_MAX];
  if (!is_tracked(from)) return REAL(rename)(from, to);
  pthread_mutex_lock(&lock);
  uint64_t replaced = lstat64(to, &found) == 0 ? found.st_ino : 0;
  if (replaced != 0) link_inode(to, replaced);
  int length = snprintf(both, sizeof both, "%s%c%s", from, 0, to);
  int result = REAL(rename)(from, to);
  int saved_errno = errno;
  if (result == 0) record('R', replaced, 0, 0, 0, both, length, NULL, 0);
  pthread_mutex_unlock(&lock);
  errno = saved_errno;
  return result;
}

int unlink(const char *path) {
  struct stat64 found;
  if (!is_tracked(path)) return REAL(unlink)(path);
  pthread_mutex_lock(&lock);
  int is_file = lstat64(path, &found) == 0 && S_ISREG(found.st_mode);
  if (is_file) link_inode(path, found.st_ino);
  int result = REAL(unlink)(path);
  int saved_errno = errno;
  if (result == 0 && is_file) {
    if (control->is_full && control->copies_on_write) free_bytes += found.st_size;
    record('U', found.st_ino, 0, 0, 0, path, strlen(path), NULL, 0);
  }
  pthread_mutex_unlock(&lock);
  errno = saved_errno;
  return result;
}

int statfs64(const char *path, struct statfs64 *found) {
  int result = REAL(statfs64)(path, found);
  if (result != 0 || !is_tracked(path)) return result;
  if (control->is_full == 1) found->f_bavail = free_bytes / found->f_bsize;
  /* On ZFS the agent reserves space with writes, which this library counts. It
   * cannot see fallocate, which the agent looks up in the C library itself. */
  if (control->copies_on_write) found->f_type = ZFS_SUPER_MAGIC;
  return result;
}

int statfs(const char *path, struct statfs *found) {
  return statfs64(path, (struct statfs64 *)found);
}

int clock_gettime(clockid_t clock, struct timespec *now) {
  int result = REAL(clock_gettime)(clock, now);
  if (result != 0 || control == NULL) return result;
  if (clock != CLOCK_REALTIME && clock != CLOCK_REALTIME_COARSE) return result;
  int64_t all = now->tv_sec * 1000000000LL + now->tv_nsec + control->clock_ns;
  now->tv_sec = all / 1000000000LL;
  now->tv_nsec = all % 1000000000LL;
  return 0;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
  struct timespec precise;
  (void)zone;
  if (clock_gettime(CLOCK_REALTIME, &precise) != 0) return -1;
  now->tv_sec = precise.tv_sec;
  now->tv_usec = precise.tv_nsec / 1000;
  return 0;
}

time_t time(time_t *out) {
  struct timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  if (out != NULL) *out = now.tv_sec;
  return now.tv_sec;
}
