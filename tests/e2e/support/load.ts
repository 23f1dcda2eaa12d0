/**
 * Runs CLI producers and consumers while a test injects faults, then verifies
 * the result. Every acknowledged record must appear exactly once, in order, at
 * its acknowledged offset, and on every node.
 */
import assert from "node:assert/strict";
import { scale } from "../../support/scale.ts";
import type { Cluster } from "./cluster.ts";
import { until, type Workspace } from "./process.ts";
import { readNode } from "./read_node.ts";

/** A pause that is short enough for a kill to often hit a request in flight. */
export const SHORT_PAUSE_MS = 30;
/**
 * Default pause between two writes of a producer. Each write wakes every node
 * and consumer, so a low rate leaves CPU time for other tests.
 */
const PAUSE_MS = scale({ small: 75, full: SHORT_PAUSE_MS });
const LINES_PER_WRITE = scale({ small: 5, full: 3 });
/** How long a client waits for a working leader before its command fails. */
const CLIENT_TIMEOUT = "45s";
const PRODUCERS_COUNT = scale({ small: 2, full: 3 });
const CONSUMERS_COUNT = scale({ small: 1, full: 2 });

/**
 * The parts of a cluster that the load needs. Local and Kubernetes clusters
 * both provide them.
 */
export type LoadTarget =
  & Pick<Cluster, "names" | "addresses" | "address">
  & { readonly workspace: Pick<Workspace, "spawn"> };

/** Options for a `Load`. */
export interface LoadOptions {
  /**
   * The `--addr` flags for the clients. Defaults to all nodes of the cluster.
   */
  readonly addresses?: string[];
  /** Pause between two writes of a producer. */
  readonly pauseMs?: number;
  /** The number of records that an earlier load has written. Defaults to 0. */
  readonly startOffset?: number;
}

/** A record and the offset at which it was acknowledged. */
interface Acknowledged {
  readonly value: string;
  readonly offset: number;
}

/**
 * Producer and consumer processes that run from construction until `check()`.
 */
export class Load {
  readonly #cluster: LoadTarget;
  readonly #startOffset: number;
  readonly #producers: ProducerProcess[];
  readonly #consumers: ConsumerProcess[];

