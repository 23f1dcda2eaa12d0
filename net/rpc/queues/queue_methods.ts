/** proglog.v1.Queues as gRPC methods: work by streams, and the same by single calls. */
import {
  QUEUE_DEFAULTS,
  QUEUES,
  type QueueState,
} from "../../../core/cluster/queues.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import type {
  MessageSink,
  MethodHandler,
  Methods,
  ServerCall,
} from "../../grpc/types.ts";
import {
  type OpenLog,
  openLog,
  placeIn,
  readableName,
  refIn,
} from "../consumers/open_cursor.ts";
import {
  type Job,
  type JobResult as WireResult,
  JobResult_Outcome,
  JobSchema,
  type QueueOptions,
  Queues,
  type SettleJobsRequest,
  type TakeJobsRequest,
  type WorkRequest_Open,
  WorkRequestSchema,
  WorkResponseSchema,
} from "../gen/proglog/v1/queues_pb.ts";
import { authorizeOwner, nameIn } from "../guard.ts";
import { atLeader, decodeRequest, pathOf, unaryAtLeader } from "../method.ts";
import type { Node } from "../node.ts";
import { create, type MessageInitShape, toBinary } from "../protobuf.ts";
import { ReadAccess } from "../read_access.ts";
import {
  type HandedJob,
  type HeldJob,
  type JobResult,
  type LeaderQueue,
  LEASE_DEFAULT_MS,
  type WorkerLink,
} from "./leader_queue.ts";
import { queueFactsOf } from "./queue_facts.ts";
import { decodeRecord } from "../../../core/log/record_walk.ts";
import { ByteReader } from "../../../core/byte_codec.ts";
import {
  encodeQueueCommand,
  type QueueSettings,
} from "../../../core/cluster/queue_commands.ts";
import { isLogName, shownName } from "../../../core/names.ts";
import { executed } from "../group.ts";
import { deadLogOf } from "./dead_letters.ts";

/** Also without a wait: jobs that there are have to be read. */
const WAIT_MIN_MS = 20;
const WAIT_MAX_MS = 60_000;

export function queueMethods(node: Node): Methods {
  const { method } = Queues;
  return new Map<string, MethodHandler>([
    [pathOf(method.work), {
      kind: "bidi",
      handle: (messages, sink, call) => work(node, messages, sink, call),
    }],
    unaryAtLeader(method.takeJobs, node, {
      admit: ({ options }, call) =>
        readableName(node, options?.log ?? "", call),
      doHere: (request, call) => takeJobs(node, request, call),
    }),
    unaryAtLeader(method.settleJobs, node, {
      admit: ({ log }, call) => readableName(node, log, call),
      isRepeatable: "yes",
      doHere: (request, call) => settleJobs(node, request, call),
    }),
    unaryAtLeader(method.listQueues, node, {
      admit: ({ log }, call) =>
        log === undefined ? "default" : readableName(node, log, call),
      isRepeatable: "yes",
      doHere: ({ log }, call) => ({
        queues: [...node.group.queues.values()].flatMap((state) =>
          describeQueue(node, state, { call, only: log })
        ).sort((a, b) => `${a.log} ${a.name}` < `${b.log} ${b.name}` ? -1 : 1),
      }),
    }),
  ]);
}

async function takeJobs(
  node: Node,
  request: TakeJobsRequest,
  call: ServerCall,
) {
  const { options } = request;
  if (options === undefined) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot take jobs: the request does not name a queue",
    );
  }
  const worker = nameIn(request.worker, { of: "worker" });
  const log = openLog(node, options.log, call);
  const queue = await openQueue(node, log, { options, call });
  const count = Math.min(request.count || 1, CAPACITY_MAX);
  const { promise: taken, resolve, reject } = Promise.withResolvers<
    readonly HandedJob[]
  >();
  taken.catch(() => undefined);
  // Leaves at once: jobs given to this link later in the same turn would be lost.
  const respond = (jobs: readonly HandedJob[]) => {
    resolve(jobs);
    queue.left(worker, link, "unknown");
  };
  const link: WorkerLink = { give: respond, end: reject };
  await queue.join(worker, {
    capacity: (queue.runningOf(worker) ?? 0) + count,
    leaseMs: leaseIn(request.leaseMs),
    holding: [],
    link,
  });
  const waitMs = Math.max(WAIT_MIN_MS, Math.min(request.waitMs, WAIT_MAX_MS));
  const cancel = node.consumers.scheduler.after(waitMs, () => respond([]));
  const gone = () => respond([]);
  call.signal.addEventListener("abort", gone, { once: true });
  try {
    return { jobs: (await taken).map(jobMessage) };
  } finally {
    cancel();
    call.signal.removeEventListener("abort", gone);
    queue.left(worker, link, "unknown");
  }
}

