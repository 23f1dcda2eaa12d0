/**
 * Cluster membership as an embeddable library, compatible with HashiCorp's
 * memberlist and Serf. Nodes discover each other by gossip over UDP and TCP,
 * and interoperate with `serf agent` and other users of the Go libraries. See
 * examples/embedded_memberlist.ts for a complete program.
 *
 * ```ts
 * const list = await createMemberlist({ name: "web1", bindAddr: "10.0.0.1:7946" });
 * await list.join(["10.0.0.2:7946"]);
 * console.log(list.members().map(({ name, status }) => [name, status]));
 * ```
 * @module
 */
import {
  callback,
  type Checks,
  mapOf,
  oneOf,
  optional,
  readOptions,
  text,
} from "../../core/text/arguments.ts";
import { TIMINGS_LAN, TIMINGS_LOCAL } from "../../core/swim/swim_timings.ts";
import { SERF_TIMINGS } from "../../core/swim/serf/context.ts";
import type { GossipEvent } from "../../core/swim/serf/events.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { createRandom } from "../os/random.ts";
import { GossipNode } from "../gossip/node.ts";
import { dnsResolver } from "../gossip/dns_resolver.ts";
import { Keyring } from "../gossip/keyring.ts";
import { createGossipListener } from "../gossip/socket_transport.ts";

export type {
  GossipEvent,
  MemberEvent,
  MemberStatus,
  MemberView,
  ReceivedQuery,
} from "../../core/swim/serf/events.ts";
export { GossipNode } from "../gossip/node.ts";
export { isProglogError, ProglogError } from "../../core/errors.ts";

/** Options for `createMemberlist`. */
export interface MemberlistOptions {
  /**
   * The node's name. It must be unique in the cluster and stable across
   * restarts and address changes.
   */
  readonly name: string;
  /** The "host:port" to listen on. Port 0 selects a free port. */
  readonly bindAddr: string;
  /**
   * The "host:port" at which peers reach this node. Defaults to the bound
   * address.
   */
  readonly advertiseAddr?: string;
  /**
   * Key-value pairs that all members can see, at most 512 bytes when encoded.
   */
  readonly tags?: Tags;
  /** The timing preset, "lan" by default. All nodes should use the same one. */
  readonly network?: "lan" | "local";
  /**
   * The shared encryption key, as 16, 24 or 32 bytes in base64. Without it,
   * gossip is not encrypted.
   */
  readonly secretKey?: string;
  /**
   * Called for membership changes, user events and queries. It must not block.
   */
  readonly onEvent?: (event: GossipEvent) => void;
}

const OPTION_CHECKS = {
  name: text,
  bindAddr: text,
  advertiseAddr: optional(text),
  tags: optional(mapOf(parseTag)),
  network: optional(oneOf(["lan", "local"])),
  secretKey: optional(text),
  onEvent: optional(callback<(event: GossipEvent) => void>()),
} satisfies Checks<MemberlistOptions>;

/** Validates a tag value. A number is converted to a string. */
function parseTag(value: unknown, name: string): string {
  return typeof value === "number" ? `${value}` : text(value, name);
}

/**
 * Creates and starts a node. It forms a cluster of one until it joins others.
 */
export async function createMemberlist(
  rawOptions: MemberlistOptions,
): Promise<GossipNode> {
  const options = readOptions(rawOptions, OPTION_CHECKS, {
    call: "createMemberlist()",
  });
  const { name, bindAddr, advertiseAddr, tags = {}, secretKey } = options;
  const onEvent = options.onEvent ?? (() => undefined);
  const scheduler = createScheduler();
  const keys = secretKey === undefined ? undefined : new Keyring([secretKey]);
  const node = new GossipNode(
    {
      name,
      bindAddr,
      tags,
      ...(advertiseAddr === undefined ? {} : { advertiseAddr }),
      ...(keys === undefined ? {} : { cipher: keys, keys }),
      timings: options.network === "local" ? TIMINGS_LOCAL : TIMINGS_LAN,
      serfTimings: SERF_TIMINGS,
    },
    {
      clock: createClock(),
      scheduler,
      random: createRandom(),
      resolver: dnsResolver,
      listen: createGossipListener({
        scheduler,
        onError: (text) => onEvent({ kind: "notice", text }),
      }),
    },
    onEvent,
  );
  await node.start();
  return node;
}
