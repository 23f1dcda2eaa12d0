/**
 * A simulated machine that runs the production client over simulated TCP. It
 * checks availability: a request must not fail while a majority is reachable.
 */
import type { SeededRandom } from "../world/random.ts";
import { isProglogError, type ProglogError } from "../../../core/errors.ts";
import { ProglogClient } from "../../../net/client/client.ts";
import { CLIENT_PUMP_LIMITS } from "../../../net/transport/socket_pump.ts";
import { fail } from "../world/fail.ts";
import { createScheduler } from "../world/host.ts";
import type { NodeWorld } from "./node_world.ts";
import { ReachabilityTracker } from "./reachability.ts";
import { dialOver, RPC_PORT } from "./sim_sockets.ts";
import type { SimSocket } from "./tcp.ts";
import type { ProcessInstance } from "./wire.ts";

/**
 * This timeout and the following limits match those of the CLI and
 * `net/client/connect.ts`.
 */
const TIMEOUT_MS = 10_000;
const CONNECT_TIMEOUT_MS = 3_000;
const PUMP_LIMITS = {
  ...CLIENT_PUMP_LIMITS,
  keepaliveIntervalMs: 5_000,
  keepaliveTimeoutMs: 10_000,
};

/** A client, and the checks that the workloads on its machine share. */
export class ClientMachine {
  readonly name: string;
  readonly world: NodeWorld;
  readonly random: SeededRandom;
  readonly client: ProglogClient;
  /** The nodes that were unavailable for an HTTP request. */
  readonly failedHosts = new Set<string>();
  readonly #reachability: ReachabilityTracker;
  readonly #instance: ProcessInstance;

  constructor(world: NodeWorld, name: string, random: SeededRandom) {
    this.name = name;
    this.world = world;
    this.random = random;
    this.#instance = { machine: name, address: name, run: (work) => work() };
    world.tcp.register(this.#instance);
    this.#reachability = new ReachabilityTracker(world, name);
    this.client = this.createClient("root");
  }

  /** Returns a new client with the certificate of `subject`. */
  createClient(subject: string, timeoutMs = TIMEOUT_MS): ProglogClient {
    const seeds = this.#seeds();
    return new ProglogClient({
      ...this.#clock(),
      addresses: seeds,
      dial: (address) => this.dial(this.#redirect(address, seeds), subject),
      random: this.random.fork(),
      timeoutMs,
    });
  }

  /** The current virtual time. */
  get nowMs(): number {
    return this.world.events.nowMs;
  }

  /** Sleeps for a random time of up to `maxMs`. */
  pause(maxMs: number): Promise<void> {
    const delayMs = this.random.between({ from: 1, to: maxMs });
    return new Promise((resolve) => this.world.events.after(delayMs, resolve));
  }

  /** Runs a workload and reports what it throws as a violation. */
  run(workload: () => Promise<void>): Promise<void> {
    return workload().catch((error) => this.world.reportViolation(error));
  }

  /** Adds a line with this machine's name to the trace. */
  addTrace(text: string): void {
    this.world.addTrace(`${this.name} ${text}`);
  }

  /**
   * Checks the failure of an operation that began at `sinceMs`. It is a
   * violation if a majority was reachable during the whole operation and for at
   * least one timeout.
   */
  checkFailure(operation: string, sinceMs: number, error: unknown): void {
    if (!isProglogError(error)) throw error;
    const { code, message } = error;
    this.addTrace(
      `${operation} failed after ${this.nowMs - sinceMs} ms: ${message}`,
    );
    this.world.countEvent(`client_${operation}_${code}`);
    const fromMs = Math.min(sinceMs, this.nowMs - TIMEOUT_MS);
    if (!this.#reachability.hadMajoritySince(fromMs)) return;
    fail(
      `Client: ${operation} failed on ${this.name} although a majority was reachable: ${message}`,
    );
  }

  /** Checks an offset that a server reported as the start of the log. */
  checkStartOffset(start: number): void {
    const { deletions, knownEnd: end } = this.world.history;
    deletions.checkStart(start, { end, node: `the server of ${this.name}` });
  }

  /**
   * Reports whether `error` means that records were trimmed. If so, it also
   * checks that the trim was requested.
   */
  isTrimmed(error: unknown): error is ProglogError {
    if (!isProglogError(error, "offset_out_of_range")) return false;
    const start = Number(error.details["lowest_offset"]);
    if (!(Number(error.details["offset"]) < start)) {
      fail(
        `Client: a live offset was rejected for ${this.name}: ${error.message}`,
      );
    }
    this.checkStartOffset(start);
    return true;
  }

  /**
   * Reports whether this machine has continuously reached a majority since
   * `sinceMs`.
   */
  hadMajoritySince(sinceMs: number): boolean {
    return this.#reachability.hadMajoritySince(sinceMs);
  }

  #clock() {
    const { events } = this.world;
    const nowMs = () => Math.floor(events.nowMs);
    return {
      clock: { wallMs: nowMs, monotonicMs: nowMs },
      scheduler: createScheduler(events),
    };
  }

  /**
   * Returns the addresses of all nodes, rotated so that each client starts at a
   * random one.
   */
  #seeds(): string[] {
    const names = [...this.world.nodes.keys()];
    const first = this.random.below(names.length);
    return [...names.slice(first), ...names.slice(0, first)]
      .map((name) => `${name}:${RPC_PORT}`);
  }

  /**
   * Returns the address to dial. Once all seeds of a client have left for good, they
   * lead to a remaining node, as after an operator's change of DNS. The client could
   * otherwise never find nodes that all change their addresses.
   */
  #redirect(address: string, seeds: readonly string[]): string {
    const { nodes, departed, outsiders } = this.world;
    const haveAllLeft = seeds.every((seed) =>
      departed.has(seed.split(":")[0]!)
    );
    if (!haveAllLeft || !seeds.includes(address)) return address;
    const name = nodes.keys().find((name) =>
      !departed.has(name) && !outsiders.has(name)
    );
    return name === undefined ? address : `${name}:${RPC_PORT}`;
  }

  /** Opens a gRPC connection to "host:port". A token replaces the certificate. */
  dial(address: string, subject = "root", token?: string) {
    const [host = "", port] = address.split(":");
    this.addTrace(`dials ${address}`);
    return dialOver(this.world.tcp, this.#identify(subject, token), {
      getToken: () => token,
      ...this.#clock(),
      host: this.world.resolve(host) ?? host,
      port: Number(port),
      tls: undefined,
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
      pumpLimits: PUMP_LIMITS,
    });
  }

  /** Opens a connection for another protocol. Rejects with `unavailable`. */
  connect(
    { host, port, protocol, subject, token }: {
      readonly host: string;
      readonly port: number;
      readonly protocol: string;
      readonly subject: string;
      /** The token that the caller will present instead of a certificate. */
      readonly token?: string | undefined;
    },
  ): Promise<SimSocket> {
    return this.world.tcp.dial({
      ...this.#identify(subject, token),
      address: this.world.resolve(host) ?? host,
      port,
      protocol,
      timeoutMs: CONNECT_TIMEOUT_MS,
    });
  }

  #identify(subject: string, token: string | undefined) {
    const identity = token === undefined
      ? { ok: true, subject, role: "client" } as const
      : { ok: false, message: "no certificate" } as const;
    return { instance: this.#instance, identity };
  }
}
