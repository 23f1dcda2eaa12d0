/**
 * Defines the state shared by the modules of the SWIM core, the I/O that it
 * requests, and its delegate interface. The other modules are functions over
 * `SwimState`, and swim.ts is their entry point.
 */
import type { Random } from "../env.ts";
import type { BroadcastQueue } from "./broadcast_queue.ts";
import type { SwimTimings } from "./swim_timings.ts";
import type { Member, MemberTable } from "./members.ts";
import type { Suspicion } from "./suspicion.ts";
import type { Endpoint } from "../address.ts";
import type { Envelope } from "./wire/packet.ts";
import type { StreamReader } from "./wire/stream_reader.ts";

/** The configuration of a node. */
export interface SwimConfig {
  readonly name: string;
  /** The IP address at which peers reach this node, as 4 or 16 bytes. */
  readonly advertiseAddress: Uint8Array;
  readonly advertisePort: number;
  readonly timings: SwimTimings;
  readonly envelope: Envelope;
  /** The compression of outgoing stream messages. */
  readonly streamCompression: "lzw" | "none";
}

/** The I/O that the core requests. The caller must perform it in order. */
export interface Work {
  readonly packets: OutgoingPacket[];
  readonly streams: StreamWork[];
}

/** A UDP packet to send. */
export interface OutgoingPacket {
  readonly to: Endpoint;
  readonly bytes: Uint8Array;
}

/** An operation on a TCP stream. */
export type StreamWork =
  /**
   * Connect and send `bytes`. The response must be passed back with `streamId`.
   */
  | {
    readonly kind: "open";
    readonly streamId: number;
    readonly to: Endpoint;
    readonly bytes: Uint8Array;
  }
  | {
    readonly kind: "send";
    readonly streamId: number;
    readonly bytes: Uint8Array;
  }
  /** Flush queued bytes, then close the stream. */
  | { readonly kind: "close"; readonly streamId: number };

/**
 * The layer above SWIM. It supplies metadata and broadcasts, and receives
 * notifications.
 */
export interface SwimDelegate {
  /** Returns the local node's metadata. */
  getMeta(): Uint8Array;
  /**
   * Reports whether two metadata values identify the same node, which may have
   * moved.
   */
  isSameNode(known: Uint8Array, claimed: Uint8Array): boolean;
  /** Reports whether the delegate has messages to gossip. */
  hasBroadcasts(): boolean;
  /** Returns the delegate's messages that fit in a packet. */
  takeBroadcasts(budget: {
    overheadBytes: number;
    limitBytes: number;
    countMax: number;
  }): Uint8Array[];
  /** Receives an application message. */
  onMessage(payload: Uint8Array): void;
  /** Returns the delegate's state for a push/pull. */
  getLocalState(): Uint8Array;
  /**
   * Merges a peer's state. `isOurJoin` is true if this node started the
   * exchange to join the peer.
   */
  mergeRemoteState(state: Uint8Array, options: { isOurJoin: boolean }): void;
  /** Called when a member joins or comes back after it was dead or had left. */
  onJoin(member: Member): void;
  /**
   * Called when a member is declared dead or has left, and again if a dead
   * member turns out to have left.
   */
  onLeave(member: Member): void;
  /** Called when a member's address or metadata changes. */
  onUpdate(member: Member): void;
  /**
   * Called when two nodes claim the same name. `identity` is "same" if they
   * also have the same node identity.
   */
  onConflict(
    conflict: { known: Member; claimed: Endpoint; identity: "same" | "other" },
  ): void;
  /** Called when a push/pull that this node started has finished. */
  onPushPullDone(result: PushPullResult): void;
  /** Receives a diagnostic message for the log. */
  onNotice(notice: string): void;
}

/** The result of a push/pull that this node started. */
export interface PushPullResult {
  readonly to: Endpoint;
  readonly isJoin: boolean;
  readonly failure: string | undefined;
}

/** The local node's probe in flight. There is at most one. */
export interface Probe {
  readonly seqNo: number;
  readonly target: Member;
  readonly endsAtMs: number;
  stage: "direct" | "indirect";
  /** The time at which the current stage times out. */
  stageEndsAtMs: number;
  nacksExpected: number;
  nacksReceived: number;
}

/** A probe in flight on behalf of another member. */
export interface RelayedProbe {
  readonly origin: Endpoint;
  readonly originSeqNo: number;
  readonly wantsNack: boolean;
  readonly endsAtMs: number;
}

/** An open TCP stream and its purpose. */
export interface StreamSession {
  readonly id: number;
  readonly peer: Endpoint;
  readonly purpose:
    | { readonly kind: "inbound" }
    | { readonly kind: "push_pull"; readonly isJoin: boolean }
    | { readonly kind: "ping"; readonly seqNo: number };
  readonly reader: StreamReader;
  readonly deadlineMs: number;
}

/** The complete state of a node. */
export interface SwimState {
  readonly config: SwimConfig;
  readonly random: Random;
  readonly delegate: SwimDelegate;
  readonly members: MemberTable;
  readonly queue: BroadcastQueue;
  readonly suspicions: Map<string, Suspicion>;
  readonly relayedProbes: Map<number, RelayedProbe>;
  readonly streams: Map<number, StreamSession>;
  work: Work;
  /** The time of the input being handled. */
  nowMs: number;
  /** The offset from `nowMs` to wall-clock time, measured at startup. */
  readonly wallOffsetMs: number;
  /**
   * The lifecycle phase of this node. While it is "leaving", claims that the
   * node is dead are not refuted.
   */
  phase: "running" | "leaving";
  incarnation: number;
  seqNo: number;
  nextStreamId: number;
  /**
   * Lifeguard's local health score. 0 is healthy, and each step lengthens the
   * probe interval.
   */
  healthScore: number;
  probe: Probe | undefined;
  /** The time at which the next probe is due. */
  probeAtMs: number;
  /**
   * The time of the first gossip round. Later rounds follow at fixed intervals.
   */
  readonly gossipPhaseMs: number;
  /** The time of the last gossip round. */
  gossipedAtMs: number;
  /** The time at which the next push/pull is due. */
  pushPullAtMs: number;
}

/** Returns the next 32-bit sequence number for a ping. */
export function nextSeqNo(state: SwimState): number {
  state.seqNo = (state.seqNo + 1) >>> 0;
  return state.seqNo;
}

/**
 * Adds `delta` to the health score, which stays at least 0 and below
 * `healthMax`.
 */
export function adjustHealth(state: SwimState, delta: number): void {
  const scoreMax = state.config.timings.healthMax - 1;
  state.healthScore = Math.min(
    scoreMax,
    Math.max(0, state.healthScore + delta),
  );
}

/**
 * Returns the approximate wall-clock time, derived from the monotonic time. It
 * ignores clock adjustments since startup.
 */
export function wallMs(state: SwimState): number {
  return state.nowMs + state.wallOffsetMs;
}

/** Returns the local node's entry, which exists once the node has started. */
export function getLocalMember(state: SwimState): Member {
  return state.members.get(state.config.name)!;
}
