/**
 * A workload of pipelined produce requests. The producer sends all
 * unacknowledged requests to one node, in order and without waiting, and
 * repeats this until each is accepted. Their offsets must be in sequence order.
 */
import { isProglogError } from "../../../core/errors.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import { fail } from "../world/fail.ts";
import type { SeededRandom } from "../world/random.ts";
import type { ServedCluster } from "./clients.ts";

const PRODUCER = 77n;
const ANSWER_MAX_MS = 700;
const PAUSE_MAX_MS = 40;

const utf8 = new TextEncoder();

/** A producer that keeps several requests in flight. */
export class Pipeline {
  readonly #cluster: ServedCluster;
  readonly #width: number;
  readonly #random: SeededRandom | undefined;
  /**
   * The unacknowledged sequence numbers, in order. Each maps to the end of the
   * acknowledged records when it was first sent.
   */
  readonly #open = new Map<number, number>();
  #nextSequence = 1;
  /** The offset of each accepted sequence number. */
  readonly #offsets = new Map<number, number>();

  /** `depth` is the number of requests in flight; 0 disables the producer. */
  constructor(cluster: ServedCluster, width: number) {
    this.#cluster = cluster;
    this.#width = width;
    this.#random = width > 0 ? cluster.random.fork() : undefined;
  }

  /** Starts producing. New requests are added until the safety phase ends. */
  start(): void {
    if (this.#random !== undefined) this.#burst(this.#random);
  }

  #burst(random: SeededRandom): void {
    const cluster = this.#cluster;
    const again = () => {
      const delayMs = random.between({ from: 1, to: PAUSE_MAX_MS });
      cluster.events.after(delayMs, () => this.#burst(random));
    };
    while (cluster.isStormy && this.#open.size < this.#width) {
      this.#open.set(this.#nextSequence++, cluster.truth.acknowledgedEnd);
    }
    if (this.#open.size === 0) return;
    const node = cluster.pickServer(random);
    if (node?.replica === undefined) return again();
    const { replica, life } = node;
    const sent = [...this.#open];
    cluster.truth.deletions.sent(sent.map(([sequence]) => valueOf(sequence)));
    const answers = sent.map(([sequence, floor]) =>
      replica.propose({ ...requestOf(sequence), count: 1 }).then(
        (accepted) => {
          if (life !== node.life) return;
          cluster.truth.acknowledgedAll([valueOf(sequence)], accepted, floor);
          this.#accepted(sequence, accepted.offset);
        },
        (error) => this.#refused({ error, isFirst: sequence === sent[0]?.[0] }),
      ).catch((error) => cluster.broke(error))
    );
    let isOver = false;
    const end = () => {
      if (isOver) return;
      isOver = true;
      again();
    };
    Promise.all(answers).then(end);
    cluster.events.after(ANSWER_MAX_MS, end);
  }

  #accepted(sequence: number, offset: number): void {
    this.#cluster.saw("pipelined");
    this.#open.delete(sequence);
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
  #refused({ error, isFirst }: { error: unknown; isFirst: boolean }): void {
    if (!isProglogError(error)) throw error;
    if (isFirst && error.code === "out_of_order") {
      fail(`Pipeline: ${error.message}`);
    }
  }
}

function valueOf(sequence: number): string {
  return `pipelined-${sequence}`;
}

function requestOf(sequence: number) {
  return {
    records: encodeRecords([{ value: utf8.encode(valueOf(sequence)) }]),
    producer: { id: PRODUCER, sequence },
  };
}
