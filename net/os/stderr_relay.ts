/**
 * Copies a child's stderr to this process's stderr, and keeps its tail. A slow reader
 * applies back-pressure to the child and does not block the event loop. If the reader
 * has closed the pipe, the bytes are dropped.
 */
import { concatBytes } from "../../core/bytes/bytes.ts";
import { pollOutput } from "./nonblocking.ts";
import { tryWriteStderr } from "./terminal.ts";

const STDERR_DESCRIPTOR = 2;
/** Number of trailing bytes that are kept for `lastLine`. */
const TAIL_BYTES = 4096;
/**
 * Maximum size of one write: PIPE_BUF on Linux, which a writable pipe accepts
 * without blocking.
 */
const WRITE_BYTES_MAX = 4096;
const POLL_INTERVAL_MS = 10;
/**
 * Number of idle polls after which `drain` stops waiting for a pipe that a
 * background process keeps open.
 */
const DRAIN_POLLS_MAX = 5;
/**
 * Maximum number of bytes that `drain` waits for. It is the largest pipe
 * buffer, so any further bytes were written after the child exited.
 */
const DRAIN_BYTES_MAX = 1024 * 1024;

/** Relays one child's stderr until every process has closed it. */
export class StderrRelay {
  #tail: Uint8Array = new Uint8Array(0);
  #bytesRead = 0;
  #isWriting = false;
  readonly #finished: Promise<void>;

  constructor(stream: ReadableStream<Uint8Array>) {
    this.#finished = this.#relay(stream);
  }

  /**
   * Waits until the output of an exited child has been relayed. The relay
   * continues afterwards for the child's background processes.
   */
  async drain(): Promise<void> {
    const bytesReadMax = this.#bytesRead + DRAIN_BYTES_MAX;
    const { promise, resolve } = Promise.withResolvers<void>();
    let idlePolls = 0;
    // Count timer callbacks instead of elapsed time, so that no output is lost
    // on a busy machine.
    const timer = setInterval(() => {
      if (!this.#isWriting) idlePolls += 1;
      if (idlePolls >= DRAIN_POLLS_MAX || this.#bytesRead > bytesReadMax) {
        resolve();
      }
    }, POLL_INTERVAL_MS);
    await Promise.race([this.#finished, promise]);
    clearInterval(timer);
  }

  /** Returns the last non-blank line. A carriage return also ends a line. */
  getLastLine(): string {
    const lines = new TextDecoder().decode(this.#tail).split(/[\r\n]/);
    return lines.findLast((line) => line.trim() !== "")?.trim() ?? "";
  }

  async #relay(stream: ReadableStream<Uint8Array>): Promise<void> {
    for await (const chunk of stream) {
      this.#bytesRead += chunk.length;
      this.#tail = concatBytes([this.#tail, chunk.subarray(-TAIL_BYTES)])
        .subarray(-TAIL_BYTES);
      this.#isWriting = true;
      for (
        let position = 0;
        position < chunk.length;
        position += WRITE_BYTES_MAX
      ) {
        const piece = chunk.subarray(position, position + WRITE_BYTES_MAX);
        await whenStderrIsReady(() => tryWriteStderr(piece));
      }
      this.#isWriting = false;
    }
  }
}

/** Calls `write` as soon as a small write to stderr would not block. */
export async function whenStderrIsReady(write: () => void): Promise<void> {
  while (pollOutput(STDERR_DESCRIPTOR) === "full") {
    await new Promise((resolve) => setTimeout(resolve, POLL_INTERVAL_MS));
  }
  write();
}
