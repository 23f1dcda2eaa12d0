/**
 * Decodes a snapshot from the leader in time slices, before Raft accepts it. The
 * replica keeps serving its old state meanwhile, and then adopts the decoded one.
 */
import { assert } from "../../assert.ts";
import { concatInSteps } from "../../bytes/byte_steps.ts";
import { isUnsupportedLevelError } from "../../cluster/features/feature_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { isProglogError } from "../../errors.ts";
import type { Snapshot } from "../../raft/messages.ts";
import type { Steps } from "../../timing/steps.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";

type Chunks = readonly Uint8Array[];

/** A valid snapshot in both of its forms. */
export interface DecodedSnapshot {
  readonly bytes: Uint8Array;
  readonly sections: Sections;
}

/** The dependencies of `SnapshotDecoder`. */
export interface SnapshotDecoderParts {
  readonly sections: Sections;
  readonly slicer: TimeSlicer;
}

/** Validates incoming snapshots, one at a time. */
export class SnapshotDecoder {
  /** Called with the message that Raft must receive again to learn the result. */
  onDecoded: (message: Snapshot) => void = () => {};
  /** Called if a snapshot requires a newer version. */
  onFailure: (cause: unknown) => void = () => {};
  readonly #parts: SnapshotDecoderParts;
  /** The result for each transfer. It is freed when Raft drops the transfer's chunks. */
  readonly #results = new WeakMap<
    Chunks,
    DecodedSnapshot | "pending" | "invalid"
  >();
  #running: AbortController | undefined;

  constructor(parts: SnapshotDecoderParts) {
    this.#parts = parts;
  }

  /** Implements `SnapshotValidator`. */
  validate(chunks: Chunks, message: Snapshot): boolean | "pending" {
    if (!this.#results.has(chunks)) this.#start(chunks, message);
    const result = this.#results.get(chunks);
    return result === "pending" ? result : result !== "invalid";
  }

  /** Returns a snapshot that `validate` has accepted. */
  get(chunks: Chunks): DecodedSnapshot {
    const result = this.#results.get(chunks);
    assert(typeof result === "object", "The snapshot has not been validated");
    return result;
  }

  /** Abandons the snapshot that is being decoded, if any. */
  cancel(): void {
    this.#running?.abort();
  }

  #start(chunks: Chunks, message: Snapshot): void {
    const { slicer } = this.#parts;
    this.cancel();
    const { signal } = this.#running = new AbortController();
    this.#results.set(chunks, "pending");
    slicer.run(this.#decode(chunks), signal).then((result) => {
      this.#results.set(chunks, result);
      if (!signal.aborted) this.onDecoded(message);
    }, (error) => {
      if (error !== signal.reason) this.onFailure(error);
    });
  }

  *#decode(chunks: Chunks): Steps<DecodedSnapshot | "invalid"> {
    const bytes = yield* concatInSteps(chunks);
    try {
      const sections = yield* this.#parts.sections.decodeInSteps(bytes);
      return { bytes, sections };
    } catch (error) {
      if (!isProglogError(error) || isUnsupportedLevelError(error)) throw error;
      return "invalid";
    }
  }
}
