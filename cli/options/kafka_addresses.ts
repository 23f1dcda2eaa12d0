/** Parses and formats the lists of --kafka-addr and --advertise-kafka-addr. */
import { formatEndpoint } from "../../core/address.ts";
import { KAFKA_PROTOCOLS } from "../../core/membership/kafka_tags.ts";
import type { KafkaAddress } from "../../net/agent/agent_config.ts";
import { type Parsed, parseHostPort } from "../text/units.ts";

const ITEM = /^(?:([^=]*)=)?(?:([^:]*):\/\/)?(.*)$/s;

/** Parses a comma-separated list of `[NAME=][PROTOCOL://]HOST:PORT`. */
export function parseKafkaAddresses(text: string): Parsed<KafkaAddress[]> {
  const value: KafkaAddress[] = [];
  for (const item of text.split(",")) {
    const [, name, scheme, rest = ""] = ITEM.exec(item.trim())!;
    const protocol = KAFKA_PROTOCOLS.find((it) => it === scheme?.toLowerCase());
    if (scheme !== undefined && protocol === undefined) {
      const known = KAFKA_PROTOCOLS.join(", ");
      const message =
        `Unknown protocol "${scheme}": use one of ${known}. A listener's name comes first, as in NAME=plaintext://HOST:PORT`;
      return { ok: false, message };
    }
    if (name !== undefined && !/^[\w.-]+$/.test(name)) {
      const message =
        `Invalid listener name "${name}": use letters, digits and ._-`;
      return { ok: false, message };
    }
    const address = parseHostPort(rest);
    if (!address.ok) return address;
    value.push({
      ...address.value,
      ...(name && { name: name.toLowerCase() }),
      ...(protocol && { protocol }),
    });
  }
  return { ok: true, value };
}

/** Formats addresses as `parseKafkaAddresses` reads them. */
export function formatKafkaAddresses(list: readonly KafkaAddress[]): string {
  return list.map(({ name, protocol, ...address }) =>
    (name ? `${name}=` : "") + (protocol ? `${protocol}://` : "") +
    formatEndpoint(address)
  ).join(",");
}
