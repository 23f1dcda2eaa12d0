/**
 * The topics section of the replicated state. A topic is a list of logs, one for
 * each partition, and a log that belongs to no stored topic is a topic of one
 * partition. Only topics with several partitions or a configuration are stored:
 * ```
 * time of the last deletion | count x { logs | configs }
 * ```
 * The fields are encoded as in topic_commands.ts, and topics are sorted by their
 * first log. An unused section is empty. The layout is permanent.
 *
 * Invariants:
 * 1. Every log of a stored topic exists, and belongs to no other topic.
 * 2. Partition 0 has the name of its topic, and partition n is named "TOPIC/n".
 */
import { assert } from "../../assert.ts";
import { ByteReader, type ByteWriter } from "../../bytes/byte_codec.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import type { Rules } from "../../migration/rules.ts";
import { collectInSteps, sortInSteps, type Steps } from "../../timing/steps.ts";
import {
  findDeletedOrRenamedLog,
  type LogChange,
} from "../logs/log_commands.ts";
import { isLedgerName } from "../logs/ledger_names.ts";
import type { Logs } from "../logs/logs.ts";
import type { Queues } from "../queues/queues.ts";
import type {
  Command,
  CommandResult,
  CommittedEntry,
  TableSection,
} from "../replicated_state.ts";
import {
  PARTITION_LOG_IDS,
  TOPIC_CONFIGS,
  type TopicCommand,
  type TopicConfigs,
  tryDecodeTopicCommand,
} from "./topic_commands.ts";
import {
  adaptChange,
  checkTopicCommand,
  countConfigChars,
  inheritSettings,
  partitionLogName,
  type Rejection,
} from "./topic_rules.ts";
import { parseTopicSettings, type TopicSettings } from "./topic_settings.ts";
import { TOPICS } from "../section_tags.ts";

/** A named list of logs. It is immutable: a change replaces the object. */
export interface Topic {
  readonly name: string;
  /** The log of each partition. */
  readonly logIds: readonly LogId[];
  readonly settings: TopicSettings;
  /** The configuration as it was last set. The logs' own settings override it. */
  readonly configs: TopicConfigs;
}

/** The place of a log in its topic. */
export interface Partition {
  readonly topic: Topic;
  readonly partition: number;
}

/** The sections that topic commands read and change. */
export interface TopicDependencies {
  readonly logs: Logs;
  readonly queues: Pick<Queues, "listByLog" | "values">;
  readonly rules: Rules;
}

const NO_CONFIGS: TopicConfigs = new Map();
const DEFAULT_SETTINGS = parseTopicSettings(NO_CONFIGS);
const SUCCESS: CommandResult = { ok: true, response: new Uint8Array(0) };

/** Maps topics and partitions to logs. */
export class Topics implements TableSection {
  readonly #sections: TopicDependencies;
  readonly #logs: Logs;
  /** The partitions of all stored topics. */
  #partitions = new Map<LogId, Partition>();
  /** The stored topics that have a maximum compaction lag. */
  #lagLimitedTopics = new Set<Topic>();
  #configChars = 0;
  #lastDeletionMs = 0;

  constructor(sections: TopicDependencies) {
    this.#sections = sections;
    this.#logs = sections.logs;
  }

  /** The time at which a topic was last deleted or renamed, or 0 if none is recorded. */
  get lastDeletionMs(): number {
    return this.#lastDeletionMs;
  }

  /** The total length of the configurations of all topics. */
  get configChars(): number {
    return this.#configChars;
  }

  /**
   * Returns a topic, or undefined if it does not exist. The log of a partition
   * after the first is not a topic of its own.
   */
  find(name: string): Topic | undefined {
    const id = this.#logs.findId(name);
    if (id === undefined || isLedgerName(name)) return undefined;
    const stored = this.#partitions.get(id);
    if (stored === undefined) return plainTopic(name, id);
    return stored.partition === 0 ? stored.topic : undefined;
  }

  /** Returns the topic and the partition of a log, unless it is missing or a ledger. */
  findByLog(id: LogId): Partition | undefined {
    const stored = this.#partitions.get(id);
    if (stored !== undefined) return stored;
    const name = this.#logs.name(id);
    if (name === undefined || isLedgerName(name)) return undefined;
    return { topic: plainTopic(name, id), partition: 0 };
  }

  /** Yields the names of all topics in no particular order. */
  *names(): Iterable<string> {
    for (const name of this.#logs.names()) {
      if (!this.#partitions.get(this.#logs.findId(name)!)?.partition) {
        yield name;
      }
    }
  }

