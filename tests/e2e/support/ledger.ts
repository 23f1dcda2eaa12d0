/**
 * A Kafka application that keeps running while a test follows a procedure of the
 * manual. Each transfer is a transaction with one debit and one credit. Most commit,
 * some abort, and a test can leave one open between its two halves.
 */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import {
  KafkaError,
  TransactionalProducer,
} from "../../support/transactional_producer.ts";
import { scale } from "../../support/scale.ts";
import type { Cluster } from "./cluster.ts";
import { until } from "./process.ts";
import { ReconnectingKafka } from "./reconnecting_kafka.ts";

/** The logs of the ledger. Both hold the name of each committed transfer. */
export const [DEBITS, CREDITS] = ["debits", "credits"];
/** The pause before each transfer. */
const PAUSE_MS = scale({ small: 400, full: 150 });

/** The parts of a cluster that the ledger uses. See `ClusterOptions.hasKafka`. */
export type LedgerTarget = Pick<Cluster, "workspace" | "kafkaPorts" | "run">;

/** The producers of the ledger, and what they were told. */
export class Ledger implements AsyncDisposable {
  /** The errors after which a producer had to initialize its ID again. */
  readonly fatalErrors: KafkaError[] = [];
  readonly #target: LedgerTarget;
  readonly #connections: ReconnectingKafka[] = [];
  /** The transfers whose commit was requested. */
  readonly #requested = new Set<string>();
  /** The transfers whose commit was acknowledged. */
  readonly #committed = new Set<string>();
  #running: Promise<void> = Promise.resolve();
  #failure: unknown;
  #isStopping = false;
  #count = 0;

  private constructor(target: LedgerTarget) {
    this.#target = target;
  }

  /** Creates the logs, and returns once transfers have committed and aborted. */
  static async start(target: LedgerTarget): Promise<Ledger> {
    for (const log of [DEBITS, CREDITS]) {
      await target.run("topics", "create", log);
    }
    const ledger = new Ledger(target);
    ledger.#running = ledger.#run().catch((error) => {
      ledger.#failure = error;
    });
    await ledger.untilCommitted(3);
    return ledger;
  }

  /** Waits until `count` more transfers have been acknowledged. */
  async untilCommitted(count = 1): Promise<void> {
    const goal = this.#committed.size + count;
    await until(`${count} more transfers have committed`, () => {
      assert.ifError(this.#failure);
      return this.#committed.size >= goal;
    }, 60_000);
  }

  /**
   * Sends the debit of a transfer with another producer, which holds back readers and
   * packing. The returned function sends the credit, and reports whether the transfer
   * committed.
   */
  async open(transactionalId = "slow-teller"): Promise<() => Promise<boolean>> {
    const producer = await TransactionalProducer.start(
      this.#connect(),
      transactionalId,
    );
    const name = `open-${++this.#count}`;
    await producer.send({ topic: DEBITS }, [name]);
    return () =>
      this.#attempt(async () => {
        await producer.send({ topic: CREDITS }, [name]);
        await this.#commit(producer, name);
      });
  }

  /**
   * Stops the producer after its next commit, and asserts that every transfer is whole,
   * stored once and not aborted. Every acknowledged transfer must be present, unless the
   * procedure `mayLose` history. No transfer may be open.
   */
  async check({ mayLose = false } = {}): Promise<void> {
    await this.untilCommitted();
    this.#isStopping = true;
    await this.#running;
    assert.ifError(this.#failure);
    const stored = await this.checkCopy(this.#target);
    const required = [...this.#committed].slice(mayLose ? -1 : 0);
    const lost = required.filter((name) => !stored.includes(name));
    assert.deepEqual(lost, [], "acknowledged transfers are missing");
  }

  /** Asserts that an idle cluster has only whole, committed transfers, and returns them. */
  async checkCopy(target: Pick<Cluster, "run">): Promise<string[]> {
    const read = async (log: string) =>
      (await target.run(
        "consume",
        "--log",
        log,
        "--consistency",
        "linearizable",
      ))
        .split("\n").filter(Boolean).sort();
    const debits = await read(DEBITS);
    assert.deepEqual(await read(CREDITS), debits, "a transfer is not whole");
    assert.deepEqual(debits, [...new Set(debits)], "a transfer is repeated");
    const exposed = debits.filter((name) => !this.#requested.has(name));
    assert.deepEqual(exposed, [], "uncommitted transfers are visible");
    return debits;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isStopping = true;
    await Promise.all(this.#connections.map((kafka) => kafka.close()));
    await this.#running;
  }

  #connect(): ReconnectingKafka {
    const kafka = new ReconnectingKafka(this.#target);
    this.#connections.push(kafka);
    return kafka;
  }

  async #run(): Promise<void> {
    const kafka = this.#connect();
    while (!this.#isStopping) {
      const producer = await TransactionalProducer.start(kafka, "teller");
      await this.#attempt(async () => {
        while (!this.#isStopping) await this.#transfer(producer);
      });
    }
  }

  async #transfer(producer: TransactionalProducer): Promise<void> {
    const isAborted = ++this.#count % 3 === 2;
    const name = `${isAborted ? "aborted" : "transfer"}-${this.#count}`;
    await sleep(PAUSE_MS);
    for (const topic of [DEBITS, CREDITS]) {
      await producer.send({ topic }, [name]);
    }
    await (isAborted ? producer.abort() : this.#commit(producer, name));
  }

  async #commit(producer: TransactionalProducer, name: string): Promise<void> {
    this.#requested.add(name);
    KafkaError.check(await producer.commit());
    this.#committed.add(name);
  }

  /** Runs requests of a producer, and returns false if the broker rejects one. */
  async #attempt(run: () => Promise<void>): Promise<boolean> {
    try {
      await run();
      return true;
    } catch (error) {
      if (!(error instanceof KafkaError)) throw error;
      this.fatalErrors.push(error);
      return false;
    }
  }
}
