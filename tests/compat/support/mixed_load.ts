/**
 * Runs writers and readers with client libraries of different versions while a
 * test restarts agents, then verifies the acknowledged history.
 */
import assert from "node:assert/strict";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { Cluster } from "../../e2e/support/cluster.ts";
import { checkHistory } from "../../e2e/support/load.ts";
import { until } from "../../e2e/support/process.ts";
import { readNode } from "../../e2e/support/read_node.ts";
import { scale } from "../../support/scale.ts";

/** The pause between two records of a writer. */
const PAUSE_MS = scale({ small: 150, full: 50 });
const ACK_TIMEOUT_MS = 60_000;

/**
 * One writer and one reader per client, which run from construction until
 * `check()`.
 */
export class MixedLoad {
  readonly #writers: readonly Writer[];
  readonly #readers: readonly Reader[];

  constructor(clients: readonly ProglogClient[]) {
    this.#writers = clients.map((client, n) => new Writer(client, `w${n}`));
    this.#readers = clients.map((client) => new Reader(client));
  }

  /**
   * Waits until every writer has received `more` additional acknowledgements.
   */
  async untilAcknowledged(more: number): Promise<void> {
    const goals = this.#writers.map(({ acknowledged }) =>
      acknowledged.length + more
    );
    await until(
      `each writer has ${more} more acknowledgements`,
      () =>
        this.#writers.every(({ acknowledged, failure }, n) => {
          if (failure !== undefined) throw failure;
          return acknowledged.length >= (goals[n] ?? 0);
        }),
      ACK_TIMEOUT_MS,
    );
  }

  /**
   * Stops the load and asserts that every node and reader has each acknowledged
   * record once, in order.
   */
  async check(cluster: Cluster): Promise<void> {
    const acknowledged = await Promise.all(
      this.#writers.map((writer) => writer.finish()),
    );
    for (const name of cluster.names) {
      const history = await readNode(cluster, name);
      checkHistory(history, acknowledged);
    }
    const count = acknowledged.flat().length;
    for (const reader of this.#readers) {
      const seen = await reader.finish(count);
      checkHistory(seen, acknowledged);
    }
  }
}

/** Sends a record at a fixed interval without waiting for acknowledgements. */
class Writer {
  readonly acknowledged: { value: string; offset: number }[] = [];
  failure: unknown;
  readonly #work: Promise<void>;
  #isFinished = false;

  constructor(client: ProglogClient, name: string) {
    this.#work = this.#write(client, name)
      .catch((error) => void (this.failure = error));
  }

  async finish() {
    this.#isFinished = true;
    await this.#work;
    if (this.failure !== undefined) throw this.failure;
    return this.acknowledged;
  }

  async #write(client: ProglogClient, name: string): Promise<void> {
    const producer = client.producer();
    for (let n = 0; !this.#isFinished; n++) {
      const value = `${name}-${n}`;
      producer.send(value).then(({ offset }) => {
        this.acknowledged.push({ value, offset });
      }, (error) => this.failure ??= error);
      await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
      // Released clients have this method only under its old name.
      await producer.waitForCapacity();
    }
    await producer.close();
  }
}

/** Follows the log from the beginning. */
class Reader {
  readonly #seen: string[] = [];
  readonly #stop = new AbortController();
  readonly #work: Promise<void>;
  #failure: unknown;

  constructor(client: ProglogClient) {
    this.#work = this.#read(client)
      .catch((error) => void (this.#failure = error));
  }

  async finish(count: number): Promise<readonly string[]> {
    await until(`a reader has ${count} records`, () => {
      if (this.#failure !== undefined) throw this.#failure;
      return this.#seen.length >= count;
    });
    this.#stop.abort();
    await this.#work;
    return this.#seen;
  }

  async #read(client: ProglogClient): Promise<void> {
    const range = { follow: true, signal: this.#stop.signal };
    for await (const { offset, value } of client.records(range)) {
      assert.equal(offset, this.#seen.length, "missing or duplicate offset");
      this.#seen.push(new TextDecoder().decode(value));
    }
  }
}
