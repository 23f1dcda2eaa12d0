/**
 * Resolves the topic IDs in the fetches of one connection. A renamed topic keeps its
 * ID, but a consumer subscribes to a name. The first fetch after a rename must
 * therefore fail, so that the consumer refreshes its metadata.
 */
import type { LogId } from "../../../../core/ids.ts";
import type { GroupReplica } from "../../replica.ts";
import type { PartitionName } from "../partition_lookup.ts";

/** Maximum number of names that a connection remembers. */
const NAMES_MAX = 10_000;

/** The names that topics had when a connection first requested them by ID. */
export class TopicNames {
  readonly #names = new Map<number, string>();

  /** Returns a read with the name of its topic, or unchanged if the ID is unknown. */
  resolve<T extends PartitionName>(
    read: T,
    replica: Pick<GroupReplica, "topics">,
  ): T {
    const { topicId } = read;
    if (topicId === undefined) return read;
    let topic = this.#names.get(topicId);
    if (topic === undefined) {
      const found = replica.topics.findByLog(topicId as LogId);
      if (found?.partition !== 0) return read;
      topic = found.topic.name;
      if (this.#names.size >= NAMES_MAX) this.#names.clear();
      this.#names.set(topicId, topic);
    }
    return { ...read, topic };
  }

  /** Discards the name of a topic whose read has failed. */
  forget({ topicId }: PartitionName): void {
    if (topicId !== undefined) this.#names.delete(topicId);
  }
}
