/**
 * A test harness for one Serf node with a virtual network and clock. Tests
 * inject messages by sender name and read the node's output as text.
 */
import assert from "node:assert/strict";
import { TIMINGS_LAN } from "../../../core/swim/swim_timings.ts";
import { type Claim } from "../../../core/swim/precedence.ts";
import { SERF_TIMINGS } from "../../../core/swim/serf/context.ts";
import type { GossipEvent } from "../../../core/swim/serf/events.ts";
import { Serf } from "../../../core/swim/serf/serf.ts";
import { MsgpackReader } from "../../../core/swim/wire/msgpack_reader.ts";
import {
  encodeAccusation,
  encodeAlive,
  MESSAGE_TYPE,
  type PacketMessage,
} from "../../../core/swim/wire/swim_messages.ts";
import { decodePacket, encodePacket } from "../../../core/swim/wire/packet.ts";
import { PushPullDecoder } from "../../../core/swim/wire/push_pull_codec.ts";
import { decodeSerfMessage } from "../../../core/swim/wire/serf_messages.ts";
import { encodeTags, type Tags } from "../../../core/swim/wire/tags.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { Re2TagMatcher } from "../../../net/gossip/tag_matcher.ts";

const SCRIPT_ENVELOPE = {
  label: new Uint8Array(0),
  cipher: undefined,
  plainInput: "accepted",
} as const;

/**
 * A seed for which the scenarios exercise indirect probes, a reconnection and a
 * push/pull.
 */
const SCRIPT_SEED = 7727;
/** The wall-clock time at which a script starts. */
export const SCRIPT_WALL_MS = Date.UTC(2026, 0, 1);
const VERSIONS = Uint8Array.of(1, 5, 2, 2, 5, 5);
const PORT = 7946;

/**
 * Returns the address of a node with a one-letter name: a is 10.0.0.1, b is
 * 10.0.0.2.
 */
export function nodeAddress(name: string): Uint8Array {
  return Uint8Array.of(10, 0, 0, name.charCodeAt(0) - 96);
}

/** A Serf node that is driven by a test. */
export class ScriptedNode {
  readonly serf: Serf;
  nowMs = 0;

  constructor(name: string, identity: Tags = {}) {
    this.serf = new Serf({
      name,
      tags: { rpc_addr: `10.0.0.1:8400`, ...identity },
      identityTag: "node_id",
      advertiseAddress: nodeAddress(name),
      advertisePort: PORT,
      timings: TIMINGS_LAN,
      serfTimings: SERF_TIMINGS,
      envelope: SCRIPT_ENVELOPE,
      streamCompression: "none",
    }, {
      random: new SeededRandom(SCRIPT_SEED),
      nowMs: 0,
      wallMs: SCRIPT_WALL_MS,
    });
    const clock = { monotonicMs: () => this.nowMs };
    this.serf.setTagMatcher(new Re2TagMatcher(clock), 0);
  }

  /** Delivers a claim about `node`, sent by b. */
  receiveClaim(
    node: string,
    claim: Claim,
    host = nodeAddress(node),
    tags: Tags = {},
  ): void {
    const { incarnation, status } = claim;
    if (status === "alive") {
      const meta = encodeTags(tags)!;
      const address = host;
      const alive = { node, incarnation, address, meta };
      this.receive(
        "b",
        encodeAlive({ ...alive, port: PORT, versions: VERSIONS }),
      );
      return;
    }
    const kind = status === "suspect" ? "suspect" : "dead";
    const from = status === "left" ? node : "z";
    this.receive("b", encodeAccusation({ kind, incarnation, node, from }));
  }

  /** Delivers a message in a packet from the node named `from`. */
  receive(from: string, message: Uint8Array): void {
    const packet = encodePacket(message, {
      envelope: SCRIPT_ENVELOPE,
      checksum: "without",
    });
    const host = nodeAddress(from).join(".");
    this.serf.receive({ host, port: PORT }, packet, this.nowMs);
  }

