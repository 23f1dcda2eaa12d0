/**
 * Holds each subject to what it may take of this node: connections, requests and
 * bytes in a second. What would have to wait for over a second is refused, with
 * the time after which it would not; streams go on slower. A call that another node passes
 * on was counted there.
 */
import { RateLimiter } from "../../../core/rate_limiter.ts";
import type { Clock, Scheduler } from "../../../core/env.ts";
import { ProglogError } from "../../../core/errors.ts";
import type {
  BatchSink,
  BidiHandler,
  MessageSink,
  MethodHandler,
  Methods,
  Peer,
  ServerCall,
  ServerStreamHandler,
  ThrottledSink,
  UnaryHandler,
} from "../../protocol/grpc/types.ts";
import { EVERYBODY, limitOf, type LimitRule } from "./limit_rules.ts";

/** A request that waits for longer is refused: its caller waits with less. */
const REQUEST_WAIT_MAX_MS = 1_000;
/** A subject with too many connections may close one soon. */
const CONNECTION_RETRY_MS = 1_000;
/** Beyond that, those that take nothing now are forgotten. */
const SUBJECTS_MAX = 10_000;

/** What one subject takes. */
export interface Account {
  readonly subject: string;
  readonly connectionsMax: number;
  readonly requests: RateLimiter;
  /** Of requests alone, which wait for no stream: they would not get a turn. */
  readonly bytes: RateLimiter;
  /** Of all; streams have what requests leave. */
  readonly allBytes: RateLimiter;
  /** Whose calls are counted together in metrics. */
  readonly counts: LimitCounts;
}

export interface LimitCounts {
  refused: number;
  waitedMs: number;
}

export interface SubjectLimitsOptions {
  readonly clock: Pick<Clock, "monotonicMs">;
  readonly scheduler: Scheduler;
  readonly rules: readonly LimitRule[];
}

export class SubjectLimits {
  readonly #options: SubjectLimitsOptions;
  /** In the order in which they came. */
  readonly #connections = new Map<string, Set<Peer>>();
  readonly #accounts = new Map<string, Account>();
  readonly #counts = new Map<string, LimitCounts>();
  #rules: readonly LimitRule[] = [];
  /** False where nobody has a limit. */
  isOn = false;

  constructor(options: SubjectLimitsOptions) {
    this.#options = options;
    this.rules = options.rules;
  }

  /** By the subjects that rules name, which no caller can make up. */
  get counts(): ReadonlyMap<string, LimitCounts> {
    return this.#counts;
  }

  get nowMs(): number {
    return this.#options.clock.monotonicMs();
  }

  /** From now on. */
  set rules(rules: readonly LimitRule[]) {
    this.#rules = rules;
    this.isOn = rules.length > 0;
    this.#accounts.clear();
  }

  /** A connection is open; the result is called when it is not. */
  connected(peer: Peer): () => void {
    const { subject = "" } = peer;
    const open = this.#connections.get(subject) ?? new Set();
    this.#connections.set(subject, open.add(peer));
    return () => {
      open.delete(peer);
      if (open.size === 0) this.#connections.delete(subject);
    };
  }

  /** Undefined where nothing is counted: no rules, or another node has counted it. */
  accountOf({ peer }: ServerCall): Account | undefined {
    if (!this.isOn || peer.role === "peer") return undefined;
    const { subject = "" } = peer;
    return this.#accounts.get(subject) ?? this.#open(subject);
  }

  /** Before a request; undefined where it need not wait. Throws `overloaded`. */
  admit(
    account: Account,
    { peer }: ServerCall,
    bytes: number,
  ): Promise<void> | undefined {
    if (this.#isOneTooMany(account, peer)) {
      throw refused(account, {
        what: `${account.connectionsMax} connections`,
        afterMs: CONNECTION_RETRY_MS,
      });
    }
    const { nowMs } = this;
    const { requests } = account;
    const waitMs = Math.max(
      requests.waitMs(nowMs),
      account.bytes.waitMs(nowMs),
    );
    if (waitMs > REQUEST_WAIT_MAX_MS) {
      const what = requests.waitMs(nowMs) === waitMs ? "requests" : "bytes";
      throw refused(account, { what: `${what} a second`, afterMs: waitMs });
    }
    requests.take(1, nowMs);
    this.took(account, bytes);
    return this.#after(account, waitMs);
  }

