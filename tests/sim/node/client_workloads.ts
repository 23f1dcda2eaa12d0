/**
 * The client side of the node simulator. It runs all workloads during the
 * safety phase, and checks that they finish in bounded time afterward.
 */
import { fail } from "../world/fail.ts";
import { SeededRandom } from "../world/random.ts";
import { ClientMachine } from "./client_machine.ts";
import type { NodeWorld } from "./node_world.ts";
import type { NodeSimOptions } from "./options.ts";
import { CursorChecker, SubscriberWorkload } from "./cursor_workload.ts";
import {
  ConsumerWorkload,
  decodeBatch,
  encodeBatch,
  produceOneAtATime,
  ProducerWorkload,
  readOnce,
  readRepeatedly,
} from "./log_workloads.ts";
import { isProglogError } from "../../../core/errors.ts";
import { StatusError } from "../../../net/protocol/grpc/status.ts";
import type { BidiCall } from "../../../net/protocol/grpc/grpc_client.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../../../net/rpc/log_messages.ts";

const PRODUCER_COUNT = 2;
const CONSUMER_COUNT = 2;
/** The number of requests that each producer sends in the liveness phase. */
const LAST_REQUEST_COUNT = 3;
/** Maximum time for the clients to finish after the cluster has converged. */
const FINISH_MAX_MS = 30_000;
const CLOSE_MAX_MS = 5_000;

/** The client machines of a run and their workloads. */
export class ClientWorkloads {
  readonly #world: NodeWorld;
  readonly #options: NodeSimOptions;
  readonly #producers: ProducerWorkload[] = [];
  readonly #consumers: ConsumerWorkload[] = [];
  readonly #subscribers: SubscriberWorkload[] = [];
  readonly #tails: TailWorkload[] = [];
  readonly #cursor = new CursorChecker();
  readonly #machines: ClientMachine[] = [];

  constructor(world: NodeWorld, options: NodeSimOptions) {
    this.#world = world;
    this.#options = options;
    const { seed } = options;
    const random = new SeededRandom(seed ^ 0xc11e27);
    for (let n = 1; n <= Math.max(PRODUCER_COUNT, CONSUMER_COUNT); n++) {
      const name = `client${n}`;
      world.clients.push(name);
      this.#machines.push(new ClientMachine(world, name, random.fork()));
    }
  }

  /** Starts all workloads. */
  start(): void {
    for (const [n, machine] of this.#machines.entries()) {
      if (n < PRODUCER_COUNT) {
        const producer = new ProducerWorkload(machine);
        this.#producers.push(producer);
        machine.run(() => producer.run());
      }
      if (n < CONSUMER_COUNT) {
        const consumer = new ConsumerWorkload(machine);
        this.#consumers.push(consumer);
        machine.run(() => consumer.run());
      }
      const subscriber = new SubscriberWorkload(machine, this.#cursor);
      this.#subscribers.push(subscriber);
      machine.run(() => subscriber.run());
      if (n === 0) {
        this.#startPlainStreams(machine);
        machine.run(() => produceOneAtATime(machine));
        continue;
      }
      machine.run(() => readRepeatedly(machine));
      const tail = new TailWorkload(machine);
      this.#tails.push(tail);
      machine.run(() => tail.run());
    }
  }

  #startPlainStreams(machine: ClientMachine): void {
    const { seed, plainStreams } = this.#options;
    if (plainStreams === "none") return;
    const streams = new PlainStreamWorkload(
      machine,
      new SeededRandom(seed ^ 0x57e),
    );
    machine.run(() => streams.run());
  }

  /**
   * Checks that pending and new requests complete in time, then closes the
   * clients. Call it after the cluster has converged.
   */
  async finish(): Promise<void> {
    const world = this.#world;
    const fromMs = world.events.nowMs;
    for (const producer of this.#producers) {
      for (let n = 0; n < LAST_REQUEST_COUNT; n++) producer.send();
    }
    let readCount = 0;
    for (const machine of this.#machines) {
      machine.run(() => readOnce(machine).then(() => void (readCount += 1)));
    }
    const isDone = () =>
      readCount === this.#machines.length && !this.#findUnfinished();
    await this.#until(isDone, fromMs + FINISH_MAX_MS);
    if (!isDone()) {
      fail(
        `Clients: ${this.#findUnfinished() ?? "a read"} did not finish in time`,
      );
    }
    world.addTrace(`clients are done after ${world.events.nowMs - fromMs} ms`);
    for (const consumer of this.#consumers) consumer.stop();
    for (const subscriber of this.#subscribers) subscriber.stop();
    for (const tail of this.#tails) tail.stop();
    let closedCount = 0;
    for (const machine of this.#machines) {
      machine.run(() => machine.client.close().then(() => void closedCount++));
    }
    const isClosed = () => closedCount === this.#machines.length;
    await this.#until(isClosed, world.events.nowMs + CLOSE_MAX_MS);
    if (!isClosed()) fail("Clients: a client did not close in time");
  }

  /** Returns the name of a workload that has not finished, if any. */
  #findUnfinished(): string | undefined {
    const open = this.#producers.findIndex(({ isIdle }) => !isIdle);
    if (open >= 0) return `producer ${open + 1}`;
    const end = this.#world.history.knownEnd;
    const lagging = this.#consumers.findIndex(({ nextOffset }) =>
      nextOffset < end
    );
    if (lagging >= 0) return `follower ${lagging + 1}`;
    return this.#cursor.processedEnd < end ? "the cursor" : undefined;
  }

  async #until(isDone: () => boolean, endMs: number): Promise<void> {
    const world = this.#world;
    while (!isDone() && await world.step(endMs)) {
      if (world.violation !== undefined) throw world.violation;
    }
  }
}

