/**
 * The HTTP protocol of resumable answers, at /v1/stream/NAME:answer. An answer
 * is a stream with a single writer and a stored outcome, "done" or "error". The
 * writer is identified by a random token, the generation, and writes with any
 * other generation are rejected. docs/contributing/protocols.md lists the requests, and
 * net/client/resumable.ts is the client.
 *
 * The suffix is not valid in a log name, so these paths never name a plain stream.
 */
import { concatBytes } from "../../../core/bytes/bytes.ts";
import { isProglogError } from "../../../core/errors.ts";
import { isLogName, LOG_NAME_BYTES_MAX } from "../../../core/names.ts";
import { sendResponse } from "../../protocol/http/response.ts";
import { isGeneration } from "../../service/streams/stream_labels.ts";
import {
  closeAbandoned,
  computeGracePeriod,
  errorStreamName,
  findOutcome,
  TRUNCATED_OUTCOME,
} from "./answer_outcome.ts";
import {
  formatOffset,
  HttpError,
  parseProducer,
  parseSettings,
  SECURITY_HEADERS,
} from "./headers.ts";
import { type LiveReadOptions, waitForChange } from "./read.ts";
import type { StreamInfo, StreamOutcome } from "./store.ts";
import { appendError, sendEmpty, type StreamRequest } from "./write.ts";

/** The path suffix that marks a request as part of this protocol. */
export const ANSWER_SUFFIX = ":answer";

/**
 * Maximum time that a read waits for data. Clients derive their request timeout
 * from it.
 */
const POLL_TIMEOUT_MS = 10_000;
const READ_BYTES_MAX = 256 * 1024;
const ERROR_BYTES_MAX = 16 * 1024;

/** A request with its parsed query. */
interface AnswerRequest extends StreamRequest {
  readonly query: URLSearchParams;
}

/** Returns the log name in "NAME:answer". Throws an `HttpError` if it is invalid. */
export function parseAnswerName(path: string): string {
  const name = path.slice(0, -ANSWER_SUFFIX.length);
  if (isLogName(name)) return name;
  throw new HttpError(
    400,
    `Invalid name: expected up to ${LOG_NAME_BYTES_MAX} letters, digits and ._- in parts separated by "/"`,
  );
}

/** Serves one request. Throws an `HttpError` or the error of a failed call. */
export async function serveAnswer(
  streamRequest: StreamRequest,
  liveOptions: LiveReadOptions,
): Promise<void> {
  const query = new URLSearchParams(streamRequest.head.query);
  const request = { ...streamRequest, query };
  try {
    switch (request.head.method) {
      case "PUT":
        return await acquireAnswer(request);
      case "POST":
        return await writeAnswer(request);
      case "GET":
        return await (query.has("offset") ? readAnswer : describeAnswer)(
          request,
          liveOptions,
        );
      case "DELETE":
        return await deleteAnswer(request);
      default:
        throw new HttpError(405, "The method is not allowed for an answer", [
          ["allow", "GET, POST, PUT, DELETE, OPTIONS"],
        ]);
    }
  } catch (error) {
    throw isProglogError(error, "not_found") ? missingError() : error;
  }
}

/**
 * Creates the answer unless it exists. Responds with 201 if the answer has the
 * caller's generation, and with 200 otherwise.
 */
async function acquireAnswer(request: AnswerRequest): Promise<void> {
  const { store, name, head, query, response } = request;
  const generation = parseGeneration(request);
  const timeoutMs = parseNumber(query, "writer-timeout-ms");
  const owner = { generation, timeoutMs };
  const currentGeneration = await store.acquire(
    name,
    parseSettings(head),
    owner,
  );
  if (currentGeneration === undefined) throw notAnAnswerError(name);
  sendEmpty(response, currentGeneration === generation ? 201 : 200, []);
}