  /** Returns the topics that have a maximum compaction lag. */
  listWithCompactionLagMax(): Topic[] {
    return [...this.#lagLimitedTopics];
  }

  /**
   * Returns the rejection of a command, or undefined if it is valid now. It ignores
   * the number of logs, whose limit the leader may raise before it proposes the command.
   */
  check(command: TopicCommand): Rejection | undefined {
    const { logs, queues, rules } = this.#sections;
    return checkTopicCommand({ logs, queues, rules, topics: this }, command);
  }

  /** Returns the logs that a command of any section is about to delete or rename, and their hidden logs. */
  findReleasedLogs(command: Command): readonly LogId[] {
    const withHidden = (id: LogId) => [id, ...this.#logs.listHidden(id)];
    const id = findDeletedOrRenamedLog(command);
    if (id !== undefined) return withHidden(id);
    const decoded = tryDecodeTopicCommand(command);
    if (decoded?.kind !== "delete") return [];
    return [...this.#findDeletedLogs(decoded.logIds)].flatMap(withHidden);
  }

  /** Returns the listed logs that exist, and partitions that were added since. */
  #findDeletedLogs(listed: readonly LogId[]): Set<LogId> {
    const stored = this.#partitions.get(listed[0]!)?.topic.logIds ?? [];
    return new Set([...listed.filter((id) => this.#logs.name(id)), ...stored]);
  }

  /** Executes a topic command. The response is empty. */
  execute(bytes: Uint8Array, { appendTimeMs }: CommittedEntry): CommandResult {
    const command = tryDecodeTopicCommand({ section: TOPICS, bytes });
    if (command === undefined) {
      const message = "Cannot read a topic command: it is malformed";
      return { ok: false, reason: "corrupt", message };
    }
    const rejection = this.check(command) ?? this.#checkCapacity(command);
    if (rejection !== undefined) return rejection;
    if (command.kind === "create") this.#create(command, appendTimeMs);
    else if (command.kind === "grow") this.#grow(command, appendTimeMs);
    else if (command.kind === "configure") this.#configure(command);
    else if (command.kind === "adopt") {
      this.#store(command.logIds, command.configs);
    } else this.#delete(command.logIds, appendTimeMs);
    return SUCCESS;
  }

  #checkCapacity(command: TopicCommand): Rejection | undefined {
    if (command.kind !== "create" && command.kind !== "grow") return undefined;
    const previousCount = command.kind === "grow" ? command.previousCount : 0;
    return this.#logs.checkCapacity(command.partitionCount - previousCount);
  }

  /**
   * Handles a command that follows a damaged entry, like
   * `Logs.executeDespiteDamage`: it deletes the listed logs of a deletion, and
   * skips the IDs of new logs.
   */
  executeDespiteDamage(encoded: Command): void {
    const command = tryDecodeTopicCommand(encoded);
    if (command?.kind === "create") this.#logs.skipIds(command.partitionCount);
    if (command?.kind === "grow") {
      const { partitionCount, previousCount } = command;
      this.#logs.skipIds(Math.max(0, partitionCount - previousCount));
    }
    if (command?.kind !== "delete") return;
    const firstId = command.logIds[0]!;
    if (firstId === DEFAULT_LOG_ID || !this.#logs.name(firstId)) return;
    for (const id of command.logIds) {
      this.#forget(id);
      this.#logs.run({ kind: "delete", id }, 0);
    }
  }

  /**
   * Must be called after the logs section has deleted or renamed a log. If the
   * log was one of several partitions, the others become topics of their own.
   */
  logReleased(id: LogId): void {
    const topic = this.#forget(id);
    if (topic === undefined || this.#logs.name(id) === undefined) return;
    this.#store(topic.logIds, topic.configs);
  }

  /** Records the time at which a topic was deleted or renamed. */
  recordDeletion(timeMs: number): void {
    this.#lastDeletionMs = Math.max(this.#lastDeletionMs, timeMs);
  }

  /** Keeps only the topics whose logs are all selected. */
  retainLogs(isKept: (id: LogId) => boolean): void {
    for (const id of this.#partitions.keys()) {
      if (!isKept(id)) this.#forget(id);
    }
  }

  #create(
    command: Extract<TopicCommand, { kind: "create" }>,
    timeMs: number,
  ): void {
    const logIds = this.#addPartitions([], command, timeMs);
    this.#store(logIds, command.configs);
  }

  #grow(
    { id, createdBy, partitionCount }: Extract<TopicCommand, { kind: "grow" }>,
    timeMs: number,
  ): void {
    const { name, logIds, configs } = this.findByLog(id)!.topic;
    const change = inheritSettings(this.#logs.settings(id)!);
    const logs = { name, createdBy, partitionCount, change };
    this.#store(this.#addPartitions(logIds, logs, timeMs), configs);
  }

  /** Creates the logs that follow `existing`, and returns all logs of the topic. */
  #addPartitions(
    existing: readonly LogId[],
    { name: topicName, createdBy, partitionCount, change }: {
      readonly name: string;
      readonly createdBy: string;
      readonly partitionCount: number;
      readonly change: LogChange;
    },
    timeMs: number,
  ): LogId[] {
    const names = Array.from(
      { length: partitionCount - existing.length },
      (_, index) => partitionLogName(topicName, existing.length + index),
    );
    const options = { createdBy, change, createdMs: timeMs };
    return existing.concat(this.#logs.createAll(names, options));
  }

  #configure(command: Extract<TopicCommand, { kind: "configure" }>): void {
    const { logIds } = this.findByLog(command.id)!.topic;
    for (const id of logIds) {
      const change = adaptChange(command.change, this.#logs.settings(id)!);
      const { ok } = this.#logs.run({ kind: "alter", id, change }, 0);
      assert(ok, "A log rejected a part of a topic command");
    }
    this.#store(logIds, command.configs);
  }

  #delete(listed: readonly LogId[], timeMs: number): void {
    const logIds = this.#findDeletedLogs(listed);
    for (const id of logIds) this.#forget(id);
    this.#logs.deleteAll(logIds);
    this.recordDeletion(timeMs);
  }

  /** Adds or replaces a topic. */
  #store(logIds: readonly LogId[], configs: TopicConfigs): void {
    for (const id of logIds) this.#forget(id);
    if (logIds.length === 1 && configs.size === 0) return;
    const name = this.#logs.name(logIds[0]!)!;
    const topic = {
      name,
      logIds,
      configs,
      settings: parseTopicSettings(configs),
    };
    for (const [partition, id] of logIds.entries()) {
      this.#partitions.set(id, { topic, partition });
    }
    if (topic.settings.compactionLagMaxMs < Infinity) {
      this.#lagLimitedTopics.add(topic);
    }
    this.#configChars += countConfigChars(configs);
  }

  /** Removes and returns the stored topic of a log, if any. Its logs remain. */
  #forget(id: LogId): Topic | undefined {
    const topic = this.#partitions.get(id)?.topic;
    if (topic === undefined) return undefined;
    for (const logId of topic.logIds) this.#partitions.delete(logId);
    this.#lagLimitedTopics.delete(topic);
    this.#configChars -= countConfigChars(topic.configs);
    return topic;
  }

  /** Encodes the section. */
  *write(writer: ByteWriter): Steps {
    if (this.#partitions.size === 0 && this.#lastDeletionMs === 0) return;
    const unsorted = yield* collectInSteps(
      this.#partitions.values(),
      ({ topic, partition }) => partition === 0 ? topic : undefined,
    );
    const topics = yield* sortInSteps(
      unsorted,
      (a, b) => a.logIds[0]! - b.logIds[0]!,
    );
    writer.varint(this.#lastDeletionMs);
    writer.varint(topics.length);
    for (const { logIds, configs } of topics) {
      PARTITION_LOG_IDS.write(writer, logIds);
      TOPIC_CONFIGS.write(writer, configs);
      yield;
    }
  }

  /** Decodes the section. The logs section must have been read first. */
  *read(bytes: Uint8Array): Steps {
    const reader = new ByteReader(bytes, "the topics of a group");
    this.#lastDeletionMs = reader.varint();
    for (let remaining = reader.varint(); remaining > 0; remaining--) {
      const logIds = PARTITION_LOG_IDS.read(reader);
      for (const id of logIds) {
        if (this.#logs.name(id) === undefined || this.#partitions.has(id)) {
          reader.fail(`log ${id} is missing or belongs to two topics`);
        }
        yield;
      }
      this.#store(logIds, TOPIC_CONFIGS.read(reader));
    }
    reader.end();
  }

  adopt(source: Topics): void {
    this.#partitions = source.#partitions;
    this.#lagLimitedTopics = source.#lagLimitedTopics;
    this.#configChars = source.#configChars;
    this.#lastDeletionMs = source.#lastDeletionMs;
  }
}

function plainTopic(name: string, id: LogId): Topic {
  return {
    name,
    logIds: [id],
    settings: DEFAULT_SETTINGS,
    configs: NO_CONFIGS,
  };
}
