/**
 * Fills the tables of the replicated state to a share of their limits, as a month
 * of use would. It applies commands directly, so it needs no Raft and no disk.
 */
import assert from "node:assert/strict";
import { encodeGroupCommand } from "../../core/cluster/groups/consumer_group_codec.ts";
import { SUPPORTED_LEVEL } from "../../core/cluster/features/feature_levels.ts";
import { getLevelVersion } from "../../core/migration/levels.ts";
import { createRaiseLevelCommand } from "../../core/cluster/features/feature_state.ts";
import { encodeQueueCommand } from "../../core/cluster/queues/queue_commands.ts";
import type { Command } from "../../core/cluster/replicated_state.ts";
import { Sections } from "../../core/cluster/sections.ts";
import { encodeTopicCommand } from "../../core/cluster/topics/topic_commands.ts";
import {
  decodeTransactionResult,
  encodeTransactionCommand,
} from "../../core/cluster/transactions/commands.ts";
import type { LogId } from "../../core/ids.ts";
import * as limits from "../../core/limits.ts";
import { committedEntry } from "./committed_entry.ts";
import { CONSUMER_GROUPS, QUEUES } from "../../core/cluster/section_tags.ts";

/** The size and shape of an aged state. */
export interface AgedOptions {
  /** The share of each limit to fill, from 0 to 1. */
  readonly share: number;
  /** The number of partitions of each topic. The default is 100. */
  readonly partitionCount?: number;
  /** The append time of all entries. */
  readonly nowMs?: number;
}

/** The number of entries that were added to each table. */
export interface AgedCounts {
  /** The topics "topic-N". */
  readonly topics: number;
  /** The partitions, which have one producer each and no records. */
  readonly logs: number;
  /** The consumer groups "group-N", which have two cursors each. */
  readonly groups: number;
  /** The queues "queue-N", which have one cursor each. */
  readonly queues: number;
  /** The transactional IDs "id-N", which are idle and not compacted. */
  readonly transactionalIds: number;
}

/** The fraction of a limit that a share of 1 fills, so that a test can add entries. */
const FULL = 0.99;
const OWNER = "root";

/** Returns a new state at the latest feature level, filled by `fillState`. */
export function createAgedState(options: AgedOptions): Sections {
  const sections = new Sections({});
  fillState(sections, options);
  return sections;
}

/** Raises a state to the latest feature level, and fills its tables. */
export function fillState(
  sections: Sections,
  { share, partitionCount = 100, nowMs = 1_800_000_000_000 }: AgedOptions,
): AgedCounts {
  const getCount = (limit: number) => Math.ceil(limit * share * FULL);
  const execute = (command: Command): Uint8Array => {
    const result = sections.apply(
      committedEntry(1, { command, appendTimeMs: nowMs }),
    );
    if (!result?.ok) assert.fail(result?.message);
    return result.response;
  };
  if (sections.features.level < SUPPORTED_LEVEL) {
    execute(createRaiseLevelCommand(getLevelVersion(SUPPORTED_LEVEL)));
  }
  const topics = getCount(limits.LOG_COUNT_MAX / partitionCount);
  const logIds: LogId[] = [];
  for (const name of createNames("topic", topics)) {
    execute(
      encodeTopicCommand({
        kind: "create",
        name,
        createdBy: OWNER,
        partitionCount,
        change: {},
        configs: new Map(),
      }),
    );
    logIds.push(...sections.topics.find(name)!.logIds);
  }
  for (const logId of logIds) {
    const mark = { epoch: 0, sequence: 1, relativeOffset: 0, count: 1 };
    const marks = [{ ...mark, producerId: BigInt(logId) << 32n }];
    sections.producers.apply({
      logId,
      baseOffset: 0,
      appendTimeMs: nowMs,
      marks,
    });
  }
  const groups = getCount(limits.CONSUMER_GROUP_COUNT_MAX);
  for (const [n, id] of createNames("group", groups).entries()) {
    // One subject may own only half of the groups.
    const owner = n % 2 === 0 ? OWNER : "other";
    const group = { id, cursorName: `kafka/${id}`, owner };
    const offsets = [2 * n, 2 * n + 1].map((index) => (
      { logId: logIds[index % logIds.length]!, offset: 0, metadata: "" }
    ));
    const commits = [{ group, offsets }];
    const bytes = encodeGroupCommand({ kind: "commit", commits });
    execute({ section: CONSUMER_GROUPS, bytes });
  }
  assert.ok(sections.consumerGroups.size >= groups, "a group was rejected");
  const queues = getCount(limits.QUEUE_COUNT_MAX);
  for (const [n, name] of createNames("queue", queues).entries()) {
    const queue = { logId: logIds[n]!, name, offset: 0, createdBy: OWNER };
    const bytes = encodeQueueCommand({ kind: "open", ...queue });
    execute({ section: QUEUES, bytes });
  }
  const transactionalIds = getCount(limits.TRANSACTIONAL_ID_COUNT_MAX);
  for (const [n, id] of createNames("id", transactionalIds).entries()) {
    const response = execute(
      encodeTransactionCommand({
        kind: "init",
        id,
        owner: OWNER,
        timeoutMs: 60_000,
        newProducerId: BigInt(n + 1),
      }),
    );
    assert.equal(decodeTransactionResult(response).status, "done");
  }
  return { topics, logs: logIds.length, groups, queues, transactionalIds };
}

/** Returns the names from "PREFIX-0" on, permuted so that sorting them takes work. */
function createNames(prefix: string, count: number): string[] {
  const prime = 1_000_003;
  return Array.from(
    { length: count },
    (_, n) => `${prefix}-${n * prime % count}`,
  );
}
