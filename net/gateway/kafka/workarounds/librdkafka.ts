/**
 * Keeps librdkafka running through a change of leader. It lets a static member rejoin
 * after a session timeout, and wakes a producer that waits for a former group
 * coordinator. The producer keeps a cached coordinator that has left Metadata, and then
 * never sends TxnOffsetCommit (librdkafka issues 5456 and 5511). It repeats the lookup
 * only when one of its connections changes state, after it has waited for at least a
 * second.
 */
import {
  KAFKA_ERROR,
  type KafkaErrorCode,
} from "../../../protocol/kafka/error_codes.ts";
import { HEARTBEAT } from "../../../protocol/kafka/messages/groups.ts";
import { OFFSET_COMMIT } from "../../../protocol/kafka/messages/offsets.ts";
import {
  ADD_OFFSETS_TO_TXN,
  END_TXN,
  TXN_OFFSET_COMMIT,
} from "../../../protocol/kafka/messages/transactions.ts";
import type { RequestOf, ResponseOf } from "../../../protocol/kafka/schema.ts";
import type { KafkaCall, KafkaConnection, Route } from "../route.ts";
import type { Workaround, WorkaroundContext } from "./workaround.ts";

/** The names of librdkafka and its bindings. */
const SOFTWARE_NAME = /rdkafka|^confluent-kafka|karafka|waterdrop/;
/**
 * The delays before each attempt to wake a producer. The first is too early for one
 * that has received its response late.
 */
const WAKE_DELAYS_MS: readonly number[] = [1_100, 2_000, 4_000, 8_000];
/** How long after an election the producers of open transactions may stay silent. */
const ELECTION_DELAY_MS = 4_000;
const WAKE_REASON =
  "librdkafka may be waiting for a former coordinator, and a reconnection wakes it";

/** A request that librdkafka can send between a session timeout and its next join. */
type MemberRequest = RequestOf<typeof HEARTBEAT | typeof OFFSET_COMMIT>;

/** Reports whether a client is librdkafka or one of its bindings. */
export function isLibrdkafka({ softwareName }: KafkaConnection): boolean {
  return SOFTWARE_NAME.test(softwareName);
}

/**
 * Reports whether a client can send a batch to a new leader ahead of its retry of an
 * earlier one. librdkafka has a thread for each broker. That of the new leader takes the
 * queued records before it checks that the former leader's thread has none in flight.
 */
export function mayOvertakeRetries(connection: KafkaConnection): boolean {
  return isLibrdkafka(connection);
}

/**
 * Reports whether a client must also be told that its offsets are unstable when an
 * OffsetFetch fails with `errorCode`. librdkafka looks up the coordinator after these
 * errors, but repeats the request only for unstable offsets. Otherwise it never starts
 * to read the partitions that it has just been assigned.
 */
export function needsUnstableOffsets(
  connection: KafkaConnection,
  errorCode: KafkaErrorCode,
): boolean {
  return isLibrdkafka(connection) &&
    (errorCode === KAFKA_ERROR.NOT_COORDINATOR ||
      errorCode === KAFKA_ERROR.COORDINATOR_NOT_AVAILABLE);
}

/** The workaround for librdkafka. */
export class LibrdkafkaWorkaround implements Workaround {
  readonly #context: WorkaroundContext;
  /** The connections on which AddOffsetsToTxn has succeeded. */
  readonly #watched = new WeakSet<KafkaConnection>();
  /** The functions that cancel the next attempt, by the ID of an open transaction. */
  readonly #cancelWakes = new Map<string, () => void>();
  #cancelElectionWake: (() => void) | undefined;

  constructor(context: WorkaroundContext) {
    this.#context = context;
  }

  wrap(route: Route): Route {
    switch (route.api.key) {
      case ADD_OFFSETS_TO_TXN.key:
        return {
          ...route,
          handle: async (call, request) => {
            const response = await route.handle(call, request);
            const { errorCode } = response as ResponseOf<
              typeof ADD_OFFSETS_TO_TXN
            >;
            if (errorCode === KAFKA_ERROR.NONE) {
              this.#watch(call, getId(request));
            }
            return response;
          },
        };
      case TXN_OFFSET_COMMIT.key:
      case END_TXN.key:
        return {
          ...route,
          handle: (call, request) => {
            this.#cancelWake(getId(request));
            return route.handle(call, request);
          },
        };
      case HEARTBEAT.key:
      case OFFSET_COMMIT.key:
        return {
          ...route,
          handle: (call, request) =>
            route.handle(
              call,
              avoidSelfFencing(call, request as MemberRequest),
            ),
        };
      default:
        return route;
    }
  }

  /** Schedules an attempt for the producers that began to wait under the former leader. */
  handleElection(): void {
    const { scheduler, service } = this.#context;
    this.#cancelElectionWake?.();
    this.#cancelElectionWake = scheduler.after(ELECTION_DELAY_MS, () => {
      if (service.transactions.hasSilentProducer()) this.#closeUnused();
    });
  }

  stop(): void {
    this.#cancelElectionWake?.();
    for (const id of this.#cancelWakes.keys()) this.#cancelWake(id);
  }

  /** Watches the first offsets of a connection. Each change of leader causes a new one. */
  #watch({ connection, peer, signal }: KafkaCall, id: string): void {
    if (this.#watched.has(connection) || signal.aborted) return;
    this.#watched.add(connection);
    if (!isLibrdkafka(connection)) return;
    const schedule = (attempt: number): void => {
      this.#cancelWake(id);
      const delayMs = WAKE_DELAYS_MS[attempt];
      if (delayMs === undefined) return;
      const cancel = this.#context.scheduler.after(delayMs, () => {
        if (attempt === 0) connection.finish(WAKE_REASON);
        else this.#closeUnused(peer.subject ?? "");
        schedule(attempt + 1);
      });
      this.#cancelWakes.set(id, cancel);
    };
    schedule(0);
  }

  #cancelWake(id: string): void {
    this.#cancelWakes.get(id)?.();
    this.#cancelWakes.delete(id);
  }

  /**
   * Closes librdkafka's unused connections, of one subject or of all. A waiting producer
   * reconnects to its transaction coordinator, but sends nothing that identifies it.
   */
  #closeUnused(subject?: string): void {
    for (const connection of this.#context.listConnections()) {
      const isCandidate = connection.isUnused &&
        (subject === undefined || connection.subject === subject) &&
        isLibrdkafka(connection);
      if (isCandidate) connection.finish(WAKE_REASON);
    }
  }
}

/**
 * Returns a request without its instance ID if librdkafka sent it without a member ID.
 *
 * librdkafka clears its member ID when its own session timer expires, and then still
 * sends commits and heartbeats. A new leader has restarted the session, so the instance
 * ID belongs to the former member ID, and the consumer would get the fatal
 * FENCED_INSTANCE_ID. Without the instance ID it gets UNKNOWN_MEMBER_ID, and rejoins.
 */
function avoidSelfFencing(
  { connection }: KafkaCall,
  request: MemberRequest,
): MemberRequest {
  return request.memberId === "" && isLibrdkafka(connection)
    ? { ...request, groupInstanceId: null }
    : request;
}

function getId(request: unknown): string {
  return (request as { readonly transactionalId: string }).transactionalId;
}
