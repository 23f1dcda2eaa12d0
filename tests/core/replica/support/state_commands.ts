/** Builds commands for the large sections of the replicated state. */
import { encodeAccessCommand } from "../../../../core/cluster/access/access_state.ts";
import { encodeAtomicCommand } from "../../../../core/cluster/atomic_writes/commands.ts";
import { encodeGroupCommand } from "../../../../core/cluster/groups/consumer_group_codec.ts";
import { encodeQueueCommand } from "../../../../core/cluster/queues/queue_commands.ts";
import type { Command } from "../../../../core/cluster/replicated_state.ts";
import type { Sections } from "../../../../core/cluster/sections.ts";
import { encodeTopicCommand } from "../../../../core/cluster/topics/topic_commands.ts";
import { encodeTransactionCommand } from "../../../../core/cluster/transactions/commands.ts";
import { DEFAULT_LOG_ID as logId } from "../../../../core/ids.ts";
import { grant, put, user } from "../../cluster/access/entries.ts";
import {
  ATOMIC_WRITES,
  CONSUMER_GROUPS,
  QUEUES,
} from "../../../../core/cluster/section_tags.ts";

/** The command factories by table. Each command adds or changes row `n`. */
export const ROW_COMMANDS: Record<
  string,
  (sections: Sections, n: number) => Command
> = {
  topic: (_, n) =>
    encodeTopicCommand({
      kind: "create",
      name: `t${n}`,
      createdBy: "",
      partitionCount: 2,
      change: {},
      configs: new Map(),
    }),
  group({ logs }, n) {
    const group = { id: `g${n}`, cursorName: `kafka/g${n}`, owner: "" };
    const offsets = [{ logId, offset: logs.nextOffset(logId)!, metadata: "m" }];
    const commits = [{ group, offsets }];
    return {
      section: CONSUMER_GROUPS,
      bytes: encodeGroupCommand({ kind: "commit", commits }),
    };
  },
  job({ queues }, n) {
    const ref = { logId, name: "jobs" };
    const epoch = queues.get(ref)?.epoch;
    const outcomes = [
      { kind: "retry", offset: 2 * n, attempts: 1, dueMs: n, reason: "r" },
      { kind: "done", offset: 2 * n + 1, count: 1 },
    ] as const;
    const bytes = encodeQueueCommand(
      epoch === undefined
        ? { kind: "open", ...ref, offset: 0, createdBy: "" }
        : { kind: "settle", ...ref, epoch, outcomes },
    );
    return { section: QUEUES, bytes };
  },
  /** Advances an ID by one stage: initialized, open, aborted and compacted. */
  transaction({ transactions }, n) {
    const id = `x${n}`;
    const { state, producerId = BigInt(1e9 + n), epoch = 0 } =
      transactions.get(id) ?? {};
    const producer = { id, producerId, epoch };
    switch (state) {
      case undefined:
        return encodeTransactionCommand({
          kind: "init",
          id,
          owner: "",
          timeoutMs: 60_000,
          newProducerId: producerId,
        });
      case "empty":
        return encodeTransactionCommand({
          kind: "add",
          ...producer,
          logIds: [logId],
        });
      case "open":
        return encodeTransactionCommand({
          kind: "end",
          ...producer,
          outcome: "aborted",
        });
      default:
        return encodeTransactionCommand({ kind: "compact", ids: [producer] });
    }
  },
  atomicWrite: (_, n) => ({
    section: ATOMIC_WRITES,
    bytes: encodeAtomicCommand({
      kind: "write",
      producerId: BigInt(n + 1),
      sequence: 1,
      checksum: 0,
      appends: [],
      commits: [],
      jobs: [],
      idempotencyKey: {
        logId,
        digest: `k${n}`,
        targets: 0,
        owner: 0,
        ttlMs: 86_400_000,
      },
    }),
  }),
  /** Adds a user with ten grants. */
  user: ({ access: { revision } }, n) =>
    encodeAccessCommand({
      revision,
      changes: put(
        user(`u${n}`),
        ...Array.from({ length: 10 }, (_, log) => grant(`u${n}`, `l${log}`)),
      ),
    }),
};
