/** The keys and values of the tables that deduplicate the requests of producers. */
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";

/**
 * Identifies a producer within one log. Sequence numbers are independent per
 * log.
 */
export type ProducerKey = bigint & { readonly brand: "producer_key" };

/**
 * Returns the key of a producer in a log. For the default log it is the
 * producer ID itself, which avoids slow bigint arithmetic.
 */
export function producerKey(logId: LogId, producerId: bigint): ProducerKey {
  if (logId === DEFAULT_LOG_ID) return producerId as ProducerKey;
  // V8 hashes only the low 64 bits of a bigint. Unless they depend on the log,
  // all keys of a producer that writes to many logs collide.
  const log = BigInt(logId - DEFAULT_LOG_ID);
  return (log << 64n | producerId ^ log) as ProducerKey;
}

/** Returns the producer ID of a key. */
export function extractProducerId(key: ProducerKey): bigint {
  return BigInt.asUintN(64, key) ^ key >> 64n;
}

/** Returns the log of a key. */
export function extractLogId(key: ProducerKey): LogId {
  return Number(key >> 64n) + DEFAULT_LOG_ID as LogId;
}

/** A committed request of a producer. */
export interface AcceptedRequest {
  readonly sequence: number;
  readonly offset: number;
  readonly count: number;
}

/** The epoch of a producer and its recent requests, oldest first. A fence has none. */
export interface ProducerHistory {
  readonly epoch: number;
  readonly recentRequests: readonly AcceptedRequest[];
}
