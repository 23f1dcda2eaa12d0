/**
 * The client side of the RPCs behind `proglog backup` and `proglog backup restore`. An
 * interrupted record stream resumes after the last record received, on another
 * agent if one is available.
 */
import {
  type BackupBatch,
  batchEndOffset,
} from "../../core/cluster/backup/backup_codec.ts";
import { ProglogError } from "../../core/errors.ts";
import type { LogId } from "../../core/ids.ts";
import {
  Backups as Service,
  type LogRecords,
  LogRecordsSchema,
  ReadRecordsRequestSchema,
  ReadStateRequestSchema,
  type StatePart_Origin,
  StatePartSchema,
} from "../rpc/gen/proglog/v1/backups_pb.ts";
import {
  create,
  decodeResponse,
  type DescMessage,
  type MessageShape,
  methodPath,
  toBinary,
} from "../rpc/protobuf.ts";
import type { LeaderCall } from "./unary.ts";
import { type ConnectionPool, streamResponses } from "./routing.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { type RetryEnvironment, RetryState } from "./retry.ts";
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";

/** The dependencies and settings of {@link Backups}. */
export interface BackupsOptions extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly callLeader: LeaderCall;
  /** How long to keep retrying while the cluster is unreachable. */
  readonly timeoutMs: number;
}

/** A range of offsets in one log. */
export interface LogRange {
  readonly logId: number;
  /** The first offset of the range. */
  readonly from: number;
  /** The offset after the last record of the range. */
  readonly end: number;
  /**
   * Whether the log may be compacted. Its records may then have gaps, and may
   * continue beyond `end`.
   */
  readonly acceptsGaps?: boolean;
  /**
   * The log's transactions in the saved state: its first open offset or else its end,
   * and whether its last record is open or aborted. It is required if the range has
   * open records, which are returned too, or ends with an aborted one.
   */
  readonly transactions?: {
    readonly stableOffset: number;
    readonly isLastAborted: boolean;
  };
}

/** A snapshot of the cluster's replicated state. */
export interface ClusterState {
  readonly clusterId: string;
  /** The Raft log index at which the snapshot was taken. */
  readonly index: number;
  /** The encoded state, in the chunks in which it was received. */
  readonly parts: readonly Uint8Array[];
}

/** Maximum number of ranges in one ReadRecords request. */
const RANGES_PER_REQUEST_MAX = 1_000;
/**
 * Size of the chunks in which state is uploaded. It leaves space for the other
 * fields within the server's request size limit.
 */
const UPLOAD_CHUNK_BYTES = 48 * 1024;

/** Reads a cluster's state and records, and restores them into a cluster. */
export class Backups {
  readonly #options: BackupsOptions;

  constructor(options: BackupsOptions) {
    this.#options = options;
  }

  /**
   * Returns a snapshot of the replicated state. After a failure the read
   * restarts from the beginning, so the snapshot always comes from a single
   * agent.
   *
   * @param featureLevel The highest level whose state the caller can decode.
   */
  async readState(
    featureLevel: number = SUPPORTED_LEVEL,
  ): Promise<ClusterState> {
    const request = toBinary(
      ReadStateRequestSchema,
      create(ReadStateRequestSchema, { featureLevel }),
    );
    const retry = new RetryState(this.#options, this.#options.timeoutMs);
    for (;;) {
      try {
        return await this.#readStateOnce(request, retry);
      } catch (error) {
        await retry.backOff(asProglogError(error));
      }
    }
  }

  async #readStateOnce(
    request: Uint8Array,
    retry: RetryState,
  ): Promise<ClusterState> {
    let origin: StatePart_Origin | undefined;
    const parts: Uint8Array[] = [];
    const call = { method: Service.method.readState, request, retry };
    for await (const part of this.#streamMessages(StatePartSchema, call)) {
      origin ??= part.origin;
      if (part.bytes.length > 0) parts.push(part.bytes);
    }
    if (origin === undefined) throw noStateError();
    const { clusterId, index } = origin;
    return { clusterId, index: Number(index), parts };
  }

