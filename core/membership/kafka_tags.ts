/**
 * Encodes a node's Kafka listeners as gossip tags, and finds them in the tags of others.
 *
 *   kafka_addr   HOST:PORT                 the primary listener
 *   kafka.NAME   PROTOCOL://[HOST]:PORT    a listener; without HOST, that of rpc_addr
 *
 * Versions before 0.8.0 read only the first tag, so it never names a listener with
 * another protocol than theirs. A primary listener with the default name has no other tag.
 */
import { type Endpoint, formatEndpoint, parseEndpoint } from "../address.ts";
import type { Tags } from "../swim/wire/tags.ts";
import { TAG_KAFKA_ADDRESS, TAG_RPC_ADDRESS } from "./node_view.ts";

/** The security protocols of Kafka listeners, and the clients that each admits. */
export const AUDIENCES = {
  ssl: "clients with a certificate or a login",
  sasl_ssl: "clients with a login",
  sasl_plaintext: "clients with a login, unencrypted",
  plaintext: "anyone, unencrypted, with the grants of *anonymous",
} as const;

/** The name of a security protocol. */
export type KafkaProtocol = keyof typeof AUDIENCES;

/** The names of all security protocols. */
export const KAFKA_PROTOCOLS = Object.keys(AUDIENCES) as KafkaProtocol[];

const TAG_PREFIX = "kafka.";

/** A Kafka listener. Those of different nodes correspond by name and protocol. */
export interface KafkaListener {
  readonly name: string;
  readonly protocol: KafkaProtocol;
  /** Whether it corresponds to the only listener of a node that names none. */
  readonly isPrimary: boolean;
}

/** A listener and the address that clients are told to connect to. */
export interface AdvertisedListener extends KafkaListener {
  readonly address: Endpoint;
}

/** Returns the tags that describe a node's listeners. `tags` are its other tags. */
export function toListenerTags(
  listeners: readonly AdvertisedListener[],
  tags: Tags,
): Tags {
  const added: Record<string, string> = {};
  for (const { name, protocol, isPrimary, address } of listeners) {
    const text = formatEndpoint(address);
    if (isPrimary) added[TAG_KAFKA_ADDRESS] = text;
    if (isPrimary && name === protocol) continue;
    const short = address.host === readRpcHost(tags) && `:${address.port}`;
    added[TAG_PREFIX + name] = `${protocol}://${short || text}`;
  }
  return added;
}

/** Returns the listeners of a node that have a tag of their own. */
export function readNamedListeners(tags: Tags): AdvertisedListener[] {
  return Object.entries(tags).flatMap(([key, value]) => {
    if (!key.startsWith(TAG_PREFIX)) return [];
    const [scheme, text = ""] = value.split("://");
    const protocol = KAFKA_PROTOCOLS.find((known) => known === scheme);
    const address = text.startsWith(":")
      ? { host: readRpcHost(tags), port: Number(text.slice(1)) }
      : parseEndpoint(text);
    if (protocol === undefined || address === undefined) return [];
    const isPrimary = formatEndpoint(address) === tags[TAG_KAFKA_ADDRESS];
    return { name: key.slice(TAG_PREFIX.length), protocol, isPrimary, address };
  });
}

/** Returns the address at which another node serves the clients of a listener, if it does. */
export function findListenerAddress(
  tags: Tags,
  { name, protocol, isPrimary }: KafkaListener,
): Endpoint | undefined {
  const named = readNamedListeners(tags);
  const same = named.find((other) => other.name === name);
  if (same) return same.protocol === protocol ? same.address : undefined;
  // Primary listeners correspond, unless both were given names, which then differ.
  const areBothNamed = name !== protocol &&
    named.some((other) => other.isPrimary);
  if (!isPrimary || areBothNamed) return undefined;
  return parseEndpoint(tags[TAG_KAFKA_ADDRESS] ?? "");
}

function readRpcHost(tags: Tags): string {
  return parseEndpoint(tags[TAG_RPC_ADDRESS] ?? "")?.host ?? "";
}
