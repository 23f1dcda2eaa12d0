/** Formats the problems and the notices of one group of a copy from Kafka. */
import {
  describeKafkaPartition,
  type Partition,
} from "../../../../core/text/vocabulary.ts";
import { formatCommand } from "../../../text/command_line.ts";
import { formatNames } from "../../../text/names.ts";
import type {
  PlannedGroup,
  PlannedOffset,
  UnplacedPartition,
} from "./offset_plan.ts";
import { formatReset } from "./positions.ts";
import { type SourceGroup, type SourceOffset, toKey } from "./source_groups.ts";
import { IS_STREAMS } from "./state_owners.ts";
import type { CopiedTopic } from "./types.ts";

/** The notice of a moved group that is still in use on the source. */
export const DIVERGED =
  "It has offsets of its own on the target, but members or other offsets on the source; stop any consumers there. On the target, it may repeat what they have read";
/** The notice of a group whose members the copy has not seen. */
export const COMMITS_ALONE =
  "It has committed while the source showed no members, as consumers do that use `assign` or run only briefly. This run therefore cannot confirm that they have stopped";
/** The notice of a Streams application that has stopped before the other producers. */
export const AWAITS_TOPICS =
  `${IS_STREAMS}. It can move when all producers have stopped, and all selected topics are copied to their ends`;
/** The notice of a group whose offset may still change. */
export const IN_TRANSACTION =
  "An open transaction on the source has an offset of it. Copy again when that has ended";
/** The notice of a Streams application whose state still changes. */
export const STILL_RUNNING =
  `${IS_STREAMS}. It still has members on the source. Stop it, wait for their sessions to expire, and copy its inputs, outputs and internal topics until producers can switch`;
/** The notice of a group with the protocol "streams", which the target lacks. */
export const STREAMS_PROTOCOL =
  "On the target, the application needs group.protocol=classic";
/** The notice of a running group that shows neither offsets nor subscriptions. */
const UNCOMMITTED =
  "It has members on the source, but has committed no offset. If it reads one of these topics, its consumers apply auto.offset.reset on the target. With `earliest` they skip no record that the target has";
/** The remedy for a group that the source lists, but does not describe to this user. */
export const GRANT_GROUP =
  ". It may read any topic, so it blocks all. Grant Describe on the group";

/** Returns a notice if a share group may read a selected topic. */
export function describeShareGroup(
  { name, subscribedTopics: topics }: SourceGroup,
  selected: ReadonlyMap<string, Pick<CopiedTopic, "isCompacted">>,
): string | undefined {
  if (topics.length > 0 && !topics.some((it) => selected.has(it))) {
    return undefined;
  }
  const command = formatCommand("groups set", [
    name,
    "share.auto.offset.reset=earliest",
  ], {});
  const compacted = topics.filter((it) => selected.get(it)?.isCompacted);
  const obstacle = compacted.length === 0
    ? ""
    : `. On the target, a share group cannot read a compacted topic, so it will fail in ${
      formatNames(compacted, compacted.length)
    }. Keep such a topic on the source, or read it with a consumer group`;
  return `The progress of a share group cannot be copied. With the default setting, a new one starts at the end of each topic, and skips its backlog. Unless it has started on the target, let it finish on the source, and let its consumers fetch from the target before any producer starts there. Otherwise, make sure that \`${command}\` has run before they start, which repeats all records${obstacle}`;
}

/** Returns a notice if a running group may read a selected topic in which it has no offset. */
export function describeUncommitted(
  { offsets, subscribedTopics }: SourceGroup,
  selected: ReadonlyMap<string, unknown>,
): string | undefined {
  if (offsets.length + subscribedTopics.length === 0) return UNCOMMITTED;
  const committed = new Set(offsets.map(({ topic }) => topic));
  return describeUnplaced(
    subscribedTopics.filter((it) => selected.has(it) && !committed.has(it))
      .sort(),
  );
}

/** Returns a notice if a group's consumers may skip records of some topics or partitions at their start. */
export function describeUnplaced(
  unplaced: readonly string[],
): string | undefined {
  if (unplaced.length === 0) return undefined;
  const names = formatNames(unplaced, unplaced.length);
  return `It has no offset within the source's records in ${names}, so its consumers may apply auto.offset.reset there, as on Kafka, unless the target has kept the records at its offset. With \`earliest\` they skip no record that the target has`;
}

/** Returns the problem of a group that has no offset where only the source has some records. */
export function describeUnplacedLoss(
  name: string,
  partitions: readonly UnplacedPartition[],
): string | undefined {
  if (partitions.length === 0) return undefined;
  const names = formatPartitions(partitions);
  const reset = formatReset({ ...partitions[0]!, name, resetTo: "earliest" });
  const others = partitions.length > 1 ? ", and likewise in the others" : "";
  return `It has no offset in ${names}, where the target has deleted records that the source still has. Let it read them on the source, or skip them with ${reset}${others}`;
}

