/**
 * Where each call of one client goes: writes to the leader, reads to the followers in
 * turn. The client keeps what it knows of the servers, asks them again after a
 * failure and now and then while calls run, and tells calls that should go elsewhere.
 * Any server can do any call, so the others are second choices.
 */
import { deferred } from "../../core/deferred.ts";
import type { Clock, Scheduler } from "../../core/env.ts";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import {
  type DialledConnection,
  DialledPool,
  isUsable,
} from "../protocol/grpc/dialled_pool.ts";
import type { GrpcClient } from "../protocol/grpc/grpc_client.ts";
import { clusterMetadata } from "../rpc/cluster_metadata.ts";
import { GetServersResponseSchema } from "../rpc/gen/log/v1/log_pb.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { decodeResponse } from "../rpc/protobuf.ts";
import type { Retry } from "./retry.ts";

/** Where a call goes. */
export interface Route {
  readonly client: GrpcClient;
  readonly address: string;
}

/**
 * Connects to "host:port", or rejects with a ProglogError. `timeoutFactor` multiplies
 * the time limit of the attempt.
 */
export type ClientDial = (
  address: string,
  timeoutFactor?: number,
) => Promise<DialledConnection>;

type PartitionedListener = (address: string, why: PartitionedState) => void;

/** Finds the seed addresses of a cluster, and the ID that it must have. */
export type Locate = () => Promise<
  Pick<PoolOptions, "addresses" | "clusterId">
>;

export interface PoolOptions {
  /** "host:port" of one or more agents. */
  readonly addresses: readonly string[];
  /** Replaces `addresses` before each survey, until a server has responded. */
  readonly locate?: Locate | undefined;
  readonly dial: ClientDial;
  readonly clock: Clock;
  readonly scheduler: Scheduler;
  /** Undefined: that of the first server that answers. */
  readonly clusterId?: string | undefined;
}

/** How old the list of servers gets while calls run. */
const REFRESH_MS = 2_000;

export class ConnectionPool {
  readonly #scheduler: Scheduler;
  readonly #connections: Connections;
  readonly #survey: ServerSurvey;
  readonly #locate: Locate | undefined;
  readonly #picker = new Picker();
  readonly #onLeader = new Set<(leader: string) => void>();
  readonly #onPartitioned = new Set<PartitionedListener>();
  #endpoints: Endpoints;
  /** "unknown": nobody has answered yet, or what was answered has proved wrong. */
  #knowledge: "unknown" | "known" = "unknown";
  #asking: Promise<void> | undefined;
  #lastAnswer: string | undefined;
  #cancelRefresh: (() => void) | undefined;
  /** Servers of which the others are asked at this moment. */
  readonly #suspects = new Set<string>();
  #isUsed = false;
  #isClosed = false;

  constructor(options: PoolOptions) {
    this.#scheduler = options.scheduler;
    this.#locate = options.locate;
    this.#connections = new Connections(options);
    const connections = this.#connections;
    this.#survey = new ServerSurvey({ ...options, connections });
    this.#endpoints = initialEndpoints(options.addresses);
  }

  get endpoints(): Endpoints {
    return this.#endpoints;
  }

  get clusterId(): string | undefined {
    return this.#connections.pin.id;
  }

