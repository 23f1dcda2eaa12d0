/**
 * Attributes the internal topics of Kafka Streams to their applications. Such a topic is
 * named APPLICATION-STORE-changelog or APPLICATION-NAME-repartition, and the application's
 * group has the name APPLICATION.
 */
import type { SourceGroup, SourceOffset } from "./source_groups.ts";

/** Matches the Base64 of a version byte of 1 or 2 and a time of 8 bytes, which may be -1. */
const STREAMS_METADATA = /^A[Qfgv][A-Za-z0-9+/]{10}[A-Za-z0-9+/=]*$/;
/** The end of the names of the topics in which Kafka Streams keeps its state. */
export const STREAMS_TOPIC = /-(changelog|repartition)$/;
/** The start of a message about an application. Names are the only evidence, so it says so. */
export const IS_STREAMS =
  "By the names of some topics, it seems to be a Kafka Streams application";

/** A Streams application, as a remedy names it. */
export interface Application {
  readonly name: string;
  /** The topics whose names mark them as its changelogs and repartition topics. */
  readonly internalTopics: readonly string[];
}

/** Returns the names that the application of a topic can have, longest first. */
export function listPossibleOwners(topic: string): string[] {
  if (!STREAMS_TOPIC.test(topic)) return [];
  const stem = topic.replace(STREAMS_TOPIC, "");
  return Array.from(
    stem.matchAll(/(?<=.)-/g),
    ({ index }) => stem.slice(0, index),
  ).reverse();
}

/** The owners of state topics, among the groups of the source. */
export class StateOwners {
  /** The kind of consumer of each group, according to the metadata of its offsets. */
  readonly #groups = new Map<string, "streams" | "other" | "unknown">();

  constructor(groups: Iterable<Pick<SourceGroup, "name" | "offsets">> = []) {
    for (const { name, offsets } of groups) {
      const kind = offsets.some(isFromStreams) ? "streams" : "other";
      this.#groups.set(name, offsets.length === 0 ? "unknown" : kind);
    }
  }

  /**
   * Reports whether a topic holds the state of the application that has a group. One
   * application's name may start with another's, so the longest name decides. A group of
   * other consumers yields to one that is known to be an application.
   */
  isStateOf(group: string, topic: string): boolean {
    if (!topic.startsWith(group)) return false;
    const groups = this.#groups;
    const names = listPossibleOwners(topic).filter((name) =>
      name === group || groups.has(name)
    );
    const hasApplication = names.some((name) => groups.get(name) === "streams");
    return names.find((name) =>
      !hasApplication || groups.get(name) !== "other"
    ) === group;
  }

  /** Returns the application that has a group, with its internal topics among `topics`. */
  describe(group: string, topics: Iterable<string>): Application {
    const internalTopics = [...topics].filter((it) =>
      this.isStateOf(group, it)
    );
    return { name: group, internalTopics: internalTopics.sort() };
  }

  /** Reports whether the source has the group of a topic's application. */
  hasOwner(topic: string): boolean {
    return listPossibleOwners(topic).some((name) => this.#groups.has(name));
  }

  /** Reports whether a group is a Streams application with state in some of `topics`. */
  hasState(
    group: string,
    topics: Iterable<string>,
    hasOffsetsIn: (topic: string) => boolean,
  ): boolean {
    // An application commits no offsets in its own changelogs.
    return Iterator.from(topics).some((topic) =>
      this.isStateOf(group, topic) &&
      !(topic.endsWith("-changelog") && hasOffsetsIn(topic))
    );
  }
}

/** Reports whether Kafka Streams has committed an offset. It does not mark them before 2.4. */
function isFromStreams({ metadata }: SourceOffset): boolean {
  return STREAMS_METADATA.test(metadata);
}
