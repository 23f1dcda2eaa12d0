/**
 * The client workload that calls replicas directly: idempotent producers that
 * retry until they are acknowledged, plain producers that never retry, and
 * readers that request consistent reads. All results go to the history checker.
 */
import type { Accepted } from "../../../core/cluster/proposal.ts";
import { isProglogError } from "../../../core/errors.ts";
import { voterIds } from "../../../core/raft/configuration.ts";
import { encodeRecords } from "../../../core/log/record.ts";
import { fail } from "../world/fail.ts";
import type { EventQueue } from "../world/event_queue.ts";
import type { SeededRandom } from "../world/random.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { Truth } from "../world/truth.ts";

const PRODUCER_COUNT = 3;
const ANSWER_MAX_MS = 700;
const PAUSE_MAX_MS = 40;
/**
 * A replica may evict a producer once this many others have sent a request. See
 * the producer limits in replica_node.ts.
 */
const OTHERS_MIN = 100;
const LARGE_BYTES = [1 << 20, 3 << 20] as const;

const utf8 = new TextEncoder();

/** A node, as the workload uses it. */
export interface ServedNode {
  readonly id: string;
  readonly replica: Replica | undefined;
  /** Changes whenever the node starts or stops. */
  readonly life: number;
  /**
   * Returns the committed records that earlier calls have not returned, in
   * order.
   */
  unread(): Iterable<{ offset: number; value: string }>;
}

/** The parts of a simulated cluster that the workload uses. */
export interface ServedCluster {
  readonly events: EventQueue;
  readonly truth: Truth;
  readonly random: SeededRandom;
  readonly nodes: ReadonlyMap<string, ServedNode>;
  readonly isStormy: boolean;
  pickServer(random: SeededRandom): ServedNode | undefined;
  isReachable(node: ServedNode): boolean;
  every(meanMs: number, action: () => void): void;
  saw(sight: string): void;
  note(text: string): void;
  broke(error: unknown): void;
}

interface Request {
  readonly values: readonly string[];
  /** Size of a padding header that is added to each record. */
  readonly ballastBytes?: number;
  /** The end of the acknowledged records when the request was first sent. */
  readonly floor: number;
  readonly producer?: {
    readonly id: bigint;
    readonly sequence: number;
    /**
     * The number of one-shot producers when this producer's previous request
     * was first sent.
     */
    readonly others?: number;
  };
}

/**
 * The result of a produce request. "evicted" means that the replica no longer
 * knows the producer.
 */
type Outcome = "accepted" | "refused" | "unknown" | "forgotten";

/** Runs the producers and readers of a simulation. */
export class Clients {
  readonly #cluster: ServedCluster;
  readonly #random: SeededRandom;
  /** Maximum delay between two requests of a producer. */
  readonly #pauseMaxMs: number;
  #plainCount = 0;
  #onceCount = 0;

  constructor(cluster: ServedCluster, pauseMaxMs = PAUSE_MAX_MS) {
    this.#pauseMaxMs = pauseMaxMs;
    this.#cluster = cluster;
    this.#random = cluster.random.fork();
  }

