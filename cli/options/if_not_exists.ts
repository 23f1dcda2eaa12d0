/** The options --if-not-exists and --if-exists, which make a creation or a deletion repeatable. */
import { printNotice } from "../terminal/output.ts";
import { Option } from "./commander.ts";
import { commandLineOnly } from "./options.ts";

/** Creates the option. `condition` completes its help, as in "the log exists". */
export function ifNotExistsOption(
  condition: string,
): Option<"--if-not-exists"> {
  return commandLineOnly(
    new Option("--if-not-exists", `succeed without a change if ${condition}`),
  );
}

/** Creates --if-exists. `noun` is what the command deletes, such as "topic". */
export function ifExistsOption(noun: string): Option<"--if-exists"> {
  return commandLineOnly(
    new Option(
      "--if-exists",
      `skip a ${noun} that does not exist, instead of failing`,
    ),
  );
}

/** Warns if an existing log or topic lacks any of the requested settings. */
export function warnOfOtherSettings(
  subject: string,
  { requested, actual }: {
    readonly requested: object;
    readonly actual: object;
  },
): void {
  const values = new Map(Object.entries(actual));
  const differences = Object.entries(requested)
    .filter(([key, value]) =>
      value !== undefined && (values.get(key) || "") !== (value || "")
    )
    .map(([key, value]) =>
      `${key} is ${values.get(key) ?? "unset"}, not ${value}`
    );
  if (differences.length === 0) return;
  printNotice(`${subject} keeps its settings: ${differences.join("; ")}`);
}
