/**
 * The frames that steer a connection: SETTINGS, PING, WINDOW_UPDATE, RST_STREAM,
 * GOAWAY (RFC 9113 sections 6.4 to 6.9). Their sizes are checked by receive.ts.
 *
 *   RST_STREAM     error code (32)
 *   WINDOW_UPDATE  R (1), increment (31)
 *   PING           opaque (64)
 *   GOAWAY         R (1), last stream id (31), error code (32), debug ...
 */
import {
  type Fault,
  fault,
  FLOW_CONTROL_ERROR,
  PROTOCOL_ERROR,
  REFUSED_STREAM,
} from "./types.ts";
import {
  ACK,
  type FrameHead,
  readU32,
  STREAM_ID_MAX,
  writePing,
  writeSettingsAck,
} from "./frame.ts";
import type { SendingHalf, Stream, Windows } from "./send.ts";
import {
  applySettings,
  type PeerSettings,
  WINDOW_BYTES_MAX,
} from "./settings.ts";

const UNLIMITED_STREAMS = 2 ** 32 - 1;

export class ControlReceiver {
  readonly #connection: SendingHalf;
  /** Whether the peer's first SETTINGS, which comes before all else, is here. */
  hasSettings = false;

  constructor(connection: SendingHalf) {
    this.#connection = connection;
  }

  settings(
    head: Readonly<FrameHead>,
    bytes: Uint8Array,
    from: number,
    end: number,
  ): Fault | undefined {
    if ((head.flags & ACK) !== 0) {
      this.#connection.decoder.settingsAcknowledged();
      return undefined;
    }
    const { peer, role, floods } = this.#connection;
    const flood = floods.count("settings");
    if (flood !== undefined) return flood;
    const before = { ...peer };
    if (!this.hasSettings) peer.concurrentStreamsMax = UNLIMITED_STREAMS;
    const sender = role === "server" ? "client" : "server";
    const problem = applySettings(peer, { bytes, from, end, sender });
    if (problem !== undefined) return problem;
    return this.#adopt(before);
  }

