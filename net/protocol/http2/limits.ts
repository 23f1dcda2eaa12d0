/**
 * The limits of an HTTP/2 connection, and the guard that enforces its rate
 * limits. docs/contributing/protocols.md summarizes what happens at a limit.
 */
import {
  type ConnectionError,
  connectionError,
  ENHANCE_YOUR_CALM,
} from "./types.ts";

/** The size, concurrency and rate limits of one connection. */
export interface Http2Limits {
  /**
   * Initial receive window of a stream (SETTINGS_INITIAL_WINDOW_SIZE).
   * Exceeding it is a FLOW_CONTROL_ERROR.
   */
  readonly streamWindowBytes: number;
  /**
   * Maximum number of times that the window of a stream doubles as its data is
   * consumed.
   */
  readonly streamWindowDoublingsMax: number;
  /**
   * Maximum total growth of the windows of all open streams. It bounds the
   * memory of stalled streams.
   */
  readonly windowGrowthMaxBytes: number;
  /** Receive window of the connection. The protocol's minimum is 65,535. */
  readonly connectionWindowBytes: number;
  /**
   * Maximum received frame payload (SETTINGS_MAX_FRAME_SIZE, 2^14 to 2^24-1).
   * Exceeding it is a FRAME_SIZE_ERROR.
   */
  readonly frameMaxBytes: number;
  /** Maximum DATA payload to send, if the peer accepts that size. */
  readonly sentFrameMaxBytes: number;

  /** Size of the HPACK decoder's dynamic table (SETTINGS_HEADER_TABLE_SIZE). */
  readonly headerTableBytes: number;
  /**
   * Maximum size of the HPACK encoder's dynamic table, if the peer allows that
   * size.
   */
  readonly encoderTableMaxBytes: number;
  /**
   * Maximum decoded header list, counting 32 extra bytes per field
   * (SETTINGS_MAX_HEADER_LIST_SIZE). Exceeding it resets the stream.
   */
  readonly headerListMaxBytes: number;
  /**
   * Maximum number of fields in a header list. Exceeding it resets the stream.
   */
  readonly headerFieldsMax: number;
  /**
   * Maximum encoded header block across all its frames. Exceeding it ends the
   * connection.
   */
  readonly headerBlockMaxBytes: number;
  /**
   * Maximum number of CONTINUATION frames per header block. Exceeding it ends
   * the connection.
   */
  readonly continuationFramesMax: number;

  /**
   * Maximum number of concurrent streams (SETTINGS_MAX_CONCURRENT_STREAMS). A
   * server refuses further streams, and a client does not open them.
   */
  readonly concurrentStreamsMax: number;
  /**
   * The number of closed streams to remember, to distinguish late frames from
   * invalid ones.
   */
  readonly closedStreamsRememberedMax: number;
  /**
   * Maximum number of entries in a SETTINGS frame. Exceeding it ends the
   * connection.
   */
  readonly settingsPerFrameMax: number;
  /** Maximum GOAWAY debug data to keep. The rest is skipped. */
  readonly goAwayDebugMaxBytes: number;

  /**
   * High watermark of a stream's send queue, above which `sendData` returns
   * false.
   */
  readonly streamQueueHighBytes: number;
  /** Low watermark of a stream's send queue, at which "writable" is emitted. */
  readonly streamQueueLowBytes: number;
  /** High watermark of all send queues of the connection together. */
  readonly connectionQueueHighBytes: number;
  /** Low watermark of all send queues of the connection together. */
  readonly connectionQueueLowBytes: number;
  /**
   * Maximum output awaiting `takeOutput` after a `receive`. Exceeding it ends
   * the connection, because it means that the peer provokes replies but does
   * not read them.
   */
  readonly pendingOutputMaxBytes: number;
  /**
   * Maximum pending output at which data is still framed immediately. Beyond
   * it, data goes to the stream's send queue.
   */
  readonly eagerOutputMaxBytes: number;
  /**
   * Maximum payload to copy next to its frame header. Larger ones are written
   * by reference.
   */
  readonly copiedPayloadMaxBytes: number;
  /** Maximum DATA payload per round-robin turn while other streams wait. */
  readonly fairTurnBytes: number;

