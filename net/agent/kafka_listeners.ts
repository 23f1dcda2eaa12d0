/** Combines --kafka-addr and --advertise-kafka-addr into the listeners of a node. */
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { ProglogError } from "../../core/errors.ts";
import type { KafkaListener } from "../../core/membership/kafka_tags.ts";
import { isLoopback } from "../auth/loopback.ts";
import type { AgentOptions, KafkaAddress } from "./agent_config.ts";

/** A listener of this node. Its addresses have port 0 until a free port is bound. */
export interface LocalListener extends KafkaListener {
  bound: Endpoint;
  address: Endpoint;
}

const WILDCARD_HOSTS = ["0.0.0.0", "::"];

/** Returns the Kafka listeners of an agent whose default protocol is `standard`. Throws `invalid_argument`. */
export function resolveKafkaListeners(
  options: AgentOptions,
  standard: "ssl" | "plaintext",
): LocalListener[] {
  const { rpcAddress, advertiseRpcAddress = rpcAddress } = options;
  const listeners: LocalListener[] = [];
  for (const given of [options.kafkaAddress ?? []].flat()) {
    const { protocol = standard, name = protocol, ...bound } = given;
    // A wildcard is replaced by the host at which clients reach the RPC port.
    const usesRpcHost = [...WILDCARD_HOSTS, rpcAddress.host].includes(
      bound.host,
    );
    const { host } = usesRpcHost ? advertiseRpcAddress : bound;
    const address = { ...bound, host };
    const listener = { name, protocol, isPrimary: false, bound, address };
    if (standard === "plaintext") checkInsecure(listener);
    for (const other of listeners) checkPair(other, listener);
    listeners.push(listener);
  }
  if (listeners.length === 0) return [];
  setAdvertised(
    listeners,
    [options.advertiseKafkaAddress ?? []].flat(),
    standard,
  );
  const usable = listeners.filter(({ protocol }) => protocol === standard);
  const primary = usable.find(({ name }) => name === standard) ?? usable[0];
  return listeners.map((it) => ({ ...it, isPrimary: it === primary }));
}

/** Sets the advertised addresses. One without a name belongs to the only or the default listener. */
function setAdvertised(
  listeners: readonly LocalListener[],
  addresses: readonly KafkaAddress[],
  defaultName: string,
): void {
  const remaining = new Map(listeners.map((it) => [it.name, it]));
  const names = [...remaining.keys()];
  const impliedName = names.length === 1 ? names[0]! : defaultName;
  for (
    const { protocol, name = protocol ?? impliedName, host, port } of addresses
  ) {
    const listener = remaining.get(name);
    if (listener === undefined) {
      reject(
        `Cannot advertise ${
          formatEndpoint({ host, port })
        } for "${name}": write NAME=HOST:PORT at most once for each listener of --kafka-addr (${
          names.join(", ")
        })`,
      );
    }
    listener.address = { host, port: port || listener.bound.port };
    remaining.delete(name);
  }
}

function checkInsecure({ protocol, bound }: LocalListener): void {
  const start = `Cannot run with --insecure on ${formatEndpoint(bound)}`;
  if (!isLoopback(bound.host)) reject(`${start}: it is not a loopback address`);
  if (protocol === "plaintext") return;
  reject(
    `${start}: ${protocol} needs the certificates and logins that it disables`,
  );
}

function checkPair(first: LocalListener, { name, bound }: LocalListener): void {
  if (first.name === name) {
    reject(`Two Kafka listeners are named "${name}": write NAME=HOST:PORT`);
  }
  const overlaps = bound.host === first.bound.host ||
    [bound, first.bound].some(({ host }) => WILDCARD_HOSTS.includes(host));
  if (bound.port === 0 || bound.port !== first.bound.port || !overlaps) return;
  reject(
    `The Kafka listeners "${first.name}" and "${name}" both use port ${bound.port}: give each a port of its own, or remove one of them`,
  );
}

function reject(message: string): never {
  throw new ProglogError("invalid_argument", message);
}
