/** The environment of one cell: a simulated cluster, a loop, and its expected output. */
import assert from "node:assert/strict";
import { partitionLogName } from "../../../core/cluster/topics/topic_rules.ts";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { proglog } from "../../cli/support/proglog.ts";
import { ClientMachine } from "../../sim/node/client_machine.ts";
import { NodeWorld } from "../../sim/node/node_world.ts";
import { NO_FAULTS, runFor, runUntilSettled } from "../../sim/node/scenario.ts";
import type { SimNode } from "../../sim/node/sim_node.ts";
import { KAFKA_PORT, RPC_PORT } from "../../sim/node/sim_sockets.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Trace } from "../../sim/world/trace.ts";
import { DirectProducer } from "../../support/transaction_commands.ts";
import type { Condition, Form, Loop } from "./types.ts";
import { VirtualProcess } from "./virtual_process.ts";

const MIB = 1024 * 1024;
const PARTITION_COUNTS = { log: 1, topic: 2 };
/** The time within which a loop must process its input on a healthy cluster. */
const CATCH_UP_MAX_MS = 60_000;
/** The name of the machine that runs the loop. */
const LOOP_MACHINE = "loop";
/** The prefix of the values that another writer appends to the target. */
export const FOREIGN = "foreign";

/** A simulated cluster, and the client that the test uses for it. */
interface Cluster {
  readonly world: NodeWorld;
  readonly admin: ProglogClient;
}

/** One run of a loop. A record is identified by its value without trailing spaces. */
export class Cell {
  readonly loop: Loop;
  readonly form: Form;
  readonly world: NodeWorld;
  readonly process: VirtualProcess;
  /** A client that neither quotas nor the isolation of the loop affect. */
  readonly admin: ProglogClient;
  /** The records that the loop must deliver. */
  readonly expected: string[] = [];
  /** The loop's warnings. A row of the client must add them. */
  readonly notices: string[] = [];
  /** The time that each call of `handle` takes. */
  handlerMs = 20;
  /** The value of --timeout or `timeoutMs`, if it is set. */
  timeoutMs: number | undefined;
  /** How the loop has ended; undefined while it runs. */
  result: "stopped" | Error | undefined;
  /** The source cluster of a loop whose input is "kafka". */
  readonly #kafka: Cluster | undefined;
  readonly #directory = Deno.makeTempDirSync({ prefix: "proglog_loops_" });
  readonly #handled: string[] = [];
  #stdout = "";
  #stop = new AbortController();
  #attemptMax = 1;
  #hasStarted = false;

  private constructor(loop: Loop, form: Form, machineCount: number) {
    this.loop = loop;
    this.form = form;
    const { world, admin } = createCluster({ machineCount });
    this.world = world;
    this.admin = admin;
    this.process = new VirtualProcess(
      new ClientMachine(world, LOOP_MACHINE, new SeededRandom(2)),
      async (input, env) => {
        await this.handle(
          toLines(input),
          Number(env.PROGLOG_RECORD_ATTEMPT ?? 1),
        );
        return input;
      },
    );
    if (loop.input !== "kafka") return;
    const seed = NO_FAULTS.seed + 1;
    this.#kafka = createCluster({ machineCount: 1, seed }, world.events);
    this.process.kafkaMachine = new ClientMachine(
      this.#kafka.world,
      LOOP_MACHINE,
      new SeededRandom(3),
    );
  }

