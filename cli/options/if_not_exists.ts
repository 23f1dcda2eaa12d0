/** The --if-not-exists option of the commands that create something. */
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
