/** Reports the calls of the service to the agent's traces, metrics, audit and debug log. */
import type { CallObserver } from "../service/service.ts";
import type { RootLogger } from "../telemetry/logger.ts";
import type { Audit } from "./audit.ts";
import type { CallTraces } from "./call_traces.ts";
import type { Host } from "./host.ts";

/** The dependencies of `createCallObserver`. */
export interface CallObserverOptions {
  readonly host: Pick<Host, "logger" | "events">;
  /** The logger's settings, from which the current level is read. */
  readonly settings: RootLogger["settings"];
  readonly audit: Audit;
  /** The call tracer, or undefined if tracing is off. */
  readonly traces: CallTraces | undefined;
}

/** Returns the observer of an agent's calls. */
export function createCallObserver(
  { host: { logger, events }, settings, audit, traces }: CallObserverOptions,
): CallObserver {
  return {
    started: (call) => traces?.begin(call),
    rejected: (call, error) => {
      events.countFailedCall(error.code);
      audit.rejected(call, error);
    },
    finished: (call, status) => {
      traces?.end(call, status);
      if (settings.level !== "debug") return;
      logger.debug("a call ended", {
        method: call.path,
        status,
        subject: call.peer.subject ?? "nobody",
        address: call.peer.address,
      });
    },
  };
}
