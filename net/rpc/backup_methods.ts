/** proglog.v1.Backups as gRPC methods. */
import type { Proposal } from "../../core/cluster/proposal.ts";
import {
  encodeRestoreCommand,
  type RestoreCommand,
  RESTORED,
} from "../../core/cluster/restore_state.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { type LogId, offset } from "../../core/ids.ts";
import { checkRecords, skipRecords } from "../../core/log/record_walk.ts";
import { DEFAULT_LOG } from "../../core/names.ts";
import type { Methods, ServerCall } from "../protocol/grpc/types.ts";
import { VERSION } from "../version.ts";
import { inRoomFor } from "../service/consume.ts";
import {
  Backups,
  type LogRecords,
  type LogRecordsSchema,
  type ReadRecordsRequest_Range,
} from "./gen/proglog/v1/backups_pb.ts";
import {
  executeCommand,
  type RecordBatch,
  type ServedLog,
} from "../service/replica.ts";
import { type SendMessage, serverStream, unaryAtLeader } from "./method.ts";
import { findLog } from "../service/barriers.ts";
import { ANY_LOG, type Node } from "../service/node.ts";

export function backupsMethods(node: Node): Methods {
  return new Map([...readMethods(node), ...restoreMethods(node)]);
}

const PART_BYTES = 256 * 1024;
const RECORDS_BYTES = 512 * 1024;
const RANGES_MAX = 1_000;

/**
 * What a backup is made of, read from whichever node is asked: the replicated
 * state as of one entry, and the records that it speaks of. Records never change,
 * so they may be read later, and from other nodes.
 */
function readMethods(node: Node) {
  const { guard, group } = node;
  return [
    serverStream(Backups.method.readState, async (_, send, call) => {
      guard.authorize(call.peer, ANY_LOG, "admin");
      await fresh(node, call);
      const { index, bytes } = group.state();
      const { clusterId } = node;
      const origin = { clusterId, index: BigInt(index), version: VERSION };
      await send({ origin });
      for (let at = 0; at < bytes.length; at += PART_BYTES) {
        await send({ bytes: bytes.subarray(at, at + PART_BYTES) });
      }
    }),
    serverStream(Backups.method.readRecords, async (request, send, call) => {
      guard.authorize(call.peer, ANY_LOG, "admin");
      if (request.ranges.length > RANGES_MAX) throw tooManyRanges();
      await fresh(node, call);
      for (const range of request.ranges) {
        await sendRange(node, range, { send, call });
      }
    }),
  ];
}

/** This node has all that was acknowledged before the call. */
async function fresh(node: Node, call: ServerCall): Promise<void> {
  const log = findLog(node, DEFAULT_LOG, call.peer);
  await log.readBarrier("linearizable", call.signal);
}

/** By the id: the log may have another name by now, or be gone. */
async function sendRange(
  node: Node,
  range: ReadRecordsRequest_Range,
  { send, call }: {
    readonly send: SendMessage<typeof LogRecordsSchema>;
    readonly call: ServerCall;
  },
): Promise<void> {
  const { logId } = range;
  const end = offset(Number(range.endOffset));
  let from = offset(Number(range.fromOffset));
  for (;;) {
    await node.consumers.shifts.yieldIfDue();
    const name = node.group.logs.get(logId as LogId)?.name;
    const log = name === undefined ? undefined : node.log(name);
    if (log === undefined) return;
    from = offset(Math.max(from, log.lowestOffset));
    if (from >= end) return;
    const request = { offset: from, offsetEnd: end, headroomBytes: 0 };
    const batch = await inRoomFor(
      { log, bytesMax: RECORDS_BYTES, call },
      (bytesMax) => log.read({ ...request, bytesMax, appendTimes: "all" }),
    );
    // Retention may have deleted it during the repair.
    if (batch === undefined && from >= log.lowestOffset) throw notYetThere();
    if (batch === undefined) continue;
    await send({ logId, ...recordsOf(batch) });
    from = offset(batch.baseOffset + batch.count);
  }
}

function recordsOf(batch: RecordBatch) {
  const { baseOffset, count, appendTimeMs, laterTimes = [] } = batch;
  const times = [{ first: 0, appendTimeMs }, ...laterTimes];
  return {
    baseOffset: BigInt(baseOffset),
    appends: times.map(({ first, appendTimeMs }, n) => ({
      count: (times[n + 1]?.first ?? count) - first,
      timeMs: BigInt(appendTimeMs),
    })),
    records: batch.buffer.subarray(batch.recordsStart) as Uint8Array<
      ArrayBuffer
    >,
  };
}

