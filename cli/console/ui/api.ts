/**
 * The page's RPC client. It sends calls as JSON to the console server, which
 * forwards them to the cluster with the visitor's credentials.
 */
import { errorMessage } from "./format.ts";
import type { Batch } from "./messages.ts";
import { checkSession, toUrl } from "./session.ts";

/** The `google.rpc.ErrorInfo` of a failed call. */
interface ErrorInfo {
  readonly reason?: string;
  readonly metadata?: Readonly<Record<string, string>>;
}

/** A failed call, with the error code and message from the cluster. */
export class CallError extends Error {
  readonly code: string;
  readonly info: ErrorInfo;

  constructor(code: string, message: string, info: ErrorInfo = {}) {
    super(message);
    this.code = code;
    this.info = info;
  }
}

interface CallOptions {
  /**
   * The address of the node that must handle the call. By default, any node may
   * handle it.
   */
  readonly node?: string;
  readonly signal?: AbortSignal;
}

/** Sends a request to the console server. A network failure is no `CallError`. */
async function send(path: string, init?: RequestInit): Promise<Response> {
  try {
    return await fetch(toUrl(path), init);
  } catch (error) {
    // Browsers report every network failure as a TypeError, without its reason.
    if (!(error instanceof TypeError)) throw error;
    throw new Error("The console cannot be reached", { cause: error });
  }
}

function post(method: string, request: object, options: CallOptions) {
  return send(`/${method}`, {
    method: "POST",
    body: JSON.stringify(request),
    headers: {
      "content-type": "application/json",
      ...(options.node === undefined ? {} : { "proglog-node": options.node }),
    },
    signal: options.signal ?? null,
  });
}

/**
 * Maximum number of running calls that may wait for a leader. A browser opens only six
 * connections to the console, and the status of the nodes must not wait for one.
 */
const LEADER_CALLS_MAX = 3;
/** The method that lists the nodes. Any node responds to it at once. */
export const GET_SERVERS = "log.v1.Log/GetServers";
let leaderCallCount = 0;
/** The functions that start the waiting calls, in order. */
const waitingCalls: (() => void)[] = [];

/** Runs a call that may wait for a leader, as soon as few enough others are running. */
async function runInTurn(start: () => Promise<Response>): Promise<Response> {
  if (leaderCallCount < LEADER_CALLS_MAX) leaderCallCount += 1;
  else await new Promise<void>((resolve) => waitingCalls.push(resolve));
  try {
    return await start();
  } finally {
    const startNext = waitingCalls.shift();
    if (startNext === undefined) leaderCallCount -= 1;
    else startNext();
  }
}

/** Makes a unary call and returns the response. Throws a `CallError` if the call fails. */
export async function call<Result>(
  method: string,
  request: object = {},
  options: CallOptions = {},
): Promise<Result> {
  const start = () => post(method, request, options);
  const needsLeader = options.node === undefined && method !== GET_SERVERS;
  const response = await (needsLeader ? runInTurn(start) : start());
  if (response.ok) return await response.json();
  throw await readError(response);
}

/** Like `call`, for a change. Its error says if the change may have been made. */
export async function callChange<Result>(
  method: string,
  request: object,
  options: CallOptions = {},
): Promise<Result> {
  try {
    return await call<Result>(method, request, options);
  } catch (cause) {
    const isNotDone = cause instanceof CallError &&
      cause.info.metadata?.["outcome"] === "not_done";
    if (!isTransient(cause) || isNotDone) throw cause;
    throw new Error(
      `The change may have been made, so check before you repeat it. ${
        errorMessage(cause)
      }`,
      { cause },
    );
  }
}

/** Returns the items of all pages of a listing. `field` is the name of their list. */
export async function listAll<Item>(
  method: string,
  field: string,
  request: object = {},
): Promise<Item[]> {
  const items: Item[] = [];
  for (let page = "";;) {
    const response = await call<Record<string, Item[]> & { nextPage: string }>(
      method,
      { ...request, page },
    );
    items.push(...response[field]!);
    page = response.nextPage;
    if (page === "") return items;
  }
}

