/**
 * Drives the gossip state machine (`Serf`, in core/swim) over a transport.
 * After each input it sends the resulting packets and stream data, delivers the
 * events and resets the timer. The sockets and the clock are injected, so the
 * simulator runs this code unchanged.
 */
import { type Bytes, bytes, listOf, text } from "../../core/text/arguments.ts";
import type { Clock } from "../../core/env.ts";
import { ProglogError } from "../../core/errors.ts";
import { isPlainName, quoteName } from "../../core/names.ts";
import { NAME_BYTES_MAX } from "../../core/swim/swim_limits.ts";
import type {
  GossipEvent,
  MemberView,
  ReceivedQuery,
} from "../../core/swim/serf/events.ts";
import type { TagMatcher } from "../../core/swim/serf/context.ts";
import type { QueryRequest } from "../../core/swim/serf/queries.ts";
import { Serf } from "../../core/swim/serf/serf.ts";
import type { SendOutcome } from "../../core/swim/serf/user_events.ts";
import {
  type Endpoint,
  formatEndpoint,
  requireEndpoint,
} from "../../core/address.ts";
import { unreachable } from "../../core/assert.ts";
import type { StreamWork } from "../../core/swim/swim_state.ts";
import { parseIp } from "../../core/swim/wire/ip.ts";
import {
  encodeKeyRequest,
  KEY_QUERIES,
  type KeyOperation,
  type KeyReport,
} from "../../core/swim/wire/serf_keys.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import type { GossipStream, GossipTransport, StreamHandler } from "./types.ts";
import {
  contactSeeds,
  joinCluster,
  type JoinOutcome,
  type JoinRequest,
  type SeedRound,
} from "./join.ts";
import type { GossipEnvironment, GossipOptions } from "./options.ts";
import { handleKeyQuery, KeyResponseCollector } from "./keys.ts";

export type { GossipEnvironment, GossipOptions };

/**
 * Time to wait for the responses to a key query, equal to 16 gossip rounds on a
 * LAN.
 */
const KEY_QUERY_TIMEOUT_MS = 3200;

/**
 * Time after which `rejoin` contacts a seed again even if the previous attempt
 * is still in flight.
 */
const REJOIN_RETRY_MS = 3_500;

/**
 * A member of a gossip cluster, compatible with HashiCorp's memberlist and
 * Serf.
 */