  /** Rejects when no server can be reached. */
  async route(kind: CallKind): Promise<Route> {
    this.#isUsed = true;
    if (this.#knowledge === "unknown") await this.#ask();
    const order = this.#picker.order(kind, this.#endpoints);
    const connections = this.#connections;
    return await connections.firstReachable(connections.reachableFirst(order));
  }

  /** A call on the route has failed: the servers are asked before the next one. */
  failed({ address, client }: Route, error: ProglogError): void {
    const isStranger = error.code === "wrong_cluster";
    const isMisled = error.code === "unavailable" ||
      error.code === "not_leader";
    if (!isMisled && !isStranger) return;
    this.#knowledge = "unknown";
    if (isStranger || !isUsable(client)) this.#connections.avoid(address);
  }

  /**
   * A call there has no answer yet. The other servers know whether one of them leads, or
   * this one is cut off: then listeners are called.
   */
  suspect(address: string): void {
    if (this.#isClosed || this.#suspects.has(address)) return;
    this.#suspects.add(address);
    this.#examine(address)
      // Nobody else answers either: the call has its own deadline.
      .catch(() => this.#refreshLater())
      .finally(() => this.#suspects.delete(address));
  }

  /** Calls `listener` when another server leads; returns how to stop that. */
  onLeader(listener: (leader: string) => void): () => void {
    this.#onLeader.add(listener);
    return () => this.#onLeader.delete(listener);
  }

  /**
   * Calls `listener` when a server that has calls is silent, or knows of no
   * leader, although another one does: it is cut off. Returns how to stop that.
   */
  onPartitioned(listener: PartitionedListener): () => void {
    this.#onPartitioned.add(listener);
    return () => this.#onPartitioned.delete(listener);
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelRefresh?.();
    this.#connections.close();
  }

  /** All who need it share one question. */
  #ask(): Promise<void> {
    this.#asking ??= this.#runSurvey()
      .then((answer) => this.#adopt(answer))
      .finally(() => this.#asking = undefined);
    return this.#asking;
  }

  #runSurvey(): Promise<Answer> {
    if (this.#locate === undefined || this.#lastAnswer !== undefined) {
      return this.#survey.ask(this.#askOrder());
    }
    return this.#locate().then(({ addresses, clusterId = "" }) => {
      this.#endpoints = initialEndpoints(addresses);
      this.#connections.pin.set(clusterId);
      return this.#survey.ask(this.#askOrder());
    });
  }

  /** The servers that answered last time come first, then those that the user named. */
  #askOrder(): string[] {
    const first = this.#lastAnswer === undefined ? [] : [this.#lastAnswer];
    const all = allAddresses(this.#endpoints);
    const addresses = new Set([...first, ...this.#endpoints.seeds, ...all]);
    return this.#connections.reachableFirst([...addresses]);
  }

  #adopt(answer: Answer): void {
    this.#lastAnswer = answer.from;
    this.#connections.keepTo(answer.clusterId);
    const before = this.#endpoints.leader;
    this.#endpoints = afterAnswer(this.#endpoints, answer);
    this.#knowledge = "known";
    this.#connections.keepOnly(new Set(allAddresses(this.#endpoints)));
    this.#refreshLater();
    const { leader } = this.#endpoints;
    if (leader === undefined || leader === before) return;
    for (const listener of [...this.#onLeader]) listener(leader);
  }

  #refreshLater(): void {
    if (this.#isClosed) return;
    this.#cancelRefresh?.();
    this.#cancelRefresh = this.#scheduler.after(REFRESH_MS, () => {
      if (this.#isUsed || this.#connections.inUse.length > 0) {
        this.#isUsed = false;
        // Nobody waits for it: the next call asks again and reports.
        this.#refresh().catch(() => this.#refreshLater());
      } else this.#knowledge = "unknown";
    });
  }

  async #refresh(): Promise<void> {
    const partitioned = await this.#partitionedInUse();
    for (const { address } of partitioned) this.#connections.avoid(address);
    await this.#ask();
    if (this.#endpoints.leader === undefined) return;
    for (const { address, state } of partitioned) this.#leave(address, state);
  }

  async #examine(address: string): Promise<void> {
    const others = this.#askOrder().filter((it) => it !== address);
    if (others.length === 0) return;
    const looking = this.#survey.lookAt(address);
    const answer = await this.#survey.ask(others);
    if (this.#isClosed || !namesLeader(answer)) return;
    this.#adopt(answer);
    const state = await looking;
    if (state !== "well") this.#leave(address, state);
  }

  /** A server that leads after all is only slow, and no other does better. */
  #leave(address: string, state: PartitionedState): void {
    if (this.#endpoints.leader === address) return;
    this.#connections.avoid(address);
    for (const listener of [...this.#onPartitioned]) listener(address, state);
  }

  async #partitionedInUse(): Promise<
    { address: string; state: PartitionedState }[]
  > {
    const looks = this.#connections.inUse.map(async (address) => {
      const state = await this.#survey.lookAt(address);
      return state === "well" ? [] : [{ address, state }];
    });
    return (await Promise.all(looks)).flat();
  }
}

/** Longer than an answer takes, and shorter than an election. */
export const SUSPECT_AFTER_MS = 400;
/** The others may not have noticed yet: the client asks them again after this time. */
export const SUSPECT_AGAIN_MS = 150;

interface SuspicionOptions {
  readonly pool: ConnectionPool;
  readonly scheduler: Scheduler;
  /** The server that has the call. */
  readonly address: string;
}

/**
 * What `answer` gives. While it gives nothing, the other servers are asked who leads:
 * a server that is stopped, or cut off, breaks no connection.
 */
export async function suspecting<T>(
  answer: Promise<T>,
  { pool, scheduler, address }: SuspicionOptions,
): Promise<T> {
  const ask = () => {
    pool.suspect(address);
    cancel = scheduler.after(SUSPECT_AGAIN_MS, ask);
  };
  let cancel = scheduler.after(SUSPECT_AFTER_MS, ask);
  try {
    return await answer;
  } finally {
    cancel();
  }
}

export interface StreamCall {
  readonly kind: CallKind;
  /** Begins the call, and gives its answers. */
  readonly open: (client: GrpcClient) => AsyncIterableIterator<Uint8Array>;
  /** Whether the server may be silent once it has answered. */
  readonly mayBeSilent: boolean;
  /** Before the call is ended here; not where it broke. */
  readonly beforeEnd?: () => Promise<void>;
}

/**
 * The answers of a stream, until the server ends it. Throws where the stream breaks,
 * gives nothing within the time of `retry`, or is at a server that is cut off.
 */
export async function* answersOf(
  { pool, scheduler, retry }: {
    readonly pool: ConnectionPool;
    readonly scheduler: Scheduler;
    readonly retry: Pick<Retry, "within">;
  },
  { kind, open, mayBeSilent, beforeEnd }: StreamCall,
): AsyncGenerator<Uint8Array, void, undefined> {
  const route = await retry.within(pool.route(kind));
  const { address, client } = route;
  const answers = open(client);
  let isCutOff = false;
  let hasFailed = false;
  const forget = pool.onPartitioned((partitioned) => {
    if (partitioned !== address) return;
    isCutOff = true;
    answers.return?.();
  });
  try {
    for (let isFirst = true;; isFirst = false) {
      const next = answers.next();
      const { done, value } = await (mayBeSilent && !isFirst
        ? next
        : suspecting(retry.within(next), { pool, scheduler, address }));
      if (done) {
        break;
      }
      yield value;
    }
  } catch (error) {
    hasFailed = true;
    pool.failed(route, asProglogError(error));
    throw error;
  } finally {
    forget();
    if (!hasFailed) await beforeEnd?.();
    answers.return?.();
  }
  if (!isCutOff) return;
  throw new ProglogError(
    "unavailable",
    `The agent ${address} has lost the others of its cluster`,
  );
}

const ASK_TIMEOUT_MS = 2_000;
const TIMEOUT_FACTOR_MAX = 16;
/** A server that takes longer is silent: the next one is asked. */
const PATIENCE_MS = 500;
const GET_SERVERS = "/log.v1.Log/GetServers";
const NO_BYTES = new Uint8Array(0);

/** How a server is cut off: calls are better off elsewhere, where others know of a leader. */
type PartitionedState = "silent" | "leaderless";

/**
 * Asks servers who the servers are, and who leads. A server that knows of no leader
 * may be cut off, and a silent server may be dead: the next one is asked.
 */
class ServerSurvey {
  readonly #connections: Connections;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;

  constructor(options: {
    readonly connections: Connections;
    readonly clock: Clock;
    readonly scheduler: Scheduler;
  }) {
    this.#connections = options.connections;
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
  }

  /**
   * The first answer that names a leader, in this order unless an answer takes
   * long; else any answer. Throws the failure where there is none.
   */
  async ask(addresses: readonly string[]): Promise<Answer> {
    let leaderless: Answer | undefined;
    let failure: unknown;
    const leading = await firstOf(
      addresses,
      this.#scheduler,
      async (address) => {
        try {
          const answer = await this.#askOne(address);
          if (namesLeader(answer)) return answer;
          leaderless ??= answer;
        } catch (error) {
          failure = worse(failure, surveyFailure(address, error));
          this.#connections.avoid(address);
        }
        return undefined;
      },
    );
    const answer = leading ?? leaderless;
    const connections = this.#connections;
    // Short time limits pass over a dead server quickly. If all time out, they may be slow.
    connections.timeoutFactor = answer === undefined && isSilence(failure)
      ? Math.min(2 * connections.timeoutFactor, TIMEOUT_FACTOR_MAX)
      : 1;
    if (answer === undefined) throw failure ?? closed();
    return answer;
  }

  /** How the server itself seems, judged soon. */
  async lookAt(address: string): Promise<"well" | PartitionedState> {
    const silence = deferred<PartitionedState>();
    const cancel = this.#scheduler.after(
      PATIENCE_MS,
      () => silence.resolve("silent"),
    );
    try {
      return await Promise.race([this.#stateOf(address), silence.promise]);
    } finally {
      cancel();
    }
  }

  async #stateOf(address: string): Promise<"well" | PartitionedState> {
    try {
      return namesLeader(await this.#askOne(address)) ? "well" : "leaderless";
    } catch (error) {
      const { code } = asProglogError(error);
      return code === "unavailable" ? "silent" : "well";
    }
  }

  /** A connection without a sign of life may be dead while its server lives. */
  async #askOne(address: string): Promise<Answer> {
    const connection = await this.#connections.to(address);
    const askedMs = this.#clock.monotonicMs();
    const ask = async ({ client }: DialledConnection): Promise<Answer> => {
      const options = {
        timeoutMs: ASK_TIMEOUT_MS * this.#connections.timeoutFactor,
      };
      const answer = await client.unary(GET_SERVERS, NO_BYTES, options);
      const { servers, clusterId } = decodeResponse(
        GetServersResponseSchema,
        answer,
      );
      this.#connections.pin.check(clusterId, address);
      return { from: address, servers, clusterId };
    };
    try {
      return await ask(connection);
    } catch (error) {
      if (connection.client.lastReceivedMs >= askedMs) throw error;
      return await this.#connections.askBeside(address, connection, ask);
    }
  }
}

/** A survey has its own short deadline, which must not end the caller's call. */
function surveyFailure(address: string, error: unknown): ProglogError {
  const cause = asProglogError(error);
  if (cause.code !== "deadline_exceeded") return cause;
  return new ProglogError(
    "unavailable",
    `The agent ${address} did not respond in time`,
    { details: { kind: "silent" }, outcome: "not_done", cause },
  );
}

/** Reports whether an error means that a server did not respond in time. */
export function isSilence(error: unknown): error is ProglogError {
  return isProglogError(error, "unavailable") &&
    error.details["kind"] === "silent";
}

function namesLeader({ servers }: Answer): boolean {
  return servers.some(({ isLeader }) => isLeader);
}

/** An address that could not be reached is a second choice for so long. */
const AVOIDED_MS = 5_000;
/**
 * A stream that follows a log holds a call for good, and a server limits the calls of
 * a connection (1,024 are common): further calls would wait in silence.
 */
const CALLS_PER_CONNECTION_MAX = 1_000;

/**
 * The connections of one client, all to one cluster: which server answers first,
 * which is asked a second time beside a silent connection, and which addresses
 * are better left alone for a while.
 */
export class Connections {
  readonly #dial: ClientDial;
  readonly #clock: Clock;
  readonly #scheduler: Scheduler;
  readonly pin: ClusterPin;
  readonly #pool: DialledPool;
  readonly #avoidedUntilMs = new Map<string, number>();
  /** Multiplies the time limits for connecting and for surveys. */
  timeoutFactor = 1;
  #isClosed = false;

  constructor(options: {
    readonly dial: ClientDial;
    readonly clock: Clock;
    readonly scheduler: Scheduler;
    /** The cluster, where it is known from the beginning. */
    readonly clusterId?: string | undefined;
  }) {
    this.pin = new ClusterPin(options.clusterId);
    this.#dial = options.dial;
    this.#clock = options.clock;
    this.#scheduler = options.scheduler;
    this.#pool = new DialledPool({
      dial: (address) => this.#connect(address),
      callsMax: CALLS_PER_CONNECTION_MAX,
    });
  }

  /** Addresses on whose connections calls run. */
  get inUse(): string[] {
    return this.#pool.addresses.filter((address) =>
      this.#pool.open(address).some(({ client }) => client.callCount > 0)
    );
  }

