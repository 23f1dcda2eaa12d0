/** Parses and formats the lists of --kafka-addr and --advertise-kafka-addr. */
import { formatEndpoint } from "../../core/address.ts";
import { KAFKA_PROTOCOLS } from "../../core/membership/kafka_tags.ts";
import type { KafkaAddress } from "../../net/agent/agent_config.ts";
import { type Parsed, parseHostPort } from "../text/units.ts";

const ITEM = /^(?:([\w.-]+)=)?(?:([\w-]+):\/\/)?([^=]*)$/;

/** Parses a comma-separated list of `[NAME=][PROTOCOL://]HOST:PORT`. */
export function parseKafkaAddresses(text: string): Parsed<KafkaAddress[]> {
  const value: KafkaAddress[] = [];
  for (const item of text.split(",")) {
    const [, name, scheme, rest] = ITEM.exec(item.trim()) ?? [];
    const protocol = scheme?.toLowerCase() as KafkaAddress["protocol"];
    if (
      rest === undefined ||
      (protocol && !Object.hasOwn(KAFKA_PROTOCOLS, protocol))
    ) {
      const message =
        `Invalid listener "${item}": use [NAME=][PROTOCOL://]HOST:PORT, where NAME has letters, digits and ._- and PROTOCOL is ssl, sasl_ssl, sasl_plaintext or plaintext`;
      return { ok: false, message };
    }
    const address = parseHostPort(rest);
    if (!address.ok) return address;
    const named = name && { name: name.toLowerCase() };
    value.push({ ...address.value, ...named, ...(protocol && { protocol }) });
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
