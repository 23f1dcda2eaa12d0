/** Checks before a copy from Kafka whether the target can take it. */
import { isProglogError, ProglogError } from "../../../../core/errors.ts";
import { MESSAGE_BYTES_DEFAULT } from "../../../../core/limits.ts";
import { checkTargetRelease } from "../../../shared/target_release.ts";
import { quoteForShell } from "../../../text/command_line.ts";
import type { ClusterCopy } from "./cluster_copy.ts";
import type { Problem } from "./types.ts";

/** The work that remains. A size is null if its cluster does not report it. */
export interface Plan {
  readonly topics: readonly TopicSize[];
  readonly neededBytes: number | null;
  readonly freeBytes: number | null;
  readonly problems: readonly Problem[];
}

type TopicSize = {
  name: string;
  partitions: number;
  offsets: number;
  sizeBytes: number | null;
};

const IS_SELF = "the source is the target; select another target with --to";
const NO_SPACE =
  "It lacks the space; add space or an archive, or select fewer topics";

/** Returns the plan of a copy. Throws if the target cannot take any copy. */
export async function planCopy(copy: ClusterCopy): Promise<Plan> {
  const { target } = copy.clusters;
  const status = await target.status().catch((error) => {
    if (!isProglogError(error, "permission_denied")) throw error;
  });
  if (copy.metadata.clusterId === target.clusterId) throw cannotCopy(IS_SELF);
  if (status) checkTargetRelease(status);
  await copy.refresh("dry_run");
  const { selection, exclude, follow } = copy.options;
  for (const pattern of selection.split(",")) {
    const mayBeEmpty = follow
      ? pattern.includes("*")
      : pattern === "*" && !exclude;
    const reason = mayBeEmpty ? undefined : copy.explainEmptyPattern(pattern);
    if (reason !== undefined) throw cannotCopy(reason);
  }
  await copy.readScope();
  copy.planNotices = copy.listUnusedExclusions().map(describeUnusedExclusion);
  const { sizes } = copy.scope;
  const problems: Problem[] = [];
  const bytesMax = Math.max(MESSAGE_BYTES_DEFAULT, status?.recordBytesMax ?? 0);
  let neededBytes = 0;
  const topics = copy.topics.map(({ name, partitions, settings }) => {
    let offsets = 0;
    let bytes = 0;
    for (const { ends, partition, nextOffset } of partitions) {
      const size = sizes.get(`${name}/${partition}`) ?? 0;
      const count = ends.stableOffset - ends.startOffset;
      const left = Math.min(count, ends.stableOffset - nextOffset);
      if (left > 0) neededBytes += Math.ceil(size * left / count);
      offsets += count;
      bytes += size;
    }
    if (Number(settings.configs["max.message.bytes"]) > bytesMax) {
      const message =
        "It allows records that need a higher --message-bytes-max on the agents";
      problems.push({ kind: "topic", name, message, isBlocking: false });
    }
    const sizeBytes = sizes.size > 0 ? bytes : null;
    return { name, partitions: partitions.length, offsets, sizeBytes };
  });
  // An agent that cannot measure its disk reports 0.
  const freeBytes = Number(status?.diskFreeBytes ?? 0) || null;
  const logs = status?.tables.find(({ name }) => name === "logs");
  const newCount = copy.partitions.filter(({ log }) => log.id < 0).length;
  const lacksSpace = neededBytes > (freeBytes ?? Infinity);
  const block = (message: string) =>
    problems.push({ kind: "target", name: "", message, isBlocking: true });
  if (logs && newCount > Math.max(0, logs.limit - logs.used)) {
    block(
      `${newCount} more partitions exceed its limit of ${logs.limit}; select fewer topics`,
    );
  } else if (lacksSpace && !status?.storage?.archive) block(NO_SPACE);
  const needed = sizes.size > 0 ? neededBytes : null;
  return { topics, neededBytes: needed, freeBytes, problems };
}

function describeUnusedExclusion(pattern: string): Problem {
  const option = `--exclude ${quoteForShell(pattern)}`;
  const message =
    `It shows no topic that \`${option}\` matches. The only wildcard is *`;
  return { kind: "source", name: "", message, isBlocking: false };
}

function cannotCopy(reason: string): ProglogError {
  return new ProglogError("invalid_argument", `Cannot copy: ${reason}`);
}
