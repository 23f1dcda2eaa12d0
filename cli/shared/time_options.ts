/**
 * Declares the options that accept a relative time, such as "1h". They are parsed with
 * the local clock first, and again before the action if the cluster has another time.
 * Only the second pass rejects a time in the future, because the local clock may be behind.
 */
import { DAY_MS } from "../../core/timing/time.ts";
import type { Parsed } from "../text/units.ts";
import { Option } from "../options/commander.ts";
import {
  type ClientCommand,
  readClientOptions,
  unwrapParsed,
} from "../options/options.ts";

/** The end of a local day that is after any time that a user can mean. */
const FAR_FUTURE = "9000-01-01T23:59:59.999";

/** An option whose value may depend on the current time. */
class TimeOption<Flags extends string> extends Option<Flags> {
  /** Parses the argument again. It is set if the result depends on the current time. */
  parseAt: ((nowMs: number) => Parsed<unknown>) | undefined;
  /** The argument, if it is in the future of the local clock. */
  futureText: string | undefined;
  /** Whether the command deletes or skips the records before the time. */
  isCutoff = false;
}

/** Like `valueOption`, but `parse` also receives the current time. */
export function timeOption<Flags extends string, T>(
  flags: Flags,
  description: string,
  parse: (text: string, nowMs: number) => Parsed<T>,
) {
  const option = new TimeOption(flags, description);
  return option.argParser((text) => {
    const nowMs = Date.now();
    const parsed = parse(text, nowMs);
    const provisional = parsed.ok
      ? parsed
      : parse(text, Date.parse(FAR_FUTURE));
    const isFuture = !parsed.ok && provisional.ok;
    const earlier = parse(text, nowMs - DAY_MS);
    const isRelative = earlier.ok &&
      JSON.stringify(earlier) !== JSON.stringify(parsed);
    option.futureText = isFuture ? text : undefined;
    option.parseAt = isRelative || isFuture
      ? (nowMs) => parse(text, nowMs)
      : undefined;
    return unwrapParsed(isFuture ? provisional : parsed);
  });
}

/** Like `timeOption`, for a time before which the command deletes or skips records. */
export function cutoffOption<Flags extends string, T>(
  flags: Flags,
  description: string,
  parse: (text: string, nowMs: number) => Parsed<T>,
) {
  const option = timeOption(flags, description, parse);
  Object.assign(option, { isCutoff: true });
  return option;
}

/** Makes the relative times of a command count from the time of the cluster. */
export async function resolveRelativeTimes(
  command: ClientCommand,
): Promise<void> {
  const options = command.options.filter((it) => it instanceof TimeOption)
    .filter(({ parseAt }) => parseAt !== undefined);
  if (options.length === 0) return;
  // Most commands need none of these modules, which would slow their start.
  const { readOptionSkewMs } = await import("./cluster_time.ts");
  const skewMs = await readOptionSkewMs(readClientOptions(command), {
    isCutoff: options.some(({ isCutoff }) => isCutoff),
  });
  for (const option of options) {
    const { futureText } = option;
    if (skewMs === 0 && futureText === undefined) continue;
    const parsed = option.parseAt!(Date.now() + skewMs);
    if (!parsed.ok) {
      const subject = futureText === undefined
        ? `${option.long}:`
        : `option '${option.flags}' argument '${futureText}' is invalid.`;
      return command.error(`${subject} ${parsed.message}`);
    }
    const name = option.attributeName();
    const source = command.getOptionValueSource(name) ?? "cli";
    command.setOptionValueWithSource(name, parsed.value, source);
  }
}
