/**
 * The rules that follow from the table of settings: the permission that a change
 * needs, which label values are valid, and what a new log inherits.
 */
import {
  findLabelSetting,
  type Heir,
  type LabelSetting,
  LOG_SETTINGS,
  RETENTION_SETTINGS,
  type RetentionSetting,
} from "./setting_table.ts";

type Label = readonly [key: string, value: string];

/** The retention limits of a log or a change, in any representation. */
type Limits<Limit> = { readonly [Name in RetentionSetting["name"]]?: Limit };

/** The problems with the label values of a change. */
export interface LabelProblems {
  /** The messages for values that must be rejected. */
  readonly errors: readonly string[];
  /** The messages for invalid values that are accepted for compatibility. */
  readonly warnings: readonly string[];
}

/** Reports whether the permission to produce suffices for a change of settings. */
export function isProducerChange(
  change: Limits<unknown> & { readonly labels?: Iterable<Label> | undefined },
): boolean {
  const settings = [
    ...RETENTION_SETTINGS.filter(({ name }) => change[name] !== undefined),
    ...Array.from(change.labels ?? [], ([key]) => findLabelSetting(key)),
  ];
  return settings.every((setting) => setting?.permission === "produce");
}

/**
 * Validates the values of reserved labels. Replicas must not call it when they
 * apply an entry, because a new row would change the outcome of old entries.
 */
export function validateLabels(labels: Iterable<Label> = []): LabelProblems {
  const errors: string[] = [];
  const warnings: string[] = [];
  for (const [key, value] of labels) {
    const setting = findLabelSetting(key);
    const error = setting && checkLabelValue(setting, value);
    if (setting === undefined || error === undefined) continue;
    const { effectIfInvalid, format } = setting;
    if (effectIfInvalid === undefined) errors.push(error);
    else {
      warnings.push(
        `the label "${key}" has an invalid value, so ${effectIfInvalid}; use ${format.expected}`,
      );
    }
  }
  return { errors, warnings };
}

/**
 * Returns an error message if a value is invalid for a label. An empty value is
 * valid, because it removes the label.
 */
export function checkLabelValue(
  { label, format }: LabelSetting,
  value: string | undefined,
): string | undefined {
  return !value || format.parse(value) !== undefined
    ? undefined
    : `Invalid value of the label "${label}": use ${format.expected}`;
}

/** Returns the retention limits that a new log inherits. */
export function inheritLimits<Limit>(
  heir: Heir,
  source: Limits<Limit>,
): Limits<Limit> {
  const inherited = RETENTION_SETTINGS.filter((setting) =>
    isInherited(setting, heir)
  );
  return Object.fromEntries(inherited.map(({ name }) => [name, source[name]]));
}

/**
 * Returns the labels that a new log inherits. Reserved labels come first, so that
 * a caller who must omit some keeps them. Partitions do not inherit a user's labels.
 */
export function inheritLabels(heir: Heir, source: Iterable<Label>): Label[] {
  const reservedLabels: Label[] = [];
  const userLabels: Label[] = [];
  for (const label of source) {
    const setting = findLabelSetting(label[0]);
    if (setting === undefined) userLabels.push(label);
    else if (isInherited(setting, heir)) reservedLabels.push(label);
  }
  return heir === "partition"
    ? reservedLabels
    : [...reservedLabels, ...userLabels];
}

/**
 * Reports whether a new topic inherits a configuration key. A key without a row
 * has no effect on logs, and is inherited like a user's label.
 */
export function isConfigInherited(heir: Heir, key: string): boolean {
  return Object.values(LOG_SETTINGS).every((setting) =>
    !("kafkaKey" in setting) || setting.kafkaKey !== key ||
    isInherited(setting, heir)
  );
}

function isInherited(
  { inheritedBy }: Pick<LabelSetting, "inheritedBy">,
  heir: Heir,
): boolean {
  return inheritedBy.includes(heir);
}
