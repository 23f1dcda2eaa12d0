/**
 * Builds the operations of the service from their specifications. Every
 * operation, in every protocol, passes through the same steps here: the check
 * that the node is not fenced (barred from serving records), auditing, the
 * limit on open streams, and rate limits. Operations that need the leader are
 * also authorized and routed here.
 */
import { assert } from "../../../core/assert.ts";
import { type Cold, isCold } from "../../../core/cold_read.ts";
import type { Repeatable } from "../../../core/outcomes.ts";
import type { ApiMethod, Fields, Plain } from "../../rpc/types.ts";
import { findRequiredPosition } from "../../write_fence.ts";
import { confirmCallerIsWaiting } from "./abandoned_calls.ts";
import { failIfArchiveStalls } from "./archive_stall.ts";
import { leaderBarrier } from "../barriers.ts";
import { waitForRead } from "../cold_reads.ts";
import { checkCredential, isAccessError } from "../access/guard.ts";
import type { RaftGroup } from "../raft_group.ts";
import type { OpenStreams } from "../limits/open_streams.ts";
import type { Account, Direction } from "../limits/accounts.ts";
import type { PrepaidQuota, SubjectLimits } from "../limits/subject_limits.ts";
import { ThrottledSink, throttleRequests } from "../limits/throttle.ts";
import type { Node } from "../node.ts";
import type { Call, RequestStream, Sink } from "../types.ts";

/** An operation with one request and one response. */
export type UnaryOperation<Request, Response> = (
  call: Call,
  request: Request,
) => Promise<Response>;

/** A unary operation whose request and response have the fields of two API messages. */
export type ApiOperation<Request, Response> = UnaryOperation<
  Plain<Request>,
  Fields<Response>
>;

/** An operation with one request and a stream of responses. */
export type StreamOperation<Request, Response> = (
  call: Call,
  request: Request,
  sink: Sink<Response>,
) => Promise<void>;

/** An operation with a stream in each direction. */
export type DuplexOperation<Request, Response> = (
  call: Call,
  requests: RequestStream<Request>,
  sink: Sink<Response>,
) => Promise<void>;

/** The fields that describe a change in a line of the audit log. */
export type AuditFields = Readonly<Record<string, unknown>>;

/** The policies that apply to an operation. */
export interface OperationSpec<Request, Response> {
  readonly method: ApiMethod;
  /** Whether the operation is exempt from the caller's rate limits. */
  readonly isUnlimited?: boolean;
  /**
   * Whether the operation serves records or positions, and is therefore
   * rejected by a fenced node. Other operations remain available to operators.
   */
  readonly servesRecords?: boolean;
  /** Reports whether a request makes a change that belongs in the audit log. */
  readonly isAudited?: (request: Request) => boolean;
  /** Returns the lines to audit in place of the request. A failed request has no response. */
  readonly toAuditLines?: (
    request: Request,
    response: Response | undefined,
  ) => AuditFields[];
  /** Returns the fields of a response to audit together with the request. */
  readonly toAuditResult?: (response: Response) => AuditFields;
  /** Returns the bytes of a request that count against the caller's limit. */
  readonly requestBytes?: (request: Request) => number;
  /** Returns the bytes of a response that count against the caller's limit. */
  readonly responseBytes?: (response: Response) => number;
}

/** The specification of an operation that runs on the leader. */
export interface LeaderSpec<Request, Response>
  extends OperationSpec<Request, Response> {
  /** Checks the caller's permission, and returns the log whose leader is needed. */
  readonly authorize: (call: Call, request: Request) => string;
  /** Whether the request is idempotent. The default is "no". */
  readonly isRepeatable?: Repeatable;
  /** Whether the response acknowledges an append, and must therefore never be withheld. */
  readonly isAppend?: boolean;
  /** Whether the request changes which log a name refers to, and must therefore not run late. */
  readonly changesName?: boolean;
  /**
   * Runs the request on the leader, after a read barrier. It may return `Cold`
   * only if it has changed nothing. The request then waits for the read, is
   * authorized again, and is retried.
   */
  readonly execute: (
    raftGroup: RaftGroup,
    call: Call,
    request: Request,
  ) => Response | Cold | Promise<Response | Cold>;
}

/** A change that a caller requested. */
export interface AuditedChange {
  /** The method, or the name of an operation that has none. */
  readonly method: ApiMethod | string;
  readonly call: Call;
  /** The decoded request, or undefined if it was malformed. */
  readonly request: unknown;
  /** The fields to log in place of the request. */
  readonly fields?: AuditFields;
  /** The fields of the response to log in addition. */
  readonly result?: AuditFields | undefined;
}

/** A request that a protocol could not decode. */
export interface MalformedRequest {
  readonly method: ApiMethod;
  readonly sizeBytes: number;
  /** The error of the decoder. */
  readonly error: unknown;
}

