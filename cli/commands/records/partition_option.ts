/** The --partition option of the commands that write or read a topic. */
import { PARTITION_COUNT_MAX } from "../../../core/limits.ts";
import { type Parsed, parseWholeNumber } from "../../text/units.ts";

/** Parses the number of a partition. */
export function parsePartition(text: string): Parsed<number> {
  return parseWholeNumber(text, { min: 0, max: PARTITION_COUNT_MAX - 1 });
}

/** Ends a command that has --partition without --topic. */
export function checkPartitionOption(command: {
  opts(): { readonly topic?: string | undefined; readonly partition?: unknown };
  error(message: string): never;
}): void {
  const { topic, partition } = command.opts();
  if (partition === undefined || topic !== undefined) return;
  command.error("--partition requires --topic");
}
