/**
 * The client workload that calls replicas directly: idempotent producers that
 * retry until they are acknowledged, plain producers that never retry, and
 * readers that request consistent reads. All results go to the history checker.
 */
import type { Accepted } from "../../../core/cluster/proposal.ts";
import { isProglogError } from "../../../core/errors.ts";
import { voterIds } from "../../../core/raft/configuration.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { fail } from "../world/fail.ts";
import type { EventQueue } from "../world/event_queue.ts";
import type { SeededRandom } from "../world/random.ts";
import type { Replica } from "../../../core/replica/replica.ts";
import type { HistoryChecker } from "../world/history_checker.ts";

const PRODUCER_COUNT = 3;
const RESPONSE_TIMEOUT_MS = 700;
const PAUSE_MAX_MS = 40;
/**
 * A replica may evict a producer once this many others have sent a request. See
 * the producer limits in replica_node.ts.
 */
const EVICTION_PRODUCERS_MIN = 100;
const LARGE_BYTES = [1 << 20, 3 << 20] as const;

const utf8 = new TextEncoder();

/** A node, as the workload uses it. */
export interface ServedNode {
  readonly id: string;
  readonly replica: Replica | undefined;
  /** Changes whenever the node starts or stops. */
  readonly incarnation: number;
  /**
   * Returns the committed records that earlier calls have not returned, in
   * order.
   */
  readNewRecords(): Iterable<{ offset: number; value: string }>;
}

/** The parts of a simulated cluster that the workload uses. */
export interface ServedCluster {
  readonly events: EventQueue;
  readonly history: HistoryChecker;
  readonly random: SeededRandom;
  readonly nodes: ReadonlyMap<string, ServedNode>;
  readonly isSafetyPhase: boolean;
  pickServer(random: SeededRandom): ServedNode | undefined;
  isReachable(node: ServedNode): boolean;
  every(meanMs: number, action: () => void): void;
  countEvent(eventName: string): void;
  addTrace(text: string): void;
  reportViolation(error: unknown): void;
}

interface Request {
  readonly values: readonly string[];
  /** Size of a padding header that is added to each record. */
  readonly paddingBytes?: number;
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
type Outcome = "accepted" | "rejected" | "unknown" | "evicted";

/** Runs the producers and readers of a simulation. */
export class Clients {
  readonly #cluster: ServedCluster;
  readonly #random: SeededRandom;
  /** Maximum delay between two requests of a producer. */
  readonly #pauseMaxMs: number;
  #plainCount = 0;
  #oneShotCount = 0;

  constructor(cluster: ServedCluster, pauseMaxMs = PAUSE_MAX_MS) {
    this.#pauseMaxMs = pauseMaxMs;
    this.#cluster = cluster;
    this.#random = cluster.random.fork();
  }

  /** Starts all clients. They send new requests until the safety phase ends. */
  start(intervals: {
    proposeEveryMs: number;
    readEveryMs: number;
    /** Mean interval between records of several megabytes. */
    largeRecordEveryMs: number;
  }): void {
    for (let n = 1; n <= PRODUCER_COUNT; n++) {
      this.#produceNext({ id: BigInt(n), sequence: 1 });
    }
    const { cluster, random } = {
      cluster: this.#cluster,
      random: this.#random,
    };
    cluster.every(intervals.proposeEveryMs * 3, () => this.#produceWithoutId());
    cluster.every(intervals.proposeEveryMs, () => this.#produceOneShot());
    cluster.every(intervals.largeRecordEveryMs, () => {
      cluster.countEvent("large_record");
      const [from, to] = LARGE_BYTES;
      this.#produceOneShot(random.between({ from, to }));
    });
    cluster.every(intervals.readEveryMs, () => this.#read());
    cluster.every(intervals.readEveryMs, () => {
      this.#observe(random.pick([...cluster.nodes.values()]));
    });
  }

  /** Reads the new records of a node and checks them against the history. */
  #observe(node: ServedNode): void {
    const { history } = this.#cluster;
    if (!this.#cluster.isReachable(node)) return;
    // Exemption: after data loss, other nodes may hold records that the voters
    // lost, and will discard them.
    if (history.hasLostData && !isIntactVoter(node)) return;
    const { lowestOffset = 0, stableOffset: end = 0 } = node.replica ?? {};
    history.deletions.checkStart(lowestOffset, { end, node: node.id });
    for (const record of node.readNewRecords()) {
      history.recordRead(record, node.id);
    }
  }

  #produceNext(producer: NonNullable<Request["producer"]>): void {
    const { id, sequence } = producer;
    const others = this.#oneShotCount;
    const count = this.#random.between({ from: 1, to: 3 });
    const values = Array.from(
      { length: count },
      (_, n) => `p${id}-${sequence}/${n}`,
    );
    const floor = this.#cluster.history.acknowledgedEnd;
    this.#sendWithRetries({ values, producer, floor }, (outcome) => {
      const delayMs = this.#random.between({ from: 0, to: this.#pauseMaxMs });
      this.#cluster.events.after(delayMs, () => {
        // An evicted producer continues under a new ID, as the production
        // client does.
        const next = outcome === "evicted"
          ? { id: id + 100n, sequence: 1 }
          : { id, sequence: sequence + 1, others };
        if (this.#cluster.isSafetyPhase) this.#produceNext(next);
      });
    });
  }