  /** Starts all clients. They send new requests until the safety phase ends. */
  start(rhythm: {
    proposeEveryMs: number;
    readEveryMs: number;
    /** Mean interval between records of several megabytes. */
    largeEveryMs: number;
  }): void {
    for (let n = 1; n <= PRODUCER_COUNT; n++) {
      this.#produceNext({ id: BigInt(n), sequence: 1 });
    }
    const { cluster, random } = {
      cluster: this.#cluster,
      random: this.#random,
    };
    cluster.every(rhythm.proposeEveryMs * 3, () => this.#producePlainly());
    cluster.every(rhythm.proposeEveryMs, () => this.#produceOnce());
    cluster.every(rhythm.largeEveryMs, () => {
      cluster.saw("large_record");
      const [from, to] = LARGE_BYTES;
      this.#produceOnce(random.between({ from, to }));
    });
    cluster.every(rhythm.readEveryMs, () => this.#read());
    cluster.every(rhythm.readEveryMs, () => {
      this.#observe(random.pick([...cluster.nodes.values()]));
    });
  }

  /** Reads the new records of a node and checks them against the history. */
  #observe(node: ServedNode): void {
    const { truth } = this.#cluster;
    if (!this.#cluster.isReachable(node)) return;
    // After data loss, other nodes may hold records that the voters lost, and
    // will discard them.
    if (truth.hasLost && !isSureVoter(node)) return;
    const { lowestOffset = 0, nextOffset: end = 0 } = node.replica ?? {};
    truth.deletions.checkStart(lowestOffset, { end, node: node.id });
    for (const record of node.unread()) truth.saw(record, node.id);
  }

  #produceNext(producer: NonNullable<Request["producer"]>): void {
    const { id, sequence } = producer;
    const others = this.#onceCount;
    const count = this.#random.between({ from: 1, to: 3 });
    const values = Array.from(
      { length: count },
      (_, n) => `p${id}-${sequence}/${n}`,
    );
    const floor = this.#cluster.truth.acknowledgedEnd;
    this.#try({ values, producer, floor }, (outcome) => {
      const delayMs = this.#random.between({ from: 0, to: this.#pauseMaxMs });
      this.#cluster.events.after(delayMs, () => {
        // An evicted producer continues under a new ID, as the production
        // client does.
        const next = outcome === "forgotten"
          ? { id: id + 100n, sequence: 1 }
          : { id, sequence: sequence + 1, others };
        if (this.#cluster.isStormy) this.#produceNext(next);
      });
    });
  }

  /**
   * Retries a request until it is accepted or its producer is evicted. Some
   * attempts are sent twice concurrently.
   */
  #try(
    request: Request,
    onEnd: (outcome: "accepted" | "forgotten") => void,
  ): void {
    let isDone = false;
    const again = (): void => {
      const delayMs = this.#random.between({ from: 1, to: this.#pauseMaxMs });
      this.#cluster.events.after(delayMs, () => {
        if (isDone) return;
        // The acknowledged end decreases only if all disks have lost data.
        const { acknowledgedEnd } = this.#cluster.truth;
        const floor = Math.min(request.floor, acknowledgedEnd);
        this.#try({ ...request, floor }, onEnd);
      });
    };
    this.#send(request, (outcome) => {
      if (isDone) return;
      isDone = outcome === "accepted" || outcome === "forgotten";
      if (outcome === "accepted" || outcome === "forgotten") onEnd(outcome);
      else again();
    });
    if (this.#random.chance(0.1)) this.#send(request, () => {});
  }

  /** Sends one request from a new producer, like an invocation of the CLI. */
  #produceOnce(ballastBytes = 0): void {
    const id = BigInt(1_000 + ++this.#onceCount);
    const values = [`once-${id}`];
    const floor = this.#cluster.truth.acknowledgedEnd;
    const producer = { id, sequence: 1 };
    this.#send({ values, floor, producer, ballastBytes }, () => {});
  }

  /** Sends one request without a producer ID, and never retries it. */
  #producePlainly(): void {
    const values = [`plain-${++this.#plainCount}`];
    const floor = this.#cluster.truth.acknowledgedEnd;
    this.#send({ values, floor }, (outcome) => {
      if (outcome !== "refused") return;
      for (const value of values) this.#cluster.truth.refused(value);
    });
  }

  /**
   * Sends a request and calls `onOutcome` once. An acknowledgement that arrives
   * after the timeout is still recorded.
   */
  #send(
    request: Request,
    onOutcome: (outcome: Outcome) => void,
  ): void {
    const { events } = this.#cluster;
    const node = this.#cluster.pickServer(this.#random);
    const replica = node?.replica;
    if (node === undefined || replica === undefined) {
      events.after(1, () => onOutcome("refused"));
      return;
    }
    const { life } = node;
    this.#cluster.truth.deletions.sent(request.values, request.ballastBytes);
    let isOver = false;
    const end = (outcome: Parameters<typeof onOutcome>[0]): void => {
      if (isOver) return;
      isOver = true;
      onOutcome(outcome);
    };
    replica.propose(proposalOf(request)).then((accepted) => {
      if (life !== node.life) return;
      this.#acknowledge(node, request, accepted);
      end("accepted");
    }, (error) => {
      if (life !== node.life) return;
      const code = isProglogError(error) ? error.code : "assertion";
      this.#cluster.note(`${node.id} rejects ${request.values[0]}: ${code}`);
      end(this.#judge(error, request));
    }).catch((error) => this.#cluster.broke(error));
    events.after(ANSWER_MAX_MS, () => end("unknown"));
  }

  /**
   * Returns the outcome for an error. Fails if a valid sequence number was
   * rejected.
   */
  #judge(error: unknown, { producer }: Request): Outcome {
    if (!isProglogError(error)) throw error;
    this.#cluster.saw(`refused_${error.code}`);
    const others = this.#onceCount - (producer?.others ?? this.#onceCount);
    const isForgotten = others >= OTHERS_MIN || this.#cluster.truth.hasLost;
    if (error.code === "out_of_order" && isForgotten) {
      return "forgotten";
    }
    if (error.code === "out_of_order" || error.code === "already_exists") {
      fail(`Producers: ${error.message}`);
    }
    return error.code === "unavailable" ? "unknown" : "refused";
  }

  #acknowledge(
    node: ServedNode,
    request: Request,
    accepted: Accepted,
  ): void {
    const { values, floor } = request;
    const { truth } = this.#cluster;
    this.#cluster.note(
      `${node.id} acknowledges ${values[0]} at ${accepted.offset}`,
    );
    truth.acknowledgedAll(values, accepted, floor);
    this.#observe(node);
  }

  /**
   * Performs a consistent read, which must see every record that was known when
   * it began.
   */
  #read(): void {
    const node = this.#cluster.pickServer(this.#random);
    const replica = node?.replica;
    if (node === undefined || replica === undefined) return;
    const { life } = node;
    const freshness = this.#random.pick(["leader", "linearizable"] as const);
    const floor = this.#cluster.truth.knownEnd;
    replica.readBarrier(freshness).then(() => {
      if (life !== node.life) return;
      this.#cluster.saw(`read_${freshness}`);
      this.#observe(node);
      const { nextOffset } = replica;
      if (nextOffset >= floor) return;
      fail(
        `Stale read: the log ends at ${nextOffset} on ${node.id}, expected at least ${floor}`,
      );
    }, () => this.#cluster.saw("read_refused"))
      .catch((error) => this.#cluster.broke(error));
  }
}

function proposalOf({ values, producer, ballastBytes = 0 }: Request) {
  const headers = ballastBytes === 0
    ? []
    : [{ name: "ballast", value: new Uint8Array(ballastBytes) }];
  const records = encodeRecords(
    values.map((value) => ({ value: utf8.encode(value), headers })),
  );
  const proposal = { records, count: values.length };
  return producer === undefined ? proposal : { ...proposal, producer };
}

/**
 * Reports whether a node is a voter that has lost no entries, so that its
 * committed records are final.
 */
function isSureVoter({ id, replica }: ServedNode): boolean {
  const status = replica?.status();
  return status?.memory === "whole" &&
    voterIds(status.configuration).includes(id);
}
