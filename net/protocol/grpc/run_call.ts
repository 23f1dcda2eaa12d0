/**
 * Runs a gRPC method on behalf of another protocol, with the same
 * authentication, statistics, auditing and tracing as a gRPC call.
 */
import type { Clock } from "../../../core/env.ts";
import type { CountedMethod } from "./call_times.ts";
import { type ServerHooks, toStatusError } from "./connection_host.ts";
import { STATUS, type StatusCode } from "./status.ts";
import type { InterceptedCall, Peer } from "./types.ts";

/** The server hooks and clock that `runCall` uses. */
export interface CallHooks
  extends
    Pick<ServerHooks, "intercept" | "onHandlerError" | "onCallEnd">,
    Required<Pick<ServerHooks, "mapError">> {
  readonly clock: Pick<Clock, "monotonicMs">;
}

/**
 * Runs the interceptor and `handle`, and records the result. Any failure is
 * thrown as a `StatusError`.
 */
export async function runCall<T>(
  hooks: CallHooks,
  { counts }: Pick<CountedMethod, "counts">,
  call: InterceptedCall & { peer: Peer },
  handle: () => T | Promise<T>,
): Promise<T> {
  const startedMs = hooks.clock.monotonicMs();
  counts.started += 1;
  counts.messagesReceived += 1;
  let code: StatusCode = STATUS.OK;
  try {
    const peer = hooks.intercept?.(call);
    call.peer = (peer instanceof Promise ? await peer : peer) ?? call.peer;
    return await handle();
  } catch (cause) {
    const error = toStatusError(cause, call, hooks);
    code = error.code;
    throw error;
  } finally {
    counts.recordEnd(code, startedMs);
    hooks.onCallEnd?.(call, code);
  }
}