/** Appends a chunk or a heartbeat (an empty body), or stores the outcome. */
async function writeAnswer(request: AnswerRequest): Promise<void> {
  const { store, name, head, body, response } = request;
  const generation = parseGeneration(request);
  const outcome = parseOutcome(request);
  const producer = parseProducer(head);
  const closesStream = outcome !== undefined;
  const result = await store.append(name, {
    messages: closesStream || body.length === 0 ? [] : [body.slice()],
    closesStream,
    outcome,
    generation,
    producer,
  });
  switch (result.kind) {
    case "appended":
      return sendEmpty(response, 204, []);
    case "not_found":
      throw missingError();
    case "wrong_generation":
      throw supersededError();
    case "closed":
      throw rejectionError(409, "finalized", "The answer is closed");
    case "gap":
    case "epoch_begins_late":
      // Acknowledged chunks are gone, so the answer can never be complete.
      await store.append(name, {
        messages: [],
        closesStream: true,
        outcome: TRUNCATED_OUTCOME,
        generation,
      });
      throw truncatedError();
    default:
      throw appendError(result, producer?.sequence ?? 0);
  }
}

/** Responds with the generation and the status of the answer. */
async function describeAnswer(
  request: AnswerRequest,
  liveOptions: LiveReadOptions,
): Promise<void> {
  let stream = await findAnswer(request);
  let outcome: StreamOutcome | undefined;
  const mayWait = request.query.get("wait") !== "false";
  if (mayWait && computeGracePeriod(stream, liveOptions)?.startsInMs === 0) {
    outcome = await waitForWriter(request, stream, liveOptions);
    stream = await findAnswer(request);
  }
  outcome = stream.lowestOffset > 0
    ? TRUNCATED_OUTCOME
    : await findOutcome(request, stream) ?? outcome;
  respond(request, { stream, nextOffset: stream.stableOffset, outcome });
}

/**
 * Responds with the data from the requested offset on. At the end of an open
 * answer, it first waits for the next write.
 */
async function readAnswer(
  request: AnswerRequest,
  liveOptions: LiveReadOptions,
): Promise<void> {
  const { store, name, query, response } = request;
  const from = parseNumber(query, "offset");
  let stream = await findAnswer(request);
  const { id, generation } = stream;
  let outcome: StreamOutcome | undefined;
  if (
    from >= stream.stableOffset && from <= stream.endOffset && !stream.isClosed
  ) {
    outcome = await waitForWriter(request, stream, liveOptions);
    if (response.isClosed) return;
    stream = await findAnswer(request);
    if (stream.generation !== generation) throw supersededError();
  } else if (stream.isClosed) {
    // Reads renew the time to live of a closed answer only, so that an
    // abandoned open answer still expires.
    await store.find(name, "use");
  }
  if (from < stream.lowestOffset || from > stream.endOffset) {
    throw truncatedError();
  }
  const end = stream.isClosed ? stream.stableOffset : Infinity;
  const { messages, nextOffset } = from >= stream.stableOffset
    ? { messages: [], nextOffset: from }
    : await store.read(name, { from, end, bytesMax: READ_BYTES_MAX, id });
  if (nextOffset === stream.stableOffset) {
    outcome = await findOutcome(request, stream) ?? outcome;
  }
  // The outcome is looked up by name, so it could belong to a later generation.
  if (outcome !== undefined && !await store.exists(name, id)) {
    throw missingError();
  }
  // The body holds either data or an error message, so the error is left for
  // the next read.
  if (messages.length > 0 && outcome?.status === "error") outcome = undefined;
  respond(request, { stream, nextOffset, outcome, messages });
}

/** Deletes the answer, and its error stream if it has one. */
async function deleteAnswer(request: AnswerRequest): Promise<void> {
  const { store, name, response } = request;
  const { id } = await findAnswer(request);
  // Delete the answer first: without its error stream it would look complete.
  await store.delete(name, id);
  const errorName = errorStreamName(name);
  if (errorName !== undefined) await store.delete(errorName);
  sendEmpty(response, 204, []);
}

/**
 * Waits for the next write, and closes the answer if its writer has timed out.
 * Returns an outcome only if it could not be stored.
 */
