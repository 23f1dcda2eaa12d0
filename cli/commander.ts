/** The only importer of Commander. */
import { Command } from "commander";

export {
  Argument,
  CommanderError,
  Help,
  type HelpConfiguration,
  InvalidArgumentError,
  Option,
} from "commander";
export { Command };

/** A command whose options are unknown. */
export type AnyCommand = Command;
