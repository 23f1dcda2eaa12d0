/** Reports the calls of the service to the agent's traces, metrics, audit and debug log. */
import type { ProglogError } from "../../core/errors.ts";
import { MINUTE_MS } from "../../core/timing/time.ts";
import type { CallObserver } from "../service/service.ts";
import type { Call } from "../service/types.ts";
import type { RootLogger } from "../telemetry/logger.ts";
import type { Audit } from "./audit.ts";
import type { CallTraces } from "./call_traces.ts";
import type { Host } from "./host.ts";

/** The dependencies of `createCallObserver`. */
export interface CallObserverOptions {
  readonly host: Pick<Host, "logger" | "events" | "clock">;
  /** The logger's settings, from which the current level is read. */
  readonly settings: RootLogger["settings"];
  readonly audit: Audit;
  /** The call tracer, or undefined if tracing is off. */
  readonly traces: CallTraces | undefined;
}

/** Returns the observer of an agent's calls. */
export function createCallObserver(
  { host, settings, audit, traces }: CallObserverOptions,
): CallObserver {
  const { logger, events } = host;
  const warnIfBlocked = createUpgradeWarning(host);
  return {
    started: (call) => traces?.begin(call),
    rejected: (call, error, reason) => {
      events.countFailedCall(error.code);
      audit.rejected(call, error, reason);
      warnIfBlocked(call, error);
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

/**
 * Returns a function that logs, at most once a minute, why an unfinished upgrade
 * blocks a Kafka request. Most Kafka responses cannot carry the reason.
 */
function createUpgradeWarning(
  { logger, clock }: CallObserverOptions["host"],
): (call: Call, error: ProglogError) => void {
  let silentUntilMs = -Infinity;
  return ({ path }, { details, message }) => {
    const isBlocked = details["kind"] === "upgrade_pending";
    if (!isBlocked || !path.startsWith("/kafka/")) return;
    if (clock.monotonicMs() < silentUntilMs) return;
    silentUntilMs = clock.monotonicMs() + MINUTE_MS;
    const fields = { method: path, reason: message };
    logger.warn(
      "cannot serve a Kafka request until the upgrade has ended",
      fields,
    );
  };
}
