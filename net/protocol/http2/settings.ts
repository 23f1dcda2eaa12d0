/**
 * Encodes and applies the payload of SETTINGS frames (RFC 9113 section 6.5). It
 * consists of six-byte entries, which are applied in order:
 *
 *   +-------------------------------+
 *   | identifier (16)               |
 *   +-------------------------------+-------------------------------+
 *   | value (32)                                                    |
 *   +---------------------------------------------------------------+
 */
import {
  type ConnectionError,
  connectionError,
  FLOW_CONTROL_ERROR,
  PROTOCOL_ERROR,
} from "./types.ts";
import {
  FRAME_MAX_BYTES_DEFAULT,
  FRAME_MAX_BYTES_LIMIT,
  readU32,
  writeU32,
} from "./frame.ts";
import type { Http2Limits } from "./limits.ts";

/** The size of one entry in a SETTINGS frame. */
export const SETTING_BYTES = 6;
/** The initial size of every flow-control window (section 6.9.2). */
export const WINDOW_BYTES_DEFAULT = 65_535;
/** Maximum size of a flow-control window (section 6.9.1). */
export const WINDOW_BYTES_MAX = 2 ** 31 - 1;

const HEADER_TABLE_SIZE = 0x1;
const ENABLE_PUSH = 0x2;
const MAX_CONCURRENT_STREAMS = 0x3;
const INITIAL_WINDOW_SIZE = 0x4;
const MAX_FRAME_SIZE = 0x5;
const MAX_HEADER_LIST_SIZE = 0x6;

/**
 * The number of streams that a client may open before the server's SETTINGS
 * arrive. Section 6.5.2 recommends that servers allow at least 100.
 */
const CONCURRENT_STREAMS_BEFORE_SETTINGS = 100;

/** The side of the connection that an endpoint is on. */
export type Role = "client" | "server";

/** The settings that the peer has announced. */
export interface PeerSettings {
  headerTableBytes: number;
  concurrentStreamsMax: number;
  streamWindowBytes: number;
  frameMaxBytes: number;
  /** The largest header list that the peer accepts. */
  headerListMaxBytes: number;
}

/**
 * Returns the settings that apply until the peer's first SETTINGS frame
 * arrives.
 */
export function initialPeerSettings(): PeerSettings {
  return {
    headerTableBytes: 4_096,
    concurrentStreamsMax: CONCURRENT_STREAMS_BEFORE_SETTINGS,
    streamWindowBytes: WINDOW_BYTES_DEFAULT,
    frameMaxBytes: FRAME_MAX_BYTES_DEFAULT,
    headerListMaxBytes: Infinity,
  };
}

/** Encodes the SETTINGS payload that announces `limits` to the peer. */
export function encodeSettings(role: Role, limits: Http2Limits): Uint8Array {
  const entries: [number, number][] = [
    [HEADER_TABLE_SIZE, limits.headerTableBytes],
    [INITIAL_WINDOW_SIZE, limits.streamWindowBytes],
    [MAX_FRAME_SIZE, limits.frameMaxBytes],
    [MAX_HEADER_LIST_SIZE, limits.headerListMaxBytes],
    role === "client"
      ? [ENABLE_PUSH, 0]
      : [MAX_CONCURRENT_STREAMS, limits.concurrentStreamsMax],
  ];
  const payload = new Uint8Array(entries.length * SETTING_BYTES);
  entries.forEach(([identifier, value], index) => {
    const offset = index * SETTING_BYTES;
    payload[offset] = identifier >>> 8;
    payload[offset + 1] = identifier;
    writeU32(payload, offset + 2, value);
  });
  return payload;
}

/**
 * Applies a SETTINGS payload, whose length must be a multiple of six, and
 * ignores unknown entries. Returns a connection error for an invalid value.
 */
export function applySettings(
  settings: PeerSettings,
  { payload, sender }: { payload: Uint8Array; sender: Role },
): ConnectionError | undefined {
  for (let offset = 0; offset < payload.length; offset += SETTING_BYTES) {
    const identifier = payload[offset]! << 8 | payload[offset + 1]!;
    const value = readU32(payload, offset + 2);
    const error = applySetting(settings, { identifier, value, sender });
    if (error !== undefined) return error;
  }
  return undefined;
}

function applySetting(
  settings: PeerSettings,
  entry: { identifier: number; value: number; sender: Role },
): ConnectionError | undefined {
  const { identifier, value } = entry;
  if (identifier === HEADER_TABLE_SIZE) {
    settings.headerTableBytes = value;
  } else if (identifier === ENABLE_PUSH) {
    // Only a client may enable push.
    if (value > (entry.sender === "client" ? 1 : 0)) {
      return connectionError(
        PROTOCOL_ERROR,
        `Invalid SETTINGS_ENABLE_PUSH: ${value}`,
      );
    }
  } else if (identifier === MAX_CONCURRENT_STREAMS) {
    settings.concurrentStreamsMax = value;
  } else if (identifier === INITIAL_WINDOW_SIZE) {
    if (value > WINDOW_BYTES_MAX) {
      return connectionError(
        FLOW_CONTROL_ERROR,
        `Invalid SETTINGS_INITIAL_WINDOW_SIZE: ${value}`,
      );
    }
    settings.streamWindowBytes = value;
  } else if (identifier === MAX_FRAME_SIZE) {
    if (value < FRAME_MAX_BYTES_DEFAULT || value > FRAME_MAX_BYTES_LIMIT) {
      return connectionError(
        PROTOCOL_ERROR,
        `Invalid SETTINGS_MAX_FRAME_SIZE: ${value}`,
      );
    }
    settings.frameMaxBytes = value;
  } else if (identifier === MAX_HEADER_LIST_SIZE) {
    settings.headerListMaxBytes = value;
  }
  return undefined;
}
