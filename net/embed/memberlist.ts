/**
 * HashiCorp's memberlist, with Serf on top, for programs that want to know who is
 * there: nodes find each other by gossip over UDP and TCP, and speak with
 * `serf agent` and other users of the Go library. A whole program:
 * examples/embedded_memberlist.ts.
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
  text,
} from "../../core/arguments.ts";
import { readOptions } from "../os/options.ts";
import { TIMINGS_LAN, TIMINGS_LOCAL } from "../../core/swim/swim_timings.ts";
import { SERF_TIMINGS } from "../../core/swim/serf/context.ts";
import type { GossipEvent } from "../../core/swim/serf/events.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import { createClock, createScheduler } from "../os/clock.ts";
import { createRandom } from "../os/random.ts";
import { GossipNode } from "../gossip/node.ts";
import { dnsResolver } from "../gossip/dns_resolver.ts";
import { Keyring } from "../gossip/keyring.ts";
import { gossipListener } from "../gossip/socket_transport.ts";

export type {
  GossipEvent,
  MemberEvent,
  MemberStatus,
  MemberView,
  ReceivedQuery,
} from "../../core/swim/serf/events.ts";
export { GossipNode } from "../gossip/node.ts";
export { isProglogError, ProglogError } from "../../core/errors.ts";

/** Identity and addresses of a node. */
export interface MemberlistOptions {
  /** Unique in the cluster; a node keeps it over restarts and moves. */
  readonly name: string;
  /** Where to listen, "host:port"; port 0 for any. */
  readonly bindAddr: string;
  /** Where others reach this node, if that is not `bindAddr`. */
  readonly advertiseAddr?: string;
  /** Short texts that all others see. */
  readonly tags?: Tags;
  /** The figures of the protocol; default "lan". All nodes have the same. */
  readonly network?: "lan" | "local";
  /** Base64 of 16, 24 or 32 bytes that all nodes know; without it gossip is plain. */
  readonly secretKey?: string;
  /** Joins, failures, leaves, user events, queries. It must not block. */
  readonly onEvent?: (event: GossipEvent) => void;
}

const OPTIONS = {
  name: text,
  bindAddr: text,
  advertiseAddr: optional(text),
  tags: optional(mapOf(tag)),
  network: optional(oneOf(["lan", "local"])),
  secretKey: optional(text),
  onEvent: optional(callback<(event: GossipEvent) => void>()),
} satisfies Checks<MemberlistOptions>;

function tag(value: unknown, name: string): string {
  return typeof value === "number" ? `${value}` : text(value, name);
}

/** Listens, and is a cluster of one until it joins others. */
export async function createMemberlist(
  memberlist: MemberlistOptions,
): Promise<GossipNode> {
  const options = readOptions(memberlist, OPTIONS, {
    call: "createMemberlist()",
    critical: ["secretKey"],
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
      listen: gossipListener({
        scheduler,
        onTrouble: (text) => onEvent({ kind: "notice", text }),
      }),
    },
    onEvent,
  );
  await node.start();
  return node;
}
