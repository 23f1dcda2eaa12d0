/*
 * A machine that can lose power, for one process: preloaded into an agent
 * (LD_PRELOAD), it keeps an undo journal of everything that the process did to
 * files below FAULTY_ROOT, and applies the faults that FAULTY_DIR/control asks
 * for. power_loss.ts undoes what no sync has made durable.
 *
 * Names follow POSIX strictly: a name lasts by an fsync of its directory only.
 * Every inode that is touched gets a second name, FAULTY_DIR/kept/INODE, so that
 * its content can be mended whatever became of its first one.
 *
 * FAULTY_DIR/journal, little-endian, appended only; an entry's number is its
 * position in the file:
 *
 *   0  1  operation   1  7  zero
 *   8  8  a          16  8  b          24  8  c          32  8  d
 *  40  4  length of the text          44  4  length of the bytes
 *  48     text (a path, or two with a zero between), then bytes
 *
 *   W  a write:   a inode, b position, c size before, d length, bytes overwritten
 *   T  truncate:  a inode, b new size, c size before, bytes cut off
 *   S  synced:    a inode, b journal's length when the sync began
 *   N  new file:  a inode, text its path
 *   D  directory: text its path
 *   R  rename:    a inode of what was replaced or 0, text "from\0to"
 *   U  unlinked:  a inode, text its path
 *   Y  a directory was synced: b journal's length when it began, text its path
 *
 * FAULTY_DIR/control, 24 bytes, read at each call: i64 nanoseconds to add to the
 * wall clock, then i32 milliseconds that a sync takes, i32 1 where syncs fail,
 * i32 1 where the disk is full and 2 where a quota is, of which statfs knows
 * nothing, i32 1 where the file system copies on write, as ZFS does: then what is
 * written over needs room, too, and a truncate, and what is removed gives some.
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
/* What was removed from a full disk that copies on write. */
static int64_t room;

/* The C library's own function of that name. */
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

__attribute__((constructor)) static void begin(void) {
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

/* The root itself too, without its slash: its sync keeps what is made in it. */
static int is_ours(const char *path) {
  if (journal < 0 || path == NULL) return 0;
  size_t length = strlen(root);
  if (strncmp(path, root, length) == 0) return 1;
  return strlen(path) == length - 1 && strncmp(path, root, length - 1) == 0;
}

static uint64_t journal_length(void) { return lseek64(journal, 0, SEEK_END); }

/* The caller holds the lock. A journal that cannot be written ends the test. */
static void note(char operation, uint64_t a, uint64_t b, uint64_t c,
                 uint64_t d, const char *text, size_t text_length, const void *bytes,
                 size_t bytes_length) {
  struct head head = {operation, {0}, a, b, c, d, text_length, bytes_length};
  struct iovec parts[3] = {{&head, sizeof head},
                           {(void *)text, text_length},
                           {(void *)bytes, bytes_length}};
  ssize_t all = sizeof head + text_length + bytes_length;
  if (REAL(writev)(journal, parts, 3) != all) abort();
}

/* Whether a write of `length` bytes that makes the file grow finds room. */
static int has_room(int64_t length, int64_t growth) {
  if (!control->is_full) return 1;
  int64_t needed = control->copies_on_write ? length : growth;
  if (needed > 0 && needed > room) {
    errno = control->is_full == 2 ? EDQUOT : ENOSPC;
    return 0;
  }
  if (growth > 0) room -= growth;
  return 1;
}

/* A second name for an inode, so that its content outlives its first. */
static void keep(const char *path, uint64_t inode) {
  char second[PATH_MAX];
  snprintf(second, sizeof second, "%s/%llu", kept_path,
           (unsigned long long)inode);
  if (link(path, second) != 0 && errno != EEXIST) abort();
}

/* Regular files below the root: their inode and size; else 0. */
static int look(int fd, struct stat64 *found) {
  char link_path[64], path[PATH_MAX];
  if (journal < 0 || fd < 0 || fd == journal) return 0;
  if (fstat64(fd, found) != 0) return 0;
  if (!S_ISREG(found->st_mode) && !S_ISDIR(found->st_mode)) return 0;
  snprintf(link_path, sizeof link_path, "/proc/self/fd/%d", fd);
  ssize_t length = readlink(link_path, path, sizeof path - 1);
  if (length <= 0) return 0;
  path[length] = 0;
  return is_ours(path);
}

static int open_at(int directory, const char *path, int flags, mode_t mode) {
  struct stat64 found;
  int is_new = is_ours(path) && (flags & O_CREAT) && access(path, F_OK) != 0;
  if (is_new && control->is_full && room <= 0) {
    errno = ENOSPC;
    return -1;
  }
  if (is_ours(path)) pthread_mutex_lock(&lock);
  int fd = directory == AT_FDCWD
               ? REAL(open64)(path, flags, mode)
               : REAL(openat64)(directory, path, flags, mode);
  if (is_ours(path)) {
    int problem = errno;
    if (fd >= 0 && fstat64(fd, &found) == 0 && S_ISREG(found.st_mode)) {
      keep(path, found.st_ino);
      if (is_new) note('N', found.st_ino, 0, 0, 0, path, strlen(path), NULL, 0);
    }
    pthread_mutex_unlock(&lock);
    errno = problem;
  }
  return fd;
}

static mode_t mode_of(int flags, va_list rest) {
  return flags & (O_CREAT | O_TMPFILE) ? va_arg(rest, mode_t) : 0;
}

#define OPEN(name)                                    \
  int name(const char *path, int flags, ...) {        \
    va_list rest;                                     \
    va_start(rest, flags);                            \
    mode_t mode = mode_of(flags, rest);               \
    va_end(rest);                                     \
    return open_at(AT_FDCWD, path, flags, mode);      \
  }
OPEN(open)
OPEN(open64)

int openat64(int directory, const char *path, int flags, ...) {
  va_list rest;
  va_start(rest, flags);
  mode_t mode = mode_of(flags, rest);
  va_end(rest);
  return open_at(directory, path, flags, mode);
}

/* Notes what lies in [position, position + length) before it is written over. */
static void note_region(char operation, int fd, const struct stat64 *found,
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
  note(operation, found->st_ino, b, size, length, NULL, 0, old, old_length);
  free(old);
}

static ssize_t write_at(int fd, const struct iovec *parts, int count,
                        off64_t position) {
  struct stat64 found;
  if (!look(fd, &found)) {
    return position < 0 ? REAL(writev)(fd, parts, count)
                        : REAL(pwrite64)(fd, parts->iov_base, parts->iov_len,
                                         position);
  }
  size_t length = 0;
  for (int n = 0; n < count; n++) length += parts[n].iov_len;
  off64_t begin = position < 0 ? lseek64(fd, 0, SEEK_CUR) : position;
  /* What is overwritten in place mostly has its blocks already. */
  if (!has_room(length, begin + (off64_t)length - found.st_size)) return -1;
  pthread_mutex_lock(&lock);
  off64_t from = position < 0 ? lseek64(fd, 0, SEEK_CUR) : position;
  fstat64(fd, &found);
  note_region('W', fd, &found, from, length, from);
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
  if (!look(fd, &found)) return REAL(ftruncate64)(fd, size);
  if (!has_room(1, 0)) return -1;
  pthread_mutex_lock(&lock);
  fstat64(fd, &found);
  uint64_t cut = found.st_size > size ? found.st_size - size : 0;
  note_region('T', fd, &found, size, cut, size);
  int result = REAL(ftruncate64)(fd, size);
  pthread_mutex_unlock(&lock);
  return result;
}

int ftruncate(int fd, off_t size) { return truncate_to(fd, size); }
int ftruncate64(int fd, off64_t size) { return truncate_to(fd, size); }

static int sync_file(int fd, int is_data_only) {
  struct stat64 found;
  char link_path[64], path[PATH_MAX];
  if (!look(fd, &found)) {
    return is_data_only ? REAL(fdatasync)(fd) : REAL(fsync)(fd);
  }
  pthread_mutex_lock(&lock);
  uint64_t begun = journal_length();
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
    note('Y', 0, begun, 0, 0, path, length > 0 ? length : 0, NULL, 0);
  } else {
    note('S', found.st_ino, begun, 0, 0, NULL, 0, NULL, 0);
  }
  pthread_mutex_unlock(&lock);
  return 0;
}

