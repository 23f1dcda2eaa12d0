/**
 * Models the transport between agents: three TCP connections in each direction.
 * A lost packet is retransmitted with exponential backoff, and delays
 * everything after it on its connection (head-of-line blocking).
 */
import type { Message } from "../../../../core/raft/messages.ts";
import type { SeededRandom } from "../../../sim/world/random.ts";
import type { NetworkModel } from "./timed_cluster.ts";

const RESEND_MS = 200;
const RESENDS_MAX = 6;
/**
 * Minimum interval between duplicates of one message kind on the spare
 * connection.
 */
const COPY_INTERVAL_MS = 100;

export interface TcpNetworkOptions {
  /** The range of one-way delays, excluding retransmissions. */
  readonly delayMs: { readonly from: number; readonly to: number };
  /** Returns the packet loss probability between two nodes. */
  readonly getLossRate: (from: string, to: string) => number;
}

/** Returns a network model that behaves like the agents' TCP connections. */
export function tcpNetwork(
  { delayMs, getLossRate }: TcpNetworkOptions,
): NetworkModel {
  /** The arrival time of the last message on each connection. */
  const arrivals = new Map<string, number>();
  const lastCopiedMs = new Map<string, number>();
  return (message, { nowMs, random }) => {
    const { kind, from, to } = message;
    const loss = getLossRate(from, to);
    const computeDelay = (lane: string): number => {
      const key = `${lane} ${from} ${to}`;
      const unblockedMs = nowMs + random.between(delayMs) +
        retransmitDelayMs(loss, random);
      const atMs = Math.max(unblockedMs, arrivals.get(key) ?? 0);
      arrivals.set(key, atMs);
      return atMs - nowMs;
    };
    const lane = selectLane(message);
    const key = `${kind} ${from} ${to}`;
    const isCopied = lane === "control" &&
      nowMs - (lastCopiedMs.get(key) ?? -Infinity) >= COPY_INTERVAL_MS;
    if (!isCopied) return [computeDelay(lane)];
    lastCopiedMs.set(key, nowMs);
    return [computeDelay(lane), computeDelay("spare")];
  };
}

function retransmitDelayMs(loss: number, random: SeededRandom): number {
  let waitedMs = 0;
  for (let resend = 0; resend < RESENDS_MAX; resend++) {
    if (!random.chance(loss)) break;
    waitedMs += RESEND_MS * 2 ** resend;
  }
  return waitedMs;
}

function selectLane(message: Message): "bulk" | "control" | "spare" {
  if (message.kind === "snapshot") return "bulk";
  if (message.kind !== "append") return "control";
  return "way" in message && message.way === "beside" ? "spare" : "bulk";
}
