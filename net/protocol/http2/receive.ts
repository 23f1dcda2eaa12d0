/**
 * The whole connection: what send.ts has, and what the peer sends. Cuts chunks of any
 * size into frames, checks which may come now and how long they may be (RFC 9113
 * sections 4.2, 5.1 and 6), and takes DATA and header blocks. The frames that steer
 * a connection are in receive_control.ts.
 */
import { concatBytes } from "../../../core/bytes.ts";
import {
  COMPRESSION_ERROR,
  ENHANCE_YOUR_CALM,
  type Fault,
  fault,
  FLOW_CONTROL_ERROR,
  FRAME_SIZE_ERROR,
  type Http2Connection,
  type Http2Event,
  PROTOCOL_ERROR,
  REFUSED_STREAM,
  STREAM_CLOSED,
} from "./types.ts";
import {
  ACK,
  CONTINUATION,
  DATA,
  END_HEADERS,
  END_STREAM,
  FRAME_HEAD_BYTES,
  type FrameHead,
  GOAWAY,
  HEADERS,
  PADDED,
  PING,
  PREFACE,
  PRIORITY,
  PRIORITY_FLAG,
  PUSH_PROMISE,
  readFrameHead,
  RST_STREAM,
  SETTINGS,
  WINDOW_UPDATE,
} from "./frame.ts";
import type { DecodeResult } from "./hpack/codec.ts";
import type { SectionFindings } from "./message_rules.ts";
import type { Http2Limits } from "./limits.ts";
import { ControlReceiver } from "./receive_control.ts";
import { SendingHalf, type Stream } from "./send.ts";
import { type Role, SETTING_BYTES } from "./settings.ts";

const PING_BYTES = 8;
const PRIORITY_BYTES = 5;
const CODE_BYTES = 4; // RST_STREAM and WINDOW_UPDATE
const GOAWAY_MIN_BYTES = 8;
const NOTHING = new Uint8Array(0);

/** A header block whose END_HEADERS is still to come. */
interface OpenBlock {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly fragments: Uint8Array[];
  bytes: number;
  continuations: number;
}

/** A whole header block, still encoded: `from` to `end` of `bytes`. */
interface EncodedBlock {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly bytes: Uint8Array;
  readonly from: number;
  readonly end: number;
}

/** The same, decoded. */
interface Section {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly decoded: Exclude<DecodeResult, { kind: "broken" }>;
}

export class Connection extends SendingHalf implements Http2Connection {
  readonly #control = new ControlReceiver(this);
  #prefaceLeft: number;
  frameCount = 0;
  isMidFrame: boolean;

  /** The frame that is read, and how much of its payload is still to come. */
  readonly #head: FrameHead = { length: 0, type: 0, flags: 0, streamId: 0 };
  #leftBytes = 0;
  /** What is over it is skipped. */
  #wantedBytes = 0;
  /** A head or a payload that is cut is put together; DATA is not. */
  readonly #headBytes = new Uint8Array(FRAME_HEAD_BYTES);
  #headCount = 0;
  #payload = NOTHING;
  #payloadCount = 0;

  /** Of DATA: no stream when it is dropped. */
  #stream: Stream | undefined;
  #dataLeft = 0;
  #isPadLengthDue = false;
  #hasEndStream = false;

  /** CONTINUATION must come for it, and nothing else. */
  #block: OpenBlock | undefined;

  constructor(role: Role, options: { limits: Http2Limits; nowMs: number }) {
    super(role, options);
    this.#prefaceLeft = role === "server" ? PREFACE.length : 0;
    this.isMidFrame = role === "server";
  }