int fdatasync(int fd) { return sync_file(fd, 1); }
int fsync(int fd) { return sync_file(fd, 0); }

int mkdir(const char *path, mode_t mode) {
  if (!is_ours(path)) return REAL(mkdir)(path, mode);
  pthread_mutex_lock(&lock);
  int result = REAL(mkdir)(path, mode);
  int problem = errno;
  if (result == 0) note('D', 0, 0, 0, 0, path, strlen(path), NULL, 0);
  pthread_mutex_unlock(&lock);
  errno = problem;
  return result;
}

int rename(const char *from, const char *to) {
  struct stat64 found;
  char both[2 * PATH_MAX];
  if (!is_ours(from)) return REAL(rename)(from, to);
  pthread_mutex_lock(&lock);
  uint64_t replaced = lstat64(to, &found) == 0 ? found.st_ino : 0;
  if (replaced != 0) keep(to, replaced);
  int length = snprintf(both, sizeof both, "%s%c%s", from, 0, to);
  int result = REAL(rename)(from, to);
  int problem = errno;
  if (result == 0) note('R', replaced, 0, 0, 0, both, length, NULL, 0);
  pthread_mutex_unlock(&lock);
  errno = problem;
  return result;
}

int unlink(const char *path) {
  struct stat64 found;
  if (!is_ours(path)) return REAL(unlink)(path);
  pthread_mutex_lock(&lock);
  int is_file = lstat64(path, &found) == 0 && S_ISREG(found.st_mode);
  if (is_file) keep(path, found.st_ino);
  int result = REAL(unlink)(path);
  int problem = errno;
  if (result == 0 && is_file) {
    if (control->is_full && control->copies_on_write) room += found.st_size;
    note('U', found.st_ino, 0, 0, 0, path, strlen(path), NULL, 0);
  }
  pthread_mutex_unlock(&lock);
  errno = problem;
  return result;
}

int statfs64(const char *path, struct statfs64 *found) {
  int result = REAL(statfs64)(path, found);
  if (result != 0 || !is_ours(path)) return result;
  if (control->is_full == 1) found->f_bavail = room / found->f_bsize;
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
