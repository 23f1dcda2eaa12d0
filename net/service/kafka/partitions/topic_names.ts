/**
 * Resolves the topic IDs in the fetches of one connection. A renamed topic keeps its
 * ID, but a consumer subscribes to a name. The first fetch after a rename must
 * therefore fail, so that the consumer refreshes its metadata.
 */
import type { LogId } from "../../../../core/ids.ts";
import type { GroupReplica } from "../../replica.ts";
import type { PartitionName } from "../partition_lookup.ts";
import type { PartitionRead } from "./fetch_types.ts";

/** Maximum number of names that a connection remembers. */
const NAMES_MAX = 10_000;

/** The names that topics had when a connection first requested them by ID. */
export class TopicNames {
  readonly #names = new Map<number, string>();

  /** Sets the topic of a read that has an ID. The name is empty if the ID is unknown. */
  resolve(
    read: Pick<PartitionRead, "topic" | "topicId">,
    replica: Pick<GroupReplica, "topics">,
  ): void {
    const { topicId } = read;
    if (topicId === undefined) return;
    read.topic = this.#names.get(topicId) ?? this.#learn(topicId, replica);
  }

  #learn(topicId: number, { topics }: Pick<GroupReplica, "topics">): string {
    const found = topics.findByLog(topicId as LogId);
    if (found?.partition !== 0) return "";
    if (this.#names.size >= NAMES_MAX) this.#names.clear();
    this.#names.set(topicId, found.topic.name);
    return found.topic.name;
  }

  /** Discards the name of a topic whose read has failed. */
  forget({ topicId }: PartitionName): void {
    if (topicId !== undefined) this.#names.delete(topicId);
  }
}
