/**
 * One client's connection on the server, and its calls. The connection turns the events
 * of the HTTP/2 machine into calls. A call reads the request messages, runs the handler,
 * is what the handler sees (`ServerCall`), and ends exactly once, by status, cancel or
 * deadline. Knows no socket: `net/transport` feeds it and takes its output.
 */
import { unreachable } from "../../../core/assert.ts";
import type { BufferPool } from "../../../core/buffer_pool.ts";
import type { ProglogError } from "../../../core/errors.ts";
import {
  type HeaderList,
  type Http2Event,
  IdTable,
  NO_ERROR,
  type ServerMachine,
} from "../http2/mod.ts";
import type {
  MemoryBudget,
  MemoryShare,
} from "../../transport/memory_budget.ts";
import type { Wire } from "../../transport/types.ts";
import type { Deadline } from "./call_times.ts";
import { ACCEPT_ENCODING, Inflater, type InflateSlots } from "./compression.ts";
import { AnswerRoom } from "./answer_room.ts";
import {
  type ConnectionHost,
  type ConnectionStream,
  LOOK_MS,
  type ServerSettings,
} from "./connection_host.ts";
import { END_STREAM } from "./framing.ts";
import {
  type HeadRefusal,
  type HeadResult,
  readRequestHead,
} from "./request_head.ts";
import { ServerStream } from "./server_stream.ts";
import { codeOfReset, STATUS, StatusError, statusFields } from "./status.ts";
import type { Peer } from "./types.ts";

/** Of requests that are not done, on one connection. */
const INBOUND_MAX_BYTES = 64 * 1024 * 1024;
/** How long one frame may take, the preface included. */
const FRAME_MS = 60_000;
/** How long the rest of a request may come whose answer is out. */
const REFUSED_REST_MS = 100;
/** A larger head is read again each time: idle connections must not keep it. */
const KEPT_HEAD_BYTES_MAX = 1_024;
/** What a stream takes whose call is over, and whose answer the client lets wait. */
const ANSWERED_STREAM_BYTES = 4 * 1024;

export class ServerConnection implements Wire, ConnectionHost {
  readonly machine: ServerMachine;
  readonly settings: ServerSettings;
  readonly peer: Peer;
  readonly wake: () => void;
  readonly inbound: MemoryShare;
  readonly inflater: Inflater;
  readonly answers: AnswerRoom;
  readonly buffers: BufferPool | undefined;
  readonly #onClosed: (connection: ServerConnection) => void;
  readonly #streams = new IdTable<ConnectionStream>();
  /** The head that came last: calls repeat it, and the decoder gives the same list. */
  #lastHead: { headers: HeaderList; result: HeadResult } | undefined;
  #pingCount = 0;
  #nowMs: number;
  /** When the first call, or frame, may have taken too long. */
  #dueMs = Infinity;
  /** When the connection looks for it: a call that ends in time needs no timer. */
  #lookMs = Infinity;
  #look: Deadline | undefined;
  #framesSeen = -1;
  #midFrameSinceMs = 0;
  #isClosed = false;

