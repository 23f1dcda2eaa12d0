/**
 * Commander, with the type declarations of `@commander-js/extra-typings`, which infer
 * the arguments and options of a command from the calls that declare them.
 *
 * Each such call returns the command with a more specific type, so declarations must
 * be chained. Shared options are declared on an empty command: see addOptions.
 */
// @ts-types="@commander-js/extra-typings"
import {
  Argument,
  Command,
  CommanderError,
  Help,
  type HelpConfiguration,
  InvalidArgumentError,
  Option,
  type OptionValues,
} from "commander";
import { assert } from "../../core/assert.ts";

export {
  Argument,
  Command,
  CommanderError,
  Help,
  type HelpConfiguration,
  InvalidArgumentError,
  Option,
  type OptionValues,
};

/** A command that has at least the options in `Values`. */
export type CommandWith<Values extends OptionValues> = Command<
  unknown[],
  Values
>;

/** A command whose options are unknown. Reading one by name is a type error. */
export type AnyCommand = CommandWith<Record<never, never>>;

/**
 * The type of the option values of the command returned by a function of type
 * `Declare`.
 */
export type OptionsOf<Declare extends (...args: never[]) => AnyCommand> =
  ReturnType<ReturnType<Declare>["opts"]>;

/**
 * Adds the options of `group` to `command`, and returns `command`.
 *
 * Use it instead of chaining declarations on a command of a generic type. The
 * type of such a chain grows exponentially, which makes an incremental `deno
 * check` hang.
 */
export function addOptions<
  Args extends unknown[],
  Values extends OptionValues,
  Added extends OptionValues,
>(
  command: Command<Args, Values>,
  group: Command<[], Added>,
): Command<Args, Values & Added> {
  for (const option of group.options) command.addOption(option);
  assert(
    hasOptions(command, group),
    "the command has the options of the group",
  );
  return command;
}

function hasOptions<
  Args extends unknown[],
  Values extends OptionValues,
  Added extends OptionValues,
>(
  command: Command<Args, Values>,
  group: Command<[], Added>,
): command is Command<Args, Values & Added> {
  return group.options.every((option) => command.options.includes(option));
}

/**
 * Returns the source of an option's value, such as "default", "env" or "cli". Unlike
 * `getOptionValueSource`, it accepts only the name of a declared option.
 */
export function optionSource<Values extends OptionValues>(
  command: CommandWith<Values>,
  key: keyof Values & string,
): string | undefined {
  return command.getOptionValueSource(key);
}

/**
 * Sets the value of an option and its source. Unlike `setOptionValueWithSource`, it
 * accepts only the name of a declared option and a value of that option's type.
 */
export function setOption<
  Values extends OptionValues,
  Key extends keyof Values & string,
>(
  command: CommandWith<Values>,
  key: Key,
  { value, source }: { readonly value: Values[Key]; readonly source?: string },
): void {
  command.setOptionValueWithSource(key, value, source);
}