async function waitForWriter(
  request: AnswerRequest,
  stream: StreamInfo,
  liveOptions: LiveReadOptions,
): Promise<StreamOutcome | undefined> {
  const { stableOffset } = stream;
  const gracePeriod = computeGracePeriod(stream, liveOptions);
  if (gracePeriod?.startsInMs !== 0) {
    const waitMs = Math.min(
      POLL_TIMEOUT_MS,
      gracePeriod?.startsInMs ?? POLL_TIMEOUT_MS,
    );
    await waitForChange(request, stableOffset, waitMs, liveOptions);
    return undefined;
  }
  const waitResult = await waitForChange(
    request,
    stableOffset,
    gracePeriod.durationMs,
    liveOptions,
  );
  return waitResult === "timeout"
    ? await closeAbandoned(request, stream)
    : undefined;
}

/**
 * Returns the answer. Throws an `HttpError` if it does not exist, or if its
 * generation differs from the one in the request.
 */
async function findAnswer(request: AnswerRequest): Promise<StreamInfo> {
  const { store, name, query } = request;
  const stream = await store.find(name, "read");
  if (stream === undefined) throw missingError();
  const generation = query.get("generation") ?? stream.generation;
  if (generation !== stream.generation) throw supersededError();
  if (!stream.isStream) throw notAnAnswerError(name);
  return stream;
}

function respond(
  { response }: AnswerRequest,
  { stream, nextOffset, outcome, messages = [] }: {
    readonly stream: StreamInfo;
    readonly nextOffset: number;
    readonly outcome: StreamOutcome | undefined;
    readonly messages?: readonly Uint8Array[];
  },
): void {
  sendResponse(response, {
    status: 200,
    headers: [
      ["content-type", "application/octet-stream"],
      ["cache-control", "no-store"],
      ...SECURITY_HEADERS,
      ["answer-generation", stream.generation],
      ["answer-status", outcome?.status ?? "streaming"],
      ["stream-next-offset", formatOffset(nextOffset)],
    ],
    body: outcome?.status === "error"
      ? new TextEncoder().encode(outcome.message)
      : concatBytes(messages),
  });
}

function parseGeneration({ query }: AnswerRequest): string {
  const generation = query.get("generation") ?? "";
  if (isGeneration(generation)) return generation;
  throw new HttpError(
    400,
    "Invalid generation: expected 1 to 64 digits and lowercase letters",
  );
}

function parseNumber(query: URLSearchParams, name: string): number {
  const [, digits] = /^0*(\d{1,15})$/.exec(query.get(name) ?? "") ?? [];
  if (digits !== undefined) return Number(digits);
  throw new HttpError(400, `Invalid ${name}: expected a number below 10^15`);
}

function parseOutcome(
  { query, body }: AnswerRequest,
): StreamOutcome | undefined {
  const status = query.get("outcome");
  if (status === null) return undefined;
  if (status === "done" && body.length === 0) return { status };
  if (status === "error" && body.length <= ERROR_BYTES_MAX) {
    return { status, message: new TextDecoder().decode(body) };
  }
  throw new HttpError(
    400,
    `Invalid outcome: expected "done" without a body, or "error" with a message of up to ${ERROR_BYTES_MAX} bytes`,
  );
}

/**
 * Returns an error with a reason header, which lets a client distinguish it
 * from an error of a proxy.
 */
function rejectionError(
  status: number,
  reason: string,
  message: string,
): HttpError {
  return new HttpError(status, message, [["answer-rejection", reason]]);
}

function missingError(): HttpError {
  return rejectionError(404, "missing", "The answer does not exist");
}

function supersededError(): HttpError {
  return rejectionError(409, "superseded", "The answer has another generation");
}

function truncatedError(): HttpError {
  return rejectionError(410, "truncated", TRUNCATED_OUTCOME.message);
}

function notAnAnswerError(name: string): HttpError {
  return new HttpError(409, `The topic "${name}" exists and is not an answer`);
}
