/**
 * The restrictions on names by which entries replay without `Rules.allowsAllNames`: no
 * name of more than 200 characters, no partitions for `default` or a name that ends in
 * ".dead", and no compaction for the latter.
 */
import { DEFAULT_LOG } from "../names.ts";

const NAME_LENGTH_MAX = 200;
const DEAD_LETTER_SUFFIX = ".dead";

/** The use of the name of a log or topic by a command. */
export interface NameUse {
  readonly name: string;
  /** The longest name that a command of the topics section gives to a log, if any. */
  readonly newName?: string;
  readonly partitionCount?: number;
  /** Whether the command allows gaps in a log of this name. */
  readonly hasGaps?: boolean;
}

/** Returns an error message if a use of a name breaks a restriction. */
export function checkEarlyName(use: NameUse): string | undefined {
  const restricted = findRestricted(use);
  return restricted && `Cannot use ${restricted} below feature level 7`;
}

function findRestricted(
  { name, newName = "", partitionCount = 1, hasGaps = false }: NameUse,
): string | undefined {
  if (name === DEFAULT_LOG && partitionCount > 1) {
    return 'partitions in the topic "default"';
  }
  if (name.endsWith(DEAD_LETTER_SUFFIX) && (hasGaps || partitionCount > 1)) {
    return 'compaction or partitions with a name that ends in ".dead"';
  }
  return newName.length > NAME_LENGTH_MAX
    ? "a topic name of more than 200 characters"
    : undefined;
}
