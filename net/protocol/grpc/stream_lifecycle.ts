/**
 * The lifecycle that gRPC calls and plain HTTP requests share on a server: the abort
 * signal, the memory charged to the connection, and closing exactly once.
 */
import type { ConnectionHost, ConnectionStream } from "./connection_host.ts";
import type { StatusError } from "./status.ts";

/** Tracks whether a stream is open and how much request memory it holds. */
export class StreamLifecycle {
  readonly #host: ConnectionHost;
  readonly #stream: ConnectionStream;
  #isClosed = false;
  #isRunning = false;
  #failure: StatusError | undefined;
  #controller: AbortController | undefined;
  #heldBytes = 0;

  constructor(host: ConnectionHost, stream: ConnectionStream) {
    this.#host = host;
    this.#stream = stream;
  }

  /** Whether `close` has been called. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Whether the complete request has been passed to the handler. */
  get isRunning(): boolean {
    return this.#isRunning;
  }

  /** The error that closed the stream, if any. */
  get failure(): StatusError | undefined {
    return this.#failure;
  }

  /** A signal that aborts with `failure`. Created lazily, as few handlers use it. */
  get signal(): AbortSignal {
    if (this.#controller === undefined) {
      this.#controller = new AbortController();
      if (this.#failure !== undefined) this.#controller.abort(this.#failure);
    }
    return this.#controller.signal;
  }

  /** The memory that closing would free. A running handler retains its request. */
  get reclaimableBytes(): number {
    return this.#isRunning ? 0 : this.#heldBytes;
  }

  /** Records that the complete request has been passed to the handler. */
  markRunning(): void {
    this.#isRunning = true;
  }

  /**
   * Sets the memory that is charged to the connection for this stream; a closed stream
   * is charged nothing. An increase may evict any stream, including this one.
   */
  setHeldBytes(bytes: number): void {
    const delta = (this.#isClosed ? 0 : bytes) - this.#heldBytes;
    if (delta === 0) return;
    this.#heldBytes += delta;
    this.#host.inboundMemory.add(delta);
  }

  /**
   * Closes the stream, releases its memory and removes it from the connection. With a
   * `failure`, it also aborts the signal. Later calls have no effect.
   */
  close(failure?: StatusError): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#failure = failure;
    if (failure !== undefined) this.#controller?.abort(failure);
    this.setHeldBytes(0);
    this.#host.removeStream(this.#stream);
  }
}