  /**
   * Retries a request until it is accepted or its producer is evicted. Some
   * attempts are sent twice concurrently.
   */
  #sendWithRetries(
    request: Request,
    onEnd: (outcome: "accepted" | "evicted") => void,
  ): void {
    let isDone = false;
    const retry = (): void => {
      const delayMs = this.#random.between({ from: 1, to: this.#pauseMaxMs });
      this.#cluster.events.after(delayMs, () => {
        if (isDone) return;
        // The acknowledged end decreases only if all disks have lost data.
        const { acknowledgedEnd } = this.#cluster.history;
        const floor = Math.min(request.floor, acknowledgedEnd);
        this.#sendWithRetries({ ...request, floor }, onEnd);
      });
    };
    this.#send(request, (outcome) => {
      if (isDone) return;
      isDone = outcome === "accepted" || outcome === "evicted";
      if (outcome === "accepted" || outcome === "evicted") onEnd(outcome);
      else retry();
    });
    if (this.#random.chance(0.1)) this.#send(request, () => {});
  }

  /** Sends one request from a new producer, like an invocation of the CLI. */
  #produceOneShot(paddingBytes = 0): void {
    const id = BigInt(1_000 + ++this.#oneShotCount);
    const values = [`once-${id}`];
    const floor = this.#cluster.history.acknowledgedEnd;
    const producer = { id, sequence: 1 };
    this.#send({ values, floor, producer, paddingBytes }, () => {});
  }

  /** Sends one request without a producer ID, and never retries it. */
  #produceWithoutId(): void {
    const values = [`plain-${++this.#plainCount}`];
    const floor = this.#cluster.history.acknowledgedEnd;
    this.#send({ values, floor }, (outcome) => {
      if (outcome !== "rejected") return;
      for (const value of values) this.#cluster.history.recordRejection(value);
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
      events.after(1, () => onOutcome("rejected"));
      return;
    }
    const { incarnation } = node;
    this.#cluster.history.deletions.recordProduce(
      request.values,
      request.paddingBytes,
    );
    let isFinished = false;
    const end = (outcome: Parameters<typeof onOutcome>[0]): void => {
      if (isFinished) return;
      isFinished = true;
      onOutcome(outcome);
    };
    replica.propose(toProposal(request)).then((accepted) => {
      if (incarnation !== node.incarnation) return;
      this.#acknowledge(node, request, accepted);
      end("accepted");
    }, (error) => {
      if (incarnation !== node.incarnation) return;
      const code = isProglogError(error) ? error.code : "assertion";
      this.#cluster.addTrace(
        `${node.id} rejects ${request.values[0]}: ${code}`,
      );
      end(this.#classifyError(error, request));
    }).catch((error) => this.#cluster.reportViolation(error));
    events.after(RESPONSE_TIMEOUT_MS, () => end("unknown"));
  }

  /**
   * Returns the outcome for an error. Fails if a valid sequence number was
   * rejected.
   */
  #classifyError(error: unknown, { producer }: Request): Outcome {
    if (!isProglogError(error)) throw error;
    this.#cluster.countEvent(`refused_${error.code}`);
    const others = this.#oneShotCount -
      (producer?.others ?? this.#oneShotCount);
    // Exemption: the producer table is bounded, and a blackout rolls it back.
    const isEvicted = others >= EVICTION_PRODUCERS_MIN ||
      this.#cluster.history.hasLostData;
    if (error.code === "out_of_order" && isEvicted) {
      return "evicted";
    }
    if (error.code === "out_of_order" || error.code === "already_exists") {
      fail(`Producers: ${error.message}`);
    }
    return error.code === "unavailable" ? "unknown" : "rejected";
  }

  #acknowledge(
    node: ServedNode,
    request: Request,
    accepted: Accepted,
  ): void {
    const { values, floor } = request;
    const { history } = this.#cluster;
    this.#cluster.addTrace(
      `${node.id} acknowledges ${values[0]} at ${accepted.offset}`,
    );
    history.recordAcknowledgement(values, accepted, floor);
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
    const { incarnation } = node;
    const freshness = this.#random.pick(["leader", "linearizable"] as const);
    const floor = this.#cluster.history.knownEnd;
    replica.readBarrier(freshness).then(() => {
      if (incarnation !== node.incarnation) return;
      this.#cluster.countEvent(`read_${freshness}`);
      this.#observe(node);
      const { stableOffset } = replica;
      if (stableOffset >= floor) return;
      fail(
        `Stale read: the log ends at ${stableOffset} on ${node.id}, expected at least ${floor}`,
      );
    }, () => this.#cluster.countEvent("read_refused"))
      .catch((error) => this.#cluster.reportViolation(error));
  }
}

function toProposal({ values, producer, paddingBytes = 0 }: Request) {
  const headers = paddingBytes === 0
    ? []
    : [{ name: "padding", value: new Uint8Array(paddingBytes) }];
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
function isIntactVoter({ id, replica }: ServedNode): boolean {
  const status = replica?.status();
  return status?.memory === "whole" &&
    voterIds(status.configuration).includes(id);
}
