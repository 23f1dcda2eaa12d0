/** The workload of a generated gRPC client on the default log. */
import { isProglogError } from "../../../../core/errors.ts";
import type { BidiCall } from "../../../../net/protocol/grpc/grpc_client.ts";
import { StatusError } from "../../../../net/protocol/grpc/status.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../../../../net/rpc/log_messages.ts";
import type { SeededRandom } from "../../world/random.ts";
import type { ClientMachine } from "../client_machine.ts";
import { encodeBatch } from "./log_workloads.ts";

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
export class PlainStreamWorkload {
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
