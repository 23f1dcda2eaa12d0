/**
 * The calls of a backup and of a restore. A stream of records that breaks goes on
 * behind the last one, at another agent where there is one.
 */
import {
  type BackupBatch,
  batchEndOffset,
} from "../../core/cluster/backup_codec.ts";
import { ProglogError } from "../../core/errors.ts";
import type { LogId } from "../../core/ids.ts";
import {
  Backups as Service,
  type LogRecords,
  LogRecordsSchema,
  ReadRecordsRequestSchema,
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
import type { Ask } from "./ask.ts";
import { answersOf, type ConnectionPool } from "./routing.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { Retry, type RetryEnvironment } from "./retry.ts";

export interface BackupCallsOptions extends RetryEnvironment {
  readonly pool: ConnectionPool;
  readonly ask: Ask;
  /** How long the cluster may be out of reach. */
  readonly timeoutMs: number;
}

/** Records of one log, by its id. */
export interface LogRange {
  readonly logId: number;
  readonly from: number;
  /** Behind the last one. */
  readonly end: number;
}

/** The encoded sections of the replicated state, and where they are from. */
export interface ClusterState {
  readonly clusterId: string;
  readonly index: number;
  readonly parts: readonly Uint8Array[];
}

const RANGES_MAX = 1_000;
/** Below what a server takes, with room for the other fields. */
const PART_BYTES = 48 * 1024;

export class Backups {
  readonly #options: BackupCallsOptions;

  constructor(options: BackupCallsOptions) {
    this.#options = options;
  }

  /** From one agent, whole. */
  async state(): Promise<ClusterState> {
    const retry = new Retry(this.#options, this.#options.timeoutMs);
    for (;;) {
      try {
        return await this.#state(retry);
      } catch (error) {
        await retry.pause(asProglogError(error));
      }
    }
  }

  async #state(retry: Retry): Promise<ClusterState> {
    let origin: StatePart_Origin | undefined;
    const parts: Uint8Array[] = [];
    const request = new Uint8Array(0);
    const call = { method: Service.method.readState, request, retry };
    for await (const part of this.#stream(StatePartSchema, call)) {
      origin ??= part.origin;
      if (part.bytes.length > 0) parts.push(part.bytes);
    }
    if (origin === undefined) throw empty();
    const { clusterId, index } = origin;
    return { clusterId, index: Number(index), parts };
  }

  /** In the order of `ranges`; what retention took meanwhile is not among them. */
  async *records(
    ranges: readonly LogRange[],
  ): AsyncGenerator<BackupBatch, void, undefined> {
    const retry = new Retry(this.#options, this.#options.timeoutMs);
    const left = [...ranges].reverse();
    while (left.length > 0) {
      const asked = left.slice(-RANGES_MAX).reverse();
      const othersCount = left.length - asked.length;
      const request = toBinary(
        ReadRecordsRequestSchema,
        create(ReadRecordsRequestSchema, { ranges: asked.map(wireRange) }),
      );
      const call = { method: Service.method.readRecords, request, retry };
      try {
        for await (const message of this.#stream(LogRecordsSchema, call)) {
          const batch = recordsIn(message);
          yield batch;
          passed(left, batch);
          retry.succeeded();
        }
        // All that was asked for is there, or gone.
        left.length = othersCount;
      } catch (error) {
        await retry.pause(asProglogError(error));
      }
    }
  }

  /** Brings the state of a backup, which the cluster takes. */
  async begin(
    { backupId, state, epochsBefore }: {
      readonly backupId: string;
      readonly state: Uint8Array;
      readonly epochsBefore: number;
    },
  ): Promise<void> {
    const { ask } = this.#options;
    const { loadState, beginRestore } = Service.method;
    for (let at = 0; at < state.length; at += PART_BYTES) {
      const bytes = state.slice(at, at + PART_BYTES);
      await ask(loadState, { backupId, position: BigInt(at), bytes });
    }
    const before = BigInt(epochsBefore);
    await ask(beginRestore, { backupId, epochsBefore: before });
  }

  /** The offset behind what the log has. */
  async restore(backupId: string, batch: BackupBatch): Promise<number> {
    const { restoreRecords } = Service.method;
    const { logId, baseOffset, appends, records } = batch;
    const request = {
      backupId,
      records: {
        logId,
        baseOffset: BigInt(baseOffset),
        appends: appends.map(({ count, timeMs }) => ({
          count,
          timeMs: BigInt(timeMs),
        })),
        records: records.slice(),
      },
    };
    const answer = await this.#options.ask(restoreRecords, request);
    return Number(answer.nextOffset);
  }

  async end(backupId: string): Promise<void> {
    await this.#options.ask(Service.method.endRestore, { backupId });
  }

  async *#stream<O extends DescMessage>(
    schema: O,
    { method, request, retry }: {
      readonly method: Parameters<typeof methodPath>[0];
      readonly request: Uint8Array;
      readonly retry: Retry;
    },
  ): AsyncGenerator<MessageShape<O>, void, undefined> {
    const answers = answersOf({ ...this.#options, retry }, {
      kind: "read",
      mayBeSilent: false,
      open: (client) => client.serverStream(methodPath(method), request, {}),
    });
    for await (const answer of answers) yield decodeResponse(schema, answer);
  }
}

/** Leaves of the ranges, which are in reverse, what comes behind these records. */
function passed(left: LogRange[], batch: BackupBatch): void {
  while (left.length > 0 && left.at(-1)?.logId !== batch.logId) left.pop();
  const range = left.pop();
  const from = batchEndOffset(batch);
  if (range !== undefined && from < range.end) left.push({ ...range, from });
}

function recordsIn(message: LogRecords): BackupBatch {
  return {
    logId: message.logId as LogId,
    baseOffset: Number(message.baseOffset),
    appends: message.appends.map(({ count, timeMs }) => ({
      count,
      timeMs: Number(timeMs),
    })),
    records: message.records,
  };
}

function wireRange({ logId, from, end }: LogRange) {
  return { logId, fromOffset: BigInt(from), endOffset: BigInt(end) };
}

function empty(): ProglogError {
  return new ProglogError("unavailable", "The agent sent no state");
}