async function settleJobs(
  node: Node,
  request: SettleJobsRequest,
  call: ServerCall,
) {
  const log = openLog(node, request.log, call);
  const state = findQueue(node, log, request.queue);
  const results = resultsIn(request.results);
  const queue = node.consumers.queues.open(state);
  if (request.worker === "") {
    authorizeQueue(node, log, { state, call });
    const { lost, written } = queue.settle(undefined, results);
    await written;
    return { lost };
  }
  const worker = nameIn(request.worker, { of: "worker" });
  const known = new Set<number>();
  if (queue.runningOf(worker) === undefined) {
    // It took them from an earlier leader.
    const holding = heldIn(request.results);
    const joined = { capacity: 0, holding, link: undefined };
    const { settled } = await queue.join(worker, joined);
    for (const offset of settled) known.add(offset);
  }
  queue.heard(worker);
  const fresh = results.filter(({ offset }) => !known.has(offset));
  const { lost, written } = queue.settle(worker, fresh);
  await written;
  return { lost };
}

function authorizeQueue(
  { guard, group }: Node,
  { name: log }: OpenLog,
  { state, call }: { readonly state: QueueState; readonly call: ServerCall },
): void {
  const createdBy = group.cursors.get(state)?.createdBy ?? "";
  const made = { log, what: `queue "${state.name}"`, createdBy };
  authorizeOwner(guard, call.peer, made);
}

/** Nothing for a log that the caller may not read. */
function describeQueue(
  node: Node,
  state: QueueState,
  { call, only }: {
    readonly call: ServerCall;
    readonly only?: string | undefined;
  },
) {
  const name = node.group.logs.get(state.logId)?.name;
  if (
    name === undefined || (only !== undefined && (only || "default") !== name)
  ) {
    return [];
  }
  let open: OpenLog;
  try {
    open = openLog(node, name, call);
  } catch (error) {
    if (isProglogError(error, "permission_denied")) return [];
    throw error;
  }
  const { queues, clock } = node.consumers;
  const nowMs = clock.wallMs();
  const facts = queueFactsOf({ state, log: open.log, queues, nowMs });
  const { oldest } = facts;
  return [{
    ...state,
    ...facts,
    log: name,
    byKey: state.isByKey,
    oldestOffset: oldest?.offset,
    oldestAttempts: oldest?.attempts,
    oldestMs: oldest?.ageMs,
    oldestWorker: oldest?.worker,
  }];
}

/** Jobs of one worker at a time. */
const CAPACITY_MAX = 1_000;

/**
 * Queues.Work: a worker takes jobs and returns their results in one call, at the
 * leader; another node passes the call on.
 */
async function work(
  node: Node,
  messages: AsyncIterable<Uint8Array>,
  sink: MessageSink,
  call: ServerCall,
): Promise<void> {
  const rest = messages[Symbol.asyncIterator]();
  const { done, value: first } = await rest.next();
  if (done) return;
  const { open } = decodeRequest(WorkRequestSchema, first);
  if (open?.options === undefined) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot take jobs: the first message does not name a queue",
    );
  }
  const name = readableName(node, open.options.log, call);
  const isHere = await atLeader(node, name, { first, rest, sink, call });
  if (!isHere) return;
  const log = openLog(node, name, call);
  const { options } = open;
  const queue = await openQueue(node, log, { options, call });
  const access = new ReadAccess(node, name, call);
  await new WorkerCall({ queue, open, sink, call, access }).run(rest);
}

interface WorkerCallParts {
  readonly queue: LeaderQueue;
  readonly open: WorkRequest_Open;
  readonly sink: MessageSink;
  readonly call: ServerCall;
  readonly access: ReadAccess;
}

