/**
 * The interface between an agent and the child process that serves its console.
 *
 * The agent writes the settings to the child's stdin as one line of JSON, and keeps stdin
 * open, so that the child ends with an agent that is killed. The child reports on stderr.
 */
import type { Endpoint } from "../../core/address.ts";
import type { ClientOptions } from "../options/options.ts";
import type { RegistryOptions } from "../schemas/types.ts";

/** The only argument of the child. It is not a command for users. */
export const CONSOLE_CHILD_ARGUMENT = "--internal-console";

/** The start of the line with which the child reports that it listens. The port follows. */
export const LISTENING_PREFIX = "listening on port ";

/** The settings of the child. */
export interface ConsoleChildSettings {
  readonly address: Endpoint;
  /** The names that the Host header may have, besides those that are always accepted. */
  readonly hosts: readonly string[];
  /** The connection to the agent, with its peer certificate. */
  readonly connection: ClientOptions;
  readonly registry: RegistryOptions | undefined;
}
