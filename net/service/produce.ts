/**
 * Produce: a request is answered when its records are durable. The node that the
 * client calls decodes it and asks the policy; the leader checks the records and
 * appends them. Small requests of a stream that wait together are appended as one:
 * each costs an entry.
 */
import type { Accepted, Proposal } from "../../core/cluster/proposal.ts";
import {
  isProglogError,
  type Outcome,
  outcomeOf,
  ProglogError,
  withOutcome,
} from "../../core/errors.ts";
import {
  RECORD_BYTES_DEFAULT,
  REQUEST_OVERHEAD_BYTES,
  STREAM_IN_FLIGHT_BYTES_MAX,
} from "../../core/limits.ts";
import { checkRecords } from "../../core/log/record_walk.ts";
import { type Trace, tracedStep, type TraceFields } from "../../core/trace.ts";
import type { BidiCall } from "../protocol/grpc/grpc_client.ts";
import { StatusError } from "../protocol/grpc/status.ts";
import type {
  BatchSink,
  RequestMessages,
  ServerCall,
  UnaryHandler,
} from "../protocol/grpc/types.ts";
import type { Forwarder, ForwardTarget, LeaderWork, Tries } from "./forward.ts";
import {
  findLogAfterBarrier,
  leaderBarrier,
  wrongLogIdError,
} from "./barriers.ts";
import { parseLogName } from "./guard.ts";
import {
  decodeProduceRequest,
  decodeProduceResponse,
  encodeProduceRequest,
  encodeProduceResponse,
  joinRecords,
  type ProduceRequest,
  withoutServerFields,
} from "../rpc/log_messages.ts";
import type { Node } from "./node.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { errorForCaller, leaderConnectionLost } from "../../core/outcomes.ts";

export const PATH_PRODUCE = "/log.v1.Log/Produce";
const PATH_PRODUCE_STREAM = "/log.v1.Log/ProduceStream";
/** Of one stream, which may have millions. */
const TRACED_MESSAGES_MAX = 100;
/** A larger request gains nothing by joining others. */
export const JOINED_BYTES_MAX = 64 * 1024;
/** `JoinedCalls` (joined_calls.ts) has it; undefined for a call that goes alone. */
type Join = (
  work: ProduceWork,
  call: ServerCall,
) => Promise<Uint8Array> | undefined;

/** `join`: of calls on their way to a leader elsewhere. */
export function produceHandler(node: Node, join: Join): UnaryHandler {
  const { forwarder } = node;
  return (message, call) => {
    const work = workIn(node, message, call);
    const isElsewhere = forwarder.leaders.leader()?.kind === "there";
    return (isElsewhere ? join(work, call) : undefined) ??
      forwarder.unary({ path: PATH_PRODUCE, call }, work);
  };
}

/** The parts of a call that its requests need. */
type Asking = Pick<ServerCall, "peer" | "metadata" | "isClosed" | "signal">;

export interface ProduceWork extends LeaderWork {
  readonly request: ProduceRequest;
}

/** Throws `invalid_argument`, `permission_denied` and `unauthenticated`. */
function workIn(
  node: Node,
  message: Uint8Array,
  call: Asking,
): ProduceWork {
  const request = decodeProduceRequest(message);
  const log = parseLogName(request.log);
  node.guard.authorize(call.peer, log, "produce");
  const isRepeatable = request.producerId === 0n ? "no" : "yes";
  return {
    log,
    message,
    request,
    isRepeatable,
    doHere: (trace) =>
      append(node, call, { log, isRepeatable, records: request, trace }),
  };
}

