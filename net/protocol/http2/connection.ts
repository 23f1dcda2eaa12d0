/**
 * One HTTP/2 connection of either role, without I/O. It applies the stream rules of RFC
 * 9113 (sections 5.1, 6 and 8.1) to the frames that `FrameReader` parses and turns them
 * into events. Sending is delegated to `FrameWriter`. The public methods are documented
 * on `Http2Connection`, and the limits in limits.ts.
 */
import { assert } from "../../../core/assert.ts";
import {
  encodeU32s,
  END_STREAM,
  type FrameHeader,
  Output,
  PREFACE,
  readU32,
  writeGoAway,
  writePing,
  writeResetStream,
  writeSettings,
  writeSettingsAck,
} from "./frame.ts";
import {
  type FrameHandler,
  FrameReader,
  type GoAway,
  type HeaderBlock,
} from "./frame_reader.ts";
import { FrameWriter, type WriteListener } from "./frame_writer.ts";
import { type DecodeResult, HpackDecoder } from "./hpack/codec.ts";
import { FloodGuard, type Http2Limits } from "./limits.ts";
import type { SectionInfo } from "./message_rules.ts";
import { ReceiveWindows } from "./receive_windows.ts";
import {
  applySettings,
  encodeSettings,
  initialPeerSettings,
  type PeerSettings,
  type Role,
} from "./settings.ts";
import { type CloseReason, type Stream, StreamTable } from "./stream_table.ts";
import {
  COMPRESSION_ERROR,
  type ConnectionError,
  connectionError,
  ENHANCE_YOUR_CALM,
  type ErrorCode,
  FLOW_CONTROL_ERROR,
  FRAME_SIZE_ERROR,
  type HeaderField,
  type HeaderList,
  type Http2Connection,
  type Http2Event,
  PROTOCOL_ERROR,
  REFUSED_STREAM,
  STREAM_CLOSED,
} from "./types.ts";

/** A decoded header block: request headers, response headers or trailers. */
interface FieldSection {
  readonly streamId: number;
  readonly endStream: boolean;
  readonly decoded: Exclude<DecodeResult, { kind: "malformed" }>;
}

const UNLIMITED_STREAMS = 2 ** 32 - 1;

