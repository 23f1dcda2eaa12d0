/**
 * Attributes the internal topics of Kafka Streams to their applications. Such a topic is
 * named APPLICATION-STORE-changelog or APPLICATION-NAME-repartition, and the application's
 * group has the name APPLICATION.
 */

/** The end of the names of the topics in which Kafka Streams keeps its state. */
export const STREAMS_TOPIC = /-(changelog|repartition)$/;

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
  readonly #groups: ReadonlySet<string>;

  constructor(groups: Iterable<string>) {
    this.#groups = new Set(groups);
  }

  /**
   * Reports whether a topic holds the state of the application that has a group. One
   * application's name may start with another's, so the longest name decides.
   */
  isStateOf(group: string, topic: string): boolean {
    return topic.startsWith(group) &&
      listPossibleOwners(topic).find((name) =>
          name === group || this.#groups.has(name)
        ) === group;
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
