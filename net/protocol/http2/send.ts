/**
 * One HTTP/2 connection of either role: its streams, its windows, and all that is
 * sent on it. receive.ts adds what the peer sends. Limits and choices:
 * docs/protocols.md.
 *
 * Each side of a stream ends on its own (RFC 9113 section 5.1):
 *
 *            opened by HEADERS
 *                   |
 *                 open ------ END_STREAM sent -----> half_closed_local
 *                   |                                        |
 *          END_STREAM received                      END_STREAM received
 *                   v                                        v
 *         half_closed_remote -- END_STREAM sent --------> closed
 *
 *   RST_STREAM, either way, closes from every state.
 */
import { assert } from "../../../core/assert.ts";
import {
  ENHANCE_YOUR_CALM,
  type ErrorCode,
  type Fault,
  fault,
  type HeaderList,
  type Http2Event,
} from "./types.ts";
import { FloodGuard, type Http2Limits } from "./limits.ts";
import {
  CONTINUATION,
  DATA,
  END_HEADERS,
  END_STREAM,
  HEADERS,
  Output,
  PREFACE,
  SendQueue,
  STREAM_ID_MAX,
  u32Bytes,
  writeGoAway,
  writePing,
  writeResetStream,
  writeSettings,
  writeWindowUpdate,
} from "./frame.ts";
import { HpackDecoder, HpackEncoder } from "./hpack/codec.ts";
import {
  encodeSettings,
  initialPeerSettings,
  type Role,
  WINDOW_BYTES_DEFAULT,
} from "./settings.ts";

/**
 * Flow control of a connection or of a stream (RFC 9113 sections 5.2 and 6.9), in
 * payload bytes of DATA, padding included.
 *
 * Invariant: receivable + released + held by the layer above = our window.
 *
 * A stream that is not read must not block the others (section 5.2). A client
 * therefore returns connection credit on arrival and withholds only stream credit.
 * A server withholds both, because the connection window bounds its memory. In both
 * roles a stream starts with a small window, which grows within a shared budget.
 */
export interface Windows {
  /** 0 is the connection. */
  readonly id: number;
  /** What the peer takes; negative after its SETTINGS lowered the window. */
  sendableBytes: number;
  /** What the peer may send. */
  receivableBytes: number;
  /** Consumed, and not yet returned to the peer in a WINDOW_UPDATE. */
  releasedBytes: number;
}

export interface Stream extends Windows {
  readonly openedMs: number;
  /** Current size of the receive window. */
  windowBytes: number;
  /** Made when data must wait: most streams of a fast peer never need one. */
  queue: SendQueue | undefined;
  queuedBytes: number;
  /** Our side; after "open" it takes nothing more, and ends behind the queue. */
  ourSide: "open" | "ends_with_data" | "ends_with_trailers" | "ended";
  trailers: HeaderList;
  /** Our head is out: on a server, the answer has begun. */
  hasLocalHead: boolean;
  hasRemoteHead: boolean;
  hasRemoteEnded: boolean;
  isClosed: boolean;
  /** Credit of data that the layer above has not released. */
  heldBytes: number;
  /** Body bytes still to come by content-length; undefined if it was not given. */
  bodyLeftBytes: number | undefined;
  /** A response to HEAD tells the length of a body that does not come. */
  readonly isHeadRequest: boolean;
}

/** How a stream came to its end. */
type Fate = "ended" | "reset_by_us" | "reset_by_peer";

/** What an id without an open stream means. */
type Absence = Fate | "idle" | "forgotten";

const NO_HEADERS: HeaderList = [];
const CONTINUE: HeaderList = [[":status", "100"]];

export class SendingHalf implements Windows {
  readonly id = 0;
  readonly role: Role;
  readonly limits: Http2Limits;
  readonly output = new Output();
  readonly encoder: HpackEncoder;
  readonly decoder: HpackDecoder;
  readonly floods: FloodGuard;
  readonly peer = initialPeerSettings();
  sendableBytes = WINDOW_BYTES_DEFAULT;
  receivableBytes: number;
  releasedBytes = 0;
  /** When the peer was last heard. */
  nowMs: number;
  readonly events: Http2Event[] = [];