/** Answers with the response message. */
async function append(
  node: Node,
  call: Asking,
  { log: name, isRepeatable, records, trace }:
    & Pick<LeaderWork, "log" | "isRepeatable">
    & {
      /** The records of a request are not checked yet. */
      readonly records: ProduceRequest | SoundRecords;
      readonly trace?: Trace | undefined;
    },
): Promise<Uint8Array> {
  try {
    // The caller has given up, and nobody else would learn of the records.
    if (call.isClosed) throw givenUp();
    // Here: a follower may not know a new log yet.
    const id = "count" in records ? undefined : records.expectLogId;
    if (id === undefined) {
      const making = node.autoCreate?.ensure(name, call.peer);
      if (making !== undefined) await making;
    } else if (node.group.logs.findId(name) !== id) {
      await leaderBarrier(node, call);
      if (node.group.logs.findId(name) !== id) throw wrongLogIdError(name, id);
    }
    const log = node.log(name) ?? await findLogAfterBarrier(node, name, call);
    const proposal = "count" in records
      ? records
      : proposalOf(records, node.recordBytesMax);
    if (trace === undefined) {
      return encodeProduceResponse(await log.propose(proposal));
    }
    const accepted = await log.propose({ ...proposal, trace });
    trace.annotate({ fields: fieldsOf(name, accepted) });
    return encodeProduceResponse(accepted);
  } catch (error) {
    throw errorForCaller(asProglogError(error), isRepeatable);
  }
}

function fieldsOf(log: string, { offset, count }: Accepted): TraceFields {
  return {
    "proglog.log": log,
    "proglog.offset": offset,
    "proglog.records": count,
  };
}

export function givenUp(): ProglogError {
  return new ProglogError(
    "deadline_exceeded",
    "The caller gave up before it was begun",
    { outcome: "not_done" },
  );
}

