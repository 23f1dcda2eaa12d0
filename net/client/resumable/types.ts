/**
 * The public types of the resumable store, which stores streams of AI model
 * output, called answers. Each time an ID is acquired, a new generation of its
 * answer begins.
 */

/**
 * A range of an answer's bytes, as yielded by `read`. It may span several
 * appended chunks.
 */
export interface ResumableEntry {
  /** An opaque position. Pass it to `read` to continue after `chunk`. */
  readonly cursor: string;
  /** The bytes in this range. */
  readonly chunk: Uint8Array;
}

/** The state of an answer. */
export type ResumableStatus = "streaming" | "done" | "error" | "missing";

/** The right to write one generation of an answer. It is valid in any process. */
export interface ResumableLease {
  /** An opaque value that identifies the generation. */
  readonly token: string;
}

/** The result of `acquireLease`. */
export type ResumableAcquisition =
  | { readonly role: "producer"; readonly lease: ResumableLease }
  | { readonly role: "consumer" };

/**
 * The required methods of assistant-stream's `ResumableStreamStore`. A failed call
 * throws a `ResumableStoreError`.
 */
export interface ResumableStore {
  /**
   * Creates the answer if it does not exist. Returns "producer" to the caller
   * that created it, and "consumer" to all others. `ttlMs` overrides the
   * store's setting for this answer.
   */
  acquire(
    id: string,
    options?: { readonly ttlMs?: number },
  ): Promise<"producer" | "consumer">;
  /** Appends a chunk. Throws `missing` or `finalized` if the answer is not open. */
  append(id: string, chunk: Uint8Array): Promise<void>;
  /** Ends the answer and stores its outcome. Returns false if it had already ended. */
  finalize(
    id: string,
    status: "done" | "error",
    error?: string,
  ): Promise<boolean>;
  /**
   * Yields the bytes after `cursor` ("" is the start) until the answer ends or
   * `signal` aborts. Throws if the answer has failed or is incomplete.
   */
  read(
    id: string,
    cursor: string,
    signal: AbortSignal,
  ): AsyncGenerator<ResumableEntry>;
  /**
   * Returns the state of the answer. It waits up to 10 seconds if the writer
   * appears to have died.
   */
  status(id: string): Promise<ResumableStatus>;
  /**
   * Deletes the answer, if it exists. Its writer and its readers fail with
   * `missing`.
   */
  delete(id: string): Promise<void>;
}

/** A `ResumableStore` with leases, which fence the writer of a replaced answer. */
export interface LeasedResumableStore extends ResumableStore {
  /** Like `acquire`, but also returns the producer's lease. */
  acquireLease(
    id: string,
    options?: { readonly ttlMs?: number },
  ): Promise<ResumableAcquisition>;
  /** Appends bytes, or text as UTF-8. Throws `missing` if `lease` was superseded. */
  append(
    id: string,
    chunk: Uint8Array | string,
    lease?: ResumableLease,
  ): Promise<void>;
  /**
   * Ends the answer. Returns false if it had already ended or `lease` was
   * superseded.
   */
  finalize(
    id: string,
    status: "done" | "error",
    error?: string,
    lease?: ResumableLease,
  ): Promise<boolean>;
}
