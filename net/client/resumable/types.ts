/** The public types of the resumable store. */

/** A part of an answer. It may hold several appended chunks. */
export interface ResumableEntry {
  /** An opaque position, from which `read` continues after `chunk`. */
  readonly cursor: string;
  readonly chunk: Uint8Array;
}

/** The state of an answer. */
export type ResumableStatus = "streaming" | "done" | "error" | "missing";

/** The right to write one generation of an answer. It is valid in any process. */
export interface ResumableLease {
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
  /** Makes the first caller the producer of the answer, and all others consumers. */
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
  /** Returns the state of the answer. Waits up to 10 s if its writer seems dead. */
  status(id: string): Promise<ResumableStatus>;
  /** Deletes the answer, if it exists. Its writer and its readers get `missing`. */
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
  /** Ends the answer. Returns false if it had ended or `lease` was superseded. */
  finalize(
    id: string,
    status: "done" | "error",
    error?: string,
    lease?: ResumableLease,
  ): Promise<boolean>;
}
