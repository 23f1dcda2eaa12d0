/** Copies the offsets of a group or cursor to another, for `proglog groups reset --from`. */
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import type {
  ChangeMode,
  GroupResetResult,
  OffsetMove,
  PartitionOffset,
  Plan,
  ProglogClient,
} from "../../../net/client/mod.ts";
import { localPlan } from "../../shared/plan.ts";
import {
  ambiguityError,
  findCursorReader,
  hasGroup,
  listCursorReaders,
  type ReaderFilter,
} from "./readers.ts";
import type { Execution } from "../../shared/execution.ts";

/** The target, the source and the partitions of a copy. `kind` is that of the target. */
interface CopyRequest extends ReaderFilter {
  readonly name: string;
  readonly from: string;
  readonly partition?: readonly number[];
}

/** An offset in a partition of a topic. */
interface TopicOffset extends PartitionOffset {
  readonly topic: string;
}

/**
 * Copies offsets one partition at a time, and can be repeated after a failure. A missing
 * target gets the kind of the source. Partitions in which the source has no offset do not
 * move, and naming one is an error.
 */
export async function copyOffsets(
  client: ProglogClient,
  request: CopyRequest,
  { step }: Execution,
): Promise<GroupResetResult> {
  const { name, from, topic: topics, partition: numbers } = request;
  const sourceCursor = await findCursorReader(client, from, { topic: topics });
  const source = sourceCursor ?? await client.groups.describe(from);
  const sourceTopics = source.topics.filter(({ topic }) =>
    sourceCursor || [topics ?? topic].flat().includes(topic)
  );
  const [cursor] = await listCursorReaders(client, {
    topic: sourceTopics.map(({ topic }) => topic),
  }, name);
  const isGroup = request.kind === undefined && await hasGroup(client, name);
  if (isGroup && cursor) throw ambiguityError(name, [cursor], ["--kind group"]);
  const kind = request.kind ??
    (isGroup ? "group" : (cursor ?? sourceCursor)?.kind ?? "group");
  const change = `reset ${kind} ${quoteName(name)} from ${quoteName(from)}`;
  if (kind === "queue" || kind === "cursor" && cursor?.kind === "queue") {
    const message = `Cannot ${change}: the target would be a work queue`;
    throw new ProglogError("invalid_argument", message);
  }
  const offsets = sourceTopics.flatMap(({ topic, partitions }) =>
    partitions.flatMap(({ partition, committedOffset, lag }) =>
      committedOffset === undefined || numbers && !numbers.includes(partition)
        ? []
        : { topic, partition, offset: committedOffset + lag.lostRecords }
    )
  );
  const missing = findEmptySelection(request, offsets);
  if (missing !== undefined) {
    const message = `Cannot ${change}: it has no offset in ${missing}`;
    throw new ProglogError("not_found", message);
  }
  const moves: OffsetMove[] = [];
  const plans: Plan[] = [];
  for (const { topic, partition, offset } of offsets) {
    const reset = { topics: [topic], partitions: [partition], offset };
    const result = await step<Pick<GroupResetResult, "plan" | "moves">>(
      `partition ${partition} of topic ${topic}`,
      (mode) =>
        kind === "group"
          ? client.groups.reset(name, reset, mode)
          : setCursor(client, name, { topic, partition, offset }, mode),
    );
    moves.push(...result.moves);
    plans.push(result.plan);
  }
  const sum = (field: "skipped" | "repeated"): number =>
    plans.flatMap((plan) => plan.cursors).reduce((n, it) => n + it[field], 0);
  const remarks = [...new Set(plans.flatMap(({ remarks }) => remarks))];
  const first = plans.find(({ refusal }) => refusal) ?? plans[0]!;
  const [skippedRecords, repeatedRecords] = [sum("skipped"), sum("repeated")];
  const plan = { ...first, change, remarks };
  return { plan, moves, skippedRecords, repeatedRecords };
}

/** Describes the first requested topic or partition that has none of the offsets. */
function findEmptySelection(
  { topic: topics = [], partition: numbers = [] }: CopyRequest,
  offsets: readonly TopicOffset[],
): string | undefined {
  // A cursor can also be selected by the log of one partition.
  const names = new Set(offsets.flatMap(({ topic, partition }) => [
    topic,
    partitionLogName(topic, partition),
  ]));
  const topic = [topics].flat().find((name) => !names.has(name));
  if (topic !== undefined) return `topic ${quoteName(topic)}`;
  const number = numbers.find((n) => !offsets.some((it) => it.partition === n));
  if (number !== undefined) return `partition ${number}`;
  return offsets.length === 0 ? "any partition" : undefined;
}

/** Moves the cursor of a partition, or creates it. */
async function setCursor(
  { cursors }: ProglogClient,
  cursor: string,
  { topic, partition, offset }: TopicOffset,
  mode: ChangeMode,
): Promise<Pick<GroupResetResult, "plan" | "moves">> {
  const position = { log: partitionLogName(topic, partition), cursor, offset };
  const plan = await cursors.reset(position, mode).catch(async (error) => {
    // A confirmed plan moves a cursor that existed.
    if (!isProglogError(error, "not_found") || typeof mode !== "string") {
      throw error;
    }
    if (mode === "do") await cursors.put(position);
    return localPlan("", mode, ["the reset creates the cursor"]);
  });
  const { fromOffset, toOffset = offset } = plan.cursors[0] ?? {};
  return { plan, moves: [{ topic, partition, fromOffset, toOffset }] };
}