  /** A server of this cluster was believed: all requests name it from now on. */
  keepTo(clusterId: string): void {
    if (this.pin.id !== undefined) return;
    this.pin.set(clusterId);
    for (const { client } of this.#pool.open()) this.#announce(client);
  }

  #announce(client: GrpcClient): void {
    client.announce(clusterMetadata(this.pin.id ?? ""));
  }

  /** An open connection to an address, or a new one, shared by all who ask. */
  to(address: string): Promise<DialledConnection> {
    return this.#pool.to(address);
  }

  /** To the first of these addresses that can be reached in a short time. */
  async firstReachable(addresses: readonly string[]): Promise<Route> {
    let failure: unknown;
    const route = await firstOf(addresses, this.#scheduler, async (address) => {
      try {
        return { client: (await this.to(address)).client, address };
      } catch (error) {
        failure = worse(failure, error);
        return undefined;
      }
    });
    if (route === undefined) throw failure ?? closed();
    return route;
  }

  /**
   * A second connection beside a silent one. Where `use` succeeds on it, it
   * takes the place of the silent one, and calls on that are over.
   */
  async askBeside<T>(
    address: string,
    silent: DialledConnection,
    use: (connection: DialledConnection) => Promise<T>,
  ): Promise<T> {
    const fresh = await this.#dial(address, this.timeoutFactor);
    this.#announce(fresh.client);
    let isKept = false;
    try {
      const answer = await use(fresh);
      isKept = this.#pool.replace(address, { known: silent, next: fresh });
      return answer;
    } finally {
      if (!isKept) fresh.close();
    }
  }

  avoid(address: string): void {
    const untilMs = this.#clock.monotonicMs() + AVOIDED_MS;
    this.#avoidedUntilMs.set(address, untilMs);
  }

  /** The same addresses, those to avoid behind the others. */
  reachableFirst(addresses: readonly string[]): string[] {
    const nowMs = this.#clock.monotonicMs();
    const isAvoided = (address: string) =>
      (this.#avoidedUntilMs.get(address) ?? 0) > nowMs;
    return [
      ...addresses.filter((address) => !isAvoided(address)),
      ...addresses.filter(isAvoided),
    ];
  }

  /** Closes what is not needed any more, once nothing runs on it. */
  keepOnly(needed: ReadonlySet<string>): void {
    this.#pool.keepOnly(needed);
    for (const address of this.#avoidedUntilMs.keys()) {
      if (!needed.has(address)) this.#avoidedUntilMs.delete(address);
    }
  }

  close(): void {
    this.#isClosed = true;
    this.#pool.close(closed());
  }

  async #connect(address: string): Promise<DialledConnection> {
    if (this.#isClosed) throw closed();
    try {
      const connection = await this.#dial(address, this.timeoutFactor);
      this.#announce(connection.client);
      return connection;
    } catch (error) {
      this.avoid(address);
      throw error;
    }
  }
}