  /** The length of the interval for the rate limits below. */
  readonly floodIntervalMs: number;
  /**
   * Maximum number of rapid resets and stream errors caused by the peer. Each
   * stream that this endpoint completes allows one more.
   */
  readonly resetsPerIntervalMax: number;
  /**
   * A reset counts as rapid if its stream is younger than this and has no
   * response yet.
   */
  readonly rapidResetMs: number;
  /**
   * Maximum number of PING requests. Each HEADERS or DATA frame sent allows one
   * more.
   */
  readonly pingsPerIntervalMax: number;
  /**
   * Maximum number of SETTINGS and GOAWAY frames, not counting
   * acknowledgements.
   */
  readonly settingsPerIntervalMax: number;
  /** Maximum number of DATA frames that carry neither data nor END_STREAM. */
  readonly emptyDataPerIntervalMax: number;
  /**
   * Maximum number of WINDOW_UPDATE frames. Each frame sent allows two more,
   * and each KiB of data sent allows one more.
   */
  readonly windowUpdatesPerIntervalMax: number;
  /**
   * Maximum number of PRIORITY frames, unknown frames and frames on closed
   * streams. Each stream that this endpoint completes allows one more.
   */
  readonly ignoredFramesPerIntervalMax: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;

/**
 * The default limits. Clients use them as they are, and servers override some.
 */
export const defaultHttp2Limits: Http2Limits = {
  streamWindowBytes: 1 * MIB,
  streamWindowDoublingsMax: 3,
  windowGrowthMaxBytes: 28 * MIB,
  connectionWindowBytes: 32 * MIB,
  frameMaxBytes: 1 * MIB,
  sentFrameMaxBytes: 1 * MIB,

  headerTableBytes: 4 * KIB,
  encoderTableMaxBytes: 4 * KIB,
  headerListMaxBytes: 64 * KIB,
  headerFieldsMax: 256,
  headerBlockMaxBytes: 64 * KIB,
  continuationFramesMax: 16,

  concurrentStreamsMax: 4_096,
  closedStreamsRememberedMax: 4_096,
  settingsPerFrameMax: 64,
  goAwayDebugMaxBytes: 256,

  streamQueueHighBytes: 1 * MIB,
  streamQueueLowBytes: 256 * KIB,
  connectionQueueHighBytes: 32 * MIB,
  connectionQueueLowBytes: 16 * MIB,
  pendingOutputMaxBytes: 4 * MIB,
  eagerOutputMaxBytes: 256 * KIB,
  copiedPayloadMaxBytes: 8 * KIB,
  fairTurnBytes: 128 * KIB,

  floodIntervalMs: 10_000,
  resetsPerIntervalMax: 5_000,
  rapidResetMs: 50,
  pingsPerIntervalMax: 20_000,
  settingsPerIntervalMax: 1_000,
  emptyDataPerIntervalMax: 10_000,
  windowUpdatesPerIntervalMax: 50_000,
  ignoredFramesPerIntervalMax: 50_000,
};

/** A kind of event that `FloodGuard` rate-limits. */
export type FloodKind =
  | "resets"
  | "pings"
  | "settings"
  | "emptyData"
  | "windowUpdates"
  | "ignoredFrames";

/** The amount of sent data that allows the peer one more WINDOW_UPDATE. */
const BYTES_PER_WINDOW_UPDATE = 1024;
/**
 * The number of WINDOW_UPDATE frames that each sent frame allows: one for its
 * stream and one for the connection.
 */
const WINDOW_UPDATES_PER_FRAME = 2;

/**
 * Rate-limits frames that are cheap to send but costly to process: rapid resets
 * (CVE-2023-44487), provoked resets (CVE-2025-8671), and the PING, SETTINGS and
 * empty-frame floods of 2019. Each connection has one guard, whose counts
 * restart every interval.
 *
 * Sent frames raise the allowance, so that a busy client never loses its
 * connection. gRPC clients respond to frames with window updates, and with
 * PINGs to estimate bandwidth (gRFC A8, "Server Enforcement").
 */
export class FloodGuard {
  readonly #intervalMs: number;
  readonly #maxCounts: Record<FloodKind, number>;
  readonly #counts: Record<FloodKind, number> = zeroCounts();
  #intervalEndMs: number;
  #sentFrames = 0;
  #sentBytes = 0;
  #completedStreams = 0;

  constructor(limits: Http2Limits, nowMs: number) {
    this.#intervalMs = limits.floodIntervalMs;
    this.#intervalEndMs = nowMs + limits.floodIntervalMs;
    this.#maxCounts = {
      resets: limits.resetsPerIntervalMax,
      pings: limits.pingsPerIntervalMax,
      settings: limits.settingsPerIntervalMax,
      emptyData: limits.emptyDataPerIntervalMax,
      windowUpdates: limits.windowUpdatesPerIntervalMax,
      ignoredFrames: limits.ignoredFramesPerIntervalMax,
    };
  }

  /** Starts a new interval if the current one has ended. */
  tick(nowMs: number): void {
    if (nowMs < this.#intervalEndMs) return;
    this.#intervalEndMs = nowMs + this.#intervalMs;
    this.#sentFrames = 0;
    this.#sentBytes = 0;
    this.#completedStreams = 0;
    Object.assign(this.#counts, zeroCounts());
  }

  /** Records that a HEADERS frame, or a DATA frame with `dataBytes`, was sent. */
  recordSentFrame(dataBytes: number): void {
    this.#sentFrames += 1;
    this.#sentBytes += dataBytes;
  }

  /** Records that END_STREAM was sent. */
  recordCompletedStream(): void {
    this.#completedStreams += 1;
  }

  /** Counts one event, and returns a connection error if it exceeds the limit. */
  count(kind: FloodKind): ConnectionError | undefined {
    this.#counts[kind] += 1;
    const allowed = this.#maxCounts[kind] + this.#extraAllowance(kind);
    if (this.#counts[kind] <= allowed) return undefined;
    return connectionError(
      ENHANCE_YOUR_CALM,
      `Peer sent too many ${DESCRIPTIONS[kind]}`,
    );
  }

  #extraAllowance(kind: FloodKind): number {
    switch (kind) {
      case "pings":
        return this.#sentFrames;
      case "windowUpdates":
        return this.#sentFrames * WINDOW_UPDATES_PER_FRAME +
          this.#sentBytes / BYTES_PER_WINDOW_UPDATE;
      case "resets":
      // A reset may be in flight at the same time as the response.
      case "ignoredFrames":
        return this.#completedStreams;
      default:
        return 0;
    }
  }
}

const DESCRIPTIONS: Record<FloodKind, string> = {
  resets: "stream resets",
  pings: "PING frames",
  settings: "SETTINGS frames",
  emptyData: "empty DATA frames",
  windowUpdates: "WINDOW_UPDATE frames",
  ignoredFrames: "frames without effect",
};

function zeroCounts(): Record<FloodKind, number> {
  return {
    resets: 0,
    pings: 0,
    settings: 0,
    emptyData: 0,
    windowUpdates: 0,
    ignoredFrames: 0,
  };
}
