/**
 * Defines the timing parameters and version numbers of the gossip protocol. The
 * presets follow `DefaultLANConfig` and `DefaultLocalConfig` in HashiCorp's
 * memberlist. All nodes of a cluster should use similar values.
 */

/** The timing and fan-out parameters of SWIM. */
export interface SwimTimings {
  /** Maximum lifetime of a stream. */
  readonly streamTimeoutMs: number;
  readonly probeIntervalMs: number;
  /** Time to wait for a direct ack before probing indirectly. */
  readonly probeTimeoutMs: number;
  /** Number of members that are asked to probe indirectly. */
  readonly indirectChecks: number;
  /**
   * Scales the number of transmissions of a broadcast, which is this value
   * multiplied by ceil(log10(cluster size + 1)).
   */
  readonly retransmitMultiplier: number;
  /**
   * The minimum suspicion timeout in probe intervals, scaled by log10(cluster
   * size).
   */
  readonly suspicionMultiplier: number;
  /** The ratio of the maximum to the minimum suspicion timeout. */
  readonly suspicionMaxMultiplier: number;
  readonly pushPullIntervalMs: number;
  readonly gossipIntervalMs: number;
  /** Number of members that receive each gossip round. */
  readonly gossipNodes: number;
  /**
   * Time for which a dead member still receives gossip and stays in the table.
   */
  readonly gossipToTheDeadMs: number;
  /** Time after which a dead member's name may be reused at another address. */
  readonly deadNodeReclaimMs: number;
  /** Exclusive upper bound of the health score. */
  readonly healthMax: number;
}

/** Timings for nodes in one data center. */
export const TIMINGS_LAN: SwimTimings = {
  streamTimeoutMs: 10_000,
  probeIntervalMs: 1000,
  probeTimeoutMs: 500,
  indirectChecks: 3,
  retransmitMultiplier: 4,
  suspicionMultiplier: 4,
  suspicionMaxMultiplier: 6,
  pushPullIntervalMs: 30_000,
  gossipIntervalMs: 200,
  gossipNodes: 3,
  gossipToTheDeadMs: 30_000,
  deadNodeReclaimMs: 30_000,
  healthMax: 8,
};

/** Timings for nodes on one machine. */
export const TIMINGS_LOCAL: SwimTimings = {
  ...TIMINGS_LAN,
  streamTimeoutMs: 1000,
  probeTimeoutMs: 200,
  indirectChecks: 1,
  retransmitMultiplier: 2,
  suspicionMultiplier: 3,
  pushPullIntervalMs: 15_000,
  gossipIntervalMs: 100,
  gossipToTheDeadMs: 15_000,
};

/**
 * The minimum, maximum and current version of the memberlist protocol, followed
 * by those of the delegate protocol (Serf).
 */
export const LOCAL_VERSIONS: Uint8Array = Uint8Array.of(1, 5, 2, 2, 5, 5);

/** The first protocol version that supports pings over streams. */
export const VERSION_STREAM_PING = 3;
/** The first protocol version that sends nacks. */
export const VERSION_NACK = 4;
/** The first protocol version that supports packet checksums. */
export const VERSION_CHECKSUM = 5;
