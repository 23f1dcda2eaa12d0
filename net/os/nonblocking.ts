/**
 * Writes to a descriptor in non-blocking mode, with write(2) and poll(2).
 *
 * O_NONBLOCK is shared by all processes that have the same pipe or terminal, so a
 * parent or a sibling may set it at any time. The runtime's own write then fails with
 * EAGAIN without reporting how much it wrote, and a retry would duplicate bytes.
 */
import { openSystemLibrary } from "./libc.ts";

const IS_MACOS = Deno.build.os === "darwin";
const F_GETFL = 3;
const O_NONBLOCK = IS_MACOS ? 0x4 : 0x800;
const EINTR = 4;
const EAGAIN = IS_MACOS ? 35 : 11;
const POLLOUT = 4;
const POLLERR = 8;
const POLLHUP = 16;
const NO_TIMEOUT = -1;

const libc = openSystemLibrary({
  fcntl: { parameters: ["i32", "i32"], result: "i32" },
  write: { parameters: ["i32", "buffer", "usize"], result: "isize" },
  poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
  errnoAddress: {
    name: IS_MACOS ? "__error" : "__errno_location",
    parameters: [],
    result: "pointer",
  },
})?.symbols;

/**
 * The writer for non-blocking descriptors. It is an object so that tests can
 * replace `write` to capture output.
 */
export const nonBlocking = {
  /**
   * Writes to a non-blocking descriptor, waiting whenever it is full, and
   * returns the unwritten bytes. It writes nothing to a blocking descriptor. It
   * stops at an error without throwing; the caller gets the error when it
   * writes the remainder.
   */
  write(descriptor: number, bytes: Uint8Array): Uint8Array {
    if (libc === undefined) return bytes;
    if ((libc.fcntl(descriptor, F_GETFL) & O_NONBLOCK) === 0) return bytes;
    const errnoView = new Deno.UnsafePointerView(libc.errnoAddress()!);
    let remaining = bytes as Uint8Array<ArrayBuffer>;
    while (remaining.length > 0) {
      const count = libc.write(descriptor, remaining, BigInt(remaining.length));
      const errorNumber = count < 0 ? errnoView.getInt32() : 0;
      if (errorNumber === 0) remaining = remaining.subarray(Number(count));
      else if (errorNumber !== EAGAIN && errorNumber !== EINTR) break;
      // struct pollfd: int fd, short events, short revents; little-endian.
      else libc.poll(Int32Array.of(descriptor, POLLOUT), 1n, NO_TIMEOUT);
    }
    return remaining;
  },
};

/**
 * Reports whether a small write to a descriptor would succeed, block, or fail
 * because the reader has closed it. Returns "ready" if the state cannot be
 * determined.
 */
export function pollOutput(descriptor: number): "ready" | "full" | "closed" {
  const pollfd = Int32Array.of(descriptor, POLLOUT);
  if (libc?.poll(pollfd, 1n, 0) === 0) return "full";
  const events = pollfd[1]! >>> 16;
  return (events & (POLLERR | POLLHUP)) === 0 ? "ready" : "closed";
}
