/** Routes and retries the client's unary calls, and stamps those that write. */
import { isProglogError, outcomeOf, throwNotDone } from "../../core/errors.ts";
import { isSafeToRepeat } from "../../core/outcomes.ts";
import { asProglogError } from "../rpc/error_status.ts";
import { isUnresponsiveError, type Route } from "./connections.ts";
import { type RetryEnvironment, RetryState } from "./retry.ts";
import { awaitWithHealthChecks, type ConnectionPool } from "./routing.ts";
import { type CallPolicy, type UnaryCall, unresponsiveError } from "./unary.ts";
import { isFencedMethod, type WriteFence } from "./write_fence.ts";

/** Maximum time before a call fails over to the leader, however long its timeout. */
const FAILOVER_DELAY_MAX_MS = 60_000;

interface CallerEnvironment extends RetryEnvironment {
  /** Time limit of each call, including retries. */
  readonly timeoutMs: number;
}

/** Sends encoded unary requests over the connections of a pool. */
export class UnaryCaller {
  readonly #env: CallerEnvironment;
  readonly #pool: ConnectionPool;
  readonly #fence: WriteFence;

  constructor(env: CallerEnvironment, pool: ConnectionPool, fence: WriteFence) {
    this.#env = env;
    this.#pool = pool;
    this.#fence = fence;
  }

  /**
   * Makes a unary call, and retries it when that is safe. It waits for slow or
   * unresponsive servers until the timeout, but by default fails immediately if
   * every server refuses the connection.
   */
  async call(
    policy: CallPolicy,
    path: string,
    request: Uint8Array,
  ): Promise<Uint8Array> {
    const retry = new RetryState(this.#env, this.#env.timeoutMs);
    if (policy.startedMs !== undefined) retry.startAt(policy.startedMs);
    const { deadlineMs } = retry;
    const isFenced = isFencedMethod(path);
    let mayBeApplied = false;
    for (;;) {
      let route: Route;
      try {
        route = await this.#routeWithRetries(policy, retry);
      } catch (error) {
        // Routing sends no request, so only an earlier attempt can have had an effect.
        if (mayBeApplied) throw error;
        throwNotDone(error);
      }
      policy.onAttempt?.(route.address);
      const stamp = isFenced ? this.#fence.stamp(this.#pool.term) : undefined;
      try {
        return await this.#attemptUnary(route, policy, {
          path,
          request,
          deadlineMs,
          sharedHeader: stamp?.header,
        });
      } catch (error) {
        const cause = asProglogError(error);
        if (stamp && this.#fence.recordFailure(stamp, cause)) continue;
        const failure = retry.errorToReport(cause);
        this.#pool.reportFailure(route, failure);
        policy.onFailure?.(failure);
        mayBeApplied ||= outcomeOf(failure) === "unknown";
        if (!isSafeToRepeat(failure, policy.isRepeatable)) throw failure;
        await retry.backOff(failure);
        if (policy.failsOverToLeader) policy = { ...policy, kind: "write" };
      }
    }
  }

  async #routeWithRetries(
    { kind, waitsForRestart }: CallPolicy,
    retry: RetryState,
  ): Promise<Route> {
    for (;;) {
      try {
        return await retry.withDeadline(
          this.#pool.route(retry.getNextKind(kind)),
        );
      } catch (error) {
        const mayRestart = waitsForRestart && isProglogError(error) &&
          error.details["kind"] !== "client_closed";
        if (!mayRestart && !isUnresponsiveError(error)) throw error;
        await retry.backOff(asProglogError(error));
      }
    }
  }

  /**
   * Makes one attempt at a unary call. The attempt is abandoned if the server
   * is unresponsive and another server is the leader. A repeatable call is also
   * abandoned if the server responds but has lost contact with the leader.
   */
  async #attemptUnary(
    { client, address }: Route,
    { kind, isRepeatable, failsOverToLeader }: CallPolicy,
    { path, request, deadlineMs, sharedHeader }: UnaryCall,
  ): Promise<Uint8Array> {
    const pool = this.#pool;
    const abortController = new AbortController();
    const { signal } = abortController;
    const stopListening = pool.onPartitioned((partitionedAddress, symptom) => {
      const shouldAbandon = symptom === "silent" || isRepeatable === "yes";
      if (partitionedAddress === address && shouldAbandon) {
        abortController.abort();
      }
    });
    const cancelFailover = failsOverToLeader
      ? this.#env.scheduler.after(
        Math.min(this.#env.timeoutMs / 2, FAILOVER_DELAY_MAX_MS),
        () => {
          const { leader = address, followers } = pool.endpoints;
          if (leader !== address && followers.length > 0) {
            abortController.abort();
          }
        },
      )
      : undefined;
    const response = client.unary(path, request, {
      deadlineMs,
      signal,
      sharedHeader,
    });
    try {
      return await awaitWithHealthChecks(response, {
        ...this.#env,
        pool,
        address,
        kind,
      });
    } catch (error) {
      throw signal.aborted ? unresponsiveError(address) : error;
    } finally {
      cancelFailover?.();
      stopListening();
    }
  }
}
