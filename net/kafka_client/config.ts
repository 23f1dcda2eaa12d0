/** The settings of a Kafka client. */
import type { Endpoint } from "../../core/address.ts";
import { ProglogError } from "../../core/errors.ts";

/** The settings of a client. */
export interface ClientConfig {
  readonly addrs: readonly Endpoint[];
  readonly timeoutMs: number;
}

/** Returns the settings for the options of `connectKafka`. */
export function readClientConfig(
  options: ClientConfig & { readonly propertiesFile?: string | undefined },
): Promise<ClientConfig> {
  if (options.propertiesFile === undefined) return Promise.resolve(options);
  throw new ProglogError("invalid_argument", "Cannot read a properties file");
}