/**
 * What the first address gives, in this order: the next one is tried beside it when it
 * gives undefined, or nothing for a while. A server that is stopped takes connections
 * and says nothing.
 */
async function firstOf<T>(
  addresses: readonly string[],
  scheduler: Scheduler,
  attempt: (address: string) => Promise<T | undefined>,
): Promise<T | undefined> {
  let found: T | undefined;
  const running = new Set<Promise<void>>();
  for (const address of addresses) {
    const trying = attempt(address)
      .then((result) => void (found ??= result))
      .finally(() => running.delete(trying));
    running.add(trying);
    const patience = deferred<void>();
    const cancel = scheduler.after(PATIENCE_MS, patience.resolve);
    await Promise.race([trying, patience.promise]);
    cancel();
    if (found !== undefined) return found;
  }
  while (running.size > 0 && found === undefined) await Promise.race(running);
  return found;
}

/**
 * Chooses the failure to report. A rejected certificate is permanent and comes first.
 * Silence comes before a closed port, because a silent server may still respond, and so
 * does a server of another cluster, because a reader would wait for a closed port.
 */
function worse(known: unknown, next: unknown): unknown {
  if (isProglogError(known, "unauthenticated")) return known;
  if (!isProglogError(next, "unavailable")) return next;
  const isForeign = isProglogError(known, "wrong_cluster") && !isSilence(next);
  return isForeign || isSilence(known) ? known : next;
}

