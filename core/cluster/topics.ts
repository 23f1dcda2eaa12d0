/**
 * The topics of a Raft group. Every log is a topic of one partition, so that
 * Kafka clients and native clients share their records.
 */
import type { LogId } from "../ids.ts";
import type { Logs } from "./logs.ts";

/** The tag of the topics section. It is permanent. */
export const TOPICS = 8;

/** The settings of a topic that affect its records. */
export interface TopicSettings {
  /** Maximum size of a record batch, or Infinity if the topic sets no limit. */
  readonly messageBytesMax: number;
  /** Whether a record's time is that of its producer or of its append. */
  readonly timestampType: "CreateTime" | "LogAppendTime";
}

/** A named list of logs. */
export interface Topic {
  readonly name: string;
  /** The log of each partition. */
  readonly logIds: readonly LogId[];
  readonly settings: TopicSettings;
}

const DEFAULT_SETTINGS: TopicSettings = {
  messageBytesMax: Infinity,
  timestampType: "CreateTime",
};

/** Maps topics and partitions to logs. */
export class Topics {
  readonly #logs: Logs;

  constructor(logs: Logs) {
    this.#logs = logs;
  }

  /** The time of the last deletion of a topic, or 0 if none is recorded. */
  get lastDeletionMs(): number {
    return 0;
  }

  /** Returns a topic, or undefined if it does not exist. */
  find(name: string): Topic | undefined {
    const id = this.#logs.findId(name);
    if (id === undefined) return undefined;
    return { name, logIds: [id], settings: DEFAULT_SETTINGS };
  }

  /** Returns the topic and the partition of a log, if the log exists. */
  findByLog(
    id: LogId,
  ): { readonly topic: Topic; readonly partition: number } | undefined {
    const name = this.#logs.get(id)?.name;
    const topic = name === undefined ? undefined : this.find(name);
    return topic && { topic, partition: 0 };
  }

  /** Returns the names of all topics. */
  names(): Iterable<string> {
    return this.#logs.names();
  }
}