export class GossipNode {
  readonly #options: GossipOptions;
  readonly #environment: GossipEnvironment;
  readonly #onEvent: (event: GossipEvent) => void;
  readonly #streams = new GossipStreams({
    onData: (streamId, bytes) =>
      this.#handleInput((serf, nowMs) =>
        serf.receiveStream(streamId, bytes, nowMs)
      ),
    onClose: (streamId, reason) =>
      this.#handleInput((serf, nowMs) =>
        serf.endStream(streamId, reason, nowMs)
      ),
  });
  readonly #joinWaiters = new Set<(event: GossipEvent) => void>();
  readonly #keyCollectors = new Map<number, KeyResponseCollector>();
  /** The start time of each `rejoin` attempt in flight, by address. */
  readonly #rejoinAttempts = new Map<string, number>();
  readonly #stopController = new AbortController();
  #transport: GossipTransport | undefined;
  #serf: Serf | undefined;
  #cancelTimer: () => void = () => {};
  #timerAtMs = Number.NaN;
  #isDraining = false;
  #isTagMatcherRequested = false;
  #pendingLeave: { promise: Promise<void>; resolve: () => void } | undefined;

  /**
   * Creates a node, which opens no sockets until `start`. `onEvent` is called
   * synchronously and must not block.
   */
  constructor(
    options: GossipOptions,
    environment: GossipEnvironment,
    onEvent: (event: GossipEvent) => void,
  ) {
    this.#options = options;
    this.#environment = environment;
    this.#onEvent = onEvent;
  }

  /**
   * Binds the sockets and forms a cluster of one. Throws `unavailable` if it
   * cannot bind.
   */
  async start(): Promise<void> {
    const { listen } = this.#environment;
    const bind = await this.#resolveEndpoint(this.#options.bindAddr);
    const transport = await listen(bind, {
      packet: (from, bytes) =>
        this.#handleInput((serf, nowMs) => serf.receive(from, bytes, nowMs)),
      stream: (from, stream) => this.#accept(from, stream),
    });
    this.#transport = transport;
    const advertise = await this.#resolveAdvertised(transport.local);
    this.#serf = this.#createSerf(advertise);
    this.#drainWork();
  }

  /**
   * Joins a cluster through seeds (`host:port`, `dns:name:port` or `srv:name`).
   * It retries with backoff until a seed responds or `timeoutMs` expires, and
   * reports each failed round as a "notice" event.
   */
  async join(
    seeds: readonly string[],
    options: Pick<JoinRequest, "timeoutMs" | "onRound"> = {},
  ): Promise<JoinOutcome> {
    return await joinCluster({
      ...options,
      seeds: listOf(text)(seeds, "seeds"),
      environment: this.#environment,
      local: this.local,
      stopSignal: this.#stopController.signal,
      contact: (to) => this.#joinOnce(to),
      onNotice: (text) => this.#onEvent({ kind: "notice", text }),
    });
  }

  /**
   * Makes one attempt to contact each seed that is not a live member. This
   * merges parts of a cluster that started separately. Seeds with a recent
   * attempt in flight are skipped. An older attempt is repeated, because a
   * starting node may never respond to it.
   */
  async rejoin(seeds: readonly string[]): Promise<SeedRound> {
    const alive = this.members().filter(({ status }) => status === "alive");
    const addresses = new Set(alive.map(formatEndpoint));
    return await contactSeeds({
      seeds,
      environment: this.#environment,
      local: this.local,
      contact: async (to) => {
        const address = formatEndpoint(to);
        const startedAtMs = this.#rejoinAttempts.get(address) ?? -Infinity;
        if (this.#nowMs() - startedAtMs < REJOIN_RETRY_MS) {
          return "no response yet";
        }
        this.#rejoinAttempts.set(address, this.#nowMs());
        try {
          return await this.#joinOnce(to);
        } finally {
          this.#rejoinAttempts.delete(address);
        }
      },
    }, (to) => !addresses.has(formatEndpoint(to)));
  }

  /**
   * Exchanges member lists with a random live member now, instead of at the end
   * of the push/pull interval.
   */
  exchangeState(): void {
    this.#handleInput((serf, nowMs) => serf.exchangeState(nowMs));
  }

  /**
   * Leaves the cluster gracefully. Resolves when the departure has been
   * broadcast.
   */
  async leave(): Promise<void> {
    if (this.#pendingLeave === undefined) {
      const { promise, resolve } = Promise.withResolvers<void>();
      this.#pendingLeave = { promise, resolve };
      this.#handleInput((serf, nowMs) => serf.leave(nowMs));
    }
    await this.#pendingLeave.promise;
  }

  /**
   * Closes all sockets and timers. Without a preceding `leave`, peers see the
   * node as failed.
   */
  async stop(): Promise<void> {
    this.#stopController.abort();
    this.#cancelTimer();
    this.#serf = undefined;
    this.#pendingLeave?.resolve();
    await this.#transport?.close();
    this.#transport = undefined;
    this.#streams.clear();
  }

  /** The address that the node is bound to. The port is never 0. */
  get local(): Endpoint {
    return this.#requireRunning().transport.local;
  }

  /** Returns all known members, including this node, sorted by name. */
  members(): MemberView[] {
    return this.#requireRunning().serf.members();
  }

  /**
   * The local health score, from 0 (healthy) to 7 (almost no probes succeed).
   */
  get healthScore(): number {
    return this.#requireRunning().serf.healthScore;
  }

  /** Replaces this node's tags. Fails if their encoding exceeds 512 bytes. */
  setTags(tags: Tags): SendOutcome {
    return this.#invoke((serf, nowMs) => serf.setTags(tags, nowMs));
  }

  /**
   * Marks a failed member as left. With `isPrune`, it is also removed from the
   * member list.
   */
  forceLeave(node: string, options: { isPrune: boolean }): void {
    this.#invoke((serf, nowMs) => serf.forceLeave(node, options, nowMs));
  }

  /**
   * Broadcasts an event to all members. Fails if its name and payload exceed
   * 512 bytes.
   */
  userEvent(event: {
    name: string;
    payload: Bytes;
    canCoalesce: boolean;
  }): SendOutcome {
    const payload = bytes(event.payload, "payload");
    const normalized = { ...event, payload };
    return this.#invoke((serf, nowMs) => serf.userEvent(normalized, nowMs));
  }

  /**
   * Sends a query to all members. Responses arrive as events with the returned
   * ID.
   */
  query(
    request: Omit<QueryRequest, "payload"> & { readonly payload: Bytes },
  ): SendOutcome & { readonly id: number } {
    const normalized = {
      ...request,
      payload: bytes(request.payload, "payload"),
    };
    return this.#invoke((serf, nowMs) => serf.query(normalized, nowMs));
  }

  /**
   * Responds to a query. Fails if its deadline has passed or the response is
   * too large.
   */
  respond(
    query: ReceivedQuery,
    payload: Bytes,
  ): ReturnType<Serf["respond"]> {
    const response = bytes(payload, "payload");
    return this.#invoke((serf, nowMs) => serf.respond(query, response, nowMs));
  }

  /**
   * Changes or lists the encryption keys of all members. `key` is the raw key,
   * and is ignored for "list".
   */
  async changeKeys(
    request: { operation: KeyOperation; key: Uint8Array },
  ): Promise<KeyReport> {
    const { operation, key } = request;
    const alive = this.members().filter(({ status }) => status === "alive");
    const collector = new KeyResponseCollector(alive.length);
    const emptyPayload = new Uint8Array(0);
    const { id } = this.query({
      name: KEY_QUERIES[operation],
      payload: operation === "list" ? emptyPayload : encodeKeyRequest(key),
      timeoutMs: KEY_QUERY_TIMEOUT_MS,
      wantsAcks: false,
    });
    this.#keyCollectors.set(id, collector);
    try {
      return await collector.report;
    } finally {
      this.#keyCollectors.delete(id);
    }
  }

  #createSerf(advertise: Endpoint): Serf {
    const { clock, random } = this.#environment;
    const { name, tags, timings, serfTimings, cipher } = this.#options;
    checkName(name);
    const label = new TextEncoder().encode(this.#options.label ?? "");
    const { identityTag, plainInput = "refused" } = this.#options;
    return new Serf(
      {
        name,
        tags,
        ...(identityTag === undefined ? {} : { identityTag }),
        timings,
        serfTimings,
        advertiseAddress: parseIp(advertise.host)!,
        advertisePort: advertise.port,
        envelope: { label, cipher, plainInput },
        streamCompression: this.#options.streamCompression ?? "lzw",
      },
      { random, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() },
    );
  }

  async #resolveAdvertised(local: Endpoint): Promise<Endpoint> {
    const { advertiseAddr } = this.#options;
    if (advertiseAddr !== undefined) {
      const { host, port } = await this.#resolveEndpoint(advertiseAddr);
      return { host, port: port === 0 ? local.port : port };
    }
    if (local.host !== "0.0.0.0" && local.host !== "::") return local;
    throw new ProglogError(
      "invalid_argument",
      `Cannot advertise ${local.host}: specify an address that other nodes can reach`,
    );
  }

  async #resolveEndpoint(address: string): Promise<Endpoint> {
    const { host, port } = requireEndpoint(address, 0);
    const [firstAddress] = await this.#environment.resolver.addresses(host);
    if (firstAddress !== undefined) return { host: firstAddress, port };
    throw new ProglogError("unavailable", `Host ${host} has no address`);
  }

  /**
   * Makes one join attempt. Resolves to an error message, or to undefined on
   * success.
   */
  #joinOnce(to: Endpoint): Promise<string | undefined> {
    const { promise, resolve } = Promise.withResolvers<string | undefined>();
    const address = formatEndpoint(to);
    const waiter = (event: GossipEvent) => {
      if (event.kind !== "join_attempt") return;
      if (formatEndpoint(event.to) !== address) return;
      this.#joinWaiters.delete(waiter);
      resolve(event.failure);
    };
    this.#joinWaiters.add(waiter);
    this.#handleInput((serf, nowMs) => serf.join(to, nowMs));
    return promise;
  }

  #accept(from: Endpoint, stream: GossipStream): StreamHandler | undefined {
    const serf = this.#serf;
    if (serf === undefined) return undefined;
    const streamId = serf.acceptStream(from, this.#nowMs());
    this.#drainWork();
    if (streamId === undefined) return undefined;
    return this.#streams.add(streamId, stream);
  }

  /**
   * Runs an API call on the state machine and performs the resulting work.
   * Throws if the node is not running.
   */
  #invoke<T>(action: (serf: Serf, nowMs: number) => T): T {
    const result = action(this.#requireRunning().serf, this.#nowMs());
    this.#drainWork();
    return result;
  }

  /**
   * Passes an external input to the state machine. Unlike `#invoke`, it does
   * nothing after `stop`.
   */
  #handleInput(action: (serf: Serf, nowMs: number) => void): void {
    if (this.#serf === undefined) return;
    action(this.#serf, this.#nowMs());
    this.#drainWork();
  }

  /**
   * Performs the state machine's pending work. If an event handler calls back
   * into the node, the running loop picks up the new work.
   */
  #drainWork(): void {
    if (this.#isDraining) return;
    this.#isDraining = true;
    try {
      while (this.#performWork()) continue;
    } finally {
      this.#isDraining = false;
    }
    this.#setTimer();
  }

  /** Performs one batch of pending work, and reports whether there was any. */
  #performWork(): boolean {
    const serf = this.#serf;
    const transport = this.#transport;
    if (serf === undefined || transport === undefined) return false;
    if (serf.needsTagMatcher) this.#requestTagMatcher();
    const { packets, streams } = serf.takeWork();
    for (const { to, bytes } of packets) transport.send(to, bytes);
    for (const work of streams) this.#streams.perform(work, transport);
    const events = serf.takeEvents();
    for (const event of events) this.#dispatchEvent(event);
    return packets.length + streams.length + events.length > 0;
  }

  #requestTagMatcher(): void {
    if (this.#isTagMatcherRequested) return;
    this.#isTagMatcherRequested = true;
    void loadTagMatcher(this.#environment.clock).then((matcher) =>
      this.#handleInput((serf, nowMs) => serf.setTagMatcher(matcher, nowMs))
    );
  }

  #dispatchEvent(event: GossipEvent): void {
    for (const waiter of this.#joinWaiters) waiter(event);
    if ("id" in event) this.#keyCollectors.get(event.id)?.handleEvent(event);
    if (event.kind === "key_query") this.#respondToKeyQuery(event);
    this.#onEvent(event);
    if (event.kind === "left") this.#pendingLeave?.resolve();
  }

  #respondToKeyQuery(
    event: GossipEvent & { readonly kind: "key_query" },
  ): void {
    const { operation, query } = event;
    // The promise never rejects, because errors are reported in the response.
    const pendingResponse = handleKeyQuery(
      operation,
      query,
      this.#options.keys,
    );
    void pendingResponse.then((payload) =>
      this.#handleInput((serf, nowMs) => serf.respond(query, payload, nowMs))
    );
  }

  /**
   * Sets the timer to the state machine's next deadline, unless it is already
   * set to that time.
   */
  #setTimer(): void {
    const deadlineMs = this.#serf?.nextDeadlineMs();
    if (deadlineMs === this.#timerAtMs) return;
    this.#cancelTimer();
    if (deadlineMs === undefined) return;
    this.#timerAtMs = deadlineMs;
    const delayMs = Math.max(0, Math.ceil(deadlineMs - this.#nowMs()));
    this.#cancelTimer = this.#environment.scheduler.after(delayMs, () => {
      this.#timerAtMs = Number.NaN;
      this.#handleInput((serf, nowMs) => serf.tick(nowMs));
    });
  }

  #nowMs(): number {
    return this.#environment.clock.monotonicMs();
  }

  #requireRunning(): { serf: Serf; transport: GossipTransport } {
    const serf = this.#serf;
    const transport = this.#transport;
    if (serf !== undefined && transport !== undefined) {
      return { serf, transport };
    }
    throw new ProglogError("unavailable", "Gossip is not running");
  }
}

