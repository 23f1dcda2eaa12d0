/**
 * Defines the messages between a replica and its pack worker, the thread that
 * sorts, compresses, compacts and checks records. The worker opens only temporary
 * files, and requests all other I/O from the replica, its host. Messages contain
 * only plain data of bounded size.
 */
import { AssertionError } from "../../../assert.ts";
import { isProglogError, ProglogError } from "../../../errors.ts";
import type { LogId } from "../../../ids.ts";
import type { ByteRange } from "../../../object_store.ts";
import type {
  CompactionOptions,
  CompactionTask,
} from "../../../pack/compaction/compactor.ts";
import type { CompactionProgress } from "../../../pack/compaction/progress.ts";
import type { PackLimits } from "../../../pack/limits.ts";
import type { Extent, Pack } from "../../../pack/manifest.ts";
import type { PackIdentity } from "../../../pack/pack_builder.ts";
import type { LostRange } from "../../../pack/salvage.ts";
import type { EntryChunk } from "../entry_chunk.ts";

/** Maximum number of rows in one message. */
export const PAGE_ROWS_MAX = 512;

/** The way in which a job rewrites the packs of its input. */
export type RewriteSpec =
  | { readonly kind: "copy" }
  | { readonly kind: "compact" }
    & Omit<CompactionOptions, "tasks" | "clock" | "scratch">
  | {
    readonly kind: "salvage";
    readonly logId: LogId | undefined;
    /** The number of peers that may have a copy of a local pack. */
    readonly peerCount: number;
  };

/** A job for the worker. Its input and its output are transferred as rows. */
export type JobSpec =
  | { readonly kind: "write"; readonly rewrite: RewriteSpec | undefined }
  | { readonly kind: "check"; readonly manifestName: string };

/** The state of a log that a job reads. */
export interface LogRow {
  readonly logId: LogId;
  /** The first live offset, or undefined if the log does not exist. */
  readonly startOffset: number | undefined;
  readonly isCompacted: boolean;
  readonly mayHaveGaps: boolean;
}

/** The progress of a log's compaction. */
interface ProgressRow {
  readonly kind: "progress";
  readonly logId: LogId;
  readonly progress: CompactionProgress;
}

/** A part of a job's input. */
export type InputRow =
  /** The progress of a log in the manifest that the checked one replaces. */
  | Omit<ProgressRow, "kind"> & { readonly kind: "previous_progress" }
  /** An extent of the manifest that the job rewrites or checks. */
  | { readonly kind: "extent"; readonly extent: Extent }
  /** An extent that the checked manifest replaces. */
  | { readonly kind: "replaced"; readonly extent: Extent }
  | ProgressRow
  | { readonly kind: "task"; readonly task: CompactionTask }
  /** A result of `CompactionTimes.getCutoffMs`. */
  | {
    readonly kind: "cutoff";
    readonly ageMs: number;
    readonly cutoffMs: number;
  };

/** A part of a job's output. */
export type OutputRow =
  | { readonly kind: "added" | "removed"; readonly extent: Extent }
  | ProgressRow
  | { readonly kind: "lost"; readonly range: LostRange };

/** One page of a sequence. */
export interface Page<T> {
  readonly items: readonly T[];
  /** The logs that the items mention for the first time in this job. */
  readonly logs: readonly LogRow[];
  readonly isLast: boolean;
}

/** The requests of a job, which its host serves. */
export interface HostMethods {
  /** Returns the next page of the input. */
  readInput(): Promise<Page<InputRow>>;
  /** Returns the next page of the entries. A new `scanId` starts at the first. */
  readEntries(scanId: number): Promise<Page<EntryChunk>>;
  /** Reads a range of this node's copy of a pack, or of a peer's. */
  readPack(pack: Pack, range: ByteRange, peer?: number): Promise<Uint8Array>;
  /** Reports that this node's copy of a pack could not be loaded. */
  reportFailure(pack: Pack, error: EncodedError): Promise<void>;
  /**
   * Returns up to a page of the logs that were trimmed or deleted since they were
   * sent. Rejects if the job must be abandoned.
   */
  poll(): Promise<LogRow[]>;
  /** Returns `CompactionTimes.getStampMs`. */
  getStampMs(): Promise<number>;
  /** Returns the identity of the next pack. */
  nextIdentity(): Promise<PackIdentity>;
  /** Stores a pack durably. */
  storePack(pack: Pack, bytes: Uint8Array<ArrayBuffer>): Promise<void>;
  /** Adds a page to the output. */
  writeOutput(rows: readonly OutputRow[]): Promise<void>;
}

/** A message from the host to the worker. */
export type HostMessage =
  | {
    readonly kind: "start";
    readonly spec: JobSpec;
    readonly limits: PackLimits;
    readonly scratchDirectory: string;
  }
  | {
    readonly kind: "response";
    readonly id: number;
    readonly value?: unknown;
    readonly error?: EncodedError;
  };

/** A call of one of the `HostMethods`. */
export interface WorkerRequest {
  readonly kind: "request";
  readonly id: number;
  readonly method: keyof HostMethods;
  readonly args: readonly unknown[];
}

/** A message from the worker to the host. "end" is the last message of a job. */
export type WorkerMessage =
  | WorkerRequest
  | { readonly kind: "end"; readonly error?: EncodedError };

/** Sends a message. The buffers in `transfer` move to the receiver. */
export type Send<T> = (message: T, transfer?: ArrayBuffer[]) => void;

/** The receiver of a worker's events. */
export interface WorkerListener {
  onMessage(message: WorkerMessage): void;
  /** Called if the thread has ended or could not start. */
  onExit(reason: string): void;
}

/** A thread that runs a `JobServer`. Messages arrive in order and asynchronously. */
export interface WorkerThread {
  readonly send: Send<HostMessage>;
  terminate(): void;
}

/** An error as plain data. One without a code is a bug. */
export type EncodedError =
  | Pick<ProglogError, "code" | "message" | "details" | "outcome">
  | { readonly code?: undefined; readonly message: string };

/** Converts an error to plain data. */
export function encodeError(error: unknown): EncodedError {
  if (!isProglogError(error)) {
    return { message: (error instanceof Error && error.stack) || `${error}` };
  }
  const { code, message, details, outcome } = error;
  return { code, message, details, outcome };
}

/** Restores the result of `encodeError`. */
export function decodeError(error: EncodedError): Error {
  return error.code === undefined
    ? new AssertionError(`A pack job failed: ${error.message}`)
    : new ProglogError(error.code, error.message, error);
}