const BATCHES_MAX = 2;
const RETRY_MS = 100;

/**
 * A workload that repeatedly consumes from the end of the log. The first record
 * must have the offset that `onStart` reported, regardless of faults and
 * reconnects in between.
 */
class TailWorkload {
  readonly #machine: ClientMachine;
  readonly #abort = new AbortController();

  constructor(machine: ClientMachine) {
    this.#machine = machine;
  }

  stop(): void {
    this.#abort.abort();
  }

  async run(): Promise<void> {
    const machine = this.#machine;
    while (!this.#abort.signal.aborted) {
      const sinceMs = machine.nowMs;
      try {
        await this.#tail();
      } catch (error) {
        // The next record was trimmed before it was read.
        if (machine.isTrimmed(error)) {
          machine.world.countEvent("tail_trimmed");
        } else machine.checkFailure("tail", sinceMs, error);
      }
      await machine.pause(RETRY_MS);
    }
  }

  async #tail(): Promise<void> {
    const { client, name, world, random } = this.#machine;
    const floor = world.history.knownEnd;
    const consistency = random.pick(["local", "linearizable"] as const);
    let next: number | undefined;
    const batches = client.consume({
      start: "latest",
      follow: true,
      consistency,
      signal: this.#abort.signal,
      onStart: (offset) => {
        next = offset;
        if (consistency !== "linearizable" || offset >= floor) return;
        world.reportViolation(
          new Error(
            `Tail: ${name} starts at offset ${offset}, expected at least ${floor}`,
          ),
        );
      },
    });
    let remaining = random.between({ from: 1, to: BATCHES_MAX });
    for await (const batch of batches) {
      if (batch.baseOffset !== next) {
        fail(
          `Tail: ${name} received offset ${batch.baseOffset}, expected ${next}`,
        );
      }
      next = batch.baseOffset + batch.count;
      for (const record of decodeBatch(batch)) {
        world.history.recordRead(record, name);
      }
      world.countEvent("client_tailed");
      remaining -= 1;
      if (remaining === 0) return;
    }
  }
}

const PATH = "/log.v1.Log/ProduceStream";
const PAUSE_MAX_MS = 3_000;
const STREAM_MAX_MS = 12_000;

interface Request {
  readonly values: readonly string[];
  /** The end of the acknowledged records when the request was sent. */
  readonly floor: number;
}

/**
 * A workload that behaves like a generated third-party gRPC client. It
 * pipelines requests without a producer ID to a random node and never retries.
 * A request without a response may be appended at most once.
 */
class PlainStreamWorkload {
  readonly #machine: ClientMachine;
  readonly #random: SeededRandom;
  #count = 0;

  constructor(machine: ClientMachine, random: SeededRandom) {
    this.#machine = machine;
    this.#random = random;
  }

  async run(): Promise<void> {
    const { world } = this.#machine;
    while (world.isSafetyPhase) {
      await this.#pause(PAUSE_MAX_MS);
      try {
        await this.#stream();
      } catch (error) {
        if (!isProglogError(error) && !(error instanceof StatusError)) {
          throw error;
        }
        world.countEvent("plain_stream_broke");
      }
    }
  }

  async #stream(): Promise<void> {
    const { world } = this.#machine;
    const name = this.#random.pick([...world.nodes.keys()]);
    const link = await this.#machine.dial(`${name}:8400`);
    world.events.after(STREAM_MAX_MS, () => link.close());
    try {
      const call = link.client.bidi(PATH);
      const waiting: Request[] = [];
      const sending = this.#send(call, waiting);
      await Promise.all([sending, this.#receive(call, waiting)]);
    } finally {
      link.close();
    }
  }

  async #send({ requests }: BidiCall, waiting: Request[]): Promise<void> {
    const { name, world } = this.#machine;
    const count = this.#random.between({ from: 1, to: 12 });
    for (let n = 0; n < count; n++) {
      const values = [`${name}-stream-${++this.#count}`];
      waiting.push({ values, floor: world.history.acknowledgedEnd });
      requests.send(encodeProduceRequest({
        log: "",
        producerId: 0n,
        sequence: 0,
        records: encodeBatch(values).records,
      }));
      if (this.#random.chance(0.3)) await this.#pause(200);
    }
    requests.end();
  }

  async #receive({ responses }: BidiCall, waiting: Request[]): Promise<void> {
    const { world } = this.#machine;
    for await (const response of responses) {
      const { values, floor } = waiting.shift() ?? { values: [], floor: 0 };
      world.history.recordAcknowledgement(
        values,
        decodeProduceResponse(response),
        floor,
      );
      world.countEvent("plain_stream_answer");
    }
  }

  #pause(maxMs: number): Promise<void> {
    const delayMs = this.#random.between({ from: 1, to: maxMs });
    const { events } = this.#machine.world;
    return new Promise((resolve) => events.after(delayMs, resolve));
  }
}
