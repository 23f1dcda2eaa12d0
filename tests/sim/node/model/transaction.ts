/** The model of one transaction, built from what its client sent and was told. */
import { fail } from "../../world/fail.ts";
import type { LogModel, Write } from "./log_model.ts";

/** The character that ends each value, so that HTTP readers can split a body. */
export const VALUE_END = ";";

/** A cursor, consumer group or queue that only transactions advance. */
export interface Consumer {
  readonly kind: "cursor" | "group" | "queue";
  readonly name: string;
  readonly log: LogModel;
  /** Another consumer, if each of its transactions advances this one too. */
  readonly mirrors?: Consumer;
}

/**
 * What the clients know about the outcome of a transaction. It is "open" until a
 * commit is requested, and "aborted" as soon as it must never commit.
 */
export type Outcome = "open" | "unknown" | "committed" | "aborted";

/** The protocol of a transaction. A "plain" one is an ordinary append. */
export type TransactionKind = "kafka" | "native" | "plain";

/** A set of batches and consumed records that take effect together or not at all. */
export class Transaction {
  readonly name: string;
  readonly kind: TransactionKind;
  readonly beganMs: number;
  readonly writes: Write[] = [];
  /** The records that the transaction marks as processed. */
  input: { consumer: Consumer; offsets: readonly number[] } | undefined;
  /** The time of the first request to commit. */
  commitSentMs = Infinity;
  /** The time at which a client first learned of the commit. */
  committedMs = Infinity;
  /** Whether the transaction may still hold back the stable offset of its logs. */
  mayBeOpen: boolean;
  readonly #clock: { readonly nowMs: number };
  #outcome: Outcome = "open";
  /** The observation that determined the outcome. */
  #evidence = "no commit was requested";

  constructor({ name, kind, clock }: {
    readonly name: string;
    readonly kind: TransactionKind;
    readonly clock: { readonly nowMs: number };
  }) {
    this.name = name;
    this.kind = kind;
    this.beganMs = clock.nowMs;
    this.mayBeOpen = kind === "kafka";
    this.#clock = clock;
    if (kind !== "kafka") this.requestCommit();
  }

  /** The outcome as far as it is known. */
  get outcome(): Outcome {
    return this.#outcome;
  }

  /**
   * The batches that a commit must store. Exemption: as in Kafka, a producer that
   * commits before a batch is acknowledged may commit without that batch.
   */
  get requiredWrites(): Write[] {
    return this.writes.filter(({ acknowledgedMs }) =>
      this.kind !== "kafka" || acknowledgedMs !== undefined
    );
  }

  /** Records a new batch, whose records all have the same key. */
  beginWrite(
    log: LogModel,
    { count = 1, key = "k", padding = "" } = {},
  ): Write {
    const write = log.beginWrite(this.name, count, padding + VALUE_END);
    this.writes.push(Object.assign(write, { transaction: this, key }));
    return write;
  }

  /** Records that the client is about to request the commit. */
  requestCommit(): void {
    if (this.#outcome !== "open") return;
    this.#outcome = "unknown";
    this.commitSentMs = this.#clock.nowMs;
  }

  /** Records an observation which proves that the transaction has committed. */
  recordCommit(evidence: string): void {
    if (this.#outcome === "committed") return;
    if (this.#outcome !== "unknown") this.#failWith(evidence);
    this.#outcome = "committed";
    this.#evidence = evidence;
    this.committedMs = this.#clock.nowMs;
    this.mayBeOpen = false;
  }

  /** Records an observation after which the transaction must never commit. */
  recordAbort(evidence: string): void {
    if (this.#outcome === "aborted") return;
    if (this.#outcome === "committed") this.#failWith(evidence);
    this.#outcome = "aborted";
    this.#evidence = evidence;
  }

  /** Records that the client will request no commit, unless it already has. */
  abandon(reason: string): void {
    if (this.#outcome === "open") this.recordAbort(reason);
  }

  #failWith(evidence: string): never {
    return fail(
      `Isolation: ${evidence}, but ${this.name} is ${this.#outcome}: ${this.#evidence}`,
    );
  }
}
