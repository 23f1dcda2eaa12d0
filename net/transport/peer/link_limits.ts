/** The size limits and timeouts of the links between nodes. */
import type { PumpLimits } from "../socket_pump.ts";

/**
 * Maximum payload of a frame. Larger messages are split, so that pings can be
 * interleaved.
 */
export const FRAME_PAYLOAD_MAX_BYTES = 256 * 1024;
/** Maximum size of a message: one log entry and its envelope. */
export const MESSAGE_MAX_BYTES = 65 * 1024 * 1024;
/**
 * Maximum payload of a handshake frame, whose strings have up to 255 bytes
 * each.
 */
export const HELLO_MAX_BYTES = 2048;
/**
 * Maximum number of peers whose handshake details are remembered. The oldest is
 * evicted first.
 */
export const KNOWN_PEERS_MAX = 1024;
/** Maximum number of incoming peer connections. Each peer needs three. */
export const INCOMING_CONNECTIONS_MAX = 256;

/**
 * The lanes: the three connections to each peer. "control" carries
 * latency-sensitive messages: heartbeats, votes and acknowledgements. "bulk"
 * carries log entries and snapshot chunks. "spare" carries a second copy of the
 * few messages that a Raft leader needs to remain leader, because a repeatedly
 * lost packet blocks its connection for a second or more.
 */
export const LANES = ["control", "bulk", "spare"] as const;
/** The name of one of the connections to a peer. */
export type Lane = typeof LANES[number];

/** The timeouts and queue limits of peer links. Tests use shorter timeouts. */
export interface LinkLimits {
  /** Timeout for the TCP handshake. */
  readonly tcpTimeoutMs: number;
  /**
   * Timeout for the TCP, TLS and peer handshakes together. It is long, because
   * retrying a handshake would add to the load of an overloaded peer.
   */
  readonly connectTimeoutMs: number;
  /**
   * The first delay between attempts. It doubles up to `backoffMaxMs`, with
   * jitter.
   */
  readonly backoffInitialMs: number;
  /** Maximum delay between attempts. */
  readonly backoffMaxMs: number;
  /**
   * Maximum queue size for each lane of a peer. Further messages are dropped.
   */
  readonly queuedMaxBytes: Readonly<Record<Lane, number>>;
  /** The keepalive settings for each lane. */
  readonly pump: Readonly<Record<Lane, PumpLimits>>;
}

const MIB = 1024 * 1024;

const CONTROL_PUMP_LIMITS: PumpLimits = {
  pauseReadingAboveBytes: Infinity,
  keepaliveIntervalMs: 2_000,
  keepaliveTimeoutMs: 2_000,
};
/**
 * The keepalive interval of idle bulk and spare lanes. It is long, because the
 * control lane already detects a dead peer, and each ping wakes the peer's
 * process.
 */
const IDLE_INTERVAL_MS = 10_000;

/** The default limits of peer links. */
export const LINK_LIMITS: LinkLimits = {
  tcpTimeoutMs: 2_000,
  connectTimeoutMs: 10_000,
  backoffInitialMs: 50,
  backoffMaxMs: 1_000,
  queuedMaxBytes: { control: 4 * MIB, bulk: 80 * MIB, spare: MIB },
  pump: {
    control: CONTROL_PUMP_LIMITS,
    spare: { ...CONTROL_PUMP_LIMITS, idleIntervalMs: IDLE_INTERVAL_MS },
    // The timeout is longer than on the control lane, because a ping may be
    // queued behind a large amount of data. It is still only seconds, because
    // reconnecting is faster than waiting for TCP's exponential backoff after
    // packet loss.
    bulk: {
      pauseReadingAboveBytes: Infinity,
      keepaliveIntervalMs: 2_000,
      idleIntervalMs: IDLE_INTERVAL_MS,
      keepaliveTimeoutMs: 4_000,
    },
  },
};
