/** Clients of the HTTP streams and of the JSON API. */
import { fail } from "../../world/fail.ts";
import type { ClientMachine } from "../client_machine.ts";
import type { LogModel, Write } from "../model/log_model.ts";
import { sendHttp, type SimHttpResponse } from "./http_requests.ts";
import type { Workload, WorkloadContext } from "./workload.ts";

/** The statuses of a request that has had no effect. */
const REJECTIONS: readonly number[] = [403, 404, 429];
/** The statuses that faults may cause. The outcome of a write is unknown. */
const FAILURES: readonly number[] = [503, 504, 507];

const STREAM_TYPE = "application/octet-stream";

/** The protocols over HTTP in which a client can append. */
export type HttpProtocol = "stream" | "json";

/**
 * Appends one value, tells the model the outcome, and returns the status if there
 * is one. It uses JSON unless the log is a stream.
 */
export async function appendOverHttp(
  machine: ClientMachine,
  write: Write,
  options: { protocol: HttpProtocol; subject: string },
): Promise<number | undefined> {
  const { log, values: [value] } = write;
  const protocol = log.isStream ? options.protocol : "json";
  const request = protocol === "stream"
    ? {
      path: `/v1/stream/${log.name}`,
      contentType: STREAM_TYPE,
      body: value,
      // With many producers, a stream stores deltas of its state.
      headers: {
        "producer-id": value,
        "producer-epoch": "0",
        "producer-seq": "0",
      },
    }
    : {
      path: "/log.v1.Log/Produce",
      contentType: "application/json",
      body: JSON.stringify({ log: log.name, record: { value: btoa(value) } }),
    };
  const response = await sendHttp(machine, {
    ...request,
    subject: options.subject,
    method: "POST",
  });
  if (response === undefined) return undefined;
  const { status, body } = response;
  machine.world.countEvent(`${protocol}_append_${status}`);
  if (status >= 300) checkFailure(log, response);
  else if (protocol === "stream") log.acknowledge(write, getEnd(response) - 1);
  else log.acknowledge(write, Number(JSON.parse(body).offset ?? 0));
  if (REJECTIONS.includes(status)) log.reject(write);
  return status;
}

/** A client that appends to random logs in both protocols, and never retries. */
export class HttpWriter implements Workload {
  readonly name = "the HTTP writer";
  readonly pauseMaxMs = 1_500;
  readonly #context: WorkloadContext;

  constructor(context: WorkloadContext) {
    this.#context = context;
  }

  async step(): Promise<boolean> {
    const { machine, model } = this.#context;
    const log = model.pickLog(machine.random);
    if (log.deletion === "none") await this.#makeStream(log);
    const protocol = machine.random.chance(0.7) ? "stream" : "json";
    // A stream stores a delta only directly after another of its appends.
    for (let count = machine.random.pick([1, 1, 4]); count > 0; count--) {
      const write = log.beginHttpWrite("h");
      await appendOverHttp(machine, write, { protocol, subject: "root" });
      if (write.acknowledgedMs === undefined) return false;
    }
    return true;
  }

  async #makeStream(log: LogModel): Promise<void> {
    if (log.isStream) return;
    log.putCount += 1;
    log.putsInFlight += 1;
    const response = await sendHttp(this.#context.machine, {
      subject: "root",
      method: "PUT",
      path: `/v1/stream/${log.name}`,
      contentType: STREAM_TYPE,
    });
    log.putsInFlight -= 1;
    if (response === undefined) return;
    log.isStream = response.status < 300;
    if (!log.isStream) checkFailure(log, response);
  }
}

/** A client that reads each log as a stream, from a different node each time. */
export class StreamReader implements Workload {
  readonly name = "the stream reader";
  readonly pauseMaxMs = 1_500;
  readonly #context: WorkloadContext;
  readonly #positions = new Map<LogModel, number>();

  constructor(context: WorkloadContext) {
    this.#context = context;
  }

  async step(): Promise<boolean> {
    const { machine, model } = this.#context;
    const log = model.pickLog(machine.random);
    const { knownEnd } = log.history;
    const from = this.#positions.get(log) ?? 0;
    const response = await sendHttp(machine, {
      subject: "root",
      method: "GET",
      path: `/v1/stream/${log.name}?offset=${String(from).padStart(16, "0")}`,
    });
    if (response === undefined) return false;
    machine.world.countEvent(`stream_read_${response.status}`);
    if (response.status === 200) this.#handleRecords(log, from, response);
    else if (response.status === 410) this.#skipDeleted(log, from);
    else checkFailure(log, response);
    return (this.#positions.get(log) ?? 0) >= knownEnd;
  }

  #handleRecords(log: LogModel, from: number, response: SimHttpResponse): void {
    const end = getEnd(response);
    if (end < from) {
      fail(`Streams: ${log.name} went back from ${from} to ${end}`);
    }
    log.recordStreamRead({ from, end, text: response.body });
    this.#positions.set(log, end);
  }

  /** Continues after the records that the model permits to be deleted. */
  #skipDeleted(log: LogModel, from: number): void {
    log.checkStart(from + 1, this.name);
    const { deletions, knownEnd } = log.history;
    this.#positions.set(log, Math.min(deletions.permittedStart, knownEnd));
  }
}

/** Returns the offset at which the next read of a stream continues. */
export function getEnd({ headers }: SimHttpResponse): number {
  return Number(headers["stream-next-offset"]);
}

/** Fails unless a fault or a deletion explains the status of a response. */
export function checkFailure(
  log: LogModel,
  { status, body }: SimHttpResponse,
): void {
  if (status === 404) return log.checkMissing("an HTTP client");
  if (REJECTIONS.includes(status) || FAILURES.includes(status)) return;
  if (status === 500 && body.includes("OUTCOME_UNKNOWN")) return;
  fail(`HTTP: a request for ${log.name} failed with ${status}: ${body}`);
}
