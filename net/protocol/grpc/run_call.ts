/**
 * Runs a method for a client of another protocol than gRPC, with what happens before
 * and after every call: the gate, the counts, the audit and the traces.
 */
import type { Clock } from "../../../core/env.ts";
import type { CountedMethod } from "./call_times.ts";
import { asStatus, type ServerHooks } from "./connection_host.ts";
import { STATUS, type StatusCode } from "./status.ts";
import type { InterceptedCall, Peer } from "./types.ts";

export interface CallHooks
  extends
    Pick<ServerHooks, "intercept" | "onHandlerError" | "onCallEnd">,
    Required<Pick<ServerHooks, "statusOf">> {
  readonly clock: Pick<Clock, "monotonicMs">;
}

/** Throws the StatusError with which the call ends. */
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
    call.peer = hooks.intercept?.(call) ?? call.peer;
    return await handle();
  } catch (cause) {
    const error = asStatus(cause, call, hooks);
    code = error.code;
    throw error;
  } finally {
    counts.end(code, startedMs);
    hooks.onCallEnd?.(call, code);
  }
}
