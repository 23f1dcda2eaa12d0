/**
 * Tracks the Kafka clients that wait for a missing topic or a long transaction.
 * Clients retry in both cases without an error, so only the agent can report the cause.
 */
import type { Transaction } from "../../core/cluster/transactions/types.ts";
import type { Clock } from "../../core/env.ts";
import type { LogId } from "../../core/ids.ts";
import { LinkedMap } from "../../core/collections/linked_map.ts";
import { escapeInvisible } from "../../core/names.ts";
import { getWaitRemedy, type KafkaWait } from "../../core/text/kafka_waits.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import type {
  KafkaCall,
  MissingTopic,
  WaitObserver,
  WithheldRead,
} from "../gateway/kafka/route.ts";
import type { GroupReplica } from "../service/replica.ts";
import { stripPort, type ThrottledLogger } from "./throttled_logger.ts";

/** How long a client must request a topic, or a transaction be open, before a report. */
const REPORT_AFTER_MS = 10_000;
/** How long a transaction must block a `read_committed` consumer before a report. */
const COMMITTED_REPORT_AFTER_MS = 5 * MINUTE_MS;
/** The number of requests that distinguishes a wait from a check for a topic. */
const LOOKUPS_MIN = 3;
/** The time after its last request at which a wait is forgotten. */
const EXPIRY_MS = MINUTE_MS;
/** Maximum number of tracked clients. */
const CLIENTS_MAX = 256;
/** Maximum number of tracked waits of one client. */
const CLIENT_WAITS_MAX = 4;
/** The length to which a client ID is truncated. */
const CLIENT_ID_LENGTH_MAX = 200;

/** The dependencies of a `WaitTracker`. */
export interface WaitTrackerOptions {
  readonly clock: Clock;
  readonly logger: Pick<ThrottledLogger, "log">;
  readonly replica: () => Pick<GroupReplica, "topics" | "transactions">;
}

/** A request that could not be served. */
interface Observation
  extends Pick<KafkaWait, "topic" | "transactionalId" | "needsDefaults"> {
  /** The time for which the request stays in flight. */
  readonly inFlightMs: number;
  /** Reports whether the cause still exists. */
  readonly isBlocked: () => boolean;
}

/** The requests of one client for one topic. Times are monotonic. */
interface Entry {
  readonly wait: KafkaWait;
  readonly isBlocked: () => boolean;
  readonly startMs: number;
  expiryMs: number;
  requestCount: number;
  isReported: boolean;
}

/** A bounded table of waits. It logs each wait once. */
export class WaitTracker implements WaitObserver {
  readonly #options: WaitTrackerOptions;
  /** The entries of each client, with the least recently active client first. */
  readonly #clients = new LinkedMap<string, Entry[]>();

  constructor(options: WaitTrackerOptions) {
    this.#options = options;
  }

  /** Implements `WaitObserver.recordMissingTopic`. */
  recordMissingTopic(call: KafkaCall, missing: MissingTopic): void {
    this.#record(call, {
      ...missing,
      transactionalId: "",
      inFlightMs: 0,
      isBlocked: () =>
        this.#options.replica().topics.find(missing.topic) === undefined,
    });
  }

  /** Implements `WaitObserver.recordWithheldRead`. */
  recordWithheldRead(
    call: KafkaCall,
    { logId, needsDefaults, inFlightMs }: WithheldRead,
  ): void {
    const { clock, replica } = this.#options;
    const transaction = this.#findFirstWriter(logId);
    if (transaction === undefined) return;
    const { id: transactionalId, openedIndex, openedMs } = transaction;
    const ageMinMs = needsDefaults
      ? REPORT_AFTER_MS
      : COMMITTED_REPORT_AFTER_MS;
    if (clock.wallMs() - openedMs < ageMinMs) return;
    const topic = replica().topics.findByLog(logId)?.topic.name;
    if (topic === undefined) return;
    this.#record(call, {
      topic,
      transactionalId,
      needsDefaults,
      inFlightMs,
      isBlocked: () =>
        this.#findFirstWriter(logId)?.openedIndex === openedIndex,
    });
  }

  /** Returns the reported waits that have not ended, longest first. */
  list(): KafkaWait[] {
    const nowMs = this.#options.clock.monotonicMs();
    return [...this.#clients.values()].flat()
      .filter((entry) => entry.isReported && isCurrent(entry, nowMs))
      .sort((a, b) => a.startMs - b.startMs)
      .map(({ wait }) => wait);
  }

  /** Returns the open transaction that holds back the stable offset of a log. */
  #findFirstWriter(logId: LogId): Transaction | undefined {
    const log = this.#options.replica().transactions.logs.get(logId);
    return log?.writers.values().next().value;
  }

  #record(
    { clientId, peer }: KafkaCall,
    { inFlightMs, isBlocked, ...cause }: Observation,
  ): void {
    const nowMs = this.#options.clock.monotonicMs();
    const client = {
      clientId: clientId.slice(0, CLIENT_ID_LENGTH_MAX),
      subject: peer.subject ?? "",
      host: stripPort(peer.address),
    };
    const key = JSON.stringify(client);
    const entries = this.#refreshClient(key, nowMs);
    if (entries === undefined) return;
    let entry = entries.find(({ wait }) =>
      wait.topic === cause.topic && wait.needsDefaults === cause.needsDefaults
    );
    if (entry === undefined) {
      if (entries.length >= CLIENT_WAITS_MAX) return;
      entry = {
        wait: { ...client, ...cause },
        isBlocked,
        startMs: nowMs,
        expiryMs: nowMs,
        requestCount: 0,
        isReported: false,
      };
      entries.push(entry);
    }
    entry.expiryMs = nowMs + inFlightMs + EXPIRY_MS;
    entry.requestCount += 1;
    if (entry.isReported || !isDue(entry, nowMs)) return;
    entry.isReported = true;
    this.#log(key, entry.wait);
  }

  /**
   * Marks a client as the most recently active, and returns its current entries, or
   * undefined if the table is full. A client that still waits is not evicted, because
   * many clients that poll in turn would evict each other before any is reported.
   */
  #refreshClient(key: string, nowMs: number): Entry[] | undefined {
    const clients = this.#clients;
    const entries = (clients.get(key) ?? [])
      .filter((entry) => isCurrent(entry, nowMs));
    const isFull = !clients.has(key) && clients.size >= CLIENTS_MAX;
    if (isFull && clients.first!.some((entry) => isCurrent(entry, nowMs))) {
      return undefined;
    }
    clients.setLast(key, entries);
    clients.trim(CLIENTS_MAX);
    return entries;
  }

  #log(source: string, wait: KafkaWait): void {
    const { clientId, subject, host, topic, transactionalId } = wait;
    this.#options.logger.log({
      level: "warn",
      message: transactionalId === ""
        ? "a Kafka client waits for a missing topic"
        : "a Kafka client waits for an open transaction",
      source,
      fields: {
        client_id: escapeInvisible(clientId),
        ...(subject && { subject }),
        address: host,
        topic,
        ...(transactionalId &&
          { transactional_id: escapeInvisible(transactionalId) }),
        remedy: getWaitRemedy(wait),
      },
    });
  }
}

function isCurrent({ expiryMs, isBlocked }: Entry, nowMs: number): boolean {
  return nowMs < expiryMs && isBlocked();
}

/** Reports whether a wait is long enough. Short transactions are never recorded. */
function isDue({ wait, startMs, requestCount }: Entry, nowMs: number): boolean {
  return wait.transactionalId !== "" ||
    (requestCount >= LOOKUPS_MIN && nowMs - startMs >= REPORT_AFTER_MS);
}
