/** The counters of the Kafka listener that metrics export. */
import type { Clock } from "../../../core/env.ts";
import type { ErrorCode } from "../../../core/errors.ts";
import { Histogram } from "../../../core/collections/histogram.ts";
import type { Api } from "../../protocol/kafka/schema.ts";

/** The first error of a request. "internal" means that its handler has a bug. */
type Failure = ErrorCode | "internal";

/** The counters of fetch sessions. */
export interface FetchSessionStats {
  openCount: number;
  /** The number of requests that got no session, or lost it, for lack of memory. */
  refusedCount: number;
}

/** The counters of the APIs that have been called. */
export class RequestStats {
  /** The counters by the name of the API. */
  readonly byApi = new Map<string, ApiStats>();
  /** The number of SASL logins that were rejected. */
  failedLoginCount = 0;
  readonly fetchSessions: FetchSessionStats = {
    openCount: 0,
    refusedCount: 0,
  };
  readonly #clock: Pick<Clock, "monotonicMs">;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Returns the counters of an API. */
  of({ name }: Api): ApiStats {
    let stats = this.byApi.get(name);
    if (stats === undefined) {
      stats = new ApiStats(this.#clock);
      this.byApi.set(name, stats);
    }
    return stats;
  }
}

/** The counters of one API. */
export class ApiStats {
  /** The number of requests that have started. */
  startedCount = 0;
  /** The number of requests that reported an error, by their first error. */
  readonly failedCounts = new Map<Failure, number>();
  /** The durations of the completed requests. */
  readonly durationSeconds = Histogram.ofSeconds();
  readonly #clock: Pick<Clock, "monotonicMs">;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Counts a request, and returns its start time. */
  begin(): number {
    this.startedCount += 1;
    return this.#clock.monotonicMs();
  }

  /** Records the duration and the result of a request. */
  end(startedMs: number, failure: Failure | undefined): void {
    const durationMs = this.#clock.monotonicMs() - startedMs;
    this.durationSeconds.observe(durationMs / 1_000);
    if (failure === undefined) return;
    this.failedCounts.set(failure, (this.failedCounts.get(failure) ?? 0) + 1);
  }
}
