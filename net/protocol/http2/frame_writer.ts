/**
 * Writes the HEADERS and DATA frames of a connection. Data that exceeds the peer's
 * flow-control windows waits in a queue for each stream, and those streams are served
 * round-robin.
 */
import {
  CONTINUATION,
  DATA,
  END_HEADERS,
  END_STREAM,
  HEADERS,
  type Output,
  SendQueue,
} from "./frame.ts";
import { HpackEncoder } from "./hpack/codec.ts";
import type { FloodGuard, Http2Limits } from "./limits.ts";
import {
  type PeerSettings,
  WINDOW_BYTES_DEFAULT,
  WINDOW_BYTES_MAX,
} from "./settings.ts";
import type { Stream } from "./stream_table.ts";
import type { HeaderList } from "./types.ts";

/** Receives the stream state changes that writing causes. */
export interface WriteListener {
  /** Called after END_STREAM has been written for a stream. */
  onEndStreamSent(stream: Stream): void;
  /** Called when a stream that was under back-pressure may send again. */
  onWritable(stream: Stream): void;
}

const CONTINUE: HeaderList = [[":status", "100"]];

/** Owns the send queues, the send windows and the HPACK encoder of a connection. */
export class FrameWriter {
  readonly #listener: WriteListener;
  readonly #limits: Http2Limits;
  readonly #peerSettings: Readonly<PeerSettings>;
  readonly #output: Output;
  readonly #floodGuard: FloodGuard;
  readonly #encoder: HpackEncoder;
  /** The send window of the connection. */
  #sendableBytes = WINDOW_BYTES_DEFAULT;
  /** Streams with queued data and an open window, in round-robin order. */
  readonly #readyStreams = new Set<Stream>();
  /** Streams under back-pressure, which wait for `onWritable`. */
  readonly #blockedStreams = new Set<Stream>();
  /** The total size of all send queues. */
  #queuedBytes = 0;