async function readError(response: Response): Promise<Error> {
  if (response.status === 401) await checkSession();
  const text = await response.text();
  try {
    const { code, message, details = [] } = JSON.parse(text);
    const info = (details as { type: string; debug?: ErrorInfo }[])
      .find(({ type }) => type === "google.rpc.ErrorInfo")?.debug;
    return new CallError(code, message, info);
  } catch (_) {
    return toHttpError(response, text.trim());
  }
}

/** Converts a response that is no error of a call, such as the page of a proxy. */
function toHttpError({ status }: Response, text: string): Error {
  const isOutage = status >= 502 && status <= 504;
  const message = text === "" || text.startsWith("<")
    ? `The proxy in front of the console has responded with status ${status}${
      status === 413 ? ": it must accept requests of 16 MiB" : ""
    }`
    : text;
  return isOutage ? new Error(message) : new CallError("unknown", message);
}

/** Yields the batches of a ConsumeStream call until it ends or is aborted. */
async function* streamBatches(
  request: object,
  signal: AbortSignal,
): AsyncGenerator<Batch, void, undefined> {
  const response = await post("log.v1.Log/ConsumeStream", request, { signal });
  if (!response.ok || response.body === null) throw await readError(response);
  let partialLine = "";
  const chunks = response.body.pipeThrough(new TextDecoderStream());
  for await (const chunk of chunks) {
    const lines = (partialLine + chunk).split("\n");
    partialLine = lines.pop() ?? "";
    for (const line of lines) {
      const message = JSON.parse(line);
      if ("error" in message) {
        throw await toStreamError(message.error);
      }
      yield message;
    }
  }
}

/** Converts the error that ends a stream. If the session was renewed, the read can resume. */
async function toStreamError(
  { code, message }: { readonly code: string; readonly message: string },
): Promise<CallError> {
  const isRenewed = code === "unauthenticated" && await checkSession();
  return new CallError(isRenewed ? "unavailable" : code, message);
}

/** The delay before a read resumes after a lost connection. */
export const RECONNECT_DELAY_MS = 1_000;

/** The options of a read that resumes after a lost connection. */
export interface ReadOptions {
  readonly signal: AbortSignal;
  /** Called before each attempt to resume. */
  readonly onReconnect: () => void;
}

/** Resolves after a delay. */
export function sleep(delayMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, delayMs));
}

/**
 * Yields record batches. If the connection is lost, for example during a leader
 * change, it reconnects and resumes after the last record. All records of a
 * batch have the same append time.
 */
export async function* streamWithResume(
  request: object,
  { signal, onReconnect }: ReadOptions,
): AsyncGenerator<Batch, void, undefined> {
  const baseRequest = { ...request, allAppendTimes: true, acceptsGaps: true };
  let nextRequest: object = baseRequest;
  for (;;) {
    try {
      for await (const batch of streamBatches(nextRequest, signal)) {
        const offset = getResumeOffset(batch);
        // The ID keeps the read from resuming in a new log with the same name.
        const { logId } = batch;
        nextRequest = { ...baseRequest, start: "START_OFFSET", offset, logId };
        yield batch;
      }
      return;
    } catch (error) {
      if (signal.aborted || !isTransient(error)) throw error;
      onReconnect();
      await sleep(RECONNECT_DELAY_MS);
    }
  }
}

/** Returns the offset after those that a batch covers. */
export function getResumeOffset(batch: Batch): number {
  return Number(batch.resumeOffset) ||
    Number(batch.baseOffset) + batch.records.length;
}

/**
 * Reports whether an error is a network failure, a timeout or temporary unavailability.
 */
export function isTransient(error: unknown): boolean {
  return !(error instanceof CallError) ||
    ["unavailable", "deadline_exceeded"].includes(error.code);
}

/** Reports whether a call failed because the user lacks a permission. */
export function isDenied(error: unknown): boolean {
  return error instanceof CallError && error.code === "permission_denied";
}

/** Fetches a report that the console server builds. */
export async function fetchReport<Result>(
  path: "/explain" | "/findings",
): Promise<Result> {
  const response = await send(path);
  if (response.ok) return await response.json();
  throw await readError(response);
}

/** Sends JSON to one of the console server's own routes, such as "/schemas/decode". */
export async function postJson<Result>(
  path: string,
  body: object,
  options: Pick<CallOptions, "signal"> = {},
): Promise<Result> {
  const response = await post(path.slice(1), body, options);
  if (response.ok) return await response.json();
  throw await readError(response);
}