  constructor(options: {
    machine: ServerMachine;
    settings: ServerSettings;
    peer: Peer;
    wake: () => void;
    onClosed: (connection: ServerConnection) => void;
    nowMs: number;
    inboundBudget: MemoryBudget;
    inflateSlots: InflateSlots;
    outputBudget: MemoryBudget | undefined;
    buffers: BufferPool | undefined;
  }) {
    this.machine = options.machine;
    this.settings = options.settings;
    this.peer = options.peer;
    this.wake = options.wake;
    this.buffers = options.buffers;
    this.#onClosed = options.onClosed;
    this.inbound = options.inboundBudget.join(
      () => this.#evict(),
      INBOUND_MAX_BYTES,
    );
    this.inflater = new Inflater(options.inflateSlots);
    this.answers = new AnswerRoom(options.machine, options.outputBudget);
    this.#nowMs = options.nowMs;
    this.#midFrameSinceMs = options.nowMs;
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  get answersPings(): boolean {
    return this.machine.answersPings ?? true;
  }

  get heldBytes(): number {
    const { queuedBytes } = this.machine;
    if (queuedBytes === 0) return 0;
    const answered = this.machine.openStreamCount - this.#streams.size;
    return queuedBytes + Math.max(0, answered) * ANSWERED_STREAM_BYTES;
  }

  /** Calls that have not ended. */
  get callCount(): number {
    return this.#streams.size;
  }

  receive(chunk: Uint8Array, nowMs: number): void {
    this.#nowMs = nowMs;
    for (const event of this.machine.receive(chunk, nowMs)) this.#handle(event);
    if (this.machine.isMidFrame) {
      this.#dueMs = Math.min(this.#dueMs, nowMs + LOOK_MS);
    }
    if (this.#dueMs < this.#lookMs) this.#planLook();
  }

  #planLook(): void {
    if (this.#isClosed) return;
    const { deadlines } = this.settings;
    if (this.#look !== undefined) deadlines.remove(this.#look);
    this.#lookMs = this.#dueMs;
    this.#look = deadlines.add(this.#lookMs, () => this.#expire());
  }

  /** Ends what takes too long, and plans the next look while there is a need. */
  #expire(): void {
    const nowMs = Math.max(this.#nowMs, this.#lookMs);
    this.#nowMs = nowMs;
    this.#lookMs = Infinity;
    this.#expireFrame();
    this.#dueMs = this.machine.isMidFrame ? nowMs + LOOK_MS : Infinity;
    for (const stream of this.#streams.values()) {
      this.#dueMs = Math.min(this.#dueMs, stream.expire(nowMs));
    }
    if (this.#dueMs < Infinity) this.#planLook();
  }

  #expireFrame(): void {
    const { isMidFrame, frameCount } = this.machine;
    if (!isMidFrame) this.#framesSeen = -1;
    else if (frameCount !== this.#framesSeen) {
      this.#framesSeen = frameCount;
      this.#midFrameSinceMs = this.#nowMs;
    } else if (this.#nowMs - this.#midFrameSinceMs >= FRAME_MS) {
      this.machine.abort("Frame did not come in whole in time");
      this.wake();
    }
  }

  /** Ends the call that holds most memory, but none whose handler has its request. */
  #evict(): void {
    let largest: ConnectionStream | undefined;
    for (const stream of this.#streams.values()) {
      if (stream.reclaimableBytes > (largest?.reclaimableBytes ?? 0)) {
        largest = stream;
      }
    }
    largest?.evict();
  }

  takeOutput(): readonly Uint8Array[] {
    const output = this.machine.takeOutput();
    for (const event of this.machine.takeEvents()) this.#handle(event);
    this.answers.check();
    return output;
  }

  ping(): void {
    this.machine.ping(++this.#pingCount);
  }

  drain(): void {
    this.machine.goAway(NO_ERROR, "the server stops");
    this.wake();
  }

  /** The socket is gone: every call ends. */
  close(reason: ProglogError): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#abortAll(
      new StatusError(STATUS.CANCELLED, reason.message, { cause: reason }),
    );
    if (this.#look !== undefined) this.settings.deadlines.remove(this.#look);
    this.inbound.leave();
    this.#onClosed(this);
  }

  forget(stream: ConnectionStream): void {
    this.#streams.delete(stream.streamId);
    this.answers.forget(stream);
  }

  /**
   * Not at once (RFC 9113 section 8.1): a curl of version 7 that finds the reset
   * together with the answer, while it still sends, tells of the reset alone.
   */
  refuseRest(streamId: number): void {
    this.settings.deadlines.add(this.#nowMs + REFUSED_REST_MS, () => {
      this.machine.reset(streamId, NO_ERROR);
      this.wake();
    });
  }

  /** Parts of requests: the head opens its stream, the last part ends it. */
  #handle(event: Http2Event): void {
    if (event.kind !== "headers" && event.kind !== "data") {
      return this.#handleOther(event);
    }
    const { streamId } = event;
    let stream = this.#streams.get(streamId);
    if (event.kind === "headers") {
      stream ??= this.#open(event);
    } else if (stream !== undefined) {
      stream.data(event.bytes, event.creditBytes, event);
    } else return this.machine.releaseCredit(streamId, event.creditBytes);
    if (stream === undefined || stream.isClosed) return;
    if (event.endStream) stream.requestEnded();
    else this.#dueMs = Math.min(this.#dueMs, this.#nowMs + LOOK_MS);
  }

  #handleOther(event: Exclude<Http2Event, { kind: "headers" | "data" }>): void {
    switch (event.kind) {
      case "reset":
        return this.#streams.get(event.streamId)?.abort(
          resetByClient(event.errorCode),
        );
      case "writable":
        return this.#streams.get(event.streamId)?.writable();
      case "connection_error":
        return this.#abortAll(
          new StatusError(
            STATUS.CANCELLED,
            `The connection broke: ${event.message}`,
          ),
        );
      case "goaway":
      case "ping_acknowledged":
      case "settings":
        return;
      default:
        unreachable(event);
    }
  }

  /** Undefined where the request is refused by its head. */
  #open(event: Http2Event & { kind: "headers" }): ConnectionStream | undefined {
    const { streamId, headers } = event;
    const last = this.#lastHead;
    const result = last?.headers === headers
      ? last.result
      : readRequestHead(headers);
    if (!result.ok) return this.#openHttp(event, result.refusal);
    const { head } = result;
    if (last?.result !== result && head.listBytes <= KEPT_HEAD_BYTES_MAX) {
      this.#lastHead = { headers, result };
    }
    const method = this.settings.methods.get(head.path);
    const stream = new ServerStream(this, { streamId, head, headers, method });
    this.#streams.set(streamId, stream);
    stream.begin();
    this.#dueMs = Math.min(this.#dueMs, stream.deadlineMs ?? Infinity);
    return stream;
  }

  /** No call of gRPC: plain HTTP, where somebody answers that. */
  #openHttp(
    event: Http2Event & { kind: "headers" },
    refusal: HeadRefusal,
  ): ConnectionStream | undefined {
    const { streamId, headers } = event;
    const { openHttp } = this.settings;
    if (refusal.kind !== "http" || openHttp === undefined) {
      this.machine.sendHeaders(streamId, refusalFields(refusal), END_STREAM);
      return undefined;
    }
    const stream = openHttp(this, { streamId, headers });
    this.#streams.set(streamId, stream);
    stream.begin(event);
    return stream;
  }

  #abortAll(error: StatusError): void {
    for (const stream of this.#streams.values()) stream.abort(error);
  }
}

function resetByClient(errorCode: number): StatusError {
  return new StatusError(
    codeOfReset(errorCode),
    `The client reset the call (HTTP/2 error code ${errorCode})`,
  );
}

function refusalFields(refusal: HeadRefusal): HeaderList {
  if (refusal.kind === "http") return [[":status", refusal.httpStatus]];
  return [
    [":status", "200"],
    ["content-type", "application/grpc"],
    ["grpc-accept-encoding", ACCEPT_ENCODING],
    ...statusFields(refusal.error),
  ];
}