/** One call of a worker. */
class WorkerCall implements WorkerLink {
  readonly #parts: WorkerCallParts;
  readonly #worker: string;
  readonly #capacity: number;
  readonly #ended = Promise.withResolvers<never>();

  constructor(parts: WorkerCallParts) {
    this.#parts = parts;
    this.#worker = nameIn(parts.open.worker, { of: "worker" });
    this.#capacity = Math.min(parts.open.capacity || 1, CAPACITY_MAX);
    this.#ended.promise.catch(() => undefined);
  }

  async run(messages: AsyncIterator<Uint8Array>): Promise<void> {
    const { queue, open, call } = this.#parts;
    const { lost, settled } = await queue.join(this.#worker, {
      capacity: this.#capacity,
      leaseMs: leaseIn(open.leaseMs),
      holding: heldIn(open.holding),
      link: this,
    });
    let isDone = false;
    try {
      this.#send({
        ready: true,
        lost: lost.map(BigInt),
        settled: settled.map(BigInt),
      });
      await Promise.race([this.#listen(messages), this.#ended.promise]);
      isDone = !call.isOver;
    } finally {
      const broken = call.peer.isForwarded ? "unknown" : "broken";
      queue.left(this.#worker, this, isDone ? "done" : broken);
    }
  }

  /** Resolves when the worker says no more, and all its results are written. */
  async #listen(messages: AsyncIterator<Uint8Array>): Promise<void> {
    const { queue } = this.#parts;
    let last: Promise<void> | undefined;
    for (;;) {
      const { done, value } = await messages.next();
      if (done) break;
      queue.heard(this.#worker);
      const { results } = decodeRequest(WorkRequestSchema, value);
      if (results.length === 0) {
        this.#send({});
        continue;
      }
      const { lost, written } = queue.settle(this.#worker, resultsIn(results));
      if (lost.length > 0) this.#send({ lost: lost.map(BigInt) });
      const settled = results.map(({ offset }) => offset)
        .filter((offset) => !lost.includes(Number(offset)));
      const answered = written.then(() => void this.#send({ settled }));
      answered.catch((error) => this.end(error));
      last = answered;
    }
    await last;
  }

  /** WorkerLink: the next jobs. */
  give(jobs: readonly HandedJob[]): void {
    const { queue, sink, access } = this.#parts;
    try {
      access.check();
      const isFast = this.#send({ jobs: jobs.map(jobMessage) });
      if (isFast) return;
      queue.setCapacity(this.#worker, 0);
      sink.drained().then(
        () => queue.setCapacity(this.#worker, this.#capacity),
        (error) => this.end(error),
      );
    } catch (error) {
      this.#ended.reject(error);
    }
  }

  /** WorkerLink: the queue serves this call no more. */
  end(reason: ProglogError): void {
    this.#ended.reject(reason);
  }

  /** Whether the worker reads as fast as it is sent. */
  #send(message: MessageInitShape<typeof WorkResponseSchema>): boolean {
    if (this.#parts.call.isOver) return true;
    const answer = create(WorkResponseSchema, message);
    return this.#parts.sink.send(toBinary(WorkResponseSchema, answer));
  }
}

const LEASE_MIN_MS = 1_000;
const LEASE_MAX_MS = 300_000;

function leaseIn(leaseMs: number): number {
  const asked = leaseMs || LEASE_DEFAULT_MS;
  return Math.min(Math.max(asked, LEASE_MIN_MS), LEASE_MAX_MS);
}

function jobMessage(job: HandedJob): Job {
  const { value, key, headers, timestampMs, type } = decodeRecord(
    job.record,
    0,
  );
  return create(JobSchema, {
    offset: BigInt(job.offset),
    attempt: job.attempt,
    redelivered: job.isRepeated,
    appendTimeMs: BigInt(job.appendTimeMs),
    record: {
      ...{ value, key, headers: [...headers], type },
      offset: BigInt(job.offset),
      timestampMs: BigInt(timestampMs),
    },
  });
}

function heldIn(
  results: readonly Pick<WireResult, "offset" | "attempt">[],
): HeldJob[] {
  return results.map(({ offset, attempt }) => ({
    offset: Number(offset),
    attempt,
  }));
}

/** Throws `invalid_argument`. */
function resultsIn(results: readonly WireResult[]): JobResult[] {
  return results.map((result) => ({
    offset: Number(result.offset),
    attempt: result.attempt,
    outcome: outcomeIn(result),
    reason: result.reason,
    ...(result.retryAfterMs !== undefined &&
      { retryAfterMs: Number(result.retryAfterMs) }),
  }));
}

function outcomeIn({ offset, outcome }: WireResult): JobResult["outcome"] {
  switch (outcome) {
    case JobResult_Outcome.DONE:
      return "done";
    case JobResult_Outcome.RETRY:
      return "retry";
    case JobResult_Outcome.DEAD:
      return "dead";
    case JobResult_Outcome.RELEASED:
      return "released";
    default:
      throw new ProglogError(
        "invalid_argument",
        `Cannot settle job ${offset}: its result has no outcome`,
      );
  }
}

/** At the leader. Throws `not_found`. */
function findQueue(
  node: Node,
  open: OpenLog,
  name: string,
): QueueState {
  const state = node.group.queues.get(refIn(open, name));
  if (state !== undefined) return state;
  throw new ProglogError(
    "not_found",
    `There is no queue "${name}" on log "${open.name}"`,
    { details: { log: open.name, queue: name } },
  );
}

/** The queue that a call names, created or changed as its options say; at the leader. */
async function openQueue(
  node: Node,
  open: OpenLog,
  { options, call }: {
    readonly options: QueueOptions;
    readonly call: ServerCall;
  },
): Promise<LeaderQueue> {
  const { group, consumers } = node;
  const ref = refIn(open, options.queue);
  const known = group.queues.get(ref);
  const settings = settingsIn(options);
  const changes = differences(known ?? QUEUE_DEFAULTS, settings);
  if (known !== undefined && changes.length === 0) {
    return consumers.queues.open(known);
  }
  if (known === undefined) checkNew(node, open, options.queue);
  else {
    const createdBy = group.cursors.get(ref)?.createdBy ?? "";
    const made = { log: open.name, what: `queue "${ref.name}"`, createdBy };
    authorizeOwner(node.guard, call.peer, made);
  }
  const answer = await executed(group, {
    section: QUEUES,
    bytes: encodeQueueCommand({
      ...{ kind: "open", ...ref, ...settings },
      offset: known === undefined ? placeIn(open, options) : 0,
      createdBy: call.peer.subject ?? "",
    }),
  });
  if (changes.includes("isByKey")) consumers.queues.restart(ref);
  const state = findQueue(node, open, options.queue);
  const epoch = new ByteReader(answer, "an epoch").varint();
  if (state.epoch === epoch) return consumers.queues.open(state);
  throw new ProglogError("fenced", `Queue "${ref.name}" was reset meanwhile`);
}

function settingsIn(
  { attemptsMax, retryMs, byKey }: QueueOptions,
): Partial<QueueSettings> {
  if (attemptsMax === 0) {
    throw new ProglogError(
      "invalid_argument",
      "Cannot try a job 0 times: attempts_max is at least 1",
    );
  }
  return {
    ...(attemptsMax !== undefined && { attemptsMax }),
    ...(retryMs !== undefined && { retryMs }),
    ...(byKey !== undefined && { isByKey: byKey }),
  };
}

function differences(
  known: QueueSettings,
  asked: Partial<QueueSettings>,
): (keyof QueueSettings)[] {
  const names = ["attemptsMax", "retryMs", "isByKey"] as const;
  return names.filter((name) =>
    asked[name] !== undefined && asked[name] !== known[name]
  );
}

function checkNew(
  node: Node,
  { name: log, state }: OpenLog,
  name: string,
): void {
  const dead = deadLogOf(log);
  if (!isLogName(dead)) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot create a queue on log "${log}": its dead letters cannot have the log ${
        shownName(dead)
      }`,
    );
  }
  const { holder = "" } = node.group.cursors.get({ logId: state.id, name }) ??
    {};
  if (holder !== "") {
    throw new ProglogError(
      "conflict",
      `Cannot make cursor "${name}" a queue: ${holder} reads from it`,
      { details: { cursor: name, holder } },
    );
  }
}
