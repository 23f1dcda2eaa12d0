/**
 * Runs the transactions of the native API as atomic writes. A command needs no read
 * barrier: it is committed in the term in which its request was checked, which
 * proves that the leader's state was current.
 */
import {
  type AtomicCommand,
  decodeAtomicResult,
  type IdempotencyKey,
  type RequestKey,
} from "../../../core/cluster/atomic_writes/commands.ts";
import { selectTransactMethod } from "../../../core/cluster/atomic_writes/methods.ts";
import { FEATURES } from "../../../core/cluster/features/feature_levels.ts";
import {
  isProglogError,
  type ProglogError,
  withOutcome,
} from "../../../core/errors.ts";
import { DEFAULT_LOG_ID, type LogId } from "../../../core/ids.ts";
import {
  ATOMIC_WRITE_APPENDS_MAX,
  ATOMIC_WRITE_BYTES_MAX,
  ATOMIC_WRITE_PARTS_MAX,
  KEY_CONDITIONS_MAX,
} from "../../../core/limits.ts";
import { toCallerError } from "../../../core/outcomes.ts";
import { Transactions } from "../../rpc/gen/proglog/v1/transactions_pb.ts";
import type {
  ApiMethod,
  TransactRequest,
  TransactResponse,
} from "../../rpc/types.ts";
import { leaderBarrier } from "../barriers.ts";
import { authorizeRead } from "../cursors/open_cursor.ts";
import type { Dispatcher, UnaryOperation } from "../requests/dispatcher.ts";
import { type Guard, parseLogName } from "../access/guard.ts";
import type { Node } from "../node.ts";
import type { RaftGroup } from "../raft_group.ts";
import { cancelledError } from "../records/produce.ts";
import type { Call } from "../types.ts";
import {
  checkLimit,
  encodeError,
  invalidTransactionError,
  mapParts,
  toError,
} from "./errors.ts";
import {
  toIdempotencyKey,
  toRequestKey,
  validateIdempotencyKey,
} from "./idempotency.ts";
import { KeyConditions, validateKeyConditions } from "./key_conditions.ts";
import { waitForPublication } from "../records/publication.ts";
import { countRecordBytes, getAppendAccess, Resolver } from "./resolve.ts";
import { raiseForRequest } from "../requests/level_raise.ts";

/** The codes of the errors that are stored as the result of an idempotent request. */
const REJECTION_CODES: ReadonlySet<ProglogError["code"]> = new Set([
  "conflict",
  "fenced",
  "invalid_argument",
  "not_found",
  "offset_out_of_range",
  "too_large",
]);

/** Maximum number of evaluations of the key conditions of one request. */
const EVALUATIONS_MAX = 8;

/** The operations on atomic writes. */
export interface AtomicWriteOperations {
  /** Applies all parts of a transaction or none, and resolves when its records are readable. */
  readonly transact: UnaryOperation<TransactRequest, TransactResponse>;
  /** Like `transact`, for a request with key conditions or an idempotency key. */
  readonly transactIf: UnaryOperation<TransactRequest, TransactResponse>;
}

/** Returns the operations on atomic writes. */
export function atomicWriteOperations(
  dispatcher: Dispatcher,
): AtomicWriteOperations {
  const bind = (method: ApiMethod): AtomicWriteOperations["transact"] =>
    dispatcher.unary<TransactRequest, TransactResponse>({
      method,
      servesRecords: true,
      requestBytes: ({ appends }) => countRecordBytes(appends),
    }, (call, request) => {
      checkMethod(method, request);
      return transact(dispatcher.node, call, request);
    });
  return {
    transact: bind(Transactions.method.transact),
    transactIf: bind(Transactions.method.transactIf),
  };
}

/**
 * Throws unless a request has the right method. An older agent would ignore the keys
 * in Transact. In TransactIf, a missing key may be a null that JSON has dropped.
 */
function checkMethod(method: ApiMethod, request: TransactRequest): void {
  const name = selectTransactMethod(request);
  if (method === Transactions.method[name]) return;
  throw invalidTransactionError(
    name === "transactIf"
      ? "expect_keys and idempotency_key require the method TransactIf"
      : "TransactIf requires expect_keys or idempotency_key",
  );
}

function transact(
  node: Node,
  call: Call,
  request: TransactRequest,
): Promise<TransactResponse> {
  validate(request);
  const log = authorize(node.guard, call, request);
  const { raftGroup } = node;
  const isRepeatable = request.producerId === 0n ? "no" : "yes";
  const method = Transactions.method[selectTransactMethod(request)];
  return raftGroup.forwarder.unary(method, call, {
    log,
    request,
    isRepeatable,
    execute: () =>
      new Attempt(raftGroup, call, request).run().catch((error) => {
        throw isProglogError(error)
          ? toCallerError(error, isRepeatable)
          : error;
      }),
  });
}

