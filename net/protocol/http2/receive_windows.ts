/**
 * Inbound flow control for a connection and its streams (RFC 9113 sections 5.2 and
 * 6.9), counted in DATA payload bytes including padding.
 *
 * Invariant: receivable + released + held by the application = window size.
 *
 * A stream that is not read must not block the others. A client therefore returns
 * connection credit on arrival and withholds only stream credit. A server withholds
 * both, because the connection window bounds its memory. In both roles a stream
 * starts with a small window, which grows within a shared budget.
 */
import { type Output, writeWindowUpdate } from "./frame.ts";
import { IdTable } from "./id_table.ts";
import type { Http2Limits } from "./limits.ts";
import { type Role, WINDOW_BYTES_DEFAULT } from "./settings.ts";
import type { CloseReason, Stream } from "./stream_table.ts";

/** Accounts for received data and writes WINDOW_UPDATE frames when they are due. */
export class ReceiveWindows {
  readonly #role: Role;
  readonly #limits: Http2Limits;
  readonly #output: Output;
  /** The part of the connection window that the peer may still use. */
  #receivableBytes: number;
  /** Connection credit that was released but not yet returned to the peer. */
  #releasedBytes = 0;
  /** The total amount by which the windows of the open streams have grown. */
  #growthBytes = 0;
  /** Bytes that the application still holds from streams that have ended, by ID. */
  readonly #heldAfterEnd = new IdTable<number>();

  constructor(role: Role, options: { limits: Http2Limits; output: Output }) {
    this.#role = role;
    this.#limits = options.limits;
    this.#output = options.output;
    this.#receivableBytes = options.limits.connectionWindowBytes;
  }

  /** Raises the connection window from the protocol's default to the configured size. */
  sendInitialUpdate(): void {
    const increment = this.#limits.connectionWindowBytes - WINDOW_BYTES_DEFAULT;
    if (increment > 0) writeWindowUpdate(this.#output, 0, increment);
  }

  /** Charges a frame to the connection window. Returns false if it does not fit. */
  chargeConnection(bytes: number): boolean {
    if (bytes > this.#receivableBytes) return false;
    this.#receivableBytes -= bytes;
    return true;
  }

  /** Charges a frame to the window of a stream. Returns false if it does not fit. */
  chargeStream(stream: Stream, bytes: number): boolean {
    if (bytes > stream.receivableBytes) return false;
    stream.receivableBytes -= bytes;
    return true;
  }

  /**
   * Records that `bytes` of a stream's data were delivered to the application,
   * which holds them until it releases their credit.
   */
  hold(stream: Stream, bytes: number): void {
    stream.heldBytes += bytes;
    // A server releases nothing here, but the smaller remaining window can make
    // an update due.
    this.releaseConnection(this.#role === "client" ? bytes : 0);
  }

  /** Releases bytes that the application held. Any excess is ignored. */
  releaseHeld(stream: Stream, bytes: number): void {
    const released = Math.min(bytes, stream.heldBytes);
    stream.heldBytes -= released;
    if (!stream.hasRemoteEnded) this.releaseStream(stream, released);
    if (this.#role === "server") this.releaseConnection(released);
  }

  /** Like `releaseHeld`, for a stream that is no longer open. */
  releaseHeldAfterEnd(streamId: number, bytes: number): void {
    const held = this.#heldAfterEnd.get(streamId);
    if (held === undefined) return;
    const released = Math.min(held, bytes);
    if (released === held) this.#heldAfterEnd.delete(streamId);
    else this.#heldAfterEnd.set(streamId, held - released);
    this.releaseConnection(released);
  }

  /**
   * Releases connection credit. A WINDOW_UPDATE is sent once the released
   * credit is at least the remaining window. A fixed threshold of half the
   * window would never be reached while stalled streams hold the other half.
   */
  releaseConnection(bytes: number): void {
    this.#releasedBytes += bytes;
    if (this.#releasedBytes < Math.max(1, this.#receivableBytes)) return;
    writeWindowUpdate(this.#output, 0, this.#releasedBytes);
    this.#receivableBytes += this.#releasedBytes;
    this.#releasedBytes = 0;
  }

  /**
   * Releases stream credit. A WINDOW_UPDATE is sent once the released credit
   * reaches half of the window.
   */
  releaseStream(stream: Stream, bytes: number): void {
    stream.releasedBytes += bytes;
    if (stream.releasedBytes < Math.max(1, stream.windowBytes >>> 1)) return;
    const increment = stream.releasedBytes + this.#growWindow(stream);
    writeWindowUpdate(this.#output, stream.id, increment);
    stream.receivableBytes += increment;
    stream.releasedBytes = 0;
  }

  /**
   * Reclaims the window growth of a closed stream. Its held bytes are released
   * immediately after a reset, and by `releaseHeldAfterEnd` after a normal end.
   */
  remove(stream: Stream, reason: CloseReason): void {
    this.#growthBytes -= stream.windowBytes - this.#limits.streamWindowBytes;
    if (stream.heldBytes === 0 || this.#role === "client") return;
    if (reason === "ended") this.#heldAfterEnd.set(stream.id, stream.heldBytes);
    else this.releaseConnection(stream.heldBytes);
  }

  /** Drops all outstanding credit after a connection error. */
  clear(): void {
    this.#heldAfterEnd.clear();
  }

  /** Doubles the window of a stream if the limits allow it, and returns the growth. */
  #growWindow(stream: Stream): number {
    const limits = this.#limits;
    const growth = stream.windowBytes;
    if (
      growth >=
        limits.streamWindowBytes * 2 ** limits.streamWindowDoublingsMax ||
      this.#growthBytes + growth > limits.windowGrowthMaxBytes
    ) return 0;
    stream.windowBytes += growth;
    this.#growthBytes += growth;
    return growth;
  }
}