/** The implementation of `Http2Connection`. Create it with the functions in mod.ts. */
export class Connection
  implements Http2Connection, FrameHandler, WriteListener {
  readonly #role: Role;
  readonly #limits: Http2Limits;
  readonly #peerSettings = initialPeerSettings();
  readonly #output = new Output();
  readonly #floodGuard: FloodGuard;
  readonly #decoder: HpackDecoder;
  readonly #reader: FrameReader;
  readonly #streams: StreamTable;
  readonly #windows: ReceiveWindows;
  readonly #writer: FrameWriter;
  readonly #events: Http2Event[] = [];
  /** The arrival time of the latest chunk. */
  #nowMs: number;
  /** The stream of the current DATA frame; undefined if the frame is discarded. */
  #dataStream: Stream | undefined;
  /** The last stream ID in the outgoing GOAWAY; undefined until one is sent. */
  #goAwayStreamId: number | undefined;
  #hasReceivedSettings = false;
  #hasReceivedGoAway = false;
  #hasFailed = false;

  constructor(role: Role, options: { limits: Http2Limits; nowMs: number }) {
    const { limits, nowMs } = options;
    const output = this.#output;
    const peerSettings = this.#peerSettings;
    const floodGuard = new FloodGuard(limits, nowMs);
    this.#role = role;
    this.#limits = limits;
    this.#nowMs = nowMs;
    this.#floodGuard = floodGuard;
    this.#decoder = new HpackDecoder({
      tableBytes: limits.headerTableBytes,
      listMaxBytes: limits.headerListMaxBytes,
      fieldsMax: limits.headerFieldsMax,
    });
    this.#reader = new FrameReader(this, { role, limits, floodGuard });
    this.#streams = new StreamTable(role, { limits, peerSettings });
    this.#windows = new ReceiveWindows(role, { limits, output });
    this.#writer = new FrameWriter(this, {
      limits,
      peerSettings,
      output,
      floodGuard,
    });
    if (role === "client") output.add(PREFACE);
    writeSettings(output, encodeSettings(role, limits));
    this.#windows.sendInitialUpdate();
  }

  // Http2Connection.

  get headerListMaxBytes(): number {
    return this.#peerSettings.headerListMaxBytes;
  }

  get isMidFrame(): boolean {
    return this.#reader.hasPartialFrame;
  }

  get frameCount(): number {
    return this.#reader.frameCount;
  }

  get openStreamCount(): number {
    return this.#streams.size;
  }

  get queuedBytes(): number {
    return this.#writer.queuedBytes;
  }

  get isDone(): boolean {
    return this.#hasFailed ||
      (this.#goAwayStreamId !== undefined && this.#streams.size === 0);
  }

  receive(chunk: Uint8Array, nowMs: number): readonly Http2Event[] {
    if (this.#hasFailed) return this.takeEvents();
    this.#nowMs = nowMs;
    this.#floodGuard.tick(nowMs);
    const error = this.#reader.read(chunk);
    if (error !== undefined) this.#fail(error);
    else if (this.#output.bytes > this.#limits.pendingOutputMaxBytes) {
      // A peer must not be able to pile up acknowledgements that it never reads.
      this.abort("Peer does not read the frames sent to it");
    }
    return this.takeEvents();
  }

  request(
    headers: HeaderList,
    options: { endStream: boolean },
  ): number | undefined {
    assert(this.#role === "client", "Only a client makes requests");
    if (
      this.#hasFailed || this.#hasReceivedGoAway ||
      this.#goAwayStreamId !== undefined
    ) return undefined;
    const id = this.#streams.allocateId();
    if (id === undefined) return undefined;
    const isHeadRequest = headers.some(isHeadMethod);
    const stream = this.#streams.open(id, {
      isHeadRequest,
      nowMs: this.#nowMs,
    });
    this.#writer.sendHeaders(stream, headers, options);
    return id;
  }

  sendHeaders(
    streamId: number,
    headers: HeaderList,
    options: { endStream: boolean },
  ): void {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) {
      this.#writer.sendHeaders(stream, headers, options);
    }
  }

  sendContinue(streamId: number): void {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) this.#writer.sendContinue(stream);
  }

  sendData(
    streamId: number,
    bytes: Uint8Array,
    options: { endStream: boolean },
  ): boolean {
    const stream = this.#streams.get(streamId);
    return stream === undefined ||
      this.#writer.sendData(stream, bytes, options);
  }

  hasCapacity(streamId: number): boolean {
    const stream = this.#streams.get(streamId);
    return stream === undefined || this.#writer.hasCapacity(stream);
  }

  getSendableBytes(streamId: number): number {
    const stream = this.#streams.get(streamId);
    if (stream === undefined || this.#output.bytes > 0) return 0;
    return this.#writer.getSendableBytes(stream);
  }

  releaseCredit(streamId: number, bytes: number): void {
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) this.#windows.releaseHeld(stream, bytes);
    else this.#windows.releaseHeldAfterEnd(streamId, bytes);
  }

  reset(streamId: number, errorCode: ErrorCode): void {
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return;
    writeResetStream(this.#output, streamId, errorCode);
    this.#closeStream(stream, "reset_locally");
  }

  ping(payload: number): void {
    assert(
      Number.isSafeInteger(payload) && payload >= 0,
      "A ping payload must be an integer from 0 to 2^53 - 1",
    );
    if (this.#hasFailed) return;
    const high = Math.floor(payload / 2 ** 32);
    writePing(this.#output, encodeU32s(high, payload % 2 ** 32), "request");
  }

  goAway(errorCode: ErrorCode, debug = ""): void {
    if (this.#hasFailed) return;
    // The ID must not increase after an earlier GOAWAY (section 6.8).
    const lastStreamId = this.#goAwayStreamId ??= this.#streams.lastPeerId;
    writeGoAway(this.#output, { lastStreamId, errorCode, debug });
  }

  abort(message: string): void {
    if (!this.#hasFailed) {
      this.#fail(connectionError(ENHANCE_YOUR_CALM, message));
    }
  }

  takeOutput(): readonly Uint8Array[] {
    this.#writer.flush();
    return this.#output.take();
  }

  takeEvents(): readonly Http2Event[] {
    return this.#events.splice(0);
  }

  // WriteListener.

  onEndStreamSent(stream: Stream): void {
    this.#closeIfEnded(stream);
  }

  onWritable(stream: Stream): void {
    this.#events.push({ kind: "writable", streamId: stream.id });
  }

  // FrameHandler: DATA.

  onDataStart(header: Readonly<FrameHeader>): ConnectionError | undefined {
    const { length, flags, streamId } = header;
    this.#dataStream = undefined;
    if (!this.#windows.chargeConnection(length)) {
      return connectionError(
        FLOW_CONTROL_ERROR,
        "DATA exceeds the connection window",
      );
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) return this.#handleInactiveData(header);
    if (stream.hasRemoteEnded) {
      return this.#streamError(streamId, STREAM_CLOSED);
    }
    if (!stream.hasReceivedHeaders) {
      return this.#streamError(streamId, PROTOCOL_ERROR);
    }
    if (!this.#windows.chargeStream(stream, length)) {
      return this.#streamError(streamId, FLOW_CONTROL_ERROR);
    }
    this.#dataStream = stream;
    if (length > 0 || (flags & END_STREAM) !== 0) return undefined;
    return this.#floodGuard.count("emptyData");
  }

  onDataPadding(bytes: number): void {
    const stream = this.#dataStream;
    if (stream?.isClosed === false) this.#windows.releaseStream(stream, bytes);
    this.#windows.releaseConnection(bytes);
  }

  onData(
    { bytes, endStream }: { bytes: Uint8Array; endStream: boolean },
  ): ConnectionError | undefined {
    const stream = this.#dataStream;
    const { length } = bytes;
    if (stream === undefined || stream.isClosed) {
      this.#windows.releaseConnection(length);
      return undefined;
    }
    if (stream.remainingBodyBytes !== undefined) {
      const remaining = stream.remainingBodyBytes -= length;
      if (remaining < 0 || (endStream && remaining > 0)) {
        this.#windows.releaseConnection(length);
        return this.#streamError(stream.id, PROTOCOL_ERROR);
      }
    }
    this.#windows.hold(stream, length);
    stream.hasRemoteEnded = endStream;
    this.#events.push({
      kind: "data",
      streamId: stream.id,
      bytes,
      creditBytes: length,
      endStream,
    });
    this.#closeIfEnded(stream);
    return undefined;
  }

  /** Handles a DATA frame for a stream that is idle or closed. */
  #handleInactiveData(
    { streamId, length }: Readonly<FrameHeader>,
  ): ConnectionError | undefined {
    switch (this.#streams.getInactiveState(streamId)) {
      case "idle":
        return idleStreamError("DATA");
      case "ended":
        return connectionError(
          STREAM_CLOSED,
          "Received DATA on a closed stream",
        );
      case "reset_locally":
        // Thousands of small messages may have been in flight. They do not count as
        // a flood, because flow control already limits them.
        return length > 0 ? undefined : this.#floodGuard.count("ignoredFrames");
      default:
        return this.#streamError(streamId, STREAM_CLOSED);
    }
  }

  // FrameHandler: HEADERS.

  onHeaderBlock(
    { streamId, endStream, bytes, start, end }: HeaderBlock,
  ): ConnectionError | undefined {
    // Decode even the blocks of refused streams, to keep the dynamic table in sync.
    const decoded = this.#decoder.decode(bytes, start, end);
    if (decoded.kind === "malformed") {
      return connectionError(COMPRESSION_ERROR, decoded.message);
    }
    const section: FieldSection = { streamId, endStream, decoded };
    const stream = this.#streams.get(streamId);
    if (stream !== undefined) return this.#handleSection(stream, section);
    return this.#role === "server"
      ? this.#acceptRequest(section)
      : this.#handleInactiveHeaders(streamId);
  }

  /** Opens a stream for a request, unless it is malformed or must be refused. */
  #acceptRequest(
    { streamId, endStream, decoded }: FieldSection,
  ): ConnectionError | undefined {
    const streams = this.#streams;
    if (streamId % 2 === 0) {
      return connectionError(
        PROTOCOL_ERROR,
        `Client used the even stream ID ${streamId}`,
      );
    }
    if (!streams.isIdle(streamId)) return this.#handleInactiveHeaders(streamId);
    streams.claimPeerId(streamId);
    if (this.#goAwayStreamId !== undefined) {
      // The GOAWAY already sent excludes this stream from processing.
      streams.ignore(streamId);
      return this.#floodGuard.count("ignoredFrames");
    }
    if (streams.size >= this.#limits.concurrentStreamsMax) {
      return this.#streamError(streamId, REFUSED_STREAM);
    }
    if (decoded.kind === "too_large") {
      return this.#streamError(streamId, ENHANCE_YOUR_CALM);
    }
    const { headers, info } = decoded;
    const contentLength = info?.contentLength;
    const lacksBody = endStream && (contentLength ?? 0) > 0;
    if (info?.kind !== "request" || lacksBody) {
      return this.#streamError(streamId, PROTOCOL_ERROR);
    }
    const nowMs = this.#nowMs;
    const stream = streams.open(streamId, { isHeadRequest: false, nowMs });
    stream.remainingBodyBytes = contentLength;
    stream.hasRemoteEnded = endStream;
    this.#events.push({ kind: "headers", streamId, headers, endStream });
    return undefined;
  }

  /** Handles a header block that cannot open its idle or closed stream. */
  #handleInactiveHeaders(streamId: number): ConnectionError | undefined {
    switch (this.#streams.getInactiveState(streamId)) {
      case "reset_locally":
        return this.#floodGuard.count("ignoredFrames");
      case "ended":
        return connectionError(
          STREAM_CLOSED,
          "Received HEADERS on a closed stream",
        );
      case "reset_by_peer":
        return this.#streamError(streamId, STREAM_CLOSED);
      case "forgotten":
        // On a client, this is the response to a request that was cancelled long ago.
        if (this.#role === "client") {
          return this.#floodGuard.count("ignoredFrames");
        }
        return connectionError(PROTOCOL_ERROR, "Stream IDs must increase");
      case "idle":
        return idleStreamError("HEADERS");
    }
  }

  /** Handles response headers or trailers on an open stream. */
  #handleSection(
    stream: Stream,
    { streamId, endStream, decoded }: FieldSection,
  ): ConnectionError | undefined {
    if (stream.hasRemoteEnded) {
      return this.#streamError(streamId, STREAM_CLOSED);
    }
    if (decoded.kind === "too_large") {
      return this.#streamError(streamId, ENHANCE_YOUR_CALM);
    }
    const { headers, info } = decoded;
    const kind = stream.hasReceivedHeaders ? "trailers" : "response";
    if (info?.kind !== kind) {
      return this.#streamError(streamId, PROTOCOL_ERROR);
    }
    const isInterim = kind === "response" && info.status < 200;
    if (endStream ? isInterim : kind === "trailers") {
      return this.#streamError(streamId, PROTOCOL_ERROR);
    }
    // gRPC does not use interim responses (RFC 9110 section 15.2).
    if (isInterim) return this.#floodGuard.count("ignoredFrames");
    if (kind === "response") {
      stream.hasReceivedHeaders = true;
      stream.remainingBodyBytes = expectedBodyBytes(stream, info);
    }
    if (endStream && (stream.remainingBodyBytes ?? 0) > 0) {
      return this.#streamError(streamId, PROTOCOL_ERROR);
    }
    stream.hasRemoteEnded = endStream;
    this.#events.push({ kind: "headers", streamId, headers, endStream });
    this.#closeIfEnded(stream);
    return undefined;
  }

  // FrameHandler: control frames.

  onInvalidPriority(
    { streamId, length }: Readonly<FrameHeader>,
  ): ConnectionError | undefined {
    // Resetting an idle stream would itself violate section 6.4.
    return this.#streams.get(streamId) === undefined
      ? connectionError(
        FRAME_SIZE_ERROR,
        `Invalid length ${length} for a PRIORITY frame`,
      )
      : this.#streamError(streamId, FRAME_SIZE_ERROR);
  }

  onResetStream(
    streamId: number,
    errorCode: ErrorCode,
  ): ConnectionError | undefined {
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      // The reset may have been sent while the end of the response was in flight.
      return this.#floodGuard.count("ignoredFrames") ??
        this.#requireNotIdle(streamId, "RST_STREAM");
    }
    if (this.#isRapidReset(stream)) {
      const floodError = this.#floodGuard.count("resets");
      if (floodError !== undefined) return floodError;
    }
    this.#closeStream(stream, "reset_by_peer");
    this.#events.push({ kind: "reset", streamId, errorCode });
    return undefined;
  }

  /**
   * Reports whether a stream is being reset right after it was opened, before any
   * response. Later resets, such as those at a deadline, are ordinary traffic.
   */
  #isRapidReset({ hasSentHeaders, openedMs }: Stream): boolean {
    return !hasSentHeaders &&
      this.#nowMs - openedMs < this.#limits.rapidResetMs;
  }

  onSettings(payload: Uint8Array): ConnectionError | undefined {
    const floodError = this.#floodGuard.count("settings");
    if (floodError !== undefined) return floodError;
    const settings = this.#peerSettings;
    const previous = { ...settings };
    const isFirst = !this.#hasReceivedSettings;
    this.#hasReceivedSettings = true;
    if (isFirst) settings.concurrentStreamsMax = UNLIMITED_STREAMS;
    const sender = this.#role === "server" ? "client" : "server";
    const error = applySettings(settings, { payload, sender }) ??
      this.#updateWriter(previous);
    if (error !== undefined) return error;
    writeSettingsAck(this.#output);
    const { concurrentStreamsMax } = settings;
    if (isFirst || concurrentStreamsMax !== previous.concurrentStreamsMax) {
      this.#events.push({ kind: "settings", concurrentStreamsMax });
    }
    return undefined;
  }

  /** Applies the peer's changed table size and initial window size to the writer. */
  #updateWriter(previous: PeerSettings): ConnectionError | undefined {
    const { headerTableBytes, streamWindowBytes } = this.#peerSettings;
    if (headerTableBytes !== previous.headerTableBytes) {
      this.#writer.setHeaderTableSize(headerTableBytes);
    }
    const delta = streamWindowBytes - previous.streamWindowBytes;
    if (delta === 0) return undefined;
    // The change applies to all open streams, and may make a window negative
    // (section 6.9.2).
    for (const stream of this.#streams.values()) {
      if (!this.#writer.adjustStreamWindow(stream, delta)) {
        return connectionError(
          FLOW_CONTROL_ERROR,
          "SETTINGS overflow a stream window",
        );
      }
    }
    return undefined;
  }

  onSettingsAck(): undefined {
    this.#decoder.onSettingsAcknowledged();
  }

  onPing(payload: Uint8Array): ConnectionError | undefined {
    const floodError = this.#floodGuard.count("pings");
    if (floodError === undefined) writePing(this.#output, payload, "ack");
    return floodError;
  }

  onPingAck(bytes: Uint8Array): ConnectionError | undefined {
    const payload = readU32(bytes, 0) * 2 ** 32 + readU32(bytes, 4);
    // `ping` sends only safe integers, so any other value is unsolicited.
    if (!Number.isSafeInteger(payload)) {
      return this.#floodGuard.count("ignoredFrames");
    }
    this.#events.push({ kind: "ping_acknowledged", payload });
    return undefined;
  }

  onGoAway(goAway: GoAway): ConnectionError | undefined {
    const floodError = this.#floodGuard.count("settings");
    if (floodError !== undefined) return floodError;
    this.#hasReceivedGoAway = true;
    this.#events.push({ kind: "goaway", ...goAway });
    if (this.#role === "server") return undefined;
    // The server has not processed the streams above `lastStreamId`, and never
    // will.
    for (const stream of this.#streams.values()) {
      const streamId = stream.id;
      if (streamId <= goAway.lastStreamId) continue;
      this.#closeStream(stream, "reset_locally");
      this.#events.push({ kind: "reset", streamId, errorCode: REFUSED_STREAM });
    }
    return undefined;
  }

  onWindowUpdate(
    streamId: number,
    increment: number,
  ): ConnectionError | undefined {
    const floodError = this.#floodGuard.count("windowUpdates");
    if (floodError !== undefined) return floodError;
    if (streamId === 0) {
      if (increment === 0) {
        return connectionError(
          PROTOCOL_ERROR,
          "WINDOW_UPDATE has an increment of 0",
        );
      }
      if (this.#writer.growConnectionWindow(increment)) return undefined;
      return connectionError(FLOW_CONTROL_ERROR, "Connection window overflows");
    }
    const stream = this.#streams.get(streamId);
    if (stream === undefined) {
      return this.#requireNotIdle(streamId, "WINDOW_UPDATE");
    }
    if (increment === 0) return this.#streamError(streamId, PROTOCOL_ERROR);
    if (this.#writer.adjustStreamWindow(stream, increment)) return undefined;
    return this.#streamError(streamId, FLOW_CONTROL_ERROR);
  }

  #requireNotIdle(
    streamId: number,
    frameName: string,
  ): ConnectionError | undefined {
    return this.#streams.isIdle(streamId)
      ? idleStreamError(frameName)
      : undefined;
  }

  // Closing streams and the connection.

  /** Closes a stream if both directions have ended. */
  #closeIfEnded(stream: Stream): void {
    if (stream.hasRemoteEnded && stream.localState === "ended") {
      this.#closeStream(stream, "ended");
    }
  }

  #closeStream(stream: Stream, reason: CloseReason): void {
    this.#streams.close(stream, reason);
    this.#writer.remove(stream);
    this.#windows.remove(stream, reason);
  }

  /**
   * Resets a stream because of a stream error by the peer (section 5.4.2), and emits
   * "reset" if the stream was open. Too many stream errors are a connection error.
   */
  #streamError(
    streamId: number,
    errorCode: ErrorCode,
  ): ConnectionError | undefined {
    const stream = this.#streams.get(streamId);
    writeResetStream(this.#output, streamId, errorCode);
    if (stream === undefined) this.#streams.ignore(streamId);
    else {
      this.#closeStream(stream, "reset_locally");
      this.#events.push({ kind: "reset", streamId, errorCode });
    }
    return this.#floodGuard.count("resets");
  }

  /** Ends the connection with a GOAWAY for a connection error (section 5.4.1). */
  #fail({ code, message }: ConnectionError): void {
    this.goAway(code, message);
    this.#hasFailed = true;
    this.#streams.clear();
    this.#writer.clear();
    this.#windows.clear();
    this.#events.push({ kind: "connection_error", errorCode: code, message });
  }
}

function isHeadMethod([name, value]: HeaderField): boolean {
  return name === ":method" && value === "HEAD";
}

function idleStreamError(frameName: string): ConnectionError {
  return connectionError(
    PROTOCOL_ERROR,
    `Received ${frameName} on an idle stream`,
  );
}

/** Returns the content size that a response must have, if known (RFC 9110 section 6.4.1). */
function expectedBodyBytes(
  stream: Stream,
  { status, contentLength }: SectionInfo,
): number | undefined {
  const hasNoBody = stream.isHeadRequest || status === 304;
  return hasNoBody ? undefined : contentLength;
}