/** Records the changes that callers request. */
export interface AuditLog {
  /** Records a change that succeeded. */
  succeeded(change: AuditedChange): void;
  /**
   * Records a failed change. It is not called for authorization failures, which
   * `CallObserver.rejected` reports.
   */
  failed(change: AuditedChange, error: unknown): void;
}

/** The dependencies of a `Dispatcher`. */
export interface DispatcherOptions {
  readonly node: Node;
  readonly limits: SubjectLimits;
  readonly streams: OpenStreams;
  readonly auditLog?: AuditLog | undefined;
}

/** Returns true. Use it as `isAudited` if every request makes a change. */
export function always(): boolean {
  return true;
}

/** Reports whether a request is not a dry run. Use it as `isAudited`. */
export function unlessDryRun(
  { dryRun }: { readonly dryRun?: boolean },
): boolean {
  return !dryRun;
}

/** Wraps the implementations of operations in the steps that all of them share. */
export class Dispatcher {
  readonly node: Node;
  /** The rate limits of the calls that are prepaid. */
  readonly quota: PrepaidQuota;
  readonly #options: DispatcherOptions;
  /** The specifications of the unary and server-streaming operations. */
  readonly #specs = new Map<ApiMethod, OperationSpec<never, never>>();

  constructor(options: DispatcherOptions) {
    this.node = options.node;
    this.quota = options.limits;
    this.#options = options;
  }

  /** Returns an operation that starts on the node that receives it. */
  unary<Request, Response>(
    spec: OperationSpec<Request, Response>,
    execute: (call: Call, request: Request) => Response | Promise<Response>,
  ): UnaryOperation<Request, Response> {
    this.#specs.set(spec.method, spec);
    return this.#withAudit(spec, this.withoutMethod(spec, execute));
  }

  /**
   * Returns a unary operation that has no method in the API, and therefore can be
   * neither forwarded nor audited by its specification.
   */
  withoutMethod<Request, Response>(
    spec: Omit<OperationSpec<Request, Response>, "method" | "isAudited">,
    execute: (call: Call, request: Request) => Response | Promise<Response>,
  ): UnaryOperation<Request, Response> {
    const { limits } = this.#options;
    const executeLimited = async (
      account: Account,
      call: Call,
      request: Request,
    ): Promise<Response> => {
      // A commit or a heartbeat must not wait for the records of its subject.
      const bytes = spec.requestBytes?.(request) ??
        (spec.responseBytes === undefined ? undefined : 0);
      const delay = limits.admit(account, call, bytes);
      if (delay !== undefined) await delay;
      const response = await execute(call, request);
      // The size of the response is known only now, so the charge delays the
      // next request.
      limits.charge(account, spec.responseBytes?.(response) ?? 0);
      return response;
    };
    // An async function would wrap the promise of every operation in another one.
    return (call, request) => {
      try {
        const account = this.#admit(spec, call);
        return account === undefined
          ? Promise.resolve(execute(call, request))
          : executeLimited(account, call, request);
      } catch (error) {
        return Promise.reject(error);
      }
    };
  }

  /** Returns an operation without a method that runs on this node's Raft group. */
  onRaftGroup<Request, Response>(
    execute: (
      group: RaftGroup,
      call: Call,
      request: Request,
    ) => Response | Promise<Response>,
  ): UnaryOperation<Request, Response> {
    return this.withoutMethod(
      {},
      (call, request) => execute(this.node.raftGroup, call, request),
    );
  }

  /**
   * Adds auditing to an operation without a method. The audit line has `name` and
   * the string fields of the request.
   */
  audited<Request, Response>(
    name: string,
    operation: UnaryOperation<Request, Response>,
  ): UnaryOperation<Request, Response> {
    return this.#withAudit({ method: name, isAudited: always }, operation);
  }

  /** Returns an operation that runs on the leader of the log that it concerns. */
  onLeader<Request, Response>(
    spec: LeaderSpec<Request, Response>,
  ): UnaryOperation<Request, Response> {
    return this.unary(
      spec,
      (call, request) => runOnLeader(this.node, spec, { call, request }),
    );
  }

  /** Returns an operation with a stream of responses. */
  stream<Request, Response>(
    spec: OperationSpec<Request, Response>,
    execute: StreamOperation<Request, Response>,
  ): StreamOperation<Request, Response> {
    const { limits, streams } = this.#options;
    this.#specs.set(spec.method, spec);
    return (call, request, sink) =>
      streams.run(call, async () => {
        const account = this.#admit(spec, call);
        if (spec.isUnlimited) return execute(call, request, sink);
        if (account !== undefined) {
          await limits.admit(account, call, spec.requestBytes?.(request) ?? 0);
          await limits.waitForByteQuota(account, call);
        }
        const throttle = { limits, direction: getDirection(spec), call };
        const throttled = new ThrottledSink(sink, throttle, spec.responseBytes);
        await execute(call, request, throttled);
      });
  }

