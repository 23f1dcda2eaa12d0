/**
 * A workload of pipelined produce requests. The producer sends all
 * unacknowledged requests to one node, in order and without waiting, and
 * repeats this until each is accepted. Their offsets must be in sequence order.
 */
import { isProglogError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { fail } from "../world/fail.ts";
import type { SeededRandom } from "../world/random.ts";
import type { ServedCluster } from "./clients.ts";

const PRODUCER = 77n;
const RESPONSE_TIMEOUT_MS = 700;
const PAUSE_MAX_MS = 40;

const utf8 = new TextEncoder();

/** A producer that keeps several requests in flight. */
export class Pipeline {
  readonly #cluster: ServedCluster;
  readonly #depth: number;
  readonly #random: SeededRandom | undefined;
  /**
   * The unacknowledged sequence numbers, in order. Each maps to the end of the
   * acknowledged records when it was first sent.
   */
  readonly #inFlight = new Map<number, number>();
  #nextSequence = 1;
  /** The offset of each accepted sequence number. */
  readonly #offsets = new Map<number, number>();

  /** `depth` is the number of requests in flight; 0 disables the producer. */
  constructor(cluster: ServedCluster, depth: number) {
    this.#cluster = cluster;
    this.#depth = depth;
    this.#random = depth > 0 ? cluster.random.fork() : undefined;
  }

  /** Starts producing. New requests are added until the safety phase ends. */
  start(): void {
    if (this.#random !== undefined) this.#burst(this.#random);
  }

  #burst(random: SeededRandom): void {
    const cluster = this.#cluster;
    const scheduleNext = () => {
      const delayMs = random.between({ from: 1, to: PAUSE_MAX_MS });
      cluster.events.after(delayMs, () => this.#burst(random));
    };
    while (cluster.isSafetyPhase && this.#inFlight.size < this.#depth) {
      this.#inFlight.set(this.#nextSequence++, cluster.history.acknowledgedEnd);
    }
    if (this.#inFlight.size === 0) return;
    const node = cluster.pickServer(random);
    if (node?.replica === undefined) return scheduleNext();
    const { replica, incarnation } = node;
    const sent = [...this.#inFlight];
    cluster.history.deletions.recordProduce(
      sent.map(([sequence]) => toValue(sequence)),
    );
    const responses = sent.map(([sequence, floor]) =>
      replica.propose({ ...toRequest(sequence), count: 1 }).then(
        (accepted) => {
          if (incarnation !== node.incarnation) return;
          cluster.history.recordAcknowledgement(
            [toValue(sequence)],
            accepted,
            floor,
          );
          this.#checkAccepted(sequence, accepted.offset);
        },
        (error) =>
          this.#checkRejected({ error, isFirst: sequence === sent[0]?.[0] }),
      ).catch((error) => cluster.reportViolation(error))
    );
    let isFinished = false;
    const end = () => {
      if (isFinished) return;
      isFinished = true;
      scheduleNext();
    };
    Promise.all(responses).then(end);
    cluster.events.after(RESPONSE_TIMEOUT_MS, end);
  }

  #checkAccepted(sequence: number, offset: number): void {
    this.#cluster.countEvent("pipelined");
    this.#inFlight.delete(sequence);
    this.#offsets.set(sequence, offset);
    const before = this.#offsets.get(sequence - 1) ?? -1;
    const after = this.#offsets.get(sequence + 1) ?? Infinity;
    if (before < offset && offset < after) return;
    fail(
      `Order: request ${sequence} is at offset ${offset}, not between ${before} and ${after}`,
    );
  }

  /**
   * Checks a rejection. Only a request that follows another rejected one may be
   * out of order.
   */
  #checkRejected(
    { error, isFirst }: { error: unknown; isFirst: boolean },
  ): void {
    if (!isProglogError(error)) throw error;
    if (isFirst && error.code === "out_of_order") {
      fail(`Pipeline: ${error.message}`);
    }
  }
}

function toValue(sequence: number): string {
  return `pipelined-${sequence}`;
}

function toRequest(sequence: number) {
  return {
    records: encodeRecords([{ value: utf8.encode(toValue(sequence)) }]),
    producer: { id: PRODUCER, sequence },
  };
}
