/**
 * The commands that change topics. Commands are stored in log entries, so the
 * layouts are permanent.
 */
import {
  decode,
  encode,
  type Layout,
  text,
  union,
  type ValueOf,
  variant,
  varint,
} from "../../bytes/layout.ts";
import { tryCall } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { PARTITION_COUNT_MAX } from "../../limits.ts";
import { LABELS, LOG_CHANGE, LOG_ID } from "../logs/log_commands.ts";
import type { Command } from "../replicated_state.ts";
import { TOPICS } from "../section_tags.ts";

/** The configuration of a topic, by Kafka's keys. It omits default values. */
export type TopicConfigs = ReadonlyMap<string, string>;

/** A command for the topics section. */
export type TopicCommand = ValueOf<typeof COMMAND>;

/** The configuration of a topic, which is stored like labels. */
export const TOPIC_CONFIGS: Layout<TopicConfigs> = LABELS;

/** A varint from 1 to `PARTITION_COUNT_MAX`. */
const PARTITION_COUNT: Layout<number> = {
  read(reader) {
    const count = reader.varint();
    return count >= 1 && count <= PARTITION_COUNT_MAX
      ? count
      : reader.fail(`a topic has ${count} partitions`);
  },
  write: varint.write,
};

/**
 * The logs of a topic, whose IDs are in ascending order: the partition count,
 * followed by each ID minus the previous one as a varint.
 */
export const PARTITION_LOG_IDS: Layout<readonly LogId[]> = {
  read(reader) {
    let id = 0;
    return Array.from({ length: PARTITION_COUNT.read(reader) }, () => {
      id += reader.varint() || reader.fail("a log is listed twice");
      return id as LogId;
    });
  },
  write(writer, ids) {
    PARTITION_COUNT.write(writer, ids.length);
    let previous = 0;
    for (const id of ids) {
      writer.varint(id - previous);
      previous = id;
    }
  },
};

const COMMAND = union({
  create: variant(1, {
    /** The topic's name. The caller must have validated it. */
    name: text,
    createdBy: text,
    partitionCount: PARTITION_COUNT,
    /** The settings of every log. */
    change: LOG_CHANGE,
    configs: TOPIC_CONFIGS,
  }),
  grow: variant(2, {
    /** The log of partition 0. */
    id: LOG_ID,
    createdBy: text,
    /** The number of partitions that the topic must have. */
    previousCount: PARTITION_COUNT,
    partitionCount: PARTITION_COUNT,
  }),
  configure: variant(3, {
    /** The log of partition 0. */
    id: LOG_ID,
    /** The change to the settings of every log. */
    change: LOG_CHANGE,
    /** The configuration that the topic must have. */
    previousConfigs: TOPIC_CONFIGS,
    configs: TOPIC_CONFIGS,
  }),
  delete: variant(4, {
    /**
     * The logs of all partitions. They are listed for replicas that have missed
     * commands because of damage.
     */
    logIds: PARTITION_LOG_IDS,
  }),
  /** Makes existing logs the partitions of a topic. Their settings stay. */
  adopt: variant(5, { logIds: PARTITION_LOG_IDS, configs: TOPIC_CONFIGS }),
});

/** Encodes a topic command. */
export function encodeTopicCommand(command: TopicCommand): Command {
  return { section: TOPICS, bytes: encode(COMMAND, command) };
}

/**
 * Decodes a topic command. Returns undefined if it is malformed or for another
 * section.
 */
export function tryDecodeTopicCommand(
  { section, bytes }: Command,
): TopicCommand | undefined {
  if (section !== TOPICS) return undefined;
  return tryCall(() => decode(COMMAND, bytes, "a topic command"));
}