  /** A request and its answer are so long. */
  took({ bytes, allBytes }: Account, count: number): void {
    bytes.take(count, this.nowMs);
    allBytes.take(count, this.nowMs);
  }

  /**
   * Charges a stream message to the account and returns the wait before the next
   * message, if any. The wait ends early if `signal` aborts.
   */
  pace(
    account: Account,
    bytes: number,
    signal?: AbortSignal,
  ): Promise<void> | undefined {
    return this.#after(
      account,
      account.allBytes.take(bytes, this.nowMs),
      signal,
    );
  }

  /**
   * Before a stream, whose first message goes at once: behind all that its subject
   * has booked, or else who begins anew had no limit. Ends with the call, too.
   */
  async begin(account: Account, { signal }: ServerCall): Promise<void> {
    await this.#after(account, account.allBytes.waitMs(this.nowMs), signal);
  }

  #open(subject: string): Account {
    const rules = this.#rules;
    const name = rules.some((rule) => rule.subject === subject)
      ? subject
      : EVERYBODY;
    const counts = this.#counts.get(name) ?? { refused: 0, waitedMs: 0 };
    this.#counts.set(name, counts);
    const account = {
      subject,
      connectionsMax: limitOf(rules, subject, "connections"),
      requests: new RateLimiter(limitOf(rules, subject, "requests")),
      bytes: new RateLimiter(limitOf(rules, subject, "bytes")),
      allBytes: new RateLimiter(limitOf(rules, subject, "bytes")),
      counts,
    };
    if (this.#accounts.size >= SUBJECTS_MAX) this.#forgetIdle();
    this.#accounts.set(subject, account);
    return account;
  }

  #forgetIdle(): void {
    const { nowMs } = this;
    for (const [subject, { requests, allBytes }] of this.#accounts) {
      const isIdle = requests.waitMs(nowMs) === 0 &&
        allBytes.waitMs(nowMs) === 0;
      if (isIdle) this.#accounts.delete(subject);
    }
  }

  /** The first ones stay good, whatever comes after them. */
  #isOneTooMany({ subject, connectionsMax }: Account, peer: Peer): boolean {
    const open = this.#connections.get(subject);
    if (open === undefined || open.size <= connectionsMax) return false;
    let place = 0;
    for (const one of open) {
      if (one === peer) return place >= connectionsMax;
      place += 1;
    }
    // A token names the caller: its connection is nobody's.
    return false;
  }

  /** Waits for `waitMs`, or until `signal` aborts. Undefined if there is no wait. */
  #after(
    { counts }: Account,
    waitMs: number,
    signal?: AbortSignal,
  ): Promise<void> | undefined {
    if (waitMs === 0 || signal?.aborted) return undefined;
    counts.waitedMs += waitMs;
    return new Promise((resolve) => {
      const finish = () => {
        cancel();
        signal?.removeEventListener("abort", finish);
        resolve();
      };
      const cancel = this.#options.scheduler.after(waitMs, finish);
      signal?.addEventListener("abort", finish);
    });
  }
}

function refused(
  { subject, counts }: Account,
  { what, afterMs }: { readonly what: string; readonly afterMs: number },
): ProglogError {
  counts.refused += 1;
  const retryAfterMs = Math.ceil(afterMs);
  const who = subject === "" ? "A caller without a name" : subject;
  return new ProglogError(
    "overloaded",
    `${who} is over its limit of ${what}: try again in ${retryAfterMs} ms`,
    { outcome: "not_done", details: { retry_after_ms: retryAfterMs } },
  );
}

/** Clients ask where the leader is with every trouble: that is free. */
const FREE = new Set(["/log.v1.Log/GetServers"]);

/**
 * Handlers that hold their callers to their limits: a request is admitted or
 * refused, the messages of a stream are paced.
 */
export function limitedMethods(
  methods: Methods,
  limits: SubjectLimits,
): Methods {
  return new Map([...methods].map(([path, method]) => [
    path,
    FREE.has(path) ? method : limited(method, limits),
  ]));
}

