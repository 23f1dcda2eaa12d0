/** Combines --kafka-addr and --advertise-kafka-addr into the listeners of a node. */
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { ProglogError } from "../../core/errors.ts";
import type { KafkaListener } from "../../core/membership/kafka_tags.ts";
import { isLoopback } from "../auth/loopback.ts";
import type { AgentOptions, KafkaAddress } from "./agent_config.ts";

/** A listener with its configured addresses. */
export interface ConfiguredListener extends KafkaListener {
  readonly bound: Endpoint;
  readonly advertised: Endpoint | undefined;
}

/** Returns the Kafka listeners of an agent. Throws `invalid_argument`. */
export function resolveKafkaListeners(
  { kafkaAddress = [], advertiseKafkaAddress = [], isInsecure }:
    & Pick<AgentOptions, "kafkaAddress" | "advertiseKafkaAddress">
    & { readonly isInsecure: boolean },
): ConfiguredListener[] {
  const standard = isInsecure ? "plaintext" : "ssl";
  const listeners = [kafkaAddress].flat().map(
    ({ protocol = standard, name = protocol, ...bound }) => ({
      name,
      protocol,
      bound,
    }),
  );
  if (listeners.length === 0) return [];
  listeners.forEach((listener, index) => {
    if (isInsecure) checkInsecure(listener);
    for (const other of listeners.slice(0, index)) checkPair(other, listener);
  });
  const names = listeners.map(({ name }) => name);
  const advertised = new Map<string, KafkaAddress>();
  for (const address of [advertiseKafkaAddress].flat()) {
    const name = address.name ?? address.protocol ??
      (names.length === 1 ? names[0]! : standard);
    if (!names.includes(name) || advertised.has(name)) {
      throw invalid(
        `Cannot advertise ${formatEndpoint(address)}: ${
          advertised.has(name)
            ? `the listener "${name}" already has an advertised address`
            : `--kafka-addr has no listener "${name}"`
        }. Write NAME=HOST:PORT once for each of ${names.join(", ")}`,
      );
    }
    advertised.set(name, address);
  }
  const candidates = listeners.filter(({ protocol }) => protocol === standard);
  const primary = candidates.find(({ name }) => name === standard) ??
    candidates[0];
  return listeners.map((listener) => ({
    ...listener,
    isPrimary: listener === primary,
    advertised: advertised.get(listener.name),
  }));
}

/** Reports whether a host stands for all interfaces. */
export function isWildcardHost(host: string): boolean {
  return host === "0.0.0.0" || host === "::";
}

type Bound = Pick<ConfiguredListener, "name" | "protocol" | "bound">;

function checkInsecure({ protocol, bound }: Bound): void {
  if (protocol === "plaintext" && isLoopback(bound.host)) return;
  throw invalid(
    `Cannot run with --insecure on ${formatEndpoint(bound)}: ${
      protocol === "plaintext"
        ? "it is not a loopback address"
        : `the protocol ${protocol} needs the certificates and logins that --insecure disables`
    }`,
  );
}

function checkPair(first: Bound, { name, bound }: Bound): void {
  if (first.name === name) {
    throw invalid(
      `--kafka-addr has two listeners named "${name}": name each one, as in inner=HOST:PORT,outer=HOST:PORT`,
    );
  }
  const hosts = [first.bound.host, bound.host];
  const overlaps = hosts[0] === hosts[1] || hosts.some(isWildcardHost);
  if (bound.port === 0 || bound.port !== first.bound.port || !overlaps) return;
  throw invalid(
    `The Kafka listeners "${first.name}" and "${name}" both use port ${bound.port}: give each its own port`,
  );
}

function invalid(message: string): ProglogError {
  return new ProglogError("invalid_argument", message);
}
