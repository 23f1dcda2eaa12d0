/**
 * Detects that the reader of stdout has closed its pipe while this process has
 * nothing to write. Without a write, only poll(2) reveals that.
 */
import { openLibc } from "./libc.ts";

const POLL_INTERVAL_MS = 1_000;
const STDOUT_DESCRIPTOR = 1;
/** The poll events for a closed reader: POLLERR and POLLHUP. */
const CLOSED_EVENTS = 8 | 16;

/**
 * Calls `listener` once when the reader closes stdout, and returns a function
 * that stops watching. It works only on Linux.
 */
export function onStdoutClosed(listener: () => void): () => void {
  const libc = openLibc({
    poll: { parameters: ["buffer", "usize", "i32"], result: "i32" },
  });
  if (libc === undefined) return () => undefined;
  // struct pollfd: int fd, short events, short revents.
  const pollfd = new Uint8Array(8);
  const view = new DataView(pollfd.buffer);
  view.setInt32(0, STDOUT_DESCRIPTOR, true);
  let isWatching = true;
  const stop = (): void => {
    if (isWatching) libc.close();
    isWatching = false;
    clearInterval(timer);
  };
  const timer = setInterval(() => {
    libc.symbols.poll(pollfd, 1n, 0);
    if ((view.getInt16(6, true) & CLOSED_EVENTS) === 0) return;
    stop();
    listener();
  }, POLL_INTERVAL_MS);
  Deno.unrefTimer(timer);
  return stop;
}
