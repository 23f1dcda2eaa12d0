/**
 * Limits: what one subject may take of a node, how much room the disk keeps, and
 * how much is kept of a log.
 */
import { Command, type OptionsOf } from "./commander.ts";
import { normalizeName } from "../../core/names.ts";
import {
  LIMITED,
  type Limited,
  type LimitRule,
} from "../../net/service/limits/limit_rules.ts";
import { listOption, valueOption } from "./options.ts";
import {
  type Parsed,
  parseDurationMs,
  parseSizeBytes,
  parseWholeNumber,
} from "../text/units.ts";

export function limitOptions() {
  return new Command()
    .addOption(
      listOption(
        "--limit <subject:what=n>",
        "limit for a subject on this node: connections, or requests or bytes a second, such as *:requests=1000 for each subject, alice:bytes=10MB",
        parseLimitRule,
      ),
    )
    .addOption(
      valueOption(
        "--disk-free-min <size>",
        "with less free disk space, accept no records and hand over leadership (256MiB, or a twentieth of a smaller disk)",
        parseSizeBytes,
      ),
    );
}

function parseLimitRule(text: string): Parsed<LimitRule> {
  const [, subject = "", name, count = ""] = /^(.+):(\w+)=(.+)$/.exec(text) ??
    [];
  const what = LIMITED.find((one): one is Limited => one === name);
  if (what === undefined) {
    const message =
      `"${text}" is no limit: write one like *:requests=1000, alice:bytes=10MB or alice:connections=20`;
    return { ok: false, message };
  }
  const range = { min: 1, max: Number.MAX_SAFE_INTEGER };
  const max = what === "bytes"
    ? parseSizeBytes(count)
    : parseWholeNumber(count, range);
  if (!max.ok) return max;
  return max.value > 0
    ? {
      ok: true,
      value: { subject: normalizeName(subject), what, max: max.value },
    }
    : {
      ok: false,
      message: "0 would refuse every call: remove the permission instead",
    };
}

/** The retention options of an agent, which apply to logs without limits of their own. */
export function agentRetentionOptions() {
  const suffix =
    " of each log that has no limit of its own; none or 0: no limit";
  return retentionOptions(suffix, parseLimit);
}

/** The retention options of one log. */
export function logRetentionOptions() {
  const suffix = "; none: no limit; default: the agents' limit";
  return retentionOptions(suffix, parseLogLimit);
}

function retentionOptions<Limit>(
  descriptionSuffix: string,
  parse: (
    text: string,
    parseAmount: (text: string) => Parsed<number>,
  ) => Parsed<Limit>,
) {
  return new Command()
    .addOption(
      valueOption(
        "--retention-bytes <size>",
        `keep at least this many of the newest bytes${descriptionSuffix}`,
        (text) => parse(text, parseSizeBytes),
      ),
    )
    .addOption(
      valueOption(
        "--retention-age <duration>",
        `delete records that are older${descriptionSuffix}`,
        (text) => parse(text, parseDurationMs),
      ),
    );
}

/** Parses a retention limit. "none" becomes Infinity. */
function parseLimit(
  text: string,
  parse: (text: string) => Parsed<number>,
): Parsed<number> {
  return text === "none" ? { ok: true, value: Infinity } : parse(text);
}

/** Parses the limit of one log. 0 is rejected: it could mean nothing or everything. */
function parseLogLimit(
  text: string,
  parse: (text: string) => Parsed<number>,
): Parsed<number | "default"> {
  if (text === "default") return { ok: true, value: text };
  const parsed = parseLimit(text, parse);
  if (!parsed.ok || parsed.value > 0) return parsed;
  const message = `"${text}" would keep nothing: write none for no limit`;
  return { ok: false, message };
}

/** Returns an agent's retention limit. Version 0.1.0 accepted 0, so it means no limit. */
export function agentRetentionLimit(
  value: number | undefined,
): number | undefined {
  return value === 0 ? Infinity : value;
}

/** Returns a warning for each retention option of an agent that is 0. */
export function zeroRetentionWarnings(
  values: OptionsOf<typeof agentRetentionOptions>,
): string[] {
  const flags = {
    "--retention-bytes": values.retentionBytes,
    "--retention-age": values.retentionAge,
  };
  return Object.entries(flags).filter(([, value]) => value === 0).map((
    [flag],
  ) =>
    `${flag} is 0, which means no limit; write none to silence this warning`
  );
}
