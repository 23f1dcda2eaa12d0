/**
 * Encodes a node's Kafka listeners as gossip tags, and finds them in the tags of others.
 *
 *   kafka_addr   HOST:PORT                 the primary listener
 *   kafka.NAME   PROTOCOL://[HOST]:PORT    a listener; without HOST, that of rpc_addr
 *
 * A primary listener with the default name has no other tag.
 */
import { type Endpoint, formatEndpoint, parseEndpoint } from "../address.ts";
import type { Tags } from "../swim/wire/tags.ts";
import { TAG_KAFKA_ADDRESS, TAG_RPC_ADDRESS } from "./node_view.ts";

/** The security protocols of Kafka listeners, and the clients that each admits. */
export const KAFKA_PROTOCOLS = {
  ssl: "clients with a certificate or a login",
  sasl_ssl: "clients with a login",
  sasl_plaintext: "clients with a login, unencrypted",
  plaintext: "anyone, unencrypted, as the user *anonymous",
} as const;

const TAG_LISTENER_PREFIX = "kafka.";

/** A Kafka listener. Those of different nodes correspond by name and protocol. */
export interface KafkaListener {
  readonly name: string;
  readonly protocol: keyof typeof KAFKA_PROTOCOLS;
  /** Whether it corresponds to the only listener of a node that names none. */
  readonly isPrimary: boolean;
  /** The advertised address. */
  readonly address: Endpoint;
}

/** Returns the tags that describe a listener. `tags` are the node's other tags. */
export function toListenerTags(listener: KafkaListener, tags: Tags): Tags {
  const { name, protocol, isPrimary, address } = listener;
  const text = formatEndpoint(address);
  const short = address.host === readRpcHost(tags) ? `:${address.port}` : text;
  const own = { [TAG_LISTENER_PREFIX + name]: `${protocol}://${short}` };
  if (!isPrimary) return own;
  return { [TAG_KAFKA_ADDRESS]: text, ...(name !== protocol && own) };
}

/** Returns the address at which another node serves the clients of a listener, if it does. */
export function findListenerAddress(
  tags: Tags,
  listener: { name: string; protocol: string; isPrimary: boolean },
): Endpoint | undefined {
  const { name, protocol, isPrimary } = listener;
  const [scheme, text = ""] = tags[TAG_LISTENER_PREFIX + name]?.split("://") ??
    [];
  if (scheme === undefined) {
    // The default name corresponds to any primary listener, so that nodes can be renamed in turn.
    const isUnnamed = name === protocol ||
      !hasListenerTags(tags, `${protocol}:`);
    return isPrimary && isUnnamed
      ? parseEndpoint(tags[TAG_KAFKA_ADDRESS] ?? "")
      : undefined;
  }
  if (scheme !== protocol) return undefined;
  return parseEndpoint(text) ??
    { host: readRpcHost(tags), port: Number(text.slice(1)) };
}

/** Reports whether a node has a listener with a tag whose value starts with `prefix`. */
export function hasListenerTags(tags: Tags, prefix = ""): boolean {
  return Object.entries(tags).some(([key, value]) =>
    key.startsWith(TAG_LISTENER_PREFIX) && value.startsWith(prefix)
  );
}

function readRpcHost(tags: Tags): string {
  return parseEndpoint(tags[TAG_RPC_ADDRESS] ?? "")?.host ?? "";
}