function closed(): ProglogError {
  return new ProglogError("unavailable", "The client is closed", {
    details: { kind: "client_closed" },
  });
}

/**
 * The one cluster that a client talks to: the first that answered it, or the one
 * that the options name. Answers of servers in other clusters are refused.
 */
class ClusterPin {
  #id: string | undefined;

  constructor(id: string | undefined) {
    this.#id = id;
  }

  get id(): string | undefined {
    return this.#id;
  }

  /** Of a server that was believed; empty where it belongs to no cluster yet. */
  set(id: string): void {
    if (id !== "") this.#id ??= id;
  }

  /** Throws `wrong_cluster`. */
  check(id: string, address: string): void {
    if (id === "" || this.#id === undefined || id === this.#id) return;
    throw new ProglogError(
      "wrong_cluster",
      `Cannot go on at ${address}: it belongs to cluster ${id}, and this client to ${this.#id}`,
      { details: { named: this.#id, ours: id } },
    );
  }
}

/**
 * Seeds at first, then what GetServers answers. The next answer replaces it whole,
 * so that a former leader is not remembered.
 */
export interface Endpoints {
  /** "host:port"; undefined while nobody leads, or nothing is known. */
  readonly leader: string | undefined;
  readonly followers: readonly string[];
  /** What the user gave: the last resort, and the first one to ask. */
  readonly seeds: readonly string[];
}

/** As GetServers gives it. */
export interface ListedServer {
  readonly rpcAddr: string;
  readonly isLeader: boolean;
}

export interface Answer {
  /** Address whose server answered. */
  readonly from: string;
  readonly servers: readonly ListedServer[];
  /** Empty where it belongs to no cluster yet. */
  readonly clusterId: string;
}

export function initialEndpoints(seeds: readonly string[]): Endpoints {
  return freeze({ leader: undefined, followers: [], seeds });
}

export function afterAnswer(
  known: Endpoints,
  { from, servers }: Answer,
): Endpoints {
  const { seeds } = known;
  const [first, ...others] = servers;
  if (first === undefined) {
    return freeze({ leader: undefined, followers: [from], seeds });
  }
  // A single server may be known to itself by another name than to us.
  if (others.length === 0) {
    return first.isLeader
      ? freeze({ leader: from, followers: [], seeds })
      : freeze({ leader: undefined, followers: [from], seeds });
  }
  const leader = servers.find(({ isLeader }) => isLeader)?.rpcAddr;
  const followers = servers.map(({ rpcAddr }) => rpcAddr)
    .filter((address) => address !== leader);
  return freeze({ leader, followers: [...new Set(followers)], seeds });
}

/** Every address, each once: servers, then seeds. */
function allAddresses(endpoints: Endpoints): string[] {
  const { leader, followers, seeds } = endpoints;
  const first = leader === undefined ? [] : [leader];
  return [...new Set([...first, ...followers, ...seeds])];
}

function freeze(endpoints: Endpoints): Endpoints {
  Object.freeze(endpoints.followers);
  return Object.freeze(endpoints);
}

/** "ask": about the server itself, so the server that the user named comes first. */
export type CallKind = "write" | "read" | "ask";

export class Picker {
  #turn = 0;

  /** Addresses in the order in which to try them; the first one is the pick. */
  order(kind: CallKind, endpoints: Endpoints): string[] {
    const all = allAddresses(endpoints);
    const { followers, seeds } = endpoints;
    if (kind === "ask") return [...new Set([...seeds, ...all])];
    if (kind !== "read" || followers.length === 0) return all;
    const start = this.#turn % followers.length;
    this.#turn += 1;
    const inTurn = [...followers.slice(start), ...followers.slice(0, start)];
    return [...new Set([...inTurn, ...all])];
  }
}