  constructor(listener: WriteListener, options: {
    limits: Http2Limits;
    peerSettings: Readonly<PeerSettings>;
    output: Output;
    floodGuard: FloodGuard;
  }) {
    this.#listener = listener;
    this.#limits = options.limits;
    this.#peerSettings = options.peerSettings;
    this.#output = options.output;
    this.#floodGuard = options.floodGuard;
    this.#encoder = new HpackEncoder({
      capacityMaxBytes: options.limits.encoderTableMaxBytes,
    });
  }

  /** The number of bytes in the send queues and in the output. */
  get queuedBytes(): number {
    return this.#queuedBytes + this.#output.bytes;
  }

  /**
   * Writes a header section. If the stream has queued data, the section is sent
   * after that data, as trailers.
   */
  sendHeaders(
    stream: Stream,
    headers: HeaderList,
    { endStream }: { endStream: boolean },
  ): void {
    if (stream.localState !== "open") return;
    if (stream.queuedBytes > 0) {
      stream.trailers = headers;
      stream.localState = "ends_with_trailers";
      return;
    }
    stream.hasSentHeaders = true;
    this.#floodGuard.recordSentFrame(0);
    const block = this.#encoder.encode(headers);
    const { frameMaxBytes } = this.#peerSettings;
    // A block larger than the peer's frame size continues in CONTINUATION frames.
    for (let offset = 0; offset < block.length; offset += frameMaxBytes) {
      const length = Math.min(frameMaxBytes, block.length - offset);
      const isLast = offset + length === block.length;
      const endFlag = offset === 0 && endStream ? END_STREAM : 0;
      this.#output.writeFrameHeader({
        length,
        type: offset === 0 ? HEADERS : CONTINUATION,
        flags: (isLast ? END_HEADERS : 0) | endFlag,
        streamId: stream.id,
      });
      const isSingleFrame = length === block.length;
      this.#output.add(
        isSingleFrame ? block : block.subarray(offset, offset + length),
      );
    }
    if (endStream) this.#endStream(stream);
  }

  /** Writes the interim response 100 (Continue), unless the response has started. */
  sendContinue(stream: Stream): void {
    if (stream.hasSentHeaders) return;
    this.sendHeaders(stream, CONTINUE, { endStream: false });
    stream.hasSentHeaders = false;
  }

  /** Writes or queues data. Returns false to signal back-pressure. */
  sendData(
    stream: Stream,
    bytes: Uint8Array,
    { endStream }: { endStream: boolean },
  ): boolean {
    if (stream.localState !== "open") return true;
    const { length } = bytes;
    if (!this.#canWriteNow(stream, length)) {
      stream.queue ??= new SendQueue();
      stream.queue.push(bytes);
      stream.queuedBytes += length;
      this.#queuedBytes += length;
      if (endStream) stream.localState = "ends_with_data";
      this.#schedule(stream);
      return this.hasCapacity(stream);
    }
    this.#writeDataHeader(stream, { length, endStream });
    this.#output.add(bytes, this.#limits.copiedPayloadMaxBytes);
    if (endStream) this.#endStream(stream);
    return true;
  }

  /** Reports whether a stream may queue more data. If not, `onWritable` follows. */
  hasCapacity(stream: Stream): boolean {
    const { streamQueueHighBytes, connectionQueueHighBytes } = this.#limits;
    if (
      stream.queuedBytes <= streamQueueHighBytes &&
      this.#queuedBytes <= connectionQueueHighBytes
    ) return true;
    if (this.getSendableBytes(stream) > 0) return true;
    this.#blockedStreams.add(stream);
    return false;
  }

  /** Returns how much a stream can send without waiting for a window or its turn. */
  getSendableBytes(stream: Stream): number {
    if (stream.queuedBytes > 0 || this.#readyStreams.size > 0) return 0;
    return Math.max(0, Math.min(stream.sendableBytes, this.#sendableBytes));
  }

  /** Grows the send window of the connection. Returns false if it would overflow. */
  growConnectionWindow(bytes: number): boolean {
    if (this.#sendableBytes + bytes > WINDOW_BYTES_MAX) return false;
    this.#sendableBytes += bytes;
    return true;
  }

  /** Grows or shrinks the send window of a stream. Returns false if it would overflow. */
  adjustStreamWindow(stream: Stream, bytes: number): boolean {
    if (stream.sendableBytes + bytes > WINDOW_BYTES_MAX) return false;
    stream.sendableBytes += bytes;
    this.#schedule(stream);
    return true;
  }

  /** Applies the peer's SETTINGS_HEADER_TABLE_SIZE to the encoder. */
  setHeaderTableSize(bytes: number): void {
    this.#encoder.setPeerCapacity(bytes);
  }

  /** Moves queued data to the output as far as the windows allow. */
  flush(): void {
    if (this.#readyStreams.size > 0) this.#writeQueued();
    if (this.#blockedStreams.size > 0) this.#unblock();
  }

  /** Discards the queued data of a closed stream. */
  remove(stream: Stream): void {
    this.#blockedStreams.delete(stream);
    if (stream.queue === undefined) return;
    this.#queuedBytes -= stream.queuedBytes;
    stream.queue = undefined;
    this.#readyStreams.delete(stream);
  }

  /** Discards all queued data after a connection error. */
  clear(): void {
    this.#readyStreams.clear();
    this.#blockedStreams.clear();
    this.#queuedBytes = 0;
  }

  /** Reports whether data can be written as one frame without overtaking other data. */
  #canWriteNow(stream: Stream, length: number): boolean {
    if (stream.queuedBytes > 0) return false;
    // An empty frame needs no window.
    if (length === 0) return true;
    return this.#readyStreams.size === 0 &&
      length <= this.#sendableBytes && length <= stream.sendableBytes &&
      length <= this.#peerSettings.frameMaxBytes &&
      this.#output.bytes + length <= this.#limits.eagerOutputMaxBytes;
  }

  /** Charges the windows and writes a DATA frame header. The caller adds the payload. */
  #writeDataHeader(
    stream: Stream,
    { length, endStream }: { length: number; endStream: boolean },
  ): void {
    this.#sendableBytes -= length;
    stream.sendableBytes -= length;
    this.#floodGuard.recordSentFrame(length);
    const flags = endStream ? END_STREAM : 0;
    const streamId = stream.id;
    this.#output.writeFrameHeader({ length, type: DATA, flags, streamId });
  }

  #endStream(stream: Stream): void {
    stream.localState = "ended";
    this.#floodGuard.recordCompletedStream();
    // If the peer has ended too, the stream is about to be removed anyway.
    if (!stream.hasRemoteEnded) this.#blockedStreams.delete(stream);
    this.#listener.onEndStreamSent(stream);
  }

  #schedule(stream: Stream): void {
    if (stream.queuedBytes > 0 && stream.sendableBytes > 0) {
      this.#readyStreams.add(stream);
    }
  }

  #writeQueued(): void {
    const { fairTurnBytes, sentFrameMaxBytes } = this.#limits;
    for (const stream of this.#readyStreams) {
      if (this.#sendableBytes <= 0) break;
      // A stream with more to send is added back at the end, where this loop visits it.
      this.#readyStreams.delete(stream);
      const isOnlyReadyStream = this.#readyStreams.size === 0;
      this.#writeQueuedFrame(
        stream,
        isOnlyReadyStream ? sentFrameMaxBytes : fairTurnBytes,
      );
    }
  }

  /** Writes one DATA frame of up to `bytesMax` from the queue of a stream. */
  #writeQueuedFrame(stream: Stream, bytesMax: number): void {
    const length = Math.min(
      stream.queuedBytes,
      bytesMax,
      this.#sendableBytes,
      stream.sendableBytes,
      this.#peerSettings.frameMaxBytes,
    );
    if (length <= 0) return;
    const isLast = length === stream.queuedBytes;
    const endStream = isLast && stream.localState === "ends_with_data";
    this.#writeDataHeader(stream, { length, endStream });
    const copiedMaxBytes = this.#limits.copiedPayloadMaxBytes;
    stream.queue?.moveTo(this.#output, { bytes: length, copiedMaxBytes });
    stream.queuedBytes -= length;
    this.#queuedBytes -= length;
    if (endStream) this.#endStream(stream);
    else if (!isLast) this.#schedule(stream);
    else if (stream.localState === "ends_with_trailers") {
      stream.localState = "open";
      this.sendHeaders(stream, stream.trailers, { endStream: true });
    }
  }

  /** Lifts back-pressure from the streams that are below the low watermarks. */
  #unblock(): void {
    const { connectionQueueLowBytes, streamQueueLowBytes } = this.#limits;
    const isCongested = this.#queuedBytes > connectionQueueLowBytes;
    for (const stream of this.#blockedStreams) {
      if (stream.queuedBytes > streamQueueLowBytes) continue;
      // The queues of stalled streams may never drain, so a stream that can
      // send immediately does not wait for them.
      if (isCongested && this.getSendableBytes(stream) === 0) continue;
      this.#blockedStreams.delete(stream);
      this.#listener.onWritable(stream);
    }
  }
}
