/**
 * Converts between the configuration of a topic, which has Kafka's keys, and the
 * form that edits it. The server validates the keys and values.
 */
import {
  formatRetentionText,
  parseRetention,
  type RetentionText,
} from "./retention.ts";

const POLICY_KEY = "cleanup.policy";
const SIZE_KEY = "retention.bytes";
const AGE_KEY = "retention.ms";
/** The value from which the server treats a retention limit as no limit. */
const UNLIMITED_MIN = 1e15;

/** The configuration of a topic by Kafka's keys. */
export type Configs = Readonly<Record<string, string>>;

/** The configuration of a topic as the user typed it. */
export interface ConfigForm {
  /** "delete", "compact" or "compact,delete". */
  readonly policy: string;
  readonly retention: RetentionText;
  /** The keys that have no field of their own, as lines of KEY=VALUE. */
  readonly other: string;
}

/** An element of the `changes` of a Topics.Configure request. */
export type ConfigChange =
  | { readonly key: string; readonly value: string }
  | { readonly key: string; readonly operation: "CONFIG_OPERATION_DELETE" };

/** Returns the form that shows a configuration. */
export function toConfigForm(configs: Configs): ConfigForm {
  const {
    [POLICY_KEY]: policy = "delete",
    [SIZE_KEY]: size,
    [AGE_KEY]: age,
    ...other
  } = configs;
  return {
    policy: policy.split(",").sort().join(","),
    retention: formatRetentionText({
      size: fromKafkaLimit(size),
      age: fromKafkaLimit(age),
    }),
    other: Object.entries(other).map((entry) => entry.join("=")).sort()
      .join("\n"),
  };
}

/** Converts a limit to its form in a log, where 0 and not -1 means no limit. */
function fromKafkaLimit(value: string | undefined): string | undefined {
  if (value === undefined) return undefined;
  const limit = Number(value);
  return limit < 0 || limit >= UNLIMITED_MIN ? "0" : `${Math.max(1, limit)}`;
}

/** Returns the configuration that a form describes, or undefined if a field is invalid. */
export function parseConfigForm(form: ConfigForm): Configs | undefined {
  const limits = parseRetention(form.retention)?.settings;
  const other = parseConfigLines(form.other);
  if (limits === undefined || other === undefined) return undefined;
  const { retentionBytes: size, retentionMs: age } = limits;
  return {
    ...form.policy !== "delete" && { [POLICY_KEY]: form.policy },
    ...size !== undefined && { [SIZE_KEY]: `${size || -1}` },
    ...age !== undefined && { [AGE_KEY]: `${age || -1}` },
    ...other,
  };
}

/** Parses lines of KEY=VALUE. Returns undefined if a line has another form. */
export function parseConfigLines(text: string): Configs | undefined {
  const entries: [string, string][] = [];
  for (const line of text.split("\n").filter((line) => line.trim() !== "")) {
    const [, key, value] = /^\s*([^=\s]+)\s*=(.*)$/.exec(line) ?? [];
    if (key === undefined || value === undefined) return undefined;
    entries.push([key, value.trim()]);
  }
  return Object.fromEntries(entries);
}

/**
 * Returns the changes from one form to another, or undefined if the edited form is
 * invalid. Unedited keys are omitted, so that the request keeps concurrent changes
 * and the settings of individual partitions.
 */
export function diffConfigForms(
  { initial, edited }: Readonly<Record<"initial" | "edited", ConfigForm>>,
): ConfigChange[] | undefined {
  const before = parseConfigForm(initial);
  const after = parseConfigForm(edited);
  if (before === undefined || after === undefined) return undefined;
  return Object.keys({ ...before, ...after })
    .filter((key) => before[key] !== after[key])
    .map((key) => {
      const value = after[key];
      return value === undefined
        ? { key, operation: "CONFIG_OPERATION_DELETE" }
        : { key, value };
    });
}