  /**
   * Yields the records of `ranges` in the order given. Records that retention
   * has deleted in the meantime are omitted.
   */
  async *readRecords(
    ranges: readonly LogRange[],
  ): AsyncGenerator<BackupBatch, void, undefined> {
    const retry = new RetryState(this.#options, this.#options.timeoutMs);
    const remainingRanges = [...ranges].reverse();
    while (remainingRanges.length > 0) {
      const requestedRanges = remainingRanges.slice(-RANGES_PER_REQUEST_MAX)
        .reverse();
      const unrequestedCount = remainingRanges.length - requestedRanges.length;
      const request = toBinary(
        ReadRecordsRequestSchema,
        create(ReadRecordsRequestSchema, {
          ranges: requestedRanges.map(toWireRange),
        }),
      );
      const call = { method: Service.method.readRecords, request, retry };
      try {
        for await (
          const message of this.#streamMessages(LogRecordsSchema, call)
        ) {
          const batch = fromWireRecords(message);
          yield batch;
          advanceRanges(remainingRanges, batch);
          retry.recordSuccess();
        }
        // The stream is complete: each requested record was either sent or
        // deleted.
        remainingRanges.length = unrequestedCount;
      } catch (error) {
        await retry.backOff(asProglogError(error));
      }
    }
  }

  /**
   * Uploads the replicated state of a backup, and starts the restore.
   * `epochsBefore` is a lower bound: new fencing epochs of the restored cursors
   * are greater than it.
   */
  async beginRestore(
    { backupId, state, epochsBefore }: {
      readonly backupId: string;
      readonly state: Uint8Array;
      readonly epochsBefore: number;
    },
  ): Promise<void> {
    const { callLeader } = this.#options;
    const { loadState, beginRestore } = Service.method;
    for (
      let position = 0;
      position < state.length;
      position += UPLOAD_CHUNK_BYTES
    ) {
      const bytes = state.slice(position, position + UPLOAD_CHUNK_BYTES);
      await callLeader(loadState, {
        backupId,
        position: BigInt(position),
        bytes,
      });
    }
    const wireEpochsBefore = BigInt(epochsBefore);
    await callLeader(beginRestore, {
      backupId,
      epochsBefore: wireEpochsBefore,
    });
  }

  /**
   * Appends a batch of records to a restored log, and returns the log's next
   * offset.
   */
  async restoreRecords(backupId: string, batch: BackupBatch): Promise<number> {
    const { restoreRecords } = Service.method;
    const { logId, baseOffset, appends, records } = batch;
    const request = {
      backupId,
      records: {
        logId,
        baseOffset: BigInt(baseOffset),
        appends: appends.map(({ count, timeMs, skipCount = 0 }) => ({
          count,
          skipCount: BigInt(skipCount),
          timeMs: BigInt(timeMs),
        })),
        records: records.slice(),
      },
    };
    const response = await this.#options.callLeader(restoreRecords, request);
    return Number(response.nextOffset);
  }

  /** Completes the restore. */
  async endRestore(backupId: string): Promise<void> {
    await this.#options.callLeader(Service.method.endRestore, { backupId });
  }

  async *#streamMessages<O extends DescMessage>(
    schema: O,
    { method, request, retry }: {
      readonly method: Parameters<typeof methodPath>[0];
      readonly request: Uint8Array;
      readonly retry: RetryState;
    },
  ): AsyncGenerator<MessageShape<O>, void, undefined> {
    const responses = streamResponses(
      { ...this.#options, retry },
      {
        kind: retry.getNextKind("read"),
        mayBeIdle: false,
        open: (client) => client.serverStream(methodPath(method), request, {}),
      },
    );
    for await (const response of responses) {
      yield decodeResponse(schema, response);
    }
  }
}

/**
 * Removes everything up to the end of `batch` from the remaining ranges, which
 * are stored in reverse order.
 */
function advanceRanges(remainingRanges: LogRange[], batch: BackupBatch): void {
  while (
    remainingRanges.length > 0 && remainingRanges.at(-1)?.logId !== batch.logId
  ) {
    remainingRanges.pop();
  }
  const range = remainingRanges.pop();
  const from = batchEndOffset(batch);
  // Only the agent knows where the range of a compacted log ends.
  if (range !== undefined && (from < range.end || range.acceptsGaps)) {
    remainingRanges.push({ ...range, from });
  }
}

function fromWireRecords(message: LogRecords): BackupBatch {
  return {
    logId: message.logId as LogId,
    baseOffset: Number(message.baseOffset),
    appends: message.appends.map(({ count, timeMs, skipCount }) => ({
      count,
      timeMs: Number(timeMs),
      ...(skipCount > 0n && { skipCount: Number(skipCount) }),
    })),
    records: message.records,
  };
}

function toWireRange(
  { logId, from, end, acceptsGaps = false, transactions }: LogRange,
) {
  return {
    logId,
    fromOffset: BigInt(from),
    endOffset: BigInt(end),
    acceptsGaps,
    ...(transactions && {
      transactions: {
        stableOffset: BigInt(transactions.stableOffset),
        isLastAborted: transactions.isLastAborted,
      },
    }),
  };
}

function noStateError(): ProglogError {
  return new ProglogError("unavailable", "The node sent no state");
}
