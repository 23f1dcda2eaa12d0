/**
 * Options for limits: per-subject quotas, minimum free disk space, and log
 * retention.
 */
import { Command, type OptionsOf } from "./commander.ts";
import { normalizeName } from "../../core/names.ts";
import {
  LIMITED_RESOURCES,
  type LimitedResource,
  type LimitRule,
} from "../../net/service/limits/limit_rules.ts";
import { listOption, valueOption } from "./options.ts";
import {
  type Parsed,
  parseDurationMs,
  parseSizeBytes,
  parseWholeNumber,
} from "../text/units.ts";

/** Declares --limit and --disk-free-min. */
export function limitOptions() {
  return new Command().optionsGroup("Storage:")
    .addOption(
      listOption(
        "--limit <user:resource=n>",
        "per-user limit on requests, bytes, produce-bytes or consume-bytes per second, or on connections, logs (partitions), cursors, queues, groups or producers, such as *:requests=1000 (every user) or alice:logs=500; `proglog access quotas` sets them for the whole cluster",
        parseLimitRule,
      ).helpGroup("Security:"),
    )
    .addOption(
      valueOption(
        "--disk-free-min <size>",
        "minimum free disk space; below it the node rejects writes and gives up leadership (default: 256MiB, or 5% of a smaller disk)",
        parseSizeBytes,
      ),
    );
}

/** Parses a limit of the form subject:resource=n. */
export function parseLimitRule(text: string): Parsed<LimitRule> {
  const [, subject = "", name, amount = ""] =
    /^(.+):([\w-]+)=(.+)$/.exec(text) ??
      [];
  const resource = LIMITED_RESOURCES.find((
    candidate,
  ): candidate is LimitedResource => candidate === name);
  if (resource === undefined) {
    const message =
      `Invalid limit "${text}": use a form such as *:requests=1000, alice:bytes=10MB or alice:connections=20; the resources are ${
        LIMITED_RESOURCES.join(", ")
      }`;
    return { ok: false, message };
  }
  const range = { min: 1, max: Number.MAX_SAFE_INTEGER };
  const max = resource.endsWith("bytes")
    ? parseSizeBytes(amount)
    : parseWholeNumber(amount, range);
  if (!max.ok) return max;
  return max.value > 0
    ? {
      ok: true,
      value: {
        subject: normalizeName(subject),
        resource,
        max: max.value,
      },
    }
    : {
      ok: false,
      message:
        "A limit of 0 would reject every request: remove the permission instead",
    };
}

/**
 * Declares the retention options of an agent, which apply to logs without
 * limits of their own.
 */
export function agentRetentionOptions() {
  const suffix =
    " (default for topics without their own limit); none or 0: no limit";
  return retentionOptions(suffix, parseRetentionLimit);
}

/** Declares the retention options of a single log. */
export function logRetentionOptions() {
  const suffix = "; none: no limit; default: use the agent's setting";
  return retentionOptions(suffix, parseLogRetentionLimit);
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
        `minimum amount of the newest data to keep in a partition${descriptionSuffix}`,
        (text) => parse(text, parseSizeBytes),
      ),
    )
    .addOption(
      valueOption(
        "--retention-age <duration>",
        `maximum age of records${descriptionSuffix}`,
        (text) => parse(text, parseDurationMs),
      ),
    );
}

/** Parses a retention limit. "none" becomes Infinity. */
function parseRetentionLimit(
  text: string,
  parse: (text: string) => Parsed<number>,
): Parsed<number> {
  return text === "none" ? { ok: true, value: Infinity } : parse(text);
}

/**
 * Parses the retention limit of one log. 0 is rejected as ambiguous: it could
 * mean "keep nothing" or "no limit".
 */
function parseLogRetentionLimit(
  text: string,
  parse: (text: string) => Parsed<number>,
): Parsed<number | "default"> {
  if (text === "default") return { ok: true, value: text };
  const parsed = parseRetentionLimit(text, parse);
  if (!parsed.ok || parsed.value > 0) return parsed;
  const message =
    `A limit of "${text}" would keep no records: use none for no limit`;
  return { ok: false, message };
}

/** Returns an agent's retention limit. 0 means no limit, because it would delete every record. */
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
  ) => `${flag} is 0, which means no limit; use none to silence this warning`);
}
