/**
 * Runs the gossip core on a transport: every input goes in with the time, and
 * then its packets, streams and events go out and the timer is set again. Knows
 * no sockets and no real clock, so that the simulator runs it unchanged.
 */
import { deferred } from "../../core/deferred.ts";
import { type Bytes, bytes, listOf, text } from "../../core/arguments.ts";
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
  callOn,
  type JoinOutcome,
  type JoinRequest,
  joinUntilAnswered,
  type SeedRound,
} from "./join.ts";
import type { GossipEnvironment, GossipOptions } from "./options.ts";
import { answerKeyQuery, KeyPoll } from "./keys.ts";
import { GossipStreams } from "./streams.ts";

export type { GossipEnvironment, GossipOptions };

/** How long a change of keys waits for answers (16 rounds of gossip). */
const KEY_QUERY_TIMEOUT_MS = 3200;

/** A seed that has not answered for so long is called on beside that. */
const CALL_AGAIN_MS = 3_500;

export class GossipNode {
  readonly #options: GossipOptions;
  readonly #environment: GossipEnvironment;
  readonly #onEvent: (event: GossipEvent) => void;
  readonly #streams = new GossipStreams({
    data: (streamId, bytes) =>
      this.#input((serf, nowMs) => serf.receiveStream(streamId, bytes, nowMs)),
    closed: (streamId, reason) =>
      this.#input((serf, nowMs) => serf.endStream(streamId, reason, nowMs)),
  });
  readonly #joinWaiters = new Set<(event: GossipEvent) => void>();
  readonly #keyPolls = new Map<number, KeyPoll>();
  /** Seeds that are called on now, and since when. */
  readonly #calling = new Map<string, number>();
  readonly #stopped = new AbortController();
  #transport: GossipTransport | undefined;
  #serf: Serf | undefined;
  #cancelTimer: () => void = () => {};
  #timerAtMs = Number.NaN;
  #isPumping = false;
  #isTagMatcherRequested = false;
  #leaving: { promise: Promise<void>; done: () => void } | undefined;

  /** Nothing is opened before `start`. Events must be handled at once. */
  constructor(
    options: GossipOptions,
    environment: GossipEnvironment,
    onEvent: (event: GossipEvent) => void,
  ) {
    this.#options = options;
    this.#environment = environment;
    this.#onEvent = onEvent;
  }

  /** Binds and is a cluster of one; throws `unavailable` if it cannot bind. */
  async start(): Promise<void> {
    const { listen } = this.#environment;
    const bind = await this.#resolveOne(this.#options.bindAddr);
    const transport = await listen(bind, {
      packet: (from, bytes) =>
        this.#input((serf, nowMs) => serf.receive(from, bytes, nowMs)),
      stream: (from, stream) => this.#accept(from, stream),
    });
    this.#transport = transport;
    const advertise = await this.#advertised(transport.local);
    this.#serf = this.#newSerf(advertise);
    this.#pump();
  }

  /**
   * Calls on seeds (`host:port`, `dns:name:port`, `srv:name`) until one of
   * them answers, with growing waits in between that are reported as notices.
   */
  async join(
    seeds: readonly string[],
    options: Pick<JoinRequest, "timeoutMs" | "onRound"> = {},
  ): Promise<JoinOutcome> {
    return await joinUntilAnswered({
      ...options,
      seeds: listOf(text)(seeds, "seeds"),
      environment: this.#environment,
      local: this.local,
      stopped: this.#stopped.signal,
      attempt: (to) => this.#joinOnce(to),
      notice: (text) => this.#onEvent({ kind: "notice", text }),
    });
  }

  /**
   * Calls once each seed that is no living member and was not called a moment ago:
   * a starting node may leave a call unanswered. Only seeds join parts of a cluster
   * that started apart.
   */
  async rejoin(seeds: readonly string[]): Promise<SeedRound> {
    const present = this.members().filter(({ status }) => status === "alive");
    const addresses = new Set(present.map(formatEndpoint));
    return await callOn({
      seeds,
      environment: this.#environment,
      local: this.local,
      attempt: async (to) => {
        const where = formatEndpoint(to);
        const sinceMs = this.#calling.get(where) ?? -Infinity;
        if (this.#nowMs() - sinceMs < CALL_AGAIN_MS) return "no answer yet";
        this.#calling.set(where, this.#nowMs());
        try {
          return await this.#joinOnce(to);
        } finally {
          this.#calling.delete(where);
        }
      },
    }, (to) => !addresses.has(formatEndpoint(to)));
  }

  /** Leaves in order: intent, then left; resolves when all that could know do. */
  async leave(): Promise<void> {
    if (this.#leaving === undefined) {
      const { promise, resolve } = deferred<void>();
      this.#leaving = { promise, done: resolve };
      this.#input((serf, nowMs) => serf.leave(nowMs));
    }
    await this.#leaving.promise;
  }

  /** Closes everything, left or not. */
  async stop(): Promise<void> {
    this.#stopped.abort();
    this.#cancelTimer();
    this.#serf = undefined;
    this.#leaving?.done();
    await this.#transport?.close();
    this.#transport = undefined;
    this.#streams.clear();
  }

  /** Where we are bound; the port is never 0. */
  get local(): Endpoint {
    return this.#running().transport.local;
  }

  /** All members known, ourselves included, sorted by name. */
  members(): MemberView[] {
    return this.#running().serf.members();
  }

  /** 0 is healthy; 7 is a node that hardly hears anyone. */
  get healthScore(): number {
    return this.#running().serf.healthScore;
  }

  setTags(tags: Tags): SendOutcome {
    return this.#call((serf, nowMs) => serf.setTags(tags, nowMs));
  }

  /** Marks a failed member as left; pruning forgets it. */
  forceLeave(node: string, options: { isPrune: boolean }): void {
    this.#call((serf, nowMs) => serf.forceLeave(node, options, nowMs));
  }

  userEvent(event: {
    name: string;
    payload: Bytes;
    canCoalesce: boolean;
  }): SendOutcome {
    const payload = bytes(event.payload, "payload");
    const checked = { ...event, payload };
    return this.#call((serf, nowMs) => serf.userEvent(checked, nowMs));
  }

  /** Answers come as events under the number returned. */
  query(
    request: Omit<QueryRequest, "payload"> & { readonly payload: Bytes },
  ): SendOutcome & { readonly id: number } {
    const checked = { ...request, payload: bytes(request.payload, "payload") };
    return this.#call((serf, nowMs) => serf.query(checked, nowMs));
  }

  respond(
    query: ReceivedQuery,
    payload: Bytes,
  ): ReturnType<Serf["respond"]> {
    const answer = bytes(payload, "payload");
    return this.#call((serf, nowMs) => serf.respond(query, answer, nowMs));
  }

  /**
   * Changes or lists the gossip keys of all members, by Serf's key queries;
   * `key` is raw bytes, and not looked at for "list".
   */
  async changeKeys(
    request: { operation: KeyOperation; key: Uint8Array },
  ): Promise<KeyReport> {
    const { operation, key } = request;
    const present = this.members().filter(({ status }) => status === "alive");
    const poll = new KeyPoll(present.length);
    const none = new Uint8Array(0);
    const { id } = this.query({
      name: KEY_QUERIES[operation],
      payload: operation === "list" ? none : encodeKeyRequest(key),
      timeoutMs: KEY_QUERY_TIMEOUT_MS,
      wantsAcks: false,
    });
    this.#keyPolls.set(id, poll);
    try {
      return await poll.report;
    } finally {
      this.#keyPolls.delete(id);
    }
  }

  #newSerf(advertise: Endpoint): Serf {
    const { clock, random } = this.#environment;
    const { name, tags, timings, serfTimings, cipher } = this.#options;
    checkName(name);
    const label = new TextEncoder().encode(this.#options.label ?? "");
    const { identityTag, plainInput = "refused" } = this.#options;
    return new Serf({
      name,
      tags,
      ...(identityTag === undefined ? {} : { identityTag }),
      timings,
      serfTimings,
      advertiseAddress: parseIp(advertise.host)!,
      advertisePort: advertise.port,
      envelope: { label, cipher, plainInput },
      streamCompression: this.#options.streamCompression ?? "lzw",
    }, { random, nowMs: clock.monotonicMs(), wallMs: clock.wallMs() });
  }

  async #advertised(local: Endpoint): Promise<Endpoint> {
    const { advertiseAddr } = this.#options;
    if (advertiseAddr !== undefined) {
      const { host, port } = await this.#resolveOne(advertiseAddr);
      return { host, port: port === 0 ? local.port : port };
    }
    if (local.host !== "0.0.0.0" && local.host !== "::") return local;
    throw new ProglogError(
      "invalid_argument",
      `Cannot advertise ${local.host}: give an address that others can reach`,
    );
  }

  async #resolveOne(address: string): Promise<Endpoint> {
    const { host, port } = requireEndpoint(address, 0);
    const [first] = await this.#environment.resolver.addresses(host);
    if (first !== undefined) return { host: first, port };
    throw new ProglogError("unavailable", `Host ${host} has no address`);
  }

  #joinOnce(to: Endpoint): Promise<string | undefined> {
    const { promise, resolve } = deferred<string | undefined>();
    const where = formatEndpoint(to);
    const waiter = (event: GossipEvent) => {
      if (event.kind !== "join_attempt") return;
      if (formatEndpoint(event.to) !== where) return;
      this.#joinWaiters.delete(waiter);
      resolve(event.failure);
    };
    this.#joinWaiters.add(waiter);
    this.#input((serf, nowMs) => serf.join(to, nowMs));
    return promise;
  }

  #accept(from: Endpoint, stream: GossipStream): StreamHandler | undefined {
    const serf = this.#serf;
    if (serf === undefined) return undefined;
    const streamId = serf.acceptStream(from, this.#nowMs());
    this.#pump();
    if (streamId === undefined) return undefined;
    return this.#streams.add(streamId, stream);
  }

  #call<T>(action: (serf: Serf, nowMs: number) => T): T {
    const result = action(this.#running().serf, this.#nowMs());
    this.#pump();
    return result;
  }

  /** Like `#call`, for news from outside, which may come after the end. */
  #input(action: (serf: Serf, nowMs: number) => void): void {
    if (this.#serf === undefined) return;
    action(this.#serf, this.#nowMs());
    this.#pump();
  }

  /** Does the core's work. Events may call back in: then the loop goes on. */
  #pump(): void {
    if (this.#isPumping) return;
    this.#isPumping = true;
    try {
      while (this.#pumpOnce()) continue;
    } finally {
      this.#isPumping = false;
    }
    this.#setTimer();
  }

  #pumpOnce(): boolean {
    const serf = this.#serf;
    const transport = this.#transport;
    if (serf === undefined || transport === undefined) return false;
    if (serf.needsTagMatcher) this.#requestTagMatcher();
    const { packets, streams } = serf.takeWork();
    for (const { to, bytes } of packets) transport.send(to, bytes);
    for (const work of streams) this.#streams.do(work, transport);
    const events = serf.takeEvents();
    for (const event of events) this.#tell(event);
    return packets.length + streams.length + events.length > 0;
  }

  #requestTagMatcher(): void {
    if (this.#isTagMatcherRequested) return;
    this.#isTagMatcherRequested = true;
    void loadTagMatcher(this.#environment.clock).then((matcher) =>
      this.#input((serf, nowMs) => serf.setTagMatcher(matcher, nowMs))
    );
  }

  #tell(event: GossipEvent): void {
    for (const waiter of this.#joinWaiters) waiter(event);
    if ("id" in event) this.#keyPolls.get(event.id)?.take(event);
    if (event.kind === "key_query") this.#answerKeyQuery(event);
    this.#onEvent(event);
    if (event.kind === "left") this.#leaving?.done();
  }

  #answerKeyQuery(event: GossipEvent & { readonly kind: "key_query" }): void {
    const { operation, query } = event;
    // What goes wrong is part of the answer: this never rejects.
    const answered = answerKeyQuery(operation, query, this.#options.keys);
    void answered.then((payload) =>
      this.#input((serf, nowMs) => serf.respond(query, payload, nowMs))
    );
  }

  /** One timer at a time; it is left alone while it is right. */
  #setTimer(): void {
    const deadlineMs = this.#serf?.nextDeadlineMs();
    if (deadlineMs === this.#timerAtMs) return;
    this.#cancelTimer();
    if (deadlineMs === undefined) return;
    this.#timerAtMs = deadlineMs;
    const delayMs = Math.max(0, Math.ceil(deadlineMs - this.#nowMs()));
    this.#cancelTimer = this.#environment.scheduler.after(delayMs, () => {
      this.#timerAtMs = Number.NaN;
      this.#input((serf, nowMs) => serf.tick(nowMs));
    });
  }

  #nowMs(): number {
    return this.#environment.clock.monotonicMs();
  }

  #running(): { serf: Serf; transport: GossipTransport } {
    const serf = this.#serf;
    const transport = this.#transport;
    if (serf !== undefined && transport !== undefined) {
      return { serf, transport };
    }
    throw new ProglogError("unavailable", "Gossip is not running");
  }
}

/**
 * Loads the regular expression engine, which would otherwise slow down every
 * start. If that fails, the returned matcher reports the error for each filter.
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

/** Others would not take us in under a name that breaks their rule. */
function checkName(name: string): void {
  const isShort = new TextEncoder().encode(name).length <= NAME_BYTES_MAX;
  if (isShort && isPlainName(name)) return;
  throw new ProglogError(
    "invalid_argument",
    `Cannot use ${
      quoteName(name)
    } as a node's name: it takes up to ${NAME_BYTES_MAX} bytes of visible characters`,
  );
}