/** Returns the notice of a group whose offsets in some partitions only the target has. */
export function describeStale(partitions: readonly Partition[]): string {
  const names = formatPartitions(partitions);
  return `The target has copied offsets of it that the source no longer shows, in ${names}, and its consumers would continue at those. If that is not intended, change them with \`proglog groups reset\` on the target`;
}

/** Returns a notice if a group that has not moved is beyond the end of a partition. */
export function describeExceeded(
  { planned }: PlannedGroup,
): string | undefined {
  const exceeded = planned.filter((it) => it.isBeyondEnd && !isTruncated(it));
  if (exceeded.length === 0) return undefined;
  const names = formatPartitions(exceeded);
  return `Its offset is beyond the source's end in ${names}, so it skips new records if they arrive before its consumers start, as on Kafka. Reset it on the source, and copy again`;
}

/** Returns a notice if a group uses topics that are not selected. */
export function describeOtherTopics(
  { otherTopics, offsets }: PlannedGroup,
): string | undefined {
  if (otherTopics.length === 0) return undefined;
  const names = formatNames(otherTopics, otherTopics.length);
  const read = new Set(offsets.map(({ topic }) => topic));
  const start = otherTopics.every((topic) => read.has(topic))
    ? "It also uses"
    : "By its offsets and the names that Kafka Streams gives to topics, it may also use";
  return `${start} ${names}, which this run does not check. Move a consumer only when all topics that it reads or writes have been copied since it stopped`;
}

/** Returns a problem if a group is beyond the end of some partitions. Each has the offset to reset it to. */
export function describeSkipping(
  name: string,
  unread: readonly SourceOffset[],
): string | undefined {
  if (unread.length === 0) return undefined;
  const commands = unread.map((item) =>
    formatReset({ ...item, name, resetTo: item.offset })
  );
  return `Its offset on the target is beyond the end of a partition and beyond that on the source, so it would skip records. If it has never run on the target, delete it there with \`${
    formatCommand("groups delete", [name], {})
  }\`. Otherwise stop it, and run ${commands.join(" and ")}`;
}

/** Returns a problem if consumers of a group have started on the target without an offset. */
export function describeEarly(
  { name, planned }: PlannedGroup,
): string | undefined {
  const commands = planned.filter(({ isEarly }) => isEarly)
    .map((item) => formatReset({ ...item, name, resetTo: item.offset }));
  if (commands.length === 0) return undefined;
  return `Its consumers have started on the target without an offset, so they may skip records. Stop them, and run ${
    commands.join(" and ")
  }`;
}

/** Returns a problem if a group has committed on the target before its offsets were copied. */
export function describePassed(
  { name, unplaced }: PlannedGroup,
  passed: readonly PlannedOffset[],
): string | undefined {
  if (passed.length === 0) return undefined;
  const keys = new Set(passed.map(toKey));
  const commands = [
    ...passed.map((item) =>
      formatReset({ ...item, name, resetTo: item.stored! })
    ),
    // They have also chosen their own start where the source has no offset.
    ...unplaced.filter((item) => !keys.has(toKey(item)))
      .map((item) => formatReset({ ...item, name, resetTo: "earliest" })),
  ];
  return `Its consumers started on the target before its offsets were copied, so they may have skipped records. Stop them, and run ${
    commands.join(" and ")
  }. If they began at the earliest offset, keep its present offsets instead, with \`${
    formatCommand("groups reset", [name], { by: "0" })
  }\``;
}

/** Reports whether the source has lost records below an offset. */
function isTruncated({ offset, validOffset }: PlannedOffset): boolean {
  return validOffset >= 0 && validOffset < offset;
}

/** Returns a problem if the source has lost records that a group had read. */
export function describeTruncated(
  name: string,
  offsets: readonly PlannedOffset[],
): string | undefined {
  const commands = offsets.filter(isTruncated)
    .map((item) => formatReset({ ...item, name, resetTo: item.validOffset }));
  if (commands.length === 0) return undefined;
  return `The leader epoch of its offset shows that the source was truncated below that offset, so it could skip the records that were written there since. Stop its consumers, and run ${
    commands.join(" and ")
  }. If its client commits outdated epochs, reset it to its offsets on the source instead`;
}

/** Returns the problem of an offset whose records the target has deleted. */
export function describeOvertaken(
  name: string,
  [item, ...others]: readonly PlannedOffset[],
): string | undefined {
  if (item === undefined) return undefined;
  const more = others.length === 0
    ? ""
    : `. Its offsets in ${formatPartitions(others)} are affected too`;
  const { records, resetTo, isFinal } = item.loss!;
  const remedy = isFinal ? "Skip" : "Let it read them on the source, or skip";
  const reset = formatReset({ ...item, name, resetTo });
  return `It is at offset ${item.offset} of ${
    describeKafkaPartition(item)
  }, but the target has deleted ${records}. ${remedy} all that the target has deleted with ${reset}${more}`;
}

function formatPartitions(partitions: readonly Partition[]): string {
  return formatNames(partitions.map(describeKafkaPartition), partitions.length);
}
