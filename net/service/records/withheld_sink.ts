/** Tells the reader of a stream that the stream stops at an open transaction. */
import { countWithheld } from "../../../core/cluster/logs/log_ends.ts";
import type { ServedLog } from "../replica.ts";
import type { FetchResponse, Sink } from "../types.ts";

/**
 * A sink that adds the number of withheld records to the first response, so that a
 * reader that stops early gets it too. The number is from the start of the stream,
 * which does not continue if the transaction ends in the meantime.
 */
export class WithheldSink implements Sink<FetchResponse> {
  readonly #sink: Sink<FetchResponse>;
  #report: Pick<FetchResponse, "stableOffset" | "withheldCount"> | undefined;

  constructor(sink: Sink<FetchResponse>, log: ServedLog) {
    this.#sink = sink;
    this.#report = {
      stableOffset: log.stableOffset,
      withheldCount: countWithheld(log),
    };
  }

  /** Whether the first response has been sent. */
  get hasReported(): boolean {
    return this.#report === undefined;
  }

  send(response: FetchResponse): boolean {
    const report = this.#report;
    this.#report = undefined;
    return this.#sink.send(report ? { ...response, ...report } : response);
  }

  hasCapacity(): boolean {
    return this.#sink.hasCapacity();
  }

  drained(): Promise<void> {
    return this.#sink.drained();
  }
}