/** Throws if a request is invalid whatever the state. */
function validate(request: TransactRequest): void {
  const { appends, commits, jobs, producerId, sequence } = request;
  if (appends.length + commits.length + jobs.length === 0) {
    throw invalidTransactionError("it has no appends, commits or jobs");
  }
  if ((producerId === 0n) !== (sequence === 0)) {
    throw invalidTransactionError(
      "producer_id and sequence must be set together",
    );
  }
  checkLimit("appends", {
    count: appends.length,
    limit: ATOMIC_WRITE_APPENDS_MAX,
  });
  checkLimit("commits", {
    count: commits.length,
    limit: ATOMIC_WRITE_PARTS_MAX,
  });
  checkLimit("key conditions", {
    count: appends.reduce((sum, { expectKeys }) => sum + expectKeys.length, 0),
    limit: KEY_CONDITIONS_MAX,
  });
  checkLimit("jobs", { count: jobs.length, limit: ATOMIC_WRITE_PARTS_MAX });
  checkLimit("bytes of records", {
    count: countRecordBytes(appends),
    limit: ATOMIC_WRITE_BYTES_MAX,
  });
  mapParts(
    request,
    "appends",
    ({ log, topic, expectLogId, expectNextOffset }) => {
      if (topic && (log || expectLogId || expectNextOffset !== undefined)) {
        throw invalidTransactionError(
          "an append to a topic cannot have a log, or a condition other than on keys",
        );
      }
    },
  );
  mapParts(request, "appends", validateKeyConditions);
  validateIdempotencyKey(request);
  mapParts(request, "commits", ({ from = 0, nextOffset }) => {
    if (from <= nextOffset) return;
    throw invalidTransactionError(
      `a commit cannot move a cursor back from ${from} to ${nextOffset}`,
    );
  });
}

/** Checks the permissions on all logs of a request, and returns the name of one. */
function authorize(guard: Guard, call: Call, request: TransactRequest): string {
  const authorizeInput = ({ log }: { readonly log: string }): string =>
    authorizeRead({ guard }, log, call);
  const [log] = [
    ...mapParts(request, "appends", (append) => {
      const { name, action } = getAppendAccess(guard, append, call.peer);
      guard.authorize(call.peer, name, action);
      if (append.expectKeys.length > 0) {
        guard.authorize(call.peer, name, "consume");
      }
      return name;
    }),
    ...mapParts(request, "commits", authorizeInput),
    ...mapParts(request, "jobs", authorizeInput),
  ];
  return log!;
}

/** One attempt at a valid request on the leader. */
class Attempt {
  readonly #raftGroup: RaftGroup;
  readonly #call: Call;
  readonly #request: TransactRequest;
  readonly #key: RequestKey;

  constructor(raftGroup: RaftGroup, call: Call, request: TransactRequest) {
    this.#raftGroup = raftGroup;
    this.#call = call;
    this.#request = request;
    this.#key = toRequestKey(request, call.peer.subject);
  }

  /**
   * Runs the request. If another write to the key of a condition intervenes, the
   * conditions are evaluated again, because that write may yet fail.
   */
  async run(): Promise<TransactResponse> {
    for (let count = 1;; count++) {
      const conditions = new KeyConditions(
        this.#raftGroup,
        this.#call,
        this.#request,
      );
      try {
        return await this.#runOnce(conditions);
      } catch (error) {
        const isContended = conditions.watch?.isInvalidated &&
          isProglogError(error, "overloaded");
        if (!isContended || count === EVALUATIONS_MAX) throw error;
      } finally {
        conditions.watch?.close();
      }
    }
  }

  async #runOnce(conditions: KeyConditions): Promise<TransactResponse> {
    const { replica, leaderTerm, consumers } = this.#raftGroup;
    const term = leaderTerm.confirmed ?? await leaderTerm.confirm();
    const original = replica.atomicWrites.findResult(this.#key);
    if (original !== undefined) return await this.#respond(original);
    const command = await this.#prepare(conditions);
    term.throwIfAborted();
    if (this.#call.isClosed) throw cancelledError();
    if (command.kind !== "write") {
      return await this.#respond(await replica.atomicWriter.execute(command));
    }
    // The conditions must see the commits that were acknowledged before they were durable.
    if (command.commits.length > 0) consumers.commits.flush();
    try {
      const result = await replica.atomicWriter.execute(
        command,
        conditions.watch,
      );
      return await this.#respond(
        result,
        command.appends.map(({ logId }) => logId),
      );
    } finally {
      for (const [position, job] of command.jobs.entries()) {
        const { worker } = this.#request.jobs[position]!;
        consumers.queues.get(job)?.removeIfFinished(worker, job.offset);
      }
    }
  }