/**
 * Loads the regular expression engine on demand, to keep startup fast. If
 * loading fails, the returned matcher reports the error for each filter.
 */
async function loadTagMatcher(clock: Clock): Promise<TagMatcher> {
  try {
    const { Re2TagMatcher } = await import("./tag_matcher.ts");
    return new Re2TagMatcher(clock);
  } catch (error) {
    const reason = `cannot load the package re2js: ${error}`;
    return { match: () => ({ ok: false, reason }) };
  }
}

/**
 * Throws if the name is invalid. Peers would otherwise silently ignore this
 * node.
 */
function checkName(name: string): void {
  const isWithinLimit = new TextEncoder().encode(name).length <= NAME_BYTES_MAX;
  if (isWithinLimit && isPlainName(name)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot use ${
      quoteName(name)
    } as a node's name: expected up to ${NAME_BYTES_MAX} bytes of visible characters`,
  );
}

/** Receives the data and close events of all streams. */
interface StreamsHandler {
  onData(streamId: number, bytes: Uint8Array): void;
  onClose(streamId: number, reason: string): void;
}

/**
 * The open transport streams of a gossip node, by the stream IDs of its state
 * machine. It performs the requested stream operations and passes received data
 * back.
 */
class GossipStreams {
  readonly #handler: StreamsHandler;
  readonly #streams = new Map<number, GossipStream>();

  constructor(handler: StreamsHandler) {
    this.#handler = handler;
  }

  /** Registers an inbound stream and returns the handler for its events. */
  add(streamId: number, stream: GossipStream): StreamHandler {
    this.#streams.set(streamId, stream);
    return this.#createHandler(streamId);
  }

  /** Performs one stream operation that the state machine has requested. */
  perform(work: StreamWork, transport: GossipTransport): void {
    const { streamId } = work;
    switch (work.kind) {
      case "open": {
        const stream = transport.open(work.to, this.#createHandler(streamId));
        this.#streams.set(streamId, stream);
        return stream.write(work.bytes);
      }
      case "send":
        return this.#streams.get(streamId)?.write(work.bytes);
      case "close":
        this.#streams.get(streamId)?.end();
        this.#streams.delete(streamId);
        return;
      default:
        return unreachable(work);
    }
  }

  /** Drops all streams without closing them. */
  clear(): void {
    this.#streams.clear();
  }

  #createHandler(streamId: number): StreamHandler {
    return {
      data: (bytes) => this.#handler.onData(streamId, bytes),
      closed: (reason) => {
        this.#handler.onClose(streamId, reason);
        this.#streams.delete(streamId);
      },
    };
  }
}