  /** Those that are open. */
  readonly streams = new IdTable<Stream>();
  /** Each fate has a memory of its own: ended streams must not push out reset ones. */
  readonly #closed: Readonly<Record<Fate, IdRing>>;
  /** Highest stream that the peer opened, even if it was refused; 0 for none. */
  lastPeerId = 0;
  /** Highest stream that we opened. */
  #lastLocalId: number;
  /** Highest stream that we still serve; undefined before our GOAWAY. */
  lastServedId: number | undefined;
  hasPeerGoneAway = false;
  hasFailed = false;
  /** No stream is open, and none will be. */
  isDone = false;

  /** Streams with queued data and an open window, in their turn. */
  readonly #ready = new Set<Stream>();
  /** Streams that wait for "writable". */
  readonly #blocked = new Set<Stream>();
  /** In all send queues. */
  #waitingBytes = 0;
  /** How much the windows of the open streams have grown in total. */
  #windowGrowthBytes = 0;
  /** Connection credit of streams that ended while the layer above still held their data. */
  readonly #owed = new IdTable<number>();

  constructor(role: Role, options: { limits: Http2Limits; nowMs: number }) {
    const { limits, nowMs } = options;
    this.role = role;
    this.limits = limits;
    this.nowMs = nowMs;
    this.encoder = new HpackEncoder({
      capacityMaxBytes: limits.encoderTableMaxBytes,
    });
    this.decoder = new HpackDecoder({
      tableBytes: limits.headerTableBytes,
      listMaxBytes: limits.headerListMaxBytes,
      fieldsMax: limits.headerFieldsMax,
    });
    this.floods = new FloodGuard(limits, nowMs);
    this.receivableBytes = limits.connectionWindowBytes;
    this.#lastLocalId = role === "client" ? -1 : 0;
    const rememberedMax = limits.closedStreamsRememberedMax;
    this.#closed = {
      ended: new IdRing(rememberedMax),
      reset_by_us: new IdRing(rememberedMax),
      reset_by_peer: new IdRing(rememberedMax),
    };
    if (role === "client") this.output.add(PREFACE);
    writeSettings(this.output, encodeSettings(role, limits));
    const growth = limits.connectionWindowBytes - WINDOW_BYTES_DEFAULT;
    if (growth > 0) writeWindowUpdate(this.output, 0, growth);
  }

  // Streams begin and end.

  request(
    headers: HeaderList,
    options: { endStream: boolean },
  ): number | undefined {
    assert(this.role === "client", "Only a client makes requests");
    const openMax = Math.min(
      this.peer.concurrentStreamsMax,
      this.limits.concurrentStreamsMax,
    );
    const id = this.#lastLocalId + 2;
    if (
      this.hasFailed || this.hasPeerGoneAway ||
      this.lastServedId !== undefined ||
      this.streams.size >= openMax || id > STREAM_ID_MAX
    ) return undefined;
    const isHeadRequest = headers.some(isHeadMethod);
    this.#lastLocalId = id;
    this.openStream(id, { isHeadRequest });
    this.sendHeaders(id, headers, options);
    return id;
  }

  openStream(id: number, options: { isHeadRequest: boolean }): Stream {
    const stream: Stream = {
      id,
      openedMs: this.nowMs,
      windowBytes: this.limits.streamWindowBytes,
      sendableBytes: this.peer.streamWindowBytes,
      receivableBytes: this.limits.streamWindowBytes,
      releasedBytes: 0,
      queue: undefined,
      queuedBytes: 0,
      ourSide: "open",
      trailers: NO_HEADERS,
      hasLocalHead: false,
      hasRemoteHead: this.role === "server",
      hasRemoteEnded: false,
      isClosed: false,
      heldBytes: 0,
      bodyLeftBytes: undefined,
      isHeadRequest: options.isHeadRequest,
    };
    this.streams.set(id, stream);
    return stream;
  }

  /** Nothing more of ours follows. */
  #endOurSide(stream: Stream): void {
    stream.ourSide = "ended";
    this.floods.answeredCount += 1;
    if (stream.hasRemoteEnded) this.closeStream(stream, "ended");
    else this.#blocked.delete(stream);
  }

  closeStream(stream: Stream, fate: Fate): void {
    stream.isClosed = true;
    this.streams.delete(stream.id);
    this.isDone ||= this.lastServedId !== undefined && this.streams.size === 0;
    this.#closed[fate].add(stream.id);
    this.#blocked.delete(stream);
    if (stream.queue !== undefined) {
      this.#waitingBytes -= stream.queuedBytes;
      stream.queue = undefined;
      this.#ready.delete(stream);
    }
    this.#windowGrowthBytes -= stream.windowBytes -
      this.limits.streamWindowBytes;
    if (stream.heldBytes > 0 && this.role === "server") {
      if (fate === "ended") this.#owed.set(stream.id, stream.heldBytes);
      else this.releaseConnection(stream.heldBytes);
    }
  }

  /** What a frame means that names a stream which is not open. */
  whyAbsent(id: number): Absence {
    if (this.isIdle(id)) return "idle";
    if (this.#closed.reset_by_us.has(id)) return "reset_by_us";
    if (this.#closed.ended.has(id)) return "ended";
    if (this.#closed.reset_by_peer.has(id)) return "reset_by_peer";
    return "forgotten";
  }

  /** A client's streams are odd; there are no others, as push is off. */
  isIdle(id: number): boolean {
    if (id % 2 === 0) return true;
    return id > (this.role === "client" ? this.#lastLocalId : this.lastPeerId);
  }

  /** A request that we do not take: the peer may send the rest of it. */
  ignoreStream(id: number): void {
    this.#closed.reset_by_us.add(id);
  }

  reset(streamId: number, errorCode: ErrorCode): void {
    const stream = this.streams.get(streamId);
    if (stream === undefined) return;
    writeResetStream(this.output, streamId, errorCode);
    this.closeStream(stream, "reset_by_us");
  }

  /**
   * A stream error that the peer caused (RFC 9113 section 5.4.2). The layer above
   * hears of it if it knows the stream. Too many of them are a connection error.
   */
  streamError(streamId: number, errorCode: ErrorCode): Fault | undefined {
    const stream = this.streams.get(streamId);
    writeResetStream(this.output, streamId, errorCode);
    if (stream === undefined) this.ignoreStream(streamId);
    else {
      this.closeStream(stream, "reset_by_us");
      this.events.push({ kind: "reset", streamId, errorCode });
    }
    return this.floods.count("resets");
  }

  // What we send.

  /** Now, or behind what the stream has queued: those are trailers. */
  sendHeaders(
    streamId: number,
    headers: HeaderList,
    { endStream }: { endStream: boolean },
  ): void {
    const stream = this.streams.get(streamId);
    if (stream === undefined || stream.ourSide !== "open") return;
    if (stream.queuedBytes > 0) {
      stream.trailers = headers;
      stream.ourSide = "ends_with_trailers";
      return;
    }
    stream.hasLocalHead = true;
    this.floods.sentFrames += 1;
    const block = this.encoder.encode(headers);
    const { frameMaxBytes } = this.peer;
    // A block that is larger than a frame of the peer goes on in CONTINUATION.
    for (let from = 0; from < block.length; from += frameMaxBytes) {
      const length = Math.min(frameMaxBytes, block.length - from);
      const isLast = from + length === block.length;
      const endFlag = from === 0 && endStream ? END_STREAM : 0;
      this.output.writeFrameHead({
        length,
        type: from === 0 ? HEADERS : CONTINUATION,
        flags: (isLast ? END_HEADERS : 0) | endFlag,
        streamId,
      });
      const isWhole = length === block.length;
      this.output.add(isWhole ? block : block.subarray(from, from + length));
    }
    if (endStream) this.#endOurSide(stream);
  }

  /** An interim response: the real head is still to come. */
  sendContinue(streamId: number): void {
    const stream = this.streams.get(streamId);
    if (stream === undefined || stream.hasLocalHead) return;
    this.sendHeaders(streamId, CONTINUE, { endStream: false });
    stream.hasLocalHead = false;
  }

  /** At once in one frame, where that overtakes nobody. An empty one needs no window. */
  sendData(
    streamId: number,
    bytes: Uint8Array,
    { endStream }: { endStream: boolean },
  ): boolean {
    const stream = this.streams.get(streamId);
    if (stream === undefined || stream.ourSide !== "open") return true;
    const { length } = bytes;
    const { eagerOutputMaxBytes, copiedPayloadMaxBytes } = this.limits;
    if (
      stream.queuedBytes > 0 || (length > 0 && (this.#ready.size > 0 ||
        length > this.sendableBytes || length > stream.sendableBytes ||
        length > this.peer.frameMaxBytes ||
        this.output.bytes + length > eagerOutputMaxBytes))
    ) return this.#queueData(stream, { bytes, endStream });
    this.#writeDataHead(stream, { length, endStream });
    this.output.add(bytes, copiedPayloadMaxBytes);
    if (endStream) this.#endOurSide(stream);
    return true;
  }

  #queueData(
    stream: Stream,
    { bytes, endStream }: { bytes: Uint8Array; endStream: boolean },
  ): boolean {
    stream.queue ??= new SendQueue();
    stream.queue.push(bytes);
    stream.queuedBytes += bytes.length;
    this.#waitingBytes += bytes.length;
    if (endStream) stream.ourSide = "ends_with_data";
    this.resume(stream);
    return this.#hasRoomFor(stream);
  }

  hasCapacity(streamId: number): boolean {
    const stream = this.streams.get(streamId);
    return stream === undefined || this.#hasRoomFor(stream);
  }

  /** False when a stream should queue nothing more: "writable" is owed to it then. */
  #hasRoomFor(stream: Stream): boolean {
    const { streamQueueHighBytes, connectionQueueHighBytes } = this.limits;
    if (
      stream.queuedBytes <= streamQueueHighBytes &&
      this.#waitingBytes <= connectionQueueHighBytes
    ) return true;
    if (this.#sendableNow(stream) > 0) return true;
    this.#blocked.add(stream);
    return false;
  }

  sendableNow(streamId: number): number {
    const stream = this.streams.get(streamId);
    if (stream === undefined || this.output.bytes > 0) return 0;
    return this.#sendableNow(stream);
  }

  /** The bytes that a stream can send without waiting for a window or for its turn. */
  #sendableNow(stream: Stream): number {
    if (stream.queuedBytes > 0 || this.#ready.size > 0) return 0;
    return Math.max(0, Math.min(stream.sendableBytes, this.sendableBytes));
  }

  /** The payload follows by the caller. */
  #writeDataHead(
    stream: Stream,
    { length, endStream }: { length: number; endStream: boolean },
  ): void {
    this.sendableBytes -= length;
    stream.sendableBytes -= length;
    this.floods.sentFrames += 1;
    this.floods.sentBytes += length;
    const flags = endStream ? END_STREAM : 0;
    const streamId = stream.id;
    this.output.writeFrameHead({ length, type: DATA, flags, streamId });
  }

  takeOutput(): readonly Uint8Array[] {
    if (this.#ready.size > 0) this.#sendQueued();
    if (this.#blocked.size > 0) this.#unblock();
    return this.output.take();
  }

  /** Moves queued data to the output, as far as windows allow, stream by stream. */
  #sendQueued(): void {
    for (const stream of this.#ready) {
      if (this.sendableBytes <= 0) break;
      // Leaves its place; with more to send it joins the end, which this loop reaches too.
      this.#ready.delete(stream);
      const { fairTurnBytes, sentFrameMaxBytes } = this.limits;
      const isAlone = this.#ready.size === 0;
      this.#takeTurn(stream, isAlone ? sentFrameMaxBytes : fairTurnBytes);
    }
  }

  /** Sends one frame of a stream. */
  #takeTurn(stream: Stream, turnBytes: number): void {
    const length = Math.min(
      stream.queuedBytes,
      turnBytes,
      this.sendableBytes,
      stream.sendableBytes,
      this.peer.frameMaxBytes,
    );
    if (length <= 0) return;
    const isLast = length === stream.queuedBytes;
    const endStream = isLast && stream.ourSide === "ends_with_data";
    this.#writeDataHead(stream, { length, endStream });
    const copiedMaxBytes = this.limits.copiedPayloadMaxBytes;
    stream.queue?.moveTo(this.output, { bytes: length, copiedMaxBytes });
    stream.queuedBytes -= length;
    this.#waitingBytes -= length;
    if (endStream) this.#endOurSide(stream);
    else if (!isLast) this.resume(stream);
    else if (stream.ourSide === "ends_with_trailers") {
      stream.ourSide = "open";
      this.sendHeaders(stream.id, stream.trailers, { endStream: true });
    }
  }

  /** A stream takes its turn if it has something to send, and may. */
  resume(stream: Stream): void {
    if (stream.queuedBytes > 0 && stream.sendableBytes > 0) {
      this.#ready.add(stream);
    }
  }

  #unblock(): void {
    const { connectionQueueLowBytes, streamQueueLowBytes } = this.limits;
    const isCongested = this.#waitingBytes > connectionQueueLowBytes;
    for (const stream of this.#blocked) {
      if (stream.queuedBytes > streamQueueLowBytes) continue;
      // The queues of stalled streams may never drain, so the others do not wait for that.
      if (isCongested && this.#sendableNow(stream) === 0) continue;
      this.#blocked.delete(stream);
      this.events.push({ kind: "writable", streamId: stream.id });
    }
  }

  // Credit for what the peer sent.

  /** Credit comes back for data that the layer above had; more than it had is ignored. */
  releaseCredit(streamId: number, bytes: number): void {
    const stream = this.streams.get(streamId);
    if (stream === undefined) return this.#releaseOwed(streamId, bytes);
    const released = Math.min(bytes, stream.heldBytes);
    stream.heldBytes -= released;
    if (!stream.hasRemoteEnded) this.releaseStream(stream, released);
    if (this.role === "server") this.releaseConnection(released);
  }

  /** Records that the layer above now holds `bytes` of a stream. */
  hold(stream: Stream, bytes: number): void {
    stream.heldBytes += bytes;
    // On a server, less of the window is left, which can make an update due.
    this.releaseConnection(this.role === "client" ? bytes : 0);
  }

  #releaseOwed(streamId: number, bytes: number): void {
    const owed = this.#owed.get(streamId);
    if (owed === undefined) return;
    const released = Math.min(owed, bytes);
    if (released === owed) this.#owed.delete(streamId);
    else this.#owed.set(streamId, owed - released);
    this.releaseConnection(released);
  }

  /**
   * Returns connection credit once it is half of the window that is not held. Half of
   * the whole window would never be reached while stalled streams hold the other half.
   */
  releaseConnection(bytes: number): void {
    this.releasedBytes += bytes;
    if (this.releasedBytes < Math.max(1, this.receivableBytes)) return;
    this.#updateWindow(this, this.releasedBytes);
  }

  /** Returns stream credit once it is half of the window. */
  releaseStream(stream: Stream, bytes: number): void {
    stream.releasedBytes += bytes;
    if (stream.releasedBytes < Math.max(1, stream.windowBytes >>> 1)) return;
    this.#updateWindow(stream, stream.releasedBytes + this.#growWindow(stream));
  }

  /** Doubles the window of a stream if the limits allow it, and returns the growth. */
  #growWindow(stream: Stream): number {
    const { limits } = this;
    const growth = stream.windowBytes;
    if (
      growth >=
        limits.streamWindowBytes * 2 ** limits.streamWindowDoublingsMax ||
      this.#windowGrowthBytes + growth > limits.windowGrowthMaxBytes
    ) return 0;
    stream.windowBytes += growth;
    this.#windowGrowthBytes += growth;
    return growth;
  }

  #updateWindow(windows: Windows, increment: number): void {
    windows.receivableBytes += increment;
    windows.releasedBytes = 0;
    writeWindowUpdate(this.output, windows.id, increment);
  }

  // The connection itself.

  ping(payload: number): void {
    assert(
      Number.isSafeInteger(payload) && payload >= 0,
      "A ping payload is a whole number from 0 to 2^53 - 1",
    );
    if (this.hasFailed) return;
    const high = Math.floor(payload / 2 ** 32);
    writePing(this.output, u32Bytes(high, payload % 2 ** 32), "ask");
  }

  goAway(errorCode: ErrorCode, debug = ""): void {
    if (this.hasFailed) return;
    this.lastServedId ??= this.lastPeerId;
    this.isDone = this.streams.size === 0;
    const lastStreamId = this.lastServedId;
    writeGoAway(this.output, { lastStreamId, errorCode, debug });
  }

  abort(message: string): void {
    if (!this.hasFailed) this.fail(fault(ENHANCE_YOUR_CALM, message));
  }

  /** Ends the connection with a GOAWAY (RFC 9113 section 5.4.1). */
  fail({ code, message }: Fault): void {
    this.hasFailed = true;
    this.isDone = true;
    writeGoAway(this.output, {
      // It must not grow after an earlier GOAWAY (RFC 9113 section 6.8).
      lastStreamId: this.lastServedId ?? this.lastPeerId,
      errorCode: code,
      debug: message,
    });
    this.streams.clear();
    this.#ready.clear();
    this.#blocked.clear();
    this.#owed.clear();
    this.#waitingBytes = 0;
    this.events.push({ kind: "connection_error", errorCode: code, message });
  }

  get headerListMaxBytes(): number {
    return this.peer.headerListMaxBytes;
  }

  get openStreamCount(): number {
    return this.streams.size;
  }

  get queuedBytes(): number {
    return this.#waitingBytes + this.output.bytes;
  }
}