function limited(method: MethodHandler, limits: SubjectLimits): MethodHandler {
  switch (method.kind) {
    case "unary":
      return { ...method, handle: unary(method.handle, limits) };
    case "server_stream":
      return { ...method, handle: serverStream(method.handle, limits) };
    case "bidi":
      return { ...method, handle: bidi(method.handle, limits) };
  }
}

function unary(handle: UnaryHandler, limits: SubjectLimits): UnaryHandler {
  return (request, call) => {
    const account = limits.isOn ? limits.accountOf(call) : undefined;
    if (account === undefined) return handle(request, call);
    const turn = limits.admit(account, call, request.length);
    const answer = turn === undefined
      ? handle(request, call)
      : turn.then(() => handle(request, call));
    return booked(answer, limits, account);
  };
}

function serverStream(
  handle: ServerStreamHandler,
  limits: SubjectLimits,
): ServerStreamHandler {
  return async (request, sink, call) => {
    const account = limits.accountOf(call);
    if (account === undefined) return await handle(request, sink, call);
    await limits.admit(account, call, request.length);
    await limits.begin(account, call);
    const paced = new PacedRoomySink(sink, { limits, account, call });
    await handle(request, paced, call);
  };
}

function bidi(handle: BidiHandler, limits: SubjectLimits): BidiHandler {
  return async (requests, sink, call) => {
    const account = limits.accountOf(call);
    if (account === undefined) return await handle(requests, sink, call);
    await limits.admit(account, call, 0);
    const pace = { limits, account, call };
    const paced = pacedRequests(requests, pace);
    await handle(paced, new PacedAnswerSink(sink, pace), call);
  };
}

/** The next one pays for the answer, whose size nobody knew. */
async function booked(
  answer: Promise<Uint8Array> | Uint8Array,
  limits: SubjectLimits,
  account: Account,
): Promise<Uint8Array> {
  const bytes = await answer;
  limits.took(account, bytes.length);
  return bytes;
}

interface Pace {
  readonly limits: SubjectLimits;
  readonly account: Account;
  readonly call: ServerCall;
}

async function* pacedRequests(
  requests: AsyncIterable<Uint8Array>,
  { limits, account }: Pace,
): AsyncGenerator<Uint8Array, void, undefined> {
  for await (const request of requests) {
    const turn = limits.pace(account, request.length);
    if (turn !== undefined) await turn;
    yield request;
  }
}

/** A message goes at once, and the next one waits for the time that it took. */
class PacedSink<S extends MessageSink> implements MessageSink {
  protected readonly sink: S;
  readonly #pace: Pace;
  #turn: Promise<void> | undefined;

  constructor(sink: S, pace: Pace) {
    this.sink = sink;
    this.#pace = pace;
  }

  protected get isHeldBack(): boolean {
    return this.#turn !== undefined;
  }

  send(message: Uint8Array): boolean {
    const hasRoom = this.sink.send(message);
    return this.book(message.length) && hasRoom;
  }

  sendWithHeadroom(buffer: Uint8Array, start: number): boolean {
    const bytes = buffer.length - start;
    const hasRoom = this.sink.sendWithHeadroom(buffer, start);
    return this.book(bytes) && hasRoom;
  }

  async drained(): Promise<void> {
    await this.#turn;
    this.#turn = undefined;
    await this.sink.drained();
  }

  protected book(bytes: number): boolean {
    const { limits, account, call } = this.#pace;
    this.#turn = limits.pace(account, bytes, call.signal) ?? this.#turn;
    return this.#turn === undefined;
  }
}

class PacedAnswerSink extends PacedSink<BatchSink> implements BatchSink {
  sendAll(messages: readonly Uint8Array[]): boolean {
    const hasRoom = this.sink.sendAll(messages);
    let bytes = 0;
    for (const message of messages) bytes += message.length;
    return this.book(bytes) && hasRoom;
  }
}

class PacedRoomySink extends PacedSink<ThrottledSink> implements ThrottledSink {
  hasCapacity(): boolean {
    return !this.isHeldBack && this.sink.hasCapacity();
  }
}