function notYetThere(): ProglogError {
  return new ProglogError(
    "unavailable",
    "This node does not have all records yet: another one may",
  );
}

function tooManyRanges(): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot read more than ${RANGES_MAX} ranges at once`,
  );
}

/** One record at least, as large as an agent may be told to take. */
const RECORDS_BYTES_MAX = 32 * 1024 * 1024;

type RestoredProposal = Proposal & { readonly expectedOffset: number };

/**
 * A backup on its way into an unused cluster, at the leader. Each call may come
 * again: what is there already is not appended a second time.
 */
function restoreMethods(node: Node) {
  const { method } = Backups;
  const steps = {
    admit: (_: unknown, call: ServerCall) => {
      node.guard.authorize(call.peer, ANY_LOG, "admin");
      return DEFAULT_LOG;
    },
    isRepeatable: "yes",
  } as const;
  const execute = async (command: RestoreCommand) => {
    const bytes = encodeRestoreCommand(command);
    await executeCommand(node.group, { section: RESTORED, bytes });
    return {};
  };
  return [
    unaryAtLeader(method.loadState, node, {
      ...steps,
      doHere: ({ backupId: backup, position, bytes }) =>
        execute({ kind: "part", backup, position: Number(position), bytes }),
    }),
    unaryAtLeader(method.beginRestore, node, {
      ...steps,
      doHere: ({ backupId: backup, epochsBefore }) =>
        execute({ kind: "begin", backup, epochsBefore: Number(epochsBefore) }),
    }),
    unaryAtLeader(method.restoreRecords, node, {
      ...steps,
      requestBytesMax: RECORDS_BYTES_MAX,
      doHere: async ({ backupId, records }) => {
        const { group } = node;
        const isUnderWay = group.restored.isOpen &&
          group.restored.backup === backupId;
        if (!isUnderWay || records === undefined) throw notBegun();
        const name = group.logs.get(records.logId as LogId)?.name;
        const log = name === undefined ? undefined : node.log(name);
        if (log === undefined) throw noLog(records.logId);
        await append(log, proposalsOf(records));
        return { nextOffset: BigInt(log.nextOffset) };
      },
    }),
    unaryAtLeader(method.endRestore, node, {
      ...steps,
      doHere: ({ backupId: backup }) => execute({ kind: "end", backup }),
    }),
  ];
}

/** All at once, so that they share a sync. */
async function append(
  log: ServedLog,
  proposals: readonly RestoredProposal[],
): Promise<void> {
  const missing = proposals.filter(({ expectedOffset, count }) =>
    expectedOffset + count > log.nextOffset
  );
  const answers = missing.map((proposal) => log.propose(proposal));
  for (const [n, answer] of (await Promise.allSettled(answers)).entries()) {
    if (answer.status === "fulfilled") continue;
    const { expectedOffset, count } = missing[n]!;
    const { reason } = answer;
    // An earlier try of the same call has brought them.
    const isThere = isProglogError(reason, "conflict") &&
      expectedOffset + count <= log.nextOffset;
    if (!isThere) throw reason;
  }
}

/** One for each time: it is that of an entry. */
function proposalsOf(
  { baseOffset, appends, records }: LogRecords,
): RestoredProposal[] {
  const check = checkRecords(records);
  const count = appends.reduce((sum, one) => sum + one.count, 0);
  if (!check.ok || check.count !== count) throw damaged();
  let expectedOffset = Number(baseOffset);
  let at = 0;
  return appends.map(({ count, timeMs }) => {
    const end = skipRecords(records, at, count);
    const proposal = {
      records: records.subarray(at, end),
      count,
      expectedOffset,
      appendTimeMs: Number(timeMs),
    };
    at = end;
    expectedOffset += count;
    return proposal;
  });
}

function notBegun(): ProglogError {
  return new ProglogError(
    "invalid_argument",
    "Cannot append records of a backup that is not being restored here",
  );
}

function noLog(logId: number): ProglogError {
  return new ProglogError("not_found", `The backup has no log ${logId}`);
}

function damaged(): ProglogError {
  return new ProglogError(
    "invalid_argument",
    "Cannot append records of a backup: they are damaged",
  );
}
