// Usage: slow_sync DELAY_FILE COMMAND...
//
// Runs COMMAND under this process ID, and replaces each fsync and fdatasync with
// a delay. DELAY_FILE holds the delay in microseconds, and may change at any
// time. The syncs do not reach the disk, so use this for benchmarks only. It uses
// seccomp, and therefore works for programs in any language.
#define _GNU_SOURCE
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <poll.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <sys/syscall.h>

#include "delay.h"

// A thread has at most one pending sync, so this also limits the threads.
enum { PENDING_MAX = 4096 };

// Installs the filter, and returns the descriptor that reports the syncs.
static int intercept_syncs(void) {
  struct sock_filter code[] = {
      BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fsync, 2, 0),
      BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fdatasync, 1, 0),
      BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW),
      BPF_STMT(BPF_RET, SECCOMP_RET_USER_NOTIF),
  };
  struct sock_fprog program = {sizeof code / sizeof *code, code};
  prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
  int flags = SECCOMP_FILTER_FLAG_NEW_LISTENER | SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV;
  int listener = syscall(SYS_seccomp, SECCOMP_SET_MODE_FILTER, flags, &program);
  if (listener < 0) err(1, "cannot intercept syncs (Linux 5.19 or later is required)");
  return listener;
}

// Completes each sync after the delay.
static _Noreturn void serve(int listener, int delay_file) {
  static struct { __u64 id; long due_us; } pending[PENDING_MAX];
  for (unsigned head = 0, tail = 0;;) {
    long wait_us = head == tail ? IDLE_WAIT_US : pending[head % PENDING_MAX].due_us - now_us();
    if (wait_us <= 0) {
      struct seccomp_notif_resp response = {.id = pending[head++ % PENDING_MAX].id};
      ioctl(listener, SECCOMP_IOCTL_NOTIF_SEND, &response);
      continue;
    }
    struct pollfd readable = {listener, POLLIN};
    struct timespec timeout = to_timespec(wait_us);
    struct seccomp_notif call = {0};
    if (ppoll(&readable, 1, &timeout, NULL) < 1) continue;
    if (ioctl(listener, SECCOMP_IOCTL_NOTIF_RECV, &call) < 0) continue;
    if (tail - head == PENDING_MAX) errx(1, "too many pending syncs");
    pending[tail % PENDING_MAX].id = call.id;
    pending[tail++ % PENDING_MAX].due_us = now_us() + read_delay_us(delay_file);
  }
}

int main(int argc, char **argv) {
  if (argc < 3) errx(2, "usage: slow_sync DELAY_FILE COMMAND...");
  int delay_file = open_delay_file(argv[1]);
  int listener = intercept_syncs();
  pid_t child = fork();
  if (child < 0) err(1, "cannot fork");
  if (child > 0) {
    execvp(argv[2], argv + 2);
    err(1, "cannot run %s", argv[2]);
  }
  prctl(PR_SET_PDEATHSIG, SIGKILL);
  prctl(PR_SET_TIMERSLACK, 1);
  serve(listener, delay_file);
}
