/**
 * The target topic of `proglog copy --topic`: creates it with the settings that a
 * copy inherits, and adds partitions when the source has more.
 */
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  ProglogClient,
  TopicDefinition,
  TopicInfo,
} from "../../../net/client/mod.ts";
import type { CopyClient } from "./copy_side.ts";
import { readPositions } from "./copy_target.ts";
import { formatOmittedConfigs, splitConfigs } from "./target_configs.ts";

/** A topic name and a client of its cluster. */
export interface TopicSide {
  readonly client: CopyClient & Pick<ProglogClient, "clusterId">;
  readonly topic: string;
}

/** The target topic at the start of a copy. */
export interface OpenedTopic {
  readonly id: number;
  /** The number of partitions that the copy has created, or 0 if the topic existed. */
  readonly createdCount: number;
}

/**
 * Opens the target, and creates it if it does not exist. Throws `conflict` if it
 * needs more partitions and has records that are not from a copy, because growth
 * is irreversible and moves their keys to other partitions.
 */
export async function openTopicTarget(
  source: TopicDefinition,
  target: TopicSide,
  onWarning: (message: string) => void,
): Promise<OpenedTopic> {
  const { client, topic } = target;
  if (await findTopic(target) === undefined) {
    const created = await createTarget(source, target, onWarning);
    if (created !== undefined) {
      return { id: created.id, createdCount: created.partitionCount };
    }
  }
  const { id, partitionCount, recordCount } = await client.topics.describe(
    topic,
  );
  if (partitionCount > source.partitionCount) {
    onWarning(
      `topic ${topic} has ${partitionCount} partitions and ${source.name} has ${source.partitionCount}, so producers choose other partitions for the copied keys`,
    );
  }
  if (partitionCount < source.partitionCount && recordCount > 0) {
    const isCopy = readPositions(await client.logs.describe(topic)).length > 0;
    if (!isCopy) throw tooFewPartitionsError(source, topic);
    onWarning(
      `topic ${topic} grows from ${partitionCount} to ${source.partitionCount} partitions, as ${source.name} has`,
    );
  }
  return { id, createdCount: 0 };
}

/**
 * Describes a topic, and the partitions of a source. Throws `not_found` unless the
 * topic exists and has the given ID.
 */
export async function describeSameTopic(
  side: TopicSide,
  { role, id }: { readonly role: "source" | "target"; readonly id: number },
): Promise<TopicInfo> {
  const info = await findTopic(side, { partitions: role === "source" });
  if (info?.id === id) return info;
  const replacementNote = info === undefined
    ? ""
    : ", and another topic has its name";
  throw new ProglogError(
    "not_found",
    `Cannot continue the copy: the ${role} topic "${side.topic}" was deleted or renamed${replacementNote}`,
    { details: { kind: "copy_log_gone", log: side.topic } },
  );
}

/** Adds partitions to the target until it has at least `partitionCount`. */
export async function growTarget(
  target: TopicSide,
  { id, partitionCount }: Pick<TopicDefinition, "id" | "partitionCount">,
): Promise<void> {
  const hasEnough = async (): Promise<boolean> =>
    (await describeSameTopic(target, { role: "target", id })).partitionCount >=
    partitionCount;
  if (await hasEnough()) return;
  try {
    await target.client.topics.grow(target.topic, partitionCount);
  } catch (error) {
    // A concurrent copy, or an earlier attempt of this request, may have grown it.
    if (!isProglogError(error, "conflict") || !await hasEnough()) throw error;
  }
}

/** Creates the target. Returns undefined if a concurrent copy has created it. */
async function createTarget(
  { partitionCount, configs }: TopicDefinition,
  target: TopicSide,
  onWarning: (message: string) => void,
): Promise<TopicDefinition | undefined> {
  const { client, topic } = target;
  const { inherited, omitted } = splitConfigs(configs);
  try {
    const created = await client.topics.create(topic, {
      partitionCount,
      configs: inherited,
    });
    if (Object.keys(omitted).length > 0) {
      onWarning(formatOmittedConfigs(topic, omitted));
    }
    return created;
  } catch (error) {
    if (isProglogError(error, "already_exists") && await findTopic(target)) {
      return undefined;
    }
    throw error;
  }
}

async function findTopic(
  { client, topic }: TopicSide,
  options: { readonly partitions?: boolean } = {},
): Promise<TopicInfo | undefined> {
  try {
    return await client.topics.describe(topic, options);
  } catch (error) {
    if (isProglogError(error, "not_found")) return undefined;
    throw error;
  }
}

function tooFewPartitionsError(
  { name, partitionCount }: TopicDefinition,
  target: string,
): ProglogError {
  return new ProglogError(
    "conflict",
    `Cannot copy topic "${name}" to "${target}": the target has fewer than ${partitionCount} partitions, and has records that are not from a copy`,
    { details: { kind: "copy_partitions" } },
  );
}
