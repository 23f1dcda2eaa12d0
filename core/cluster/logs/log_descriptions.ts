/**
 * Describes logs and their readers in messages, in the terms of core/text/vocabulary.ts.
 * The name of a log does not determine its topic, because a topic may itself be named
 * "sessions/42", so these functions look it up. Call them only to report a failure or a plan.
 */
import type { LogId } from "../../ids.ts";
import { quoteName } from "../../names.ts";
import {
  describeCursor,
  describePartition,
  describeQueue,
  describeQueueAlone,
  type NameFormat,
  type Partition,
} from "../../text/vocabulary.ts";
import { findLedgerOwner, ledgerName } from "./ledger_names.ts";

/** The parts of the replicated state that relate logs to topics. */
export interface TopicCatalog {
  readonly logs: {
    name(id: LogId): string | undefined;
    findId(name: string): LogId | undefined;
  };
  readonly topics: {
    findByLog(id: LogId): {
      readonly topic: {
        readonly name: string;
        readonly logIds: readonly LogId[];
      };
      readonly partition: number;
    } | undefined;
  };
}

/**
 * Describes a log, given its ID or name: `topic "mail"` or `partition 1 of topic "orders"`.
 * A hidden log is described through its owner. An unknown name is taken for a topic's.
 */
export function describeLog(
  catalog: TopicCatalog,
  log: LogId | string,
  format: NameFormat = quoteName,
): string {
  const name = typeof log === "string" ? log : catalog.logs.name(log);
  if (name === undefined) return "a deleted topic";
  const ownerId = findLedgerOwner(name);
  if (ownerId !== undefined) {
    return describeHiddenLog(name, describeLog(catalog, ownerId, format));
  }
  const id = typeof log === "string" ? catalog.logs.findId(log) : log;
  const partition = id === undefined ? undefined : findPartition(catalog, id);
  return describePartition(partition ?? { topic: name, partition: 0 }, format);
}

/** Describes a ledger or a store, given the description of the log that owns it. */
export function describeHiddenLog(name: string, owner: string): string {
  return name === ledgerName(findLedgerOwner(name)!)
    ? `the job IDs, results and schedules of ${owner}`
    : `the waiting jobs of ${owner}`;
}

/** Describes the queue of a log: `queue "mail"` or `queue "audit" of topic "mail"`. */
export function describeLogQueue(
  catalog: TopicCatalog,
  { logId, name }: { readonly logId: LogId; readonly name: string },
  format: NameFormat = quoteName,
): string {
  const partition = findPartition(catalog, logId);
  return partition === undefined
    ? describeQueueAlone(name, format)
    : describeQueue(partition, name, format);
}

/** Describes a queue without its topic: `the queue` or `share group "packers"`. */
export function describeQueueName(name: string): string {
  return describeQueueAlone(name, quoteName);
}

/** Describes the reader that a cursor stands for: `group "billing"` or `cursor "mailer"`. */
export function describeReader(cursorName: string): string {
  return describeCursor(cursorName, quoteName);
}

function findPartition(
  { topics }: TopicCatalog,
  id: LogId,
): Partition | undefined {
  const found = topics.findByLog(id);
  if (found === undefined) return undefined;
  const { topic: { name, logIds }, partition } = found;
  return { topic: name, partition, partitionCount: logIds.length };
}