  #adopt(before: PeerSettings): Fault | undefined {
    const { peer, encoder, output } = this.#connection;
    if (peer.headerTableBytes !== before.headerTableBytes) {
      encoder.setPeerCapacity(peer.headerTableBytes);
    }
    const growth = peer.streamWindowBytes - before.streamWindowBytes;
    const problem = growth === 0 ? undefined : this.#moveWindows(growth);
    if (problem !== undefined) return problem;
    writeSettingsAck(output);
    if (
      !this.hasSettings ||
      peer.concurrentStreamsMax !== before.concurrentStreamsMax
    ) {
      const { concurrentStreamsMax } = peer;
      this.#connection.events.push({ kind: "settings", concurrentStreamsMax });
    }
    this.hasSettings = true;
    return undefined;
  }

  /** A changed initial window moves those of all open streams, below zero too (section 6.9.2). */
  #moveWindows(growth: number): Fault | undefined {
    for (const stream of this.#connection.streams.values()) {
      if (!growWindow(stream, growth)) {
        return fault(FLOW_CONTROL_ERROR, "SETTINGS overflow a stream window");
      }
      this.#connection.resume(stream);
    }
    return undefined;
  }

  ping(
    head: Readonly<FrameHead>,
    bytes: Uint8Array,
    from: number,
    end: number,
  ): Fault | undefined {
    if ((head.flags & ACK) === 0) {
      const flood = this.#connection.floods.count("pings");
      if (flood !== undefined) return flood;
      const payload = bytes.subarray(from, end);
      writePing(this.#connection.output, payload, "acknowledge");
      return undefined;
    }
    const high = readU32(bytes, from);
    const payload = high * 2 ** 32 + readU32(bytes, from + 4);
    if (!Number.isSafeInteger(payload)) {
      return this.#connection.floods.count("ignoredFrames"); // not one of ours
    }
    this.#connection.events.push({ kind: "ping_acknowledged", payload });
    return undefined;
  }

  windowUpdate(
    head: Readonly<FrameHead>,
    bytes: Uint8Array,
    from: number,
  ): Fault | undefined {
    const { streams, floods } = this.#connection;
    const { streamId } = head;
    const flood = floods.count("windowUpdates");
    if (flood !== undefined) return flood;
    const increment = readU32(bytes, from) & STREAM_ID_MAX;
    if (streamId === 0) {
      if (increment === 0) {
        return fault(PROTOCOL_ERROR, "WINDOW_UPDATE adds nothing");
      }
      if (growWindow(this.#connection, increment)) return undefined;
      return fault(FLOW_CONTROL_ERROR, "Connection window overflows");
    }
    const stream = streams.get(streamId);
    if (stream === undefined) {
      return this.#checkNotIdle(head, "WINDOW_UPDATE");
    }
    if (increment === 0) {
      return this.#connection.streamError(streamId, PROTOCOL_ERROR);
    }
    if (!growWindow(stream, increment)) {
      return this.#connection.streamError(streamId, FLOW_CONTROL_ERROR);
    }
    this.#connection.resume(stream);
    return undefined;
  }

  resetStream(
    head: Readonly<FrameHead>,
    bytes: Uint8Array,
    from: number,
  ): Fault | undefined {
    const { streamId } = head;
    const { floods, streams } = this.#connection;
    const stream = streams.get(streamId);
    // It may have crossed our answer.
    const kind = stream === undefined ? "ignoredFrames" : "resets";
    const isFree = stream !== undefined && !this.#isRapid(stream);
    const flood = isFree ? undefined : floods.count(kind);
    if (flood !== undefined) return flood;
    if (stream === undefined) return this.#checkNotIdle(head, "RST_STREAM");
    this.#connection.closeStream(stream, "reset_by_peer");
    const errorCode = readU32(bytes, from);
    this.#connection.events.push({ kind: "reset", streamId, errorCode });
    return undefined;
  }

  /**
   * Opened to be reset: it had no answer yet and hardly time for one. A call that
   * ran into its deadline, or was left in its middle, costs no more than any.
   */
  #isRapid({ hasLocalHead, openedMs }: Stream): boolean {
    const { nowMs, limits } = this.#connection;
    return !hasLocalHead && nowMs - openedMs < limits.rapidResetMs;
  }

  #checkNotIdle(head: Readonly<FrameHead>, name: string): Fault | undefined {
    if (!this.#connection.isIdle(head.streamId)) return undefined;
    return fault(PROTOCOL_ERROR, `${name} is on an idle stream`);
  }

  goAway(
    bytes: Uint8Array,
    from: number,
    end: number,
  ): Fault | undefined {
    const flood = this.#connection.floods.count("settings");
    if (flood !== undefined) return flood;
    const lastStreamId = readU32(bytes, from) & STREAM_ID_MAX;
    const errorCode = readU32(bytes, from + 4);
    const debug = new TextDecoder().decode(bytes.subarray(from + 8, end));
    this.#connection.hasPeerGoneAway = true;
    this.#connection.events.push({
      kind: "goaway",
      lastStreamId,
      errorCode,
      debug,
    });
    if (this.#connection.role === "client") this.#refuseAbove(lastStreamId);
    return undefined;
  }

  /** Our streams that the peer did not and will not process. */
  #refuseAbove(lastStreamId: number): void {
    for (const stream of [...this.#connection.streams.values()]) {
      if (stream.id <= lastStreamId) continue;
      this.#connection.closeStream(stream, "reset_by_us");
      this.#connection.events.push({
        kind: "reset",
        streamId: stream.id,
        errorCode: REFUSED_STREAM,
      });
    }
  }
}

/** Applies an update, or a changed first size; false on overflow of 2^31-1. */
function growWindow(windows: Windows, bytes: number): boolean {
  if (windows.sendableBytes + bytes > WINDOW_BYTES_MAX) return false;
  windows.sendableBytes += bytes;
  return true;
}