  receive(chunk: Uint8Array, nowMs: number): readonly Http2Event[] {
    if (this.hasFailed) return this.events.splice(0);
    this.nowMs = nowMs;
    if (nowMs >= this.floods.intervalEndMs) this.floods.startInterval(nowMs);
    let next = this.#prefaceLeft > 0 ? this.#readPreface(chunk) : 0;
    while (typeof next === "number" && next < chunk.length) {
      next = this.#leftBytes > 0
        ? this.#readPayload(chunk, next)
        : this.#readHead(chunk, next);
    }
    if (typeof next !== "number") this.fail(next);
    else if (this.output.bytes > this.limits.untakenOutputMaxBytes) {
      // Answers that the peer provokes and does not read must not pile up.
      this.abort("Peer does not read its answers");
    }
    this.isMidFrame = this.#prefaceLeft > 0 || this.#headCount > 0 ||
      this.#leftBytes > 0 || this.#block !== undefined;
    return this.events.splice(0);
  }

  /** These three return the position behind what they have read. */
  #readPreface(chunk: Uint8Array): number | Fault {
    let position = 0;
    while (this.#prefaceLeft > 0 && position < chunk.length) {
      const expected = PREFACE[PREFACE.length - this.#prefaceLeft];
      if (chunk[position] !== expected) {
        return fault(PROTOCOL_ERROR, "Preface is wrong");
      }
      position += 1;
      this.#prefaceLeft -= 1;
    }
    return position;
  }

  #readHead(chunk: Uint8Array, position: number): number | Fault {
    const head = this.#head;
    if (this.#headCount === 0 && chunk.length - position >= FRAME_HEAD_BYTES) {
      readFrameHead(chunk, position, head);
      position += FRAME_HEAD_BYTES;
    } else {
      while (this.#headCount < FRAME_HEAD_BYTES && position < chunk.length) {
        this.#headBytes[this.#headCount++] = chunk[position++]!;
      }
      if (this.#headCount < FRAME_HEAD_BYTES) return position;
      this.#headCount = 0;
      readFrameHead(this.#headBytes, 0, head);
    }
    this.frameCount += 1;
    this.#leftBytes = head.length;
    this.#wantedBytes = head.length;
    const problem = this.#begin(head);
    if (problem !== undefined) return problem;
    return head.length > 0 ? position : this.#readPayload(chunk, position);
  }

  /** Checks a frame by its head, before any of the payload is kept. */
  #begin(head: Readonly<FrameHead>): Fault | undefined {
    const { limits, floods } = this;
    if (head.length > limits.frameMaxBytes) {
      return fault(FRAME_SIZE_ERROR, `Frame has ${head.length} bytes`);
    }
    const block = this.#block;
    if (
      block !== undefined &&
      (head.type !== CONTINUATION || head.streamId !== block.streamId)
    ) return fault(PROTOCOL_ERROR, "A header block is interrupted");
    if (
      !this.#control.hasSettings &&
      (head.type !== SETTINGS || (head.flags & ACK) !== 0)
    ) return fault(PROTOCOL_ERROR, "SETTINGS must come first");
    switch (head.type) {
      case DATA:
        return this.#beginData(head);
      case HEADERS:
        if (head.streamId === 0) return withoutStream();
        if (head.length > limits.headerBlockMaxBytes) return blockTooLarge();
        return undefined;
      case CONTINUATION:
        return this.#beginContinuation(head);
      case SETTINGS:
        return this.#beginSettings(head);
      case PING:
        return onConnection(head) ?? ofSize(head, PING_BYTES);
      case GOAWAY:
        return this.#beginGoAway(head);
      case RST_STREAM:
        return onStream(head) ?? ofSize(head, CODE_BYTES);
      case WINDOW_UPDATE:
        return ofSize(head, CODE_BYTES);
      case PRIORITY:
        return onStream(head) ?? this.#beginPriority(head);
      case PUSH_PROMISE:
        return fault(PROTOCOL_ERROR, "PUSH_PROMISE is not allowed");
      default:
        this.#wantedBytes = 0;
        return floods.count("ignoredFrames");
    }
  }