  /** Runs a test on a new cluster that has the empty logs or topics "in" and "out". */
  static async use(
    { loop, form, nodeCount = 1, agentOptions }:
      & { loop: Loop; form: Form }
      & Pick<Condition, "nodeCount" | "agentOptions">,
    test: (cell: Cell) => Promise<void>,
  ): Promise<void> {
    const cell = new Cell(loop, form, nodeCount);
    using _process = cell.process;
    try {
      await cell.#startCluster(agentOptions);
      await test(cell);
      assert.equal(cell.#kafka?.world.violation, undefined);
    } finally {
      // A command restores the standard streams when it ends.
      cell.#stop.abort();
      await runFor(cell.world, CATCH_UP_MAX_MS, () => !cell.#isRunning);
      Deno.removeSync(cell.#directory, { recursive: true });
    }
  }

  /** The signal that stops the loop. A command receives it as SIGTERM. */
  get signal(): AbortSignal {
    return this.#stop.signal;
  }

  /** The path of the input file. */
  get file(): string {
    return `${this.#directory}/input.log`;
  }

  /** The address of the Kafka port of the source cluster. */
  get kafkaAddress(): string {
    return `${this.#kafka!.world.resolve("a")}:${KAFKA_PORT}`;
  }

  get nodes(): SimNode[] {
    return [...this.world.nodes.values()];
  }

  /** Returns the names of the partitions of "in" or "out". */
  logsOf(name: string): string[] {
    return Array.from(
      { length: PARTITION_COUNTS[this.form] },
      (_, index) => partitionLogName(name, index),
    );
  }

  /** Returns a new client for the loop, which must close it. */
  connect(options = {}): ProglogClient {
    const { timeoutMs } = this;
    return createClient({
      addrs: this.#addresses,
      ...(timeoutMs && { timeoutMs }),
      ...options,
    });
  }

  /** Runs a command line as the loop. Throws unless it exits with 0. */
  async command(
    line: string,
    stopSignal: Deno.Signal = "SIGTERM",
  ): Promise<void> {
    this.signal.addEventListener("abort", () => this.process.kill(stopSignal));
    const timeout = this.timeoutMs ? ` --timeout ${this.timeoutMs}ms` : "";
    const { code, out, err } = await proglog(`${line}${timeout}`.split(" "), {
      env: {
        PROGLOG_ADDR: this.#addresses.join(),
        PROGLOG_INSECURE: "true",
        PROGLOG_CONFIG_DIR: this.#directory,
        XDG_STATE_HOME: this.#directory,
      },
      onOutput: (stream, bytes) => {
        const text = new TextDecoder().decode(bytes);
        if (stream === "out") this.#stdout += text;
        else this.notices.push(text.trimEnd());
      },
    });
    if (code !== 0) {
      throw new Error(
        `The command exited with ${code}: ${err}${out.slice(-500)}`,
      );
    }
  }

  /** Processes values like a user's handler, which takes `handlerMs`. */
  async handle(values: readonly string[], attempt = 1): Promise<void> {
    this.#attemptMax = Math.max(this.#attemptMax, attempt);
    await new Promise((resolve) => setTimeout(resolve, this.handlerMs));
    this.#handled.push(...values.map((value) => value.trimEnd()));
  }

  /** Starts the loop, or starts it again. */
  async start(): Promise<void> {
    this.#stop = new AbortController();
    this.#hasStarted = true;
    this.result = undefined;
    // Virtual time does not advance while a command loads its modules.
    await new Promise<void>((resolve) => {
      this.process.onDial = resolve;
      this.loop.run(this)
        .then(() => this.result = "stopped", (error) => this.result = error)
        .finally(resolve);
    });
  }

  /** Stops the loop, and checks that it ends within `withinMs`. */
  async interrupt(withinMs: number): Promise<void> {
    this.assertRunning();
    this.#stop.abort();
    await this.waitForEnd(withinMs);
  }

  /** Checks that the loop ends within `withinMs`. */
  async waitForEnd(withinMs: number): Promise<void> {
    await runFor(this.world, withinMs, () => !this.#isRunning);
    assert.ok(
      !this.#isRunning,
      `The loop still runs after ${withinMs} ms: ${this.notices}`,
    );
  }

  assertRunning(): void {
    assert.ok(this.#isRunning, `The loop has ended: ${this.result}`);
  }

  /** Checks that no job was delivered with a later attempt than `attemptMax`. */
  assertAttempts(attemptMax: number): void {
    assert.ok(
      this.#attemptMax <= attemptMax,
      `A job reached attempt ${this.#attemptMax}`,
    );
  }

  /** Advances virtual time. */
  runFor(durationMs: number): Promise<void> {
    return runFor(this.world, durationMs);
  }

  /** Advances virtual time until a request completes. */
  complete<T>(request: Promise<T>): Promise<T> {
    return runUntilSettled(this.world, request, CATCH_UP_MAX_MS);
  }

  /** Cuts the loop off from the cluster, until the network heals. */
  isolate(): void {
    const to = [...this.world.nodes.keys()];
    this.world.network.split({ from: [LOOP_MACHINE], to, ways: "both" });
  }

  /** Returns new values, and expects the loop to deliver them. */
  expect(count: number): string[] {
    const values = Array.from(
      { length: count },
      (_, index) => `${this.expected.length + index}`,
    );
    this.expected.push(...values);
    return values;
  }

  /** Adds records to the input, divided among its partitions. */
  async feed(
    count: number,
    { valueBytes = 0, headerBytes = 0 } = {},
  ): Promise<void> {
    const { admin, logs } = this.#locate("in");
    const headers = headerBytes > 0
      ? [{ name: "padding", value: new Uint8Array(headerBytes) }]
      : [];
    for (const log of logs) {
      const values = this.expect(count / logs.length).map((value) =>
        value.padEnd(valueBytes)
      );
      if (this.loop.input === "file") {
        Deno.writeTextFileSync(this.file, `${values.join("\n")}\n`, {
          append: true,
        });
      } else {
        await this.complete(
          admin.produce(values.map((value) => ({ value, headers })), {
            log,
          }),
        );
      }
    }
  }

  /** Appends values in a Kafka transaction, and returns the function that ends it. */
  async openTransaction(name: string, values: readonly string[]) {
    const { world, admin, logs } = this.#locate(name);
    const { id } = await this.complete(admin.logs.describe(logs.at(-1)!));
    const producer = new DirectProducer(
      world.nodes.get("a")!.replica!,
      BigInt(Date.now()),
    );
    await this.complete(producer.send(values, id));
    return (outcome: "committed" | "aborted") =>
      this.complete(producer.end(outcome));
  }

  /** Returns the records that the loop has delivered. */
  async readOutput(): Promise<string[]> {
    if (this.loop.output === "stdout") return toLines(this.#stdout);
    if (this.loop.output === "handler") return [...this.#handled];
    const values = await this.complete(Array.fromAsync(
      this.admin.topic("out").records(),
      ({ value }) => new TextDecoder().decode(value).trimEnd(),
    ));
    return values.filter((value) => !value.startsWith(FOREIGN));
  }

  /** Returns the expected records that the loop has not delivered. */
  async findMissing(): Promise<string[]> {
    const output = new Set(await this.readOutput());
    return this.expected.filter((value) => !output.has(value));
  }

  /** Waits until the loop has delivered all expected records. */
  async catchUp(): Promise<void> {
    for (let delayMs = 500; delayMs < CATCH_UP_MAX_MS; delayMs *= 2) {
      await this.runFor(delayMs);
      this.assertRunning();
      if ((await this.findMissing()).length === 0) return;
    }
    assert.fail(
      `The loop has not delivered ${await this.findMissing()}: ${this.notices}`,
    );
  }

  /** Checks that each expected record was delivered once, or more often if it is `repeatable`. */
  async assertOutput(repeatable: readonly string[] = []): Promise<void> {
    const output = (await this.readOutput()).filter((value, index, all) =>
      !repeatable.includes(value) || all.indexOf(value) === index
    );
    assert.deepEqual(output.toSorted(), this.expected.toSorted());
  }

  get #isRunning(): boolean {
    return this.#hasStarted && this.result === undefined;
  }

  get #addresses(): string[] {
    return this.nodes.map(({ address }) => `${address}:${RPC_PORT}`);
  }

  /** Returns the cluster and the logs of "in" or "out". */
  #locate(name: string): Cluster & { logs: string[] } {
    if (name === "in" && this.#kafka) {
      return { ...this.#kafka, logs: this.logsOf("out") };
    }
    return { world: this.world, admin: this.admin, logs: this.logsOf(name) };
  }

  async #startCluster(agentOptions: Condition["agentOptions"]): Promise<void> {
    const { world, nodes, admin } = this;
    startAgents(world, { kafkaAddress: undefined, ...agentOptions });
    if (this.#kafka) startAgents(this.#kafka.world, {});
    await this.runFor(nodes.length === 1 ? 1_000 : 5_000);
    const partitionCount = PARTITION_COUNTS[this.form];
    for (const name of ["in", "out"]) {
      await this.complete(admin.topics.create(name, { partitionCount }));
    }
    if (this.#kafka) {
      await this.complete(
        this.#kafka.admin.topics.create("out", { partitionCount }),
      );
    }
    Deno.writeTextFileSync(this.file, "");
  }
}

function createCluster(
  options: { machineCount: number; seed?: number },
  sharedEvents?: NodeWorld["events"],
): Cluster {
  const world = new NodeWorld(
    {
      ...NO_FAULTS,
      bootstrapMode: "first",
      gossip: "plain",
      limits: [],
      ...options,
    },
    new Trace({ mode: "off" }),
    sharedEvents,
  );
  const { client } = new ClientMachine(world, "admin", new SeededRandom(1));
  return { world, admin: client };
}

function startAgents(
  world: NodeWorld,
  agentOptions: Condition["agentOptions"],
): void {
  for (const [name, host] of world.hosts) {
    world.startOverrides.set(name, {
      segmentBytesMax: 64 * MIB,
      localBytes: 1024 * MIB,
      ...agentOptions,
    });
    // --insecure accepts only loopback addresses.
    const node = world.nodes.get(name)!;
    node.address = node.address.replace(/^10/, "127");
    host.start();
  }
}

function toLines(text: string): string[] {
  return text.split("\n").map((line) => line.trimEnd()).filter((line) =>
    line !== ""
  );
}