  /** Returns the command. It raises the feature level last, so that a denied request does not. */
  async #prepare(conditions: KeyConditions): Promise<AtomicCommand> {
    try {
      this.#admitProducer();
      const command = await this.#createCommand(conditions);
      await raiseForRequest(
        { replica: this.#raftGroup.replica, call: this.#call },
        this.#request.idempotencyKey === undefined
          ? FEATURES.atomicWrites
          : FEATURES.idempotencyKeys,
      );
      return command;
    } catch (error) {
      throw isProglogError(error) ? withOutcome(error, "not_done") : error;
    }
  }

  async #createCommand(conditions: KeyConditions): Promise<AtomicCommand> {
    const resolver = new Resolver(this.#raftGroup, this.#call, this.#request);
    try {
      await this.#prepareTargets();
      await resolver.partition(await conditions.evaluate());
      // The policy may have changed during a wait.
      authorize(this.#raftGroup.guard, this.#call, this.#request);
      const parts = resolver.resolve();
      const idempotencyKey = this.#findIdempotencyKey();
      return { kind: "write", ...this.#key, ...parts, idempotencyKey };
    } catch (error) {
      if (!isProglogError(error) || !REJECTION_CODES.has(error.code)) {
        throw error;
      }
      const rejection = { ...this.#key, error: encodeError(error) };
      const idempotencyKey = this.#findIdempotencyKey();
      if (idempotencyKey !== undefined) {
        // A permission on a partition was provisional until its log existed.
        authorize(this.#raftGroup.guard, this.#call, this.#request);
        return { kind: "reject_if_new", ...rejection, idempotencyKey };
      }
      if (this.#key.sequence > 0) return { kind: "reject", ...rejection };
      await leaderBarrier(this.#raftGroup, this.#call);
      throw error;
    }
  }

  #findIdempotencyKey(): IdempotencyKey | undefined {
    const { logs } = this.#raftGroup.replica;
    return toIdempotencyKey(logs, this.#request, this.#call.peer.subject);
  }

  /** Throws if a new producer would exceed the quota of its subject. */
  #admitProducer(): void {
    if (this.#key.sequence === 0) return;
    const error = this.#raftGroup.replica.tables.admitProducer({
      logId: DEFAULT_LOG_ID,
      producerId: this.#key.producerId,
      subject: this.#call.peer.subject,
      nowMs: this.#raftGroup.clock.wallMs(),
    });
    if (error !== undefined) throw error;
  }

  /** Creates missing logs, and waits for paused logs and for leases that are ending. */
  async #prepareTargets(): Promise<void> {
    const { autoCreator, producePauses, consumers, replica } = this.#raftGroup;
    const appends = this.#request.appends.filter(({ records }) =>
      records.length > 0
    );
    await Promise.all(appends.map((append) => {
      const name = parseLogName(append.topic || append.log);
      const mayBeNew = !append.expectLogId && !append.expectNextOffset &&
        append.expectKeys.length === 0;
      return producePauses.run(name, async () => {
        if (mayBeNew) await autoCreator?.ensure(name, this.#call.peer);
      });
    }));
    for (const { log, cursor: name, epoch } of this.#request.commits) {
      const logId = replica.logs.findId(parseLogName(log));
      if (logId === undefined || epoch !== 0) continue;
      await consumers.leases.pendingRelease({ logId, name });
    }
  }

  /**
   * Converts a result to the response, once the records are in `logIds`. A retry waits
   * for all logs, because its names may no longer resolve as they did.
   */
  async #respond(
    encoded: Uint8Array,
    logIds: readonly LogId[] = this.#raftGroup.replica.atomicWrites.listLogs(),
  ): Promise<TransactResponse> {
    const result = decodeAtomicResult(encoded);
    if (result.kind === "duplicate") {
      // The original records may be in other partitions.
      const allLogIds = this.#raftGroup.replica.atomicWrites.listLogs();
      await waitForPublication(this.#raftGroup, allLogIds, this.#call);
      return { offsets: result.offsets, duplicate: true };
    }
    if (result.kind !== "applied") throw toError(result, this.#request);
    await waitForPublication(this.#raftGroup, logIds, this.#call);
    return { offsets: result.offsets };
  }
}