function isHeadMethod([name, value]: readonly [string, string]): boolean {
  return name === ":method" && value === "HEAD";
}

const RING_FIRST_SIZE = 16;

/** The last ids that were added; grows to its size, as most connections have few. */
class IdRing {
  readonly #sizeMax: number;
  #ids: Uint32Array;
  #next = 0;

  constructor(sizeMax: number) {
    this.#sizeMax = sizeMax;
    this.#ids = new Uint32Array(Math.min(RING_FIRST_SIZE, sizeMax));
  }

  add(id: number): void {
    if (this.#next === this.#ids.length) this.#turn();
    this.#ids[this.#next] = id;
    this.#next += 1;
  }

  has(id: number): boolean {
    return this.#ids.includes(id);
  }

  #turn(): void {
    const size = Math.min(2 * this.#ids.length, this.#sizeMax);
    if (size <= this.#ids.length) {
      this.#next = 0;
      return;
    }
    const ids = new Uint32Array(size);
    ids.set(this.#ids);
    this.#ids = ids;
  }
}

const CAPACITY_FIRST = 64;
const FREE = 0;

/**
 * A map from ids of 1 to 2^32 - 1 that come and go all the time, as streams do. After
 * some deletions `Map` moves to new storage, and an old one keeps what it held alive
 * until the next full collection. This map has one storage and clears the place of a
 * deleted id.
 *
 * Open addressing with linear probing; ids in sequence do not collide. Deleting
 * moves later entries of a run back (Knuth, The Art of Computer Programming,
 * volume 3, section 6.4, algorithm R), so there are no tombstones.
 */
export class IdTable<T> {
  #ids = new Uint32Array(CAPACITY_FIRST);
  #values: (T | undefined)[] = new Array(CAPACITY_FIRST).fill(undefined);
  /** How many there are. */
  size = 0;

  get(id: number): T | undefined {
    return this.#values[this.#placeOf(id)];
  }

  set(id: number, value: T): void {
    const place = this.#placeOf(id);
    this.#values[place] = value;
    if (this.#ids[place] === id) return;
    this.#ids[place] = id;
    this.size += 1;
    if (this.size * 2 > this.#ids.length) this.#grow();
  }

  /** Moves back what would not be found behind the gap. */
  delete(id: number): void {
    let gap = this.#placeOf(id);
    if (this.#ids[gap] !== id) return;
    this.size -= 1;
    const mask = this.#ids.length - 1;
    for (let place = (gap + 1) & mask;; place = (place + 1) & mask) {
      const next = this.#ids[place] ?? FREE;
      if (next === FREE) break;
      const distance = (place - (next >>> 1)) & mask;
      if (distance < ((place - gap) & mask)) continue;
      this.#ids[gap] = next;
      this.#values[gap] = this.#values[place];
      gap = place;
    }
    this.#ids[gap] = FREE;
    this.#values[gap] = undefined;
  }

  clear(): void {
    this.#ids.fill(FREE);
    this.#values.fill(undefined);
    this.size = 0;
  }

  /** As they are now, in no order. */
  values(): T[] {
    return this.#values.filter((value) => value !== undefined);
  }

  /**
   * Where the id is, or the free place where it would be. Halves of ids are places,
   * as each side of a connection has odd ids only.
   */
  #placeOf(id: number): number {
    const mask = this.#ids.length - 1;
    let place = (id >>> 1) & mask;
    while (this.#ids[place] !== id && this.#ids[place] !== FREE) {
      place = (place + 1) & mask;
    }
    return place;
  }

  #grow(): void {
    const [ids, values] = [this.#ids, this.#values];
    this.#ids = new Uint32Array(ids.length * 2);
    this.#values = new Array(ids.length * 2).fill(undefined);
    for (const [place, id] of ids.entries()) {
      if (id === FREE) continue;
      const moved = this.#placeOf(id);
      this.#ids[moved] = id;
      this.#values[moved] = values[place];
    }
  }
}