/** Throws `invalid_argument` and `too_large`. */
function proposalOf(
  request: ProduceRequest,
  recordBytesMax = RECORD_BYTES_DEFAULT,
): Proposal {
  const { records, producerId, expectNextOffset } = request;
  const check = checkRecords(records);
  if (!check.ok && check.reason === "server_field") {
    const plain = { ...request, records: withoutServerFields(records) };
    return proposalOf(plain, recordBytesMax);
  }
  if (!check.ok) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot append the records: they are damaged at byte ${check.position} (${check.reason})`,
    );
  }
  if (check.longestBytes > recordBytesMax) {
    throw new ProglogError(
      "too_large",
      `Cannot append a record of ${check.longestBytes} bytes: the limit is ${recordBytesMax}`,
    );
  }
  if (check.count === 0) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot append: the request has no record",
    );
  }
  const { producerEpoch: epoch = 0, sequence } = request;
  return {
    records,
    count: check.count,
    ...(producerId !== 0n && { producer: { id: producerId, epoch, sequence } }),
    ...(expectNextOffset !== undefined &&
      { expectedOffset: expectNextOffset }),
  };
}

/** Records that were checked, of one request. */
export interface SoundRecords {
  readonly records: Uint8Array;
  readonly count: number;
}

/** Undefined for a request that cannot join others, or that is refused. */
export function soundRecords(
  request: ProduceRequest,
  recordBytesMax = RECORD_BYTES_DEFAULT,
): SoundRecords | undefined {
  const { records, producerId, expectNextOffset } = request;
  if (producerId !== 0n || expectNextOffset !== undefined) return undefined;
  if (request.expectLogId !== undefined) return undefined;
  if (records.length > JOINED_BYTES_MAX) return undefined;
  const check = checkRecords(records);
  if (!check.ok || check.count === 0) return undefined;
  if (check.longestBytes > recordBytesMax) return undefined;
  return { records, count: check.count };
}

/**
 * Requests of one caller to one log that are appended together: one proposal, or one
 * message to the leader, has the records of all, and its answer is cut into theirs.
 */
export class JoinedRequests {
  readonly log: string;
  readonly #records: Uint8Array[] = [];
  readonly #counts: number[] = [];
  /** Of their records. */
  bytes = 0;

  constructor(log: string) {
    this.log = log;
  }

  /** How many requests they are. */
  get size(): number {
    return this.#counts.length;
  }

  takes(log: string, { records }: SoundRecords): boolean {
    return log === this.log && this.bytes + records.length <= JOINED_BYTES_MAX;
  }

  add({ records, count }: SoundRecords): void {
    this.#records.push(records);
    this.#counts.push(count);
    this.bytes += records.length;
  }

  /** Call it when all requests are added. */
  work(node: Node, call: Asking): LeaderWork {
    const { log } = this;
    const records = joinRecords(this.#records);
    // Frees the memory: the answers need only the counts.
    this.#records.length = 0;
    const count = this.#counts.reduce((sum, one) => sum + one, 0);
    const isRepeatable = "no";
    const work = { log, isRepeatable, records: { records, count } } as const;
    return {
      log,
      get message() {
        const request = { log, records, producerId: 0n, sequence: 0 };
        return encodeProduceRequest(request);
      },
      isRepeatable,
      doHere: () => append(node, call, work),
    };
  }

  /** The answer to each, out of that to all. */
  answers(answer: Uint8Array): Uint8Array[] {
    if (this.size === 1) return [answer];
    let { offset } = decodeProduceResponse(answer);
    return this.#counts.map((count) => {
      const one = encodeProduceResponse({ offset, count });
      offset += count;
      return one;
    });
  }
}

/**
 * ProduceStream: many requests of one call, answered in their order. Requests that have
 * arrived are appended together; none waits for later ones.
 */
export async function produceStream(
  node: Node,
  messages: RequestMessages,
  sink: BatchSink,
  call: ServerCall,
): Promise<void> {
  const { forwarder } = node;
  const target = { path: PATH_PRODUCE_STREAM, call };
  const bytesMax = STREAM_IN_FLIGHT_BYTES_MAX;
  const leader = new LeaderStream(forwarder, target, { sink, bytesMax });
  const requests = new StreamRequests(node, call, leader);
  try {
    // A client that waits for its answers sends nothing: a failure must not wait for it.
    await Promise.race([requests.takeAll(messages), leader.failed]);
  } finally {
    leader.close();
  }
}

/** Takes the requests in their order, and joins those that may be appended together. */
class StreamRequests {
  readonly #node: Node;
  readonly #call: ServerCall;
  readonly #leader: LeaderStream;
  #joined: JoinedRequests | undefined;
  #count = 0;

  constructor(node: Node, call: ServerCall, leader: LeaderStream) {
    this.#node = node;
    this.#call = call;
    this.#leader = leader;
  }

  /** Resolves when all are answered. */
  async takeAll(messages: RequestMessages): Promise<void> {
    for await (const first of messages) {
      await this.#leader.room();
      let message: Uint8Array | undefined = first;
      while (message !== undefined && this.#take(message)) {
        message = messages.takeReady?.();
      }
      this.#addJoined();
    }
    await this.#leader.allSent();
  }

  /** False after a request that cannot join others, or that was refused. */
  #take(message: Uint8Array): boolean {
    const call = this.#call;
    const { recordBytesMax } = this.#node;
    this.#count += 1;
    const trace = this.#count <= TRACED_MESSAGES_MAX ? call.trace : undefined;
    try {
      const work = workIn(this.#node, message, call);
      const mayJoin = trace === undefined && work.isRepeatable === "no";
      const records = mayJoin
        ? soundRecords(work.request, recordBytesMax)
        : undefined;
      if (records === undefined) {
        this.#addJoined();
        const doHere = () => tracedStep(trace, "execute", work.doHere);
        this.#leader.add(trace ? { ...work, doHere } : work, message.length);
        return false;
      }
      if (this.#joined?.takes(work.log, records) !== true) {
        this.#addJoined();
        this.#joined = new JoinedRequests(work.log);
      }
      this.#joined?.add(records);
      return true;
    } catch (error) {
      this.#addJoined();
      this.#leader.refuse(error);
      return false;
    }
  }

  #addJoined(): void {
    const joined = this.#joined;
    if (joined === undefined) return;
    this.#joined = undefined;
    const work = joined.work(this.#node, this.#call);
    this.#leader.add(work, joined.bytes, joined);
  }
}

/** Requests that go to the leader as one, and get an answer each. */
interface Joined {
  readonly size: number;
  answers(answer: Uint8Array): readonly Uint8Array[];
}

/** A request of a stream, until its answer has left. */
interface StreamRequest {
  readonly work: LeaderWork;
  /** With the overhead of keeping it. */
  readonly bytes: number;
  /** Undefined for one request. */
  readonly joined: Joined | undefined;
  result:
    | { readonly kind: "answer"; readonly answer: Uint8Array }
    | { readonly kind: "failure"; readonly cause: unknown }
    | undefined;
  /** Of the last try; "unknown" between sending and answer. */
  outcome: Outcome;
  /** A try before the last one may have done it. */
  isOpen: boolean;
  /** The refusal of the last try. */
  refusal: ProglogError | undefined;
}

/** Where the requests of a stream go now. */
interface Attachment {
  send(request: StreamRequest): void;
  /** Resolves when nothing more will be answered; outcomes are set by then. */
  readonly broken: Promise<ProglogError>;
  close(): void;
}

/**
 * Sends the requests of one call to the leader, which may be this node, and the answers
 * to the client, in the order of the requests. When the leader is lost, the unanswered
 * requests go to the next one, in order. A failure ends the stream after the answers to
 * all earlier requests, and names the failed one.
 *
 * Invariants:
 * 1. `#requests` has, from `#head` on, the requests whose answers are not sent, in the
 *    order of the call. The request at `#head` has no answer yet.
 * 2. After a lost connection, requests are sent again only if all unanswered ones may be.
 * 3. A refusal of the leader concerns the first unanswered request. It says nothing of
 *    the requests behind it.
 */
export class LeaderStream {
  readonly #forwarder: Forwarder;
  readonly #target: ForwardTarget;
  readonly #sink: Pick<BatchSink, "sendAll" | "drained">;
  readonly #bytesMax: number;
  readonly #requests: StreamRequest[] = [];
  #head = 0;
  #bytes = 0;
  #sentCount = 0;
  #isSlow = false;
  /** A request has failed; those before it may still be answered. */
  #isFailing = false;
  /** Why this node refuses the request behind all others. */
  #refusal: { readonly cause: unknown } | undefined;
  #failure: { readonly cause: unknown } | undefined;
  readonly #failed = Promise.withResolvers<never>();
  #wake: (() => void) | undefined;
  #attachment: Attachment | undefined;
  #isRunning = false;
  #isClosed = false;

  /** `room` waits while the unanswered requests have more than `bytesMax`. */
  constructor(
    forwarder: Forwarder,
    target: ForwardTarget,
    { sink, bytesMax }: {
      readonly sink: Pick<BatchSink, "sendAll" | "drained">;
      readonly bytesMax: number;
    },
  ) {
    this.#forwarder = forwarder;
    this.#target = target;
    this.#sink = sink;
    this.#bytesMax = bytesMax;
    this.#failed.promise.catch(() => undefined);
  }

  /** Never resolves; rejects with the first failure, also while nobody adds. */
  get failed(): Promise<never> {
    return this.#failed.promise;
  }

  /** `bytes`: of the request, or of all joined ones. */
  add(work: LeaderWork, bytes: number, joined?: Joined): void {
    const request: StreamRequest = {
      work,
      bytes: bytes + (joined?.size ?? 1) * REQUEST_OVERHEAD_BYTES,
      joined,
      result: undefined,
      outcome: "not_done",
      isOpen: false,
      refusal: undefined,
    };
    this.#requests.push(request);
    this.#bytes += request.bytes;
    if (this.#target.call.peer.isForwarded) this.#doHere(request);
    else {
      this.#attachment?.send(request);
      if (!this.#isRunning) this.#run();
    }
  }

  /** The request behind all others cannot be sent. */
  refuse(cause: unknown): void {
    this.#refusal = { cause };
    this.#sendReady();
  }

  /**
   * Resolves at once unless too much waits; throws the first failure. Behind a
   * request that has failed there is no room.
   */
  async room(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.cause;
    if (this.#isSlow) {
      await this.#sink.drained();
      this.#isSlow = false;
    }
    while (
      this.#isFailing || this.#refusal !== undefined ||
      this.#bytes > this.#bytesMax
    ) await this.#change();
  }

  /** Resolves when the last answer is sent; throws the first failure. */
  async allSent(): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure.cause;
    while (this.#head < this.#requests.length) await this.#change();
  }

  /** The call is over. */
  close(): void {
    this.#isClosed = true;
    this.#attachment?.close();
  }

  async #change(): Promise<void> {
    await new Promise<void>((resolve) => this.#wake = resolve);
    if (this.#failure !== undefined) throw this.#failure.cause;
  }

  #sendReady(): void {
    try {
      while (this.#failure === undefined) {
        const request = this.#requests[this.#head];
        const failure = request === undefined ? this.#refusal : request.result;
        if (failure !== undefined && "cause" in failure) {
          throw namingRequest(failure.cause, this.#sentCount + 1);
        }
        if (request?.result?.kind !== "answer") break;
        const { result: { answer }, joined } = request;
        const answers = joined?.answers(answer) ?? [answer];
        if (!this.#sink.sendAll(answers)) this.#isSlow = true;
        this.#bytes -= request.bytes;
        this.#head += 1;
        this.#sentCount += joined?.size ?? 1;
      }
    } catch (cause) {
      this.#failure = { cause };
      this.#failed.reject(cause);
    }
    // The array forgets what was sent, now and then rather than each time.
    if (this.#head >= 1024 || this.#head === this.#requests.length) {
      this.#requests.splice(0, this.#head);
      this.#head = 0;
    }
    this.#wake?.();
  }

  /** For the node that has forwarded the stream, which sends again what fails. */
  async #doHere(request: StreamRequest): Promise<void> {
    try {
      const answer = await request.work.doHere();
      request.result = { kind: "answer", answer };
    } catch (cause) {
      this.#isFailing = true;
      request.result = { kind: "failure", cause };
    }
    this.#sendReady();
  }

  /** What has no answer. */
  get #pending(): StreamRequest[] {
    return this.#requests.slice(this.#head)
      .filter(({ result }) => result === undefined);
  }

  /**
   * Attaches again and again while anything waits for an answer. Never rejects.
   * `#isRunning` falls in the same turn in which nothing was left to do: a
   * request that comes right after it starts another run.
   */
  async #run(): Promise<void> {
    this.#isRunning = true;
    try {
      let tries = this.#forwarder.tries(this.#target.call);
      for (;;) {
        const sentBefore = this.#sentCount;
        const failure = await this.#attachOnce();
        const [first] = this.#pending;
        if (this.#isClosed || first === undefined) return;
        // Answers came: the time for the next ones starts over.
        if (this.#sentCount > sentBefore) {
          tries = this.#forwarder.tries(this.#target.call);
        }
        if (failure === undefined) {
          await this.#forwarder.waitForLeader(first.work.log, tries);
        } else await this.#afterFailure(failure, tries);
        if (this.#isClosed) return;
      }
    } catch (error) {
      this.#isFailing = true;
      for (const request of this.#pending) {
        request.result = { kind: "failure", cause: reasonFor(request, error) };
      }
      this.#sendReady();
    } finally {
      this.#isRunning = false;
    }
  }

  /** The failure of an attachment is that of all that waits. */
  #afterFailure(error: ProglogError, tries: Tries): Promise<void> {
    const open = this.#pending.filter(({ outcome }) => outcome === "unknown");
    const isUnsafe = open.some(({ work }) => work.isRepeatable === "no");
    return tries.afterFailure(
      withOutcome(error, open.length > 0 ? "unknown" : "not_done"),
      isUnsafe ? "no" : "yes",
    );
  }

  /** One attachment from its beginning to its end; undefined where nobody leads. */
  async #attachOnce(): Promise<ProglogError | undefined> {
    const leader = this.#forwarder.leaders.leader();
    if (leader === undefined) return undefined;
    let attachment;
    try {
      attachment = leader.kind === "here"
        ? this.#attachHere()
        : await this.#attachThere(leader.address);
    } catch (error) {
      return asProglogError(error);
    }
    this.#attachment = attachment;
    // The call ended while the leader was dialled: nobody waits for an answer.
    if (this.#isClosed) attachment.close();
    else this.#sendAll(attachment);
    const failure = await attachment.broken;
    this.#attachment = undefined;
    return failure;
  }

  #sendAll(attachment: Attachment): void {
    for (const request of this.#pending) {
      request.isOpen ||= request.outcome === "unknown";
      request.refusal = undefined;
      attachment.send(request);
    }
  }

  /** Breaks at the first failure, once all that was begun has settled. */
  #attachHere(): Attachment {
    const broken = Promise.withResolvers<ProglogError>();
    let first: ProglogError | undefined;
    let runningCount = 0;
    const send = async (request: StreamRequest) => {
      if (first !== undefined) return;
      request.outcome = "unknown";
      runningCount += 1;
      try {
        const answer = await request.work.doHere();
        request.result = { kind: "answer", answer };
        this.#sendReady();
      } catch (error) {
        if (!isProglogError(error)) return broken.reject(error);
        request.outcome = outcomeOf(error);
        request.refusal = error;
        first ??= error;
      }
      runningCount -= 1;
      if (first !== undefined && runningCount === 0) broken.resolve(first);
    };
    const close = () => broken.resolve(endedEarly());
    return { send, broken: broken.promise, close };
  }

  async #attachThere(address: string): Promise<Attachment> {
    const bidi = await this.#forwarder.bidi(address, this.#target);
    return {
      send: (request) => {
        request.outcome = "unknown";
        trySend(bidi, request.work.message);
      },
      broken: this.#readAnswers(bidi),
      close: () => bidi.requests.end(),
    };
  }

  async #readAnswers(bidi: BidiCall): Promise<ProglogError> {
    let answerCount = 0;
    try {
      for await (const answer of bidi.responses) {
        answerCount += 1;
        const first = this.#requests[this.#head];
        if (first !== undefined) first.result = { kind: "answer", answer };
        this.#sendReady();
      }
      return endedEarly();
    } catch (error) {
      const isUnseen = error instanceof StatusError &&
        error.outcome === "not_done";
      const failure = asProglogError(error);
      if (isUnseen) {
        for (const request of this.#pending) request.outcome = "not_done";
      } else this.#noteRefusal(failure, answerCount + 1);
      return failure;
    }
  }

  /** `next` is the number, in the attachment, of the first without an answer. */
  #noteRefusal(error: ProglogError, next: number): void {
    const first = this.#requests[this.#head];
    const isNamed = Number(error.details["request"]) === next;
    if (first === undefined || !isNamed) return;
    first.outcome = outcomeOf(error);
    first.refusal = error;
  }
}

/** What its caller learns of one request when the tries end with `error`. */
function reasonFor(
  { work: { isRepeatable }, isOpen, outcome, refusal }: StreamRequest,
  error: unknown,
): unknown {
  if (!(error instanceof ProglogError)) return error;
  if (isOpen || outcome === "unknown") {
    const cause = refusal ?? error;
    if (cause.outcome === "unknown") return cause;
    return errorForCaller(leaderConnectionLost(cause), isRepeatable);
  }
  return refusal ?? withOutcome(error, "not_done");
}

function endedEarly(): ProglogError {
  return new ProglogError("unavailable", "The leader ended the stream");
}

/** A stream that is over says so where its answers are read. */
function trySend(bidi: BidiCall, message: Uint8Array): void {
  try {
    bidi.requests.send(message);
  } catch (error) {
    if (!(error instanceof StatusError)) throw error;
  }
}

/**
 * The status of a stream is that of one request, and says of which one: a
 * caller that repeats others must know that it says nothing about them.
 */
function namingRequest(cause: unknown, request: number): unknown {
  if (!isProglogError(cause)) return cause;
  const { code, message, details } = cause;
  return new ProglogError(code, message, {
    details: { ...details, request },
    outcome: outcomeOf(cause),
    cause,
  });
}
