/**
 * Encodes and decodes the commands that change topics. A command is a one-byte
 * operation followed by its fields. Commands are stored in log entries, so the
 * layout is permanent.
 *
 *    1 create     name | creator | partition count | change | configs
 *    2 grow       first log | creator | previous count | partition count
 *    3 configure  first log | change | previous configs | configs
 *    4 delete     logs
 *    5 adopt      logs | configs
 *    configs      count x { key | value }
 *    logs         count x { ID minus the previous ID }
 *
 * Numbers, strings and `change` are encoded as in log_commands.ts.
 */
import { unreachable } from "../assert.ts";
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { isProglogError } from "../errors.ts";
import type { LogId } from "../ids.ts";
import { PARTITION_COUNT_MAX } from "../limits.ts";
import {
  type LogChange,
  readChange,
  readLabels,
  writeChange,
  writeLabels,
} from "./log_commands.ts";
import type { Command } from "./replicated_state.ts";

/** The tag of the topics section. It is permanent. */
export const TOPICS = 8;

/** The configuration of a topic, by Kafka's keys. It omits default values. */
export type TopicConfigs = ReadonlyMap<string, string>;

/** A command for the topics section. */
export type TopicCommand =
  | {
    readonly kind: "create";
    /** The topic's name. The caller must have validated it. */
    readonly name: string;
    readonly createdBy: string;
    readonly partitionCount: number;
    /** The settings of every log. */
    readonly change: LogChange;
    readonly configs: TopicConfigs;
  }
  | {
    readonly kind: "grow";
    /** The log of partition 0. */
    readonly id: LogId;
    readonly createdBy: string;
    /** The number of partitions that the topic must have. */
    readonly previousCount: number;
    readonly partitionCount: number;
  }
  | {
    readonly kind: "configure";
    /** The log of partition 0. */
    readonly id: LogId;
    /** The change to the settings of every log. */
    readonly change: LogChange;
    /** The configuration that the topic must have. */
    readonly previousConfigs: TopicConfigs;
    readonly configs: TopicConfigs;
  }
  | {
    readonly kind: "delete";
    /**
     * The logs of all partitions. They are listed for replicas that have missed
     * commands because of damage.
     */
    readonly logIds: readonly LogId[];
  }
  | {
    /** Makes existing logs the partitions of a topic. Their settings stay. */
    readonly kind: "adopt";
    readonly logIds: readonly LogId[];
    readonly configs: TopicConfigs;
  };

const KINDS = ["create", "grow", "configure", "delete", "adopt"] as const;

/** Encodes a topic command. */
export function encodeTopicCommand(command: TopicCommand): Command {
  const writer = new ByteWriter();
  writer.u8(KINDS.indexOf(command.kind) + 1);
  switch (command.kind) {
    case "create":
      writer.text(command.name);
      writer.text(command.createdBy);
      writer.varint(command.partitionCount);
      writeChange(writer, command.change);
      writeLabels(writer, command.configs);
      break;
    case "grow":
      writer.varint(command.id);
      writer.text(command.createdBy);
      writer.varint(command.previousCount);
      writer.varint(command.partitionCount);
      break;
    case "configure":
      writer.varint(command.id);
      writeChange(writer, command.change);
      writeLabels(writer, command.previousConfigs);
      writeLabels(writer, command.configs);
      break;
    case "delete":
      writeLogIds(writer, command.logIds);
      break;
    case "adopt":
      writeLogIds(writer, command.logIds);
      writeLabels(writer, command.configs);
      break;
    default:
      return unreachable(command);
  }
  return { section: TOPICS, bytes: writer.finish() };
}

/**
 * Decodes a topic command. Returns undefined if it is malformed or for another
 * section.
 */
export function tryDecodeTopicCommand(
  { section, bytes }: Command,
): TopicCommand | undefined {
  if (section !== TOPICS) return undefined;
  try {
    const reader = new ByteReader(bytes, "a topic command");
    const command = readCommand(reader);
    reader.end();
    return command;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return undefined;
  }
}

function readCommand(reader: ByteReader): TopicCommand {
  const kind = KINDS[reader.u8() - 1];
  switch (kind) {
    case "create":
      return {
        kind,
        name: reader.text(),
        createdBy: reader.text(),
        partitionCount: readPartitionCount(reader),
        change: readChange(reader),
        configs: readLabels(reader),
      };
    case "grow":
      return {
        kind,
        id: reader.varint() as LogId,
        createdBy: reader.text(),
        previousCount: readPartitionCount(reader),
        partitionCount: readPartitionCount(reader),
      };
    case "configure":
      return {
        kind,
        id: reader.varint() as LogId,
        change: readChange(reader),
        previousConfigs: readLabels(reader),
        configs: readLabels(reader),
      };
    case "delete":
      return { kind, logIds: readLogIds(reader) };
    case "adopt":
      return { kind, logIds: readLogIds(reader), configs: readLabels(reader) };
    default:
      return reader.fail("its kind is unknown");
  }
}

/** Writes the logs of a topic, whose IDs are in ascending order. */
export function writeLogIds(writer: ByteWriter, ids: readonly LogId[]): void {
  writer.varint(ids.length);
  let previous = 0;
  for (const id of ids) {
    writer.varint(id - previous);
    previous = id;
  }
}

/** Reads the logs written by `writeLogIds`. There is at least one. */
export function readLogIds(reader: ByteReader): LogId[] {
  let id = 0;
  return Array.from({ length: readPartitionCount(reader) }, () => {
    id += reader.varint() || reader.fail("a log is listed twice");
    return id as LogId;
  });
}

function readPartitionCount(reader: ByteReader): number {
  const count = reader.varint();
  return count >= 1 && count <= PARTITION_COUNT_MAX
    ? count
    : reader.fail(`a topic has ${count} partitions`);
}
