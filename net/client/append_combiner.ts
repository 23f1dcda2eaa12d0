/**
 * Combines concurrent appends to one log into one request, which costs the client and
 * the agent far less than a request for each.
 */
import type { Accepted } from "../../core/cluster/proposal.ts";
import { checkRecords } from "../../core/log/record/record_walk.ts";
import { isInvalidRequest } from "../../core/outcomes.ts";
import { deferred } from "../../core/timing/deferred.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
  joinRecords,
} from "../rpc/log_messages.ts";
import type { ProduceRequest } from "../rpc/types.ts";

/** Maximum size of the records of a combined request. */
export const COMBINED_BYTES_MAX = 64 * 1024;

/** The fields of a request that make an append conditional. */
type Conditions = Pick<ProduceRequest, "expectNextOffset" | "offsetDeltas">;

/** The appends that wait for one request. */
interface Group {
  readonly appends: {
    readonly records: Uint8Array;
    readonly count: number;
    readonly result: PromiseWithResolvers<Accepted>;
  }[];
  bytes: number;
}

/**
 * Sends the appends of a client, to each log in the order of the calls. An append is
 * sent at once, and those that follow it before the next microtask share a request.
 * No append waits for a timer or for the response to another.
 */
export class AppendCombiner {
  readonly #call: (request: Uint8Array) => Promise<Uint8Array>;
  /** The open group of each log that has had an append since the last microtask. */
  readonly #groups = new Map<string, Group>();

  /** `call` sends an encoded Produce request, and retries it only if it was not applied. */
  constructor(call: (request: Uint8Array) => Promise<Uint8Array>) {
    this.#call = call;
  }

  /**
   * Appends encoded records atomically. They have a request of their own if they are
   * conditional, large or malformed.
   */
  append(
    log: string,
    records: Uint8Array,
    conditions: Conditions,
  ): Promise<Accepted> {
    const group = this.#groups.get(log);
    if (group === undefined) {
      this.#open(log);
      return this.#send(log, records, conditions);
    }
    const count = countCombinable(records, conditions);
    if (count === 0 || group.bytes + records.length > COMBINED_BYTES_MAX) {
      this.#flush(log, group);
    }
    if (count === 0) return this.#send(log, records, conditions);
    const result = deferred<Accepted>();
    // The caller may reuse its buffer.
    group.appends.push({ records: new Uint8Array(records), count, result });
    group.bytes += records.length;
    return result.promise;
  }

  #open(log: string): void {
    const group = { appends: [], bytes: 0 };
    this.#groups.set(log, group);
    Promise.resolve().then(() => {
      this.#groups.delete(log);
      this.#flush(log, group);
    });
  }

  #flush(log: string, group: Group): void {
    if (group.appends.length === 0) return;
    const appends = group.appends.splice(0);
    group.bytes = 0;
    const joined = joinRecords(appends.map(({ records }) => records));
    this.#send(log, joined).then(({ offset }) => {
      for (const { count, result } of appends) {
        result.resolve({ offset, count });
        offset += count;
      }
    }, (error) => {
      // One invalid append, or their total size, must not fail the others.
      const isResent = appends.length > 1 && isInvalidRequest(error);
      for (const { records, result } of appends) {
        if (isResent) result.resolve(this.#send(log, records));
        else result.reject(error);
      }
    });
  }

  async #send(
    log: string,
    records: Uint8Array,
    { expectNextOffset, offsetDeltas }: Conditions = {},
  ): Promise<Accepted> {
    const request = encodeProduceRequest({
      log,
      expectNextOffset,
      offsetDeltas,
      records,
      producerId: 0n,
      sequence: 0,
    });
    return decodeProduceResponse(await this.#call(request));
  }
}

/** Returns the number of records of an append, or 0 if it must not be combined. */
function countCombinable(
  records: Uint8Array,
  { expectNextOffset, offsetDeltas }: Conditions,
): number {
  if (expectNextOffset !== undefined || offsetDeltas !== undefined) return 0;
  if (records.length > COMBINED_BYTES_MAX) return 0;
  const validation = checkRecords(records);
  return validation.ok ? validation.count : 0;
}