  /** Advances the clock and runs the timers that become due. */
  advance(ms: number): void {
    const untilMs = this.nowMs + ms;
    let ticks = 0;
    while (this.serf.nextDeadlineMs() <= untilMs) {
      assert.ok(
        ++ticks < 100_000,
        "The node requests ticks in an endless loop",
      );
      this.nowMs = Math.max(this.nowMs, this.serf.nextDeadlineMs());
      this.serf.tick(this.nowMs);
    }
    this.nowMs = untilMs;
  }

  /**
   * Returns the member table that the node would send in a push/pull, as "name
   * status incarnation".
   */
  swimTable(): string[] {
    this.serf.takeWork();
    this.serf.join({ host: "10.0.0.99", port: PORT }, this.nowMs);
    const [opened] = this.serf.takeWork().streams;
    assert.ok(opened?.kind === "open");
    const progress = new PushPullDecoder(1).decode(opened.bytes);
    assert.ok(progress.kind === "complete");
    return progress.message.nodes
      .map((node) => `${node.name} ${node.status} ${node.incarnation}`)
      .sort();
  }

  /**
   * Returns the packets, stream operations and events since the last call, one
   * per line.
   */
  takeOutput(): string[] {
    const { packets, streams } = this.serf.takeWork();
    const lines = packets.map(({ to, bytes }) => {
      const { messages } = decodePacket(bytes, SCRIPT_ENVELOPE);
      return `packet to ${to.host}: ${messages.map(formatMessage).join(", ")}`;
    });
    for (const work of streams) {
      if (work.kind === "open") {
        lines.push(
          `stream ${work.streamId} to ${work.to.host}: ${
            formatStreamMessage(work.bytes)
          }`,
        );
      } else if (work.kind === "send") {
        lines.push(
          `stream ${work.streamId} sends ${formatStreamMessage(work.bytes)}`,
        );
      } else lines.push(`stream ${work.streamId} closes`);
    }
    for (const event of this.serf.takeEvents()) lines.push(formatEvent(event));
    return lines;
  }
}

function formatMessage(message: PacketMessage): string {
  switch (message.kind) {
    case "ping":
      return `ping ${message.node} #${message.seqNo}`;
    case "indirect_ping":
      return `indirect ping ${message.node} #${message.seqNo}`;
    case "ack":
    case "nack":
      return `${message.kind} #${message.seqNo}`;
    case "alive":
      return `alive ${message.node} ${message.incarnation}`;
    case "user":
      return formatSerfMessage(message.payload);
    default: {
      const { kind, node, incarnation, from } = message;
      return `${kind} ${node} ${incarnation} from ${from}`;
    }
  }
}

function formatSerfMessage(payload: Uint8Array): string {
  const message = decodeSerfMessage(payload);
  switch (message?.kind) {
    case "join":
    case "leave":
      return `intent ${message.kind} ${message.node} @${message.lamportTime}`;
    default:
      return `serf ${message?.kind}`;
  }
}

function formatStreamMessage(bytes: Uint8Array): string {
  if (bytes[0] === MESSAGE_TYPE.pushPull) {
    const progress = new PushPullDecoder(1).decode(bytes);
    assert.ok(progress.kind === "complete");
    const { isJoin, nodes } = progress.message;
    return `${isJoin ? "join" : "push/pull"} of ${nodes.length}`;
  }
  if (bytes[0] === MESSAGE_TYPE.error) {
    const reader = new MsgpackReader(bytes, 1);
    reader.map();
    reader.text();
    return `error "${reader.text()}"`;
  }
  return `message type ${bytes[0]}`;
}

function formatEvent(event: GossipEvent): string {
  if ("member" in event) {
    return `event ${event.kind} ${event.member.name} ${event.member.host} ${event.member.status}`;
  }
  if (event.kind === "notice") return `notice ${event.text}`;
  if (event.kind === "name_conflict") {
    return `event name_conflict ${event.name} ${event.known.host} ${event.claimed.host}${
      event.isOurs ? " ours" : ""
    }`;
  }
  return `event ${event.kind}`;
}