  constructor(cluster: LoadTarget, options: LoadOptions = {}) {
    const addresses = options.addresses ?? cluster.addresses;
    const client = ["--json", "--timeout", CLIENT_TIMEOUT, ...addresses];
    const spawn = (command: string[], stdin?: string) =>
      cluster.workspace.spawn(
        [...command, ...client],
        stdin === undefined ? {} : { stdin },
      );
    this.#cluster = cluster;
    this.#startOffset = options.startOffset ?? 0;
    this.#producers = Array.from(
      { length: PRODUCERS_COUNT },
      (_, n) =>
        new ProducerProcess(spawn(["produce"], ""), {
          prefix: `p${n}`,
          pauseMs: options.pauseMs ?? PAUSE_MS,
        }),
    );
    this.#consumers = Array.from(
      { length: CONSUMERS_COUNT },
      () => new ConsumerProcess(spawn(["consume", "--follow"])),
    );
  }

  /** The total number of records acknowledged so far. */
  get acknowledgedCount(): number {
    return this.#producers.reduce((sum, producer) => sum + producer.count, 0);
  }

  /**
   * Waits until every producer has received `more` additional acknowledgements.
   */
  async untilAcknowledged(more: number): Promise<void> {
    const goals = this.#producers.map((producer) => producer.count + more);
    await until(
      `each producer has ${more} more acknowledgements`,
      () => {
        for (const producer of this.#producers) producer.assertRunning();
        return this.#producers.every((producer, n) =>
          producer.count >= (goals[n] ?? 0)
        );
      },
      CLIENT_TIMEOUT_MS,
    );
  }

  /**
   * Stops the load and verifies that no client failed, and that the named nodes
   * and all consumers have the acknowledged history. Returns the values in
   * offset order.
   */
  async check(names: readonly string[] = this.#cluster.names) {
    const acknowledged = await Promise.all(
      this.#producers.map((producer) => producer.finish()),
    );
    const [first = "", ...others] = names;
    const history = await readNode(this.#cluster, first);
    checkHistory(history, acknowledged, this.#startOffset);
    for (const name of others) {
      const same = await readNode(this.#cluster, name);
      assertSame(same, history, name);
    }
    for (const consumer of this.#consumers) {
      const seen = await consumer.finish(history.length);
      assertSame(seen, history, "a consumer");
    }
    return history;
  }
}

const CLIENT_TIMEOUT_MS = 60_000;

/**
 * Asserts that two histories are equal. Unlike `deepEqual`, it reports only the
 * first difference.
 */
function assertSame(
  actual: readonly string[],
  expected: readonly string[],
  reader: string,
): void {
  const at = expected.findIndex((value, n) => actual[n] !== value);
  assert.equal(actual[at], expected[at], `${reader} differs at offset ${at}`);
  assert.equal(
    actual.length,
    expected.length,
    `wrong record count for ${reader}`,
  );
}

/**
 * Asserts that `history` contains exactly the acknowledged records from
 * `startOffset` on, each at its offset and in its producer's order.
 */
export function checkHistory(
  history: readonly string[],
  acknowledged: readonly (readonly Acknowledged[])[],
  startOffset = 0,
): void {
  for (const list of acknowledged) {
    let last = startOffset - 1;
    for (const { value, offset } of list) {
      assert.equal(history[offset], value, `offset ${offset}`);
      assert.ok(
        offset > last,
        `offset ${offset} was acknowledged after ${last}`,
      );
      last = offset;
    }
  }
  const total = acknowledged.reduce((sum, list) => sum + list.length, 0);
  assert.equal(
    history.length,
    startOffset + total,
    "the log has duplicate or unexpected records",
  );
}

/**
 * A `proglog produce` process that receives a few lines at a fixed interval
 * until `finish()` is called.
 */
class ProducerProcess {
  readonly #prefix: string;
  readonly #pauseMs: number;
  readonly #child: Deno.ChildProcess;
  readonly #sending: Promise<number>;
  readonly #stderr: Promise<string>;
  readonly #offsets: number[] = [];
  readonly #reading: Promise<void>;
  #isFinished = false;
  /** The complete stderr of the process, set once it has exited. */
  #finalStderr: string | undefined;

  constructor(
    child: Deno.ChildProcess,
    { prefix, pauseMs }: { prefix: string; pauseMs: number },
  ) {
    this.#prefix = prefix;
    this.#pauseMs = pauseMs;
    this.#child = child;
    this.#stderr = new Response(child.stderr).text();
    this.#reading = this.#read();
    this.#sending = this.#send();
    this.#stderr.then((stderr) => this.#finalStderr = stderr);
  }

  /**
   * Asserts that the process is still running. The failure shows its stderr.
   */
  assertRunning(): void {
    const { count } = this;
    assert.equal(
      this.#finalStderr,
      undefined,
      `a producer exited after ${count} acks`,
    );
  }

  get count(): number {
    return this.#offsets.length;
  }

  async finish(): Promise<Acknowledged[]> {
    this.#isFinished = true;
    const sent = await this.#sending;
    const { code } = await this.#child.status;
    await this.#reading;
    assert.equal(withoutRetryNotices(await this.#stderr), "");
    assert.equal(code, 0);
    assert.equal(this.count, sent, "not every record was acknowledged");
    return this.#offsets.map((offset, n) => ({
      value: this.#value(n),
      offset,
    }));
  }

  #value(n: number): string {
    return `${this.#prefix}-${n}`;
  }

  async #send(): Promise<number> {
    const writer = this.#child.stdin.getWriter();
    const utf8 = new TextEncoder();
    let sent = 0;
    try {
      while (!this.#isFinished) {
        const lines = Array.from(
          { length: LINES_PER_WRITE },
          (_, n) => `${this.#value(sent + n)}\n`,
        );
        await writer.write(utf8.encode(lines.join("")));
        sent += LINES_PER_WRITE;
        await new Promise((resolve) => setTimeout(resolve, this.#pauseMs));
      }
      await writer.close();
    } catch (error) {
      // The process has exited. `finish()` reports its stderr.
      if (!(error instanceof Deno.errors.BrokenPipe)) throw error;
    }
    return sent;
  }

  /**
   * Collects the acknowledged offsets, which arrive in the order of the
   * requests.
   */
  async #read(): Promise<void> {
    for await (const line of readLines(this.#child.stdout)) {
      const { offset, count } = JSON.parse(line);
      for (let n = 0; n < count; n++) this.#offsets.push(offset + n);
    }
  }
}

/**
 * A `proglog consume --follow` process that reads the log from the beginning.
 */
class ConsumerProcess {
  readonly #child: Deno.ChildProcess;
  readonly #stderr: Promise<string>;
  readonly #values: string[] = [];
  readonly #reading: Promise<void>;
  /** The complete stderr of the process, set once it has exited. */
  #finalStderr: string | undefined;

  constructor(child: Deno.ChildProcess) {
    this.#child = child;
    this.#stderr = new Response(child.stderr).text();
    this.#reading = this.#read();
    this.#stderr.then((stderr) => this.#finalStderr = stderr);
  }

  async finish(count: number): Promise<string[]> {
    await until(
      `a consumer has ${count} records`,
      () => {
        assert.equal(this.#finalStderr, undefined, "a consumer exited early");
        return this.#values.length >= count;
      },
    );
    this.#child.kill("SIGINT");
    const { code } = await this.#child.status;
    await this.#reading;
    assert.equal(withoutRetryNotices(await this.#stderr), "");
    assert.equal(code, 0);
    return this.#values;
  }

  async #read(): Promise<void> {
    for await (const line of readLines(this.#child.stdout)) {
      const { offset, value } = JSON.parse(line);
      assert.equal(offset, this.#values.length, "missing or duplicate offset");
      this.#values.push(value);
    }
  }
}

async function* readLines(stream: ReadableStream<Uint8Array>) {
  let rest = "";
  for await (const chunk of stream.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + chunk).split("\n");
    rest = lines.pop() ?? "";
    yield* lines;
  }
}

/**
 * Removes the retry notices that a client prints while it waits for a server.
 * They are not failures.
 */
function withoutRetryNotices(stderr: string): string {
  return stderr.replaceAll(/^proglog: .*\. Retrying\n/gm, "");
}