  #beginSettings(head: Readonly<FrameHead>): Fault | undefined {
    const misplaced = onConnection(head);
    if (misplaced !== undefined) return misplaced;
    const isAck = (head.flags & ACK) !== 0;
    if (head.length % SETTING_BYTES !== 0 || (isAck && head.length > 0)) {
      return fault(FRAME_SIZE_ERROR, `SETTINGS has ${head.length} bytes`);
    }
    const entries = head.length / SETTING_BYTES;
    if (entries > this.limits.settingsPerFrameMax) {
      return fault(ENHANCE_YOUR_CALM, `SETTINGS has ${entries} entries`);
    }
    return undefined;
  }

  #beginGoAway(head: Readonly<FrameHead>): Fault | undefined {
    if (head.length < GOAWAY_MIN_BYTES) {
      return fault(FRAME_SIZE_ERROR, "GOAWAY is too short");
    }
    const { goAwayDebugMaxBytes } = this.limits;
    this.#wantedBytes = Math.min(
      head.length,
      GOAWAY_MIN_BYTES + goAwayDebugMaxBytes,
    );
    return onConnection(head);
  }

  /** Deprecated (section 5.3.2): ignored, on any stream and in any state. */
  #beginPriority({ length, streamId }: Readonly<FrameHead>): Fault | undefined {
    this.#wantedBytes = 0;
    const flood = this.floods.count("ignoredFrames");
    if (flood !== undefined || length === PRIORITY_BYTES) return flood;
    // A reset of an idle stream would itself break the rules (section 6.4).
    return this.streams.get(streamId) === undefined
      ? fault(FRAME_SIZE_ERROR, `PRIORITY has ${length} bytes`)
      : this.streamError(streamId, FRAME_SIZE_ERROR);
  }

  #readPayload(chunk: Uint8Array, position: number): number | Fault {
    const head = this.#head;
    const end = Math.min(chunk.length, position + this.#leftBytes);
    this.#leftBytes -= end - position;
    if (head.type === DATA) return this.#takeData(chunk, position, end) ?? end;
    const isWhole = end - position === head.length;
    const bytes = isWhole
      ? chunk
      : this.#putTogether(chunk.subarray(position, end));
    if (bytes === undefined) return end;
    const from = isWhole ? position : 0;
    const to = from + this.#wantedBytes;
    switch (head.type) {
      case HEADERS:
        return this.#takeHeaders(bytes, from, to) ?? end;
      case CONTINUATION:
        return this.#takeContinuation(bytes.slice(from, to)) ?? end;
      case SETTINGS:
        return this.#control.settings(head, bytes, from, to) ?? end;
      case PING:
        return this.#control.ping(head, bytes, from, to) ?? end;
      case WINDOW_UPDATE:
        return this.#control.windowUpdate(head, bytes, from) ?? end;
      case RST_STREAM:
        return this.#control.resetStream(head, bytes, from) ?? end;
      case GOAWAY:
        return this.#control.goAway(bytes, from, to) ?? end;
      default:
        return end; // PRIORITY and unknown types
    }
  }

  /** Adds the next piece of a payload that is cut; returns it once it is whole. */
  #putTogether(piece: Uint8Array): Uint8Array | undefined {
    if (this.#payloadCount === 0) {
      this.#payload = new Uint8Array(this.#wantedBytes);
    }
    const wanted = piece.subarray(0, this.#wantedBytes - this.#payloadCount);
    this.#payload.set(wanted, this.#payloadCount);
    this.#payloadCount += wanted.length;
    if (this.#leftBytes > 0) return undefined;
    const payload = this.#payload;
    this.#payload = NOTHING;
    this.#payloadCount = 0;
    return payload;
  }

  /**
   * DATA (section 6.1): windows, padding, content-length, and events that are views
   * into the chunk.
   *
   *   +---------------+
   *   | pad length (8)|  only with PADDED
   *   +---------------+-----------------------------------------------+
   *   | data ...                                                      |
   *   +---------------------------------------------------------------+
   *   | padding ...      only with PADDED                             |
   *   +---------------------------------------------------------------+
   */
  #beginData(head: Readonly<FrameHead>): Fault | undefined {
    const { length, flags, streamId } = head;
    this.#isPadLengthDue = (flags & PADDED) !== 0;
    if (streamId === 0) return withoutStream();
    if (this.#isPadLengthDue && length === 0) {
      return fault(FRAME_SIZE_ERROR, "DATA has no room for its pad length");
    }
    if (length > this.receivableBytes) {
      return fault(FLOW_CONTROL_ERROR, "DATA overruns the connection window");
    }
    this.receivableBytes -= length;
    this.#dataLeft = length;
    this.#hasEndStream = (flags & END_STREAM) !== 0;
    const stream = this.streams.get(streamId);
    this.#stream = stream;
    if (stream === undefined) return this.#beginDataWithoutStream(head);
    if (stream.hasRemoteEnded) return this.#refuseData(stream, STREAM_CLOSED);
    if (!stream.hasRemoteHead) return this.#refuseData(stream, PROTOCOL_ERROR);
    if (length > stream.receivableBytes) {
      return this.#refuseData(stream, FLOW_CONTROL_ERROR);
    }
    stream.receivableBytes -= length;
    if (length > 0 || this.#hasEndStream) return undefined;
    return this.floods.count("emptyData");
  }

  #beginDataWithoutStream(
    { streamId, length }: Readonly<FrameHead>,
  ): Fault | undefined {
    const absence = this.whyAbsent(streamId);
    if (absence === "idle") {
      return fault(PROTOCOL_ERROR, "DATA is on an idle stream");
    }
    if (absence === "ended") {
      return fault(STREAM_CLOSED, "DATA is on a stream that ended");
    }
    if (absence === "reset_by_us") {
      // What was on its way may be thousands of small messages: they cost the
      // peer its windows, as those of an open stream do.
      if (length > 0) return undefined;
      return this.floods.count("ignoredFrames");
    }
    return this.streamError(streamId, STREAM_CLOSED);
  }

  /** The stream is reset, and the rest of the frame dropped. */
  #refuseData(stream: Stream, errorCode: number): Fault | undefined {
    this.#stream = undefined;
    return this.streamError(stream.id, errorCode);
  }

  /** The next bytes of the frame; once with none if it is empty. */
  #takeData(bytes: Uint8Array, from: number, end: number): Fault | undefined {
    if (this.#isPadLengthDue) {
      this.#isPadLengthDue = false;
      const problem = this.#takePadLength(bytes[from]!);
      if (problem !== undefined) return problem;
      from += 1;
    }
    const count = Math.min(this.#dataLeft, end - from);
    this.#dataLeft -= count;
    const endStream = this.#hasEndStream && this.#dataLeft === 0;
    if (count === 0 && !endStream) return undefined; // empty, or padding
    if (endStream) this.#hasEndStream = false; // padding may follow
    const stream = this.#stream;
    if (stream === undefined || stream.isClosed) {
      this.releaseConnection(count);
      return undefined;
    }
    if (stream.bodyLeftBytes !== undefined) {
      stream.bodyLeftBytes -= count;
      if (stream.bodyLeftBytes < 0 || (endStream && stream.bodyLeftBytes > 0)) {
        this.releaseConnection(count);
        return this.streamError(stream.id, PROTOCOL_ERROR);
      }
    }
    this.hold(stream, count);
    stream.hasRemoteEnded = endStream;
    this.events.push({
      kind: "data",
      streamId: stream.id,
      bytes: bytes.subarray(from, from + count),
      creditBytes: count,
      endStream,
    });
    if (endStream && stream.ourSide === "ended") {
      this.closeStream(stream, "ended");
    }
    return undefined;
  }

  /** Padding is used up as soon as it is here. */
  #takePadLength(padBytes: number): Fault | undefined {
    const stream = this.#stream;
    this.#dataLeft -= 1 + padBytes;
    if (this.#dataLeft < 0) {
      return fault(PROTOCOL_ERROR, "Padding is longer than its DATA frame");
    }
    if (stream?.isClosed === false && !stream.hasRemoteEnded) {
      this.releaseStream(stream, 1 + padBytes);
    }
    this.releaseConnection(1 + padBytes);
    if (this.#dataLeft > 0 || this.#hasEndStream) return undefined;
    return this.floods.count("emptyData");
  }

  #beginContinuation(head: Readonly<FrameHead>): Fault | undefined {
    const block = this.#block;
    if (block === undefined) {
      return fault(PROTOCOL_ERROR, "CONTINUATION continues nothing");
    }
    const { limits } = this;
    block.continuations += 1;
    if (block.continuations > limits.continuationFramesMax) {
      return fault(ENHANCE_YOUR_CALM, "Header block has too many frames");
    }
    const isTooLarge = block.bytes + head.length > limits.headerBlockMaxBytes;
    return isTooLarge ? blockTooLarge() : undefined;
  }

  /**
   * HEADERS (sections 6.2 and 6.10):
   *
   *   +---------------+
   *   | pad length (8)|  only with PADDED
   *   +-+-------------+-----------------------------------------------+
   *   |E| stream dependency (31), weight (8)   only with PRIORITY     |
   *   +-+-------------------------------------------------------------+
   *   | header block fragment ...                                     |
   *   +---------------------------------------------------------------+
   *   | padding ...      only with PADDED                             |
   *   +---------------------------------------------------------------+
   */
  #takeHeaders(
    bytes: Uint8Array,
    from: number,
    end: number,
  ): Fault | undefined {
    const { flags, streamId } = this.#head;
    if ((flags & PADDED) !== 0) {
      if (from === end) {
        return fault(FRAME_SIZE_ERROR, "HEADERS has no pad length");
      }
      end -= bytes[from]!;
      from += 1;
    }
    if ((flags & PRIORITY_FLAG) !== 0) from += PRIORITY_BYTES;
    if (from > end) {
      return fault(PROTOCOL_ERROR, "Padding is longer than its HEADERS frame");
    }
    const endStream = (flags & END_STREAM) !== 0;
    if ((flags & END_HEADERS) !== 0) {
      const block = { streamId, endStream, bytes, from, end };
      return this.#receiveBlock(block);
    }
    this.#block = {
      streamId,
      endStream,
      fragments: [bytes.slice(from, end)],
      bytes: end - from,
      continuations: 0,
    };
    return undefined;
  }

  #takeContinuation(fragment: Uint8Array): Fault | undefined {
    const { streamId, endStream, fragments } = this.#block!;
    fragments.push(fragment);
    this.#block!.bytes += fragment.length;
    if ((this.#head.flags & END_HEADERS) === 0) return undefined;
    this.#block = undefined;
    const bytes = concatBytes(fragments);
    const block = { streamId, endStream, bytes, from: 0, end: bytes.length };
    return this.#receiveBlock(block);
  }

  /**
   * Gives a block to its stream: a request, a response head or trailers, for a stream
   * that is open or not (RFC 9113 sections 5.1 and 8.1). Every block is decoded, even
   * of a stream that is refused, because the header table must follow.
   */
  #receiveBlock(
    { streamId, endStream, bytes, from, end }: EncodedBlock,
  ): Fault | undefined {
    const decoded = this.decoder.decode(bytes, from, end);
    if (decoded.kind === "broken") {
      return fault(COMPRESSION_ERROR, decoded.message);
    }
    const section: Section = { streamId, endStream, decoded };
    const stream = this.streams.get(streamId);
    if (stream !== undefined) return this.#takeSection(stream, section);
    return this.role === "server"
      ? this.#openByPeer(section)
      : this.#takeAbsent(streamId);
  }

  /** Server: a request, on a stream that is new. */
  #openByPeer({ streamId, endStream, decoded }: Section): Fault | undefined {
    if (streamId % 2 === 0) {
      return fault(PROTOCOL_ERROR, `Client opened stream ${streamId}`);
    }
    if (streamId <= this.lastPeerId) return this.#takeAbsent(streamId);
    this.lastPeerId = streamId;
    if (this.lastServedId !== undefined) {
      // Above our GOAWAY: the client knows that nobody will answer.
      this.ignoreStream(streamId);
      return this.floods.count("ignoredFrames");
    }
    if (this.streams.size >= this.limits.concurrentStreamsMax) {
      return this.streamError(streamId, REFUSED_STREAM);
    }
    if (decoded.kind === "too_large") {
      return this.streamError(streamId, ENHANCE_YOUR_CALM);
    }
    const { headers, findings } = decoded;
    const contentLength = findings?.contentLength;
    const lacksBody = endStream && (contentLength ?? 0) > 0;
    if (findings?.section !== "request" || lacksBody) {
      return this.streamError(streamId, PROTOCOL_ERROR);
    }
    const stream = this.openStream(streamId, { isHeadRequest: false });
    stream.bodyLeftBytes = contentLength;
    stream.hasRemoteEnded = endStream;
    this.events.push({ kind: "headers", streamId, headers, endStream });
    return undefined;
  }

  /** HEADERS for a stream that is not open any more, or never was. */
  #takeAbsent(streamId: number): Fault | undefined {
    const absence = this.whyAbsent(streamId);
    switch (absence) {
      case "reset_by_us":
        return this.floods.count("ignoredFrames");
      case "ended":
        return fault(STREAM_CLOSED, "HEADERS is on a stream that ended");
      case "reset_by_peer":
        return this.streamError(streamId, STREAM_CLOSED);
      case "forgotten":
        // An answer to a request that we gave up long ago.
        if (this.role === "client") {
          return this.floods.count("ignoredFrames");
        }
        return fault(PROTOCOL_ERROR, "HEADERS is on a stream below the last");
      case "idle":
        return fault(PROTOCOL_ERROR, "HEADERS is on an idle stream");
    }
  }

  /** Response head or trailers of an open stream. */
  #takeSection(
    stream: Stream,
    { streamId, endStream, decoded }: Section,
  ): Fault | undefined {
    if (stream.hasRemoteEnded) {
      return this.streamError(streamId, STREAM_CLOSED);
    }
    if (decoded.kind === "too_large") {
      return this.streamError(streamId, ENHANCE_YOUR_CALM);
    }
    const { headers, findings } = decoded;
    const kind = stream.hasRemoteHead ? "trailers" : "response";
    if (findings?.section !== kind) {
      return this.streamError(streamId, PROTOCOL_ERROR);
    }
    const isInterim = kind === "response" && findings.status < 200;
    if (endStream ? isInterim : kind === "trailers") {
      return this.streamError(streamId, PROTOCOL_ERROR);
    }
    // Interim responses (RFC 9110 section 15.2) say nothing that gRPC uses.
    if (isInterim) return this.floods.count("ignoredFrames");
    if (kind === "response") {
      stream.hasRemoteHead = true;
      stream.bodyLeftBytes = bodyBytes(stream, findings);
    }
    if (endStream && (stream.bodyLeftBytes ?? 0) > 0) {
      return this.streamError(streamId, PROTOCOL_ERROR);
    }
    stream.hasRemoteEnded = endStream;
    this.events.push({ kind: "headers", streamId, headers, endStream });
    if (endStream && stream.ourSide === "ended") {
      this.closeStream(stream, "ended");
    }
    return undefined;
  }
}

function onConnection(head: Readonly<FrameHead>): Fault | undefined {
  if (head.streamId === 0) return undefined;
  return fault(PROTOCOL_ERROR, "A connection frame names a stream");
}

function onStream(head: Readonly<FrameHead>): Fault | undefined {
  return head.streamId === 0 ? withoutStream() : undefined;
}

function withoutStream(): Fault {
  return fault(PROTOCOL_ERROR, "A stream frame names no stream");
}

function ofSize(head: Readonly<FrameHead>, bytes: number): Fault | undefined {
  if (head.length === bytes) return undefined;
  return fault(FRAME_SIZE_ERROR, `Frame has ${head.length} bytes`);
}

function blockTooLarge(): Fault {
  return fault(ENHANCE_YOUR_CALM, "Header block is too large");
}

/** What a response's content-length promises (RFC 9110 section 6.4.1). */
function bodyBytes(
  stream: Stream,
  { status, contentLength }: SectionFindings,
): number | undefined {
  const hasNoBody = stream.isHeadRequest || status === 304;
  return hasNoBody ? undefined : contentLength;
}