  /** Returns an operation with a stream in each direction. */
  duplex<Request, Response>(
    spec: OperationSpec<Request, Response>,
    execute: DuplexOperation<Request, Response>,
  ): DuplexOperation<Request, Response> {
    const { limits, streams } = this.#options;
    return (call, requests, sink) =>
      streams.run(call, async () => {
        const account = this.#admit(spec, call);
        if (spec.isUnlimited) return await execute(call, requests, sink);
        if (account !== undefined) await limits.admit(account, call, 0);
        const throttle = { limits, direction: getDirection(spec), call };
        await execute(
          call,
          throttleRequests(requests, throttle, spec.requestBytes),
          new ThrottledSink(sink, throttle, spec.responseBytes),
        );
      });
  }

  /** Applies an operation's limits and audit to a malformed request, and rejects it. */
  async rejectMalformed(
    call: Call,
    { method, sizeBytes, error }: MalformedRequest,
  ): Promise<never> {
    const { limits, auditLog } = this.#options;
    const spec = this.#specs.get(method);
    assert(spec !== undefined, "The method has no operation");
    const account = this.#admit(spec, call);
    if (account !== undefined) await limits.admit(account, call, sizeBytes);
    if (spec.isAudited !== undefined) {
      auditLog?.failed({ method, call, request: undefined }, error);
    }
    throw error;
  }

  /**
   * Throws if the operation serves records and this node must not. Otherwise
   * returns the account that is charged for the call, if any.
   */
  #admit(
    spec: Pick<
      OperationSpec<never, never>,
      "isUnlimited" | "servesRecords" | "responseBytes"
    >,
    call: Call,
  ): Account | undefined {
    const fencedError = spec.servesRecords ? this.node.fencedError : undefined;
    if (fencedError !== undefined) throw fencedError;
    return spec.isUnlimited
      ? undefined
      : this.#options.limits.getAccount(call, getDirection(spec));
  }

  #withAudit<Request, Response>(
    { method, isAudited, toAuditLines, toAuditResult }:
      & Pick<AuditedChange, "method">
      & Pick<
        OperationSpec<Request, Response>,
        "isAudited" | "toAuditLines" | "toAuditResult"
      >,
    operation: UnaryOperation<Request, Response>,
  ): UnaryOperation<Request, Response> {
    const { auditLog } = this.#options;
    if (auditLog === undefined || isAudited === undefined) return operation;
    return async (call, request) => {
      if (!isAudited(request)) return await operation(call, request);
      const change = { method, call, request };
      const describe = (response?: Response): AuditedChange[] =>
        toAuditLines?.(request, response).map((fields) => ({
          ...change,
          fields,
        })) ?? [change];
      try {
        const response = await operation(call, request);
        const result = toAuditResult?.(response);
        for (const line of describe(response)) {
          auditLog.succeeded({ ...line, result });
        }
        return response;
      } catch (error) {
        // The client repeats a write whose stamp was refused.
        const isFinal = findRequiredPosition(error) === undefined;
        if (isFinal && !isAccessError(error)) {
          auditLog.failed(describe()[0]!, error);
        }
        throw error;
      }
    };
  }
}

function getDirection(
  { responseBytes }: Pick<OperationSpec<never, never>, "responseBytes">,
): Direction {
  return responseBytes === undefined ? "produce" : "consume";
}

/**
 * Authorizes a request and runs it on the leader. Operations that also have work to do
 * on the receiving node call this directly.
 */
export function runOnLeader<Request, Response>(
  node: Node,
  spec: LeaderSpec<Request, Response>,
  { call, request }: { readonly call: Call; readonly request: Request },
): Promise<Response> {
  const log = spec.authorize(call, request);
  const { raftGroup } = node;
  const { generation } = node.guard;
  const authorize = (): void => {
    if (node.guard.generation === generation) return;
    // A listing has no permission of its own to check.
    checkCredential(call.peer);
    spec.authorize(call, request);
  };
  const execute = async (): Promise<Response> => {
    for (;;) {
      await leaderBarrier(raftGroup, call);
      // The policy, or the topic of the log, may have changed during a wait.
      spec.authorize(call, request);
      const response = await spec.execute(raftGroup, call, request);
      if (!isCold(response)) return response;
      await waitForRead(response, call.signal, call.deadlineMs);
      raftGroup.writeFences.check(call);
    }
  };
  const { isRepeatable = "no" } = spec;
  const run = (): Promise<Response> =>
    raftGroup.forwarder.unary(spec.method, call, {
      log,
      request,
      isRepeatable,
      authorize: spec.isAppend ? undefined : authorize,
      execute: () =>
        failIfArchiveStalls(raftGroup, call, {
          response: execute(),
          isRepeatable,
        }),
    });
  return spec.changesName
    ? confirmCallerIsWaiting(call, raftGroup.scheduler).then(run)
    : run();
}
