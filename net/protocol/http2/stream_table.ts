/**
 * The streams of one HTTP/2 connection: the open ones, the IDs in use, and how
 * recent streams were closed. Each direction of a stream ends independently (RFC 9113
 * section 5.1):
 *
 *            opened by HEADERS
 *                   |
 *                 open ------ END_STREAM sent -----> half-closed (local)
 *                   |                                        |
 *          END_STREAM received                      END_STREAM received
 *                   v                                        v
 *        half-closed (remote) -- END_STREAM sent -------> closed
 *
 * RST_STREAM from either endpoint closes a stream in any state.
 */
import { type SendQueue, STREAM_ID_MAX } from "./frame.ts";
import { IdRing, IdTable } from "./id_table.ts";
import type { Http2Limits } from "./limits.ts";
import type { PeerSettings, Role } from "./settings.ts";
import type { HeaderList } from "./types.ts";

/**
 * The state of a stream. The fields are grouped by the class that updates them.
 */
export interface Stream {
  readonly id: number;
  /** When the stream was opened, in monotonic milliseconds. */
  readonly openedMs: number;
  /** Whether the request is a HEAD, whose response has a length but no content. */
  readonly isHeadRequest: boolean;
  isClosed: boolean;

  // Updated by FrameWriter.

  /** The send window. It can be negative after the peer's SETTINGS lowered it. */
  sendableBytes: number;
  /** Data that waits to be sent. Created lazily, as most streams never wait. */
  queue: SendQueue | undefined;
  queuedBytes: number;
  /**
   * The state of the sending direction. Only "open" accepts more data. The two
   * "ends_with" states send END_STREAM once the queue is empty.
   */
  localState: "open" | "ends_with_data" | "ends_with_trailers" | "ended";
  /** The trailers to send in the state "ends_with_trailers". */
  trailers: HeaderList;
  /** Whether the request or final response headers have been sent. */
  hasSentHeaders: boolean;

  // Updated by ReceiveWindows.

  /** The full size of the receive window. */
  windowBytes: number;
  /** The part of the receive window that the peer may still use. */
  receivableBytes: number;
  /** Bytes that were consumed but not yet returned in a WINDOW_UPDATE. */
  releasedBytes: number;
  /** Bytes that the application has received but not yet released. */
  heldBytes: number;

  // Updated by Connection.

  /** Whether the request or final response headers have been received. */
  hasReceivedHeaders: boolean;
  /** Whether END_STREAM has been received. */
  hasRemoteEnded: boolean;
  /** Content bytes still expected; undefined if there was no content-length. */
  remainingBodyBytes: number | undefined;
}

/** How a stream was closed. */
export type CloseReason = "ended" | "reset_locally" | "reset_by_peer";

/** Why an ID has no open stream. "forgotten" means that it was closed long ago. */
export type InactiveState = CloseReason | "idle" | "forgotten";

const NO_HEADERS: HeaderList = [];

/** Tracks the open and recently closed streams of a connection. */
export class StreamTable {
  readonly #role: Role;
  readonly #limits: Http2Limits;
  readonly #peerSettings: Readonly<PeerSettings>;
  readonly #open = new IdTable<Stream>();
  /**
   * The recently closed IDs. Each reason has its own ring, so that streams that
   * ended normally do not displace those that were reset.
   */
  readonly #closed: Readonly<Record<CloseReason, IdRing>>;
  /** The highest ID that the client has used, even if that stream was refused. */
  #lastId = 0;

  constructor(
    role: Role,
    options: { limits: Http2Limits; peerSettings: Readonly<PeerSettings> },
  ) {
    this.#role = role;
    this.#limits = options.limits;
    this.#peerSettings = options.peerSettings;
    const historyMax = options.limits.closedStreamsRememberedMax;
    this.#closed = {
      ended: new IdRing(historyMax),
      reset_locally: new IdRing(historyMax),
      reset_by_peer: new IdRing(historyMax),
    };
  }

  /** The number of open and half-closed streams. */
  get size(): number {
    return this.#open.size;
  }

  /** The highest stream ID that the peer has used, or 0. Only clients open streams. */
  get lastPeerId(): number {
    return this.#role === "server" ? this.#lastId : 0;
  }

  /** Returns the open stream with the given ID, if any. */
  get(id: number): Stream | undefined {
    return this.#open.get(id);
  }

  /** Returns a snapshot of the open streams, in no particular order. */
  values(): Stream[] {
    return this.#open.values();
  }

  /**
   * Allocates the ID for a client's next request. Returns undefined if the limit on
   * concurrent streams is reached or the IDs are exhausted.
   */
  allocateId(): number | undefined {
    const openMax = Math.min(
      this.#peerSettings.concurrentStreamsMax,
      this.#limits.concurrentStreamsMax,
    );
    const id = this.#lastId === 0 ? 1 : this.#lastId + 2;
    if (this.#open.size >= openMax || id > STREAM_ID_MAX) return undefined;
    this.#lastId = id;
    return id;
  }

  /** Records that the peer has used an idle ID, which closes all lower idle IDs. */
  claimPeerId(id: number): void {
    this.#lastId = id;
  }

  /** Opens a stream for an ID that was allocated or claimed. */
  open(id: number, options: { isHeadRequest: boolean; nowMs: number }): Stream {
    const { streamWindowBytes } = this.#limits;
    const stream: Stream = {
      id,
      openedMs: options.nowMs,
      isHeadRequest: options.isHeadRequest,
      isClosed: false,
      sendableBytes: this.#peerSettings.streamWindowBytes,
      queue: undefined,
      queuedBytes: 0,
      localState: "open",
      trailers: NO_HEADERS,
      hasSentHeaders: false,
      windowBytes: streamWindowBytes,
      receivableBytes: streamWindowBytes,
      releasedBytes: 0,
      heldBytes: 0,
      hasReceivedHeaders: this.#role === "server",
      hasRemoteEnded: false,
      remainingBodyBytes: undefined,
    };
    this.#open.set(id, stream);
    return stream;
  }

  /** Closes a stream and remembers the reason. */
  close(stream: Stream, reason: CloseReason): void {
    stream.isClosed = true;
    this.#open.delete(stream.id);
    this.#closed[reason].add(stream.id);
  }

  /** Marks a stream that is not open as reset, so that its frames are ignored. */
  ignore(id: number): void {
    this.#closed.reset_locally.add(id);
  }

  /** Removes all open streams after a connection error. */
  clear(): void {
    this.#open.clear();
  }

  /**
   * Reports whether an ID is unused. Even-numbered IDs are always unused,
   * because server push is disabled.
   */
  isIdle(id: number): boolean {
    return id % 2 === 0 || id > this.#lastId;
  }

  /** Returns the state of an ID that has no open stream. */
  getInactiveState(id: number): InactiveState {
    if (this.isIdle(id)) return "idle";
    if (this.#closed.reset_locally.has(id)) return "reset_locally";
    if (this.#closed.ended.has(id)) return "ended";
    if (this.#closed.reset_by_peer.has(id)) return "reset_by_peer";
    return "forgotten";
  }
}
