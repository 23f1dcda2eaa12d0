/**
 * Every number that bounds an HTTP/2 connection, in one place. A connection is
 * given one `Http2Limits`; tests make small ones, the agent uses the default.
 * docs/protocols.md lists what happens at each limit.
 */
import { ENHANCE_YOUR_CALM, type Fault, fault } from "./types.ts";

export interface Http2Limits {
  /** Initial receive window of a stream (SETTINGS_INITIAL_WINDOW_SIZE); more is FLOW_CONTROL_ERROR. */
  readonly streamWindowBytes: number;
  /** How often the window of a stream may double while its data is consumed. */
  readonly streamWindowDoublingsMax: number;
  /** Total growth of the windows of all open streams. Bounds the memory of stalled streams. */
  readonly windowGrowthMaxBytes: number;
  /** Receive window of the connection; at least 65,535, which no setting can lower. */
  readonly connectionWindowBytes: number;
  /** Largest frame payload taken (SETTINGS_MAX_FRAME_SIZE, 2^14 to 2^24-1); more is FRAME_SIZE_ERROR. */
  readonly frameMaxBytes: number;
  /** Largest DATA payload sent, where the peer takes as much. */
  readonly sentFrameMaxBytes: number;

  /** Dynamic table of the header decoder (SETTINGS_HEADER_TABLE_SIZE). */
  readonly headerTableBytes: number;
  /** Dynamic table of the header encoder, where the peer grants as much. */
  readonly encoderTableMaxBytes: number;
  /** Decoded header list, 32 added per field (SETTINGS_MAX_HEADER_LIST_SIZE); more resets the stream. */
  readonly headerListMaxBytes: number;
  /** Fields in a header list; more resets the stream. */
  readonly headerFieldsMax: number;
  /** Encoded header block over all its frames; more is ENHANCE_YOUR_CALM. */
  readonly headerBlockMaxBytes: number;
  /** CONTINUATION frames of one header block; more is ENHANCE_YOUR_CALM. */
  readonly continuationFramesMax: number;

  /** Streams of the peer open at once (SETTINGS_MAX_CONCURRENT_STREAMS); more is REFUSED_STREAM. Bounds a client's own streams too. */
  readonly concurrentStreamsMax: number;
  /** Closed streams remembered, to tell a late frame from a wrong one. */
  readonly closedStreamsRememberedMax: number;
  /** Settings in one SETTINGS frame; more is ENHANCE_YOUR_CALM. */
  readonly settingsPerFrameMax: number;
  /** Bytes kept of the debug text of a GOAWAY; the rest is skipped. */
  readonly goAwayDebugMaxBytes: number;

  /** `sendData` answers false while a stream has more than this queued. */
  readonly streamQueueHighBytes: number;
  /** "writable" once no more than this is queued. */
  readonly streamQueueLowBytes: number;
  /** The same marks for all queues of the connection together. */
  readonly connectionQueueHighBytes: number;
  readonly connectionQueueLowBytes: number;
  /** Framed bytes that nobody took: over this the peer provokes answers and reads none: ENHANCE_YOUR_CALM. */
  readonly untakenOutputMaxBytes: number;
  /** Data is framed at once up to this much untaken output, then it stays queued. */
  readonly eagerOutputMaxBytes: number;
  /** Payloads up to this size are copied next to their frame header; larger ones go by reference. */
  readonly copiedPayloadMaxBytes: number;
  /** Bytes per turn of a stream while others wait. */
  readonly fairTurnBytes: number;

  /** Length of the interval that the counts below belong to. */
  readonly floodIntervalMs: number;
  /**
   * Rapid RST_STREAM of the peer and stream errors it causes, per interval; each
   * stream that we end in order allows one more.
   */
  readonly resetsPerIntervalMax: number;
  /** A reset is rapid when its stream is younger and has no answer yet. */
  readonly rapidResetMs: number;
  /** PING without ACK, per interval; each HEADERS and DATA that we send allows one more. */
  readonly pingsPerIntervalMax: number;
  /** SETTINGS without ACK, per interval. */
  readonly settingsPerIntervalMax: number;
  /** DATA without payload and without END_STREAM, per interval. */
  readonly emptyDataPerIntervalMax: number;
  /** WINDOW_UPDATE, per interval; each frame that we send allows two more, each KiB one. */
  readonly windowUpdatesPerIntervalMax: number;
  /**
   * PRIORITY, unknown frames and frames of closed streams, per interval; each
   * stream that we end in order allows one more.
   */
  readonly ignoredFramesPerIntervalMax: number;
}

const KIB = 1024;
const MIB = 1024 * KIB;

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
  untakenOutputMaxBytes: 4 * MIB,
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

export type FloodKind =
  | "resets"
  | "pings"
  | "settings"
  | "emptyData"
  | "windowUpdates"
  | "ignoredFrames";

const BYTES_PER_WINDOW_UPDATE = 1024;
/** For the window of the stream and that of the connection. */
const WINDOW_UPDATES_PER_FRAME = 2;

/**
 * Counts what a peer may do only so often: cheap for it, work for us
 * (rapid reset CVE-2023-44487, resets provoked CVE-2025-8671, ping, settings and
 * empty-frame floods of 2019). One guard per connection; counts restart per interval.
 * What we send earns what a client answers it with, so that a busy client never
 * loses its connection: clients of gRPC measure bandwidth with a PING for a frame
 * that they get (gRFC A8, "Server Enforcement"), and give back windows for it.
 */
export class FloodGuard {
  readonly #intervalMs: number;
  readonly #maxima: Record<FloodKind, number>;
  readonly #counts: Record<FloodKind, number> = zeros();
  #intervalEndMs: number;
  #sentFrames = 0;
  #sentBytes = 0;
  #completedStreams = 0;

  constructor(limits: Http2Limits, nowMs: number) {
    this.#intervalMs = limits.floodIntervalMs;
    this.#intervalEndMs = nowMs + limits.floodIntervalMs;
    this.#maxima = {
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
    Object.assign(this.#counts, zeros());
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
  count(kind: FloodKind): Fault | undefined {
    this.#counts[kind] += 1;
    const allowed = this.#maxima[kind] + this.#earned(kind);
    if (this.#counts[kind] <= allowed) return undefined;
    return fault(ENHANCE_YOUR_CALM, `Peer sends too many ${TEXTS[kind]}`);
  }

  #earned(kind: FloodKind): number {
    switch (kind) {
      case "pings":
        return this.#sentFrames;
      case "windowUpdates":
        return this.#sentFrames * WINDOW_UPDATES_PER_FRAME +
          this.#sentBytes / BYTES_PER_WINDOW_UPDATE;
      case "resets":
      // A reset may cross our answer.
      case "ignoredFrames":
        return this.#completedStreams;
      default:
        return 0;
    }
  }
}

const TEXTS: Record<FloodKind, string> = {
  resets: "stream resets",
  pings: "PING frames",
  settings: "SETTINGS frames",
  emptyData: "empty DATA frames",
  windowUpdates: "WINDOW_UPDATE frames",
  ignoredFrames: "frames without effect",
};

function zeros(): Record<FloodKind, number> {
  return {
    resets: 0,
    pings: 0,
    settings: 0,
    emptyData: 0,
    windowUpdates: 0,
    ignoredFrames: 0,
  };
}
