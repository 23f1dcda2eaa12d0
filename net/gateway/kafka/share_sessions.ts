/**
 * The epochs and the memory of share sessions (KIP-932). A session belongs to a member
 * of a group, and ends with the connection that opened it.
 */
import { onAbort } from "../../../core/abort_listeners.ts";
import { SubjectCounts } from "../../../core/cluster/subject_counts.ts";
import { KAFKA_ERROR } from "../../protocol/kafka/error_codes.ts";
import {
  clearIdle,
  type SessionPartition,
  type ShareSession,
} from "../../service/share_groups/share_fetch.ts";
import type { ErrorFields } from "./errors.ts";
import { fitsSessionPool, increment } from "./fetch_sessions.ts";
import type { KafkaCall, KafkaContext } from "./route.ts";

/** The epochs of the requests that open and close a session. */
export const OPEN_EPOCH = 0;
export const CLOSE_EPOCH = -1;
/** Maximum number of partitions in a request or a session. */
export const SHARE_PARTITIONS_MAX = 10_000;
/** The estimated sizes of a session and of each of its partitions. */
const SESSION_BYTES = 2_048;
const PARTITION_BYTES = 160;

/** The fields of a request that select and change its session. */
interface SessionUpdate {
  readonly groupId: string;
  readonly memberId: string;
  readonly epoch: number;
  readonly added: readonly SessionPartition[];
  readonly forgotten: readonly SessionPartition[];
}

/** A session with its epoch and its charge. */
export interface OpenShareSession extends ShareSession {
  readonly key: string;
  readonly subject: string;
  /** Aborts `ended`, and stops watching the connection. */
  readonly end: () => void;
  nextEpoch: number;
  chargedBytes: number;
}

/** The share sessions of a node. */
export class ShareSessions {
  readonly #sessions = new Map<string, OpenShareSession>();
  readonly #bytes = new SubjectCounts();
  readonly #budget: KafkaContext["nodeBudget"];

  constructor({ nodeBudget }: KafkaContext) {
    this.#budget = nodeBudget;
    nodeBudget.track("fetch_sessions", () => this.#bytes.total);
  }

  /**
   * Returns the updated session of a request, or the error of the whole request. After
   * `CLOSE_EPOCH`, the caller must close the session.
   */
  admit(
    call: KafkaCall,
    update: SessionUpdate,
  ): OpenShareSession | ErrorFields {
    const { groupId, memberId, epoch } = update;
    const key = `${memberId.length} ${memberId}${groupId}`;
    if (epoch === OPEN_EPOCH && !call.isClosed) this.#open(call, key, update);
    const session = this.#sessions.get(key);
    if (session === undefined) {
      const errorMessage = "The member has no share session on this node";
      return { errorCode: KAFKA_ERROR.SHARE_SESSION_NOT_FOUND, errorMessage };
    }
    if (epoch === CLOSE_EPOCH) return session;
    if (epoch !== session.nextEpoch) {
      const errorMessage = `The session expects epoch ${session.nextEpoch}`;
      return {
        errorCode: KAFKA_ERROR.INVALID_SHARE_SESSION_EPOCH,
        errorMessage,
      };
    }
    session.nextEpoch = increment(epoch);
    if (this.#update(session, update)) return session;
    void this.close(session);
    return {
      errorCode: KAFKA_ERROR.SHARE_SESSION_LIMIT_REACHED,
      errorMessage:
        `The share session exceeds the memory for sessions, or ${SHARE_PARTITIONS_MAX} partitions`,
    };
  }

  /**
   * Ends a session and releases the member's records, each of which has used a delivery.
   * Resolves after the commit, or after its failure, which ends the locks too.
   */
  async close(session: OpenShareSession): Promise<void> {
    if (session.ended.aborted) return;
    this.#remove(session);
    const { partitions, worker } = session;
    await Promise.allSettled(
      partitions.values().map(({ queue }) => queue?.transient.abandon(worker)),
    );
  }

  /** Creates a session. The member keeps the records of one that it replaces. */
  #open(call: KafkaCall, key: string, update: SessionUpdate): void {
    const replaced = this.#sessions.get(key);
    if (replaced !== undefined) this.#remove(replaced);
    const controller = new AbortController();
    const stopWatch = onAbort(call.signal, () => void this.close(session));
    const session: OpenShareSession = {
      key,
      groupId: update.groupId,
      worker: `member ${update.memberId}`,
      subject: call.peer.subject ?? "",
      partitions: new Map(),
      ended: controller.signal,
      end(): void {
        stopWatch();
        controller.abort();
      },
      nextEpoch: OPEN_EPOCH,
      chargedBytes: 0,
    };
    this.#sessions.set(key, session);
  }

  /** Changes the partitions of a session. Returns false if it then exceeds a limit. */
  #update(session: OpenShareSession, update: SessionUpdate): boolean {
    const { key, subject, partitions, chargedBytes } = session;
    for (const added of update.added) {
      if (!partitions.has(added.key)) partitions.set(added.key, added);
    }
    for (const forgotten of update.forgotten) {
      clearIdle(partitions.get(forgotten.key) ?? forgotten);
      partitions.delete(forgotten.key);
    }
    session.chargedBytes = SESSION_BYTES + 4 * key.length +
      partitions.size * PARTITION_BYTES;
    const growth = session.chargedBytes - chargedBytes;
    const fits = fitsSessionPool(
      this.#budget,
      this.#bytes.get(subject),
      growth,
    );
    this.#bytes.add(subject, growth);
    return fits && partitions.size <= SHARE_PARTITIONS_MAX;
  }

  #remove(session: OpenShareSession): void {
    this.#sessions.delete(session.key);
    this.#bytes.add(session.subject, -session.chargedBytes);
    session.partitions.forEach(clearIdle);
    session.end();
  }
}
