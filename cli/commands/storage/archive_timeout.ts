/** The timeout of the commands that wait for requests to the archive. */
import { type CommandWith, optionSource } from "../../options/commander.ts";
import type { ClientOptions, ClientValues } from "../../options/options.ts";

/** The default timeout, which must outlast the store's retries. */
const TIMEOUT_DEFAULT_MS = 60_000;

/** Returns the options with a longer timeout, unless the user has set one. */
export function withArchiveTimeout(
  command: CommandWith<ClientValues>,
  options: ClientOptions,
): ClientOptions {
  return optionSource(command, "timeout") === "default"
    ? { ...options, timeoutMs: TIMEOUT_DEFAULT_MS }
    : options;
}
