/**
 * Handles unknown properties in the options passed to public functions.
 * TypeScript allows extra properties, so most are ignored with a warning. A
 * property is rejected only if ignoring it could destroy data or drop a
 * guarantee that the caller asked for.
 */
import { ProglogError } from "../errors.ts";
import { quoteName } from "../names.ts";
import { findClosestMatch } from "./closest_match.ts";

const IDEMPOTENCY_HINT =
  'to append once, pass the option "idempotencyKey" to produce() or transact()';
const OFFSET_HINT =
  'for a conditional append, pass the option "expectNextOffset" to client.produce() or transact()';
const DRY_RUN_HINT = "it does not make the call a dry run";
const APPEND_FIELD_HINT = "it is a field of an append of transact()";

/**
 * The names that ask a write for a guarantee, here or in other products, each with
 * advice on how to get that guarantee.
 */
export const GUARANTEE_HINTS: ReadonlyMap<string, string> = new Map([
  ["idempotencyKey", IDEMPOTENCY_HINT],
  [
    "jobId",
    `to give a job an ID, pass the option "id" to add(); ${IDEMPOTENCY_HINT}`,
  ],
  ["deduplication", IDEMPOTENCY_HINT],
  ["deduplicationId", IDEMPOTENCY_HINT],
  ["expectNextOffset", OFFSET_HINT],
  ["expectedOffset", OFFSET_HINT],
  ["expectedRevision", OFFSET_HINT],
  ["expectedVersion", OFFSET_HINT],
  ["expectKeys", APPEND_FIELD_HINT],
  ["expectLogId", APPEND_FIELD_HINT],
  ["transactionalId", "to write atomically, call transact()"],
]);

/** The policy for unknown properties in one argument of a function. */
export interface UnknownOptionPolicy<Option extends string = string> {
  /** The function's name in messages, such as "logs.create()". */
  readonly call: string;
  /**
   * The additional properties that are accepted without a warning, such as the
   * fields of a result that callers pass back. Use "all" if the argument is a
   * data object and not a set of options; then only likely typos are reported.
   */
  readonly extras?: readonly string[] | "all";
  /** Options whose default is unsafe. A misspelling of one is an error. */
  readonly critical?: readonly Option[];
  /**
   * Whether the call changes the cluster. If so, an unknown option that asks for a
   * guarantee, such as a condition or a dry run, is an error.
   */
  readonly isWrite?: boolean;
  /**
   * Whether the call destroys data. It implies `isWrite`, and also makes every
   * synonym of a dry run an error.
   */
  readonly isDestructive?: boolean;
  /**
   * The options that select what the call deletes or moves. Ignoring one would affect
   * something that was not named, so it must not be misspelt, null or empty. See
   * `requiresSelectors` for the exceptions.
   */
  readonly selectors?: readonly Option[];
  /** Whether the call deletes nothing, as a commit or a retry does. */
  readonly keepsData?: boolean;
  /** Whether every unknown option that has a value or misspells another is an error. */
  readonly isStrict?: boolean;
}

/**
 * Reports whether an invalid selector is an error. It causes only a warning in a dry
 * run, for which `isDestructive` is false, and in a call that deletes nothing.
 */
export function requiresSelectors(
  { isDestructive, keepsData }: UnknownOptionPolicy,
): boolean {
  return isDestructive !== false && !keepsData;
}

/**
 * Checks the properties of `options` that are not in `knownNames` and returns
 * the warnings for them. Throws `invalid_argument` for one that is unsafe to
 * ignore.
 */
export function checkUnknownOptions(
  options: Readonly<Record<string, unknown>>,
  knownNames: readonly string[],
  policy: UnknownOptionPolicy,
): string[] {
  const { call, extras = [], critical = [], isDestructive } = policy;
  const isAbsent = (option: string) => (options[option] ?? null) === null;
  const warnings: string[] = [];
  for (const name of Object.keys(options)) {
    if (knownNames.includes(name)) continue;
    if (isAbsent(name) && !policy.isStrict) continue;
    if (extras !== "all" && extras.includes(name)) continue;
    if (isDestructive && requestsDryRun(name, options[name])) {
      throw unknownOptionError(name, call, DRY_RUN_HINT);
    }
    const intended = knownNames.find((option) =>
      isAbsent(option) && isTypo(name, option)
    );
    if (intended !== undefined && critical.includes(intended)) {
      throw unknownOptionError(name, call, `did you mean "${intended}"?`);
    }
    if (policy.isWrite || isDestructive) {
      const hint = findGuaranteeHint(name, options[name], policy);
      if (hint !== undefined) {
        const remedy = intended ? `did you mean "${intended}"?` : hint;
        throw unknownOptionError(name, call, remedy);
      }
    }
    const advice = findAdvice(name, knownNames.filter(isAbsent), call);
    const isSelector = isLostSelector(name, options, policy);
    if (isSelector && requiresSelectors(policy)) {
      const remedy = intended === undefined
        ? advice
        : `did you mean "${intended}"?`;
      throw unknownOptionError(
        name,
        call,
        remedy ?? `expected ${knownNames.join(", ")}`,
      );
    }
    if (advice !== undefined && !policy.isStrict) {
      warnings.push(`${call} ignores the unknown option "${name}"; ${advice}`);
      continue;
    }
    if (extras === "all" && intended === undefined && !isSelector) continue;
    const similar = intended ??
      findClosestMatch(name, knownNames.filter(isAbsent));
    const suggestion = advice ??
      (similar && `did you mean "${similar}"?`);
    if (policy.isStrict && (!isAbsent(name) || intended !== undefined)) {
      const remedy = suggestion ?? `expected ${knownNames.join(", ")}`;
      throw unknownOptionError(name, call, remedy);
    }
    const hint = suggestion === undefined ? "" : `; ${suggestion}`;
    warnings.push(
      `${call} ignores the unknown option ${quoteName(name)}${hint}`,
    );
  }
  return warnings;
}

/** Returns advice if an unknown option asks for a guarantee, or else undefined. */
function findGuaranteeHint(
  name: string,
  value: unknown,
  { extras }: UnknownOptionPolicy,
): string | undefined {
  // A data object may have fields of the application with such names.
  if (extras === "all" || (value ?? false) === false) return undefined;
  const isDryRunName = ["dryRun", "validateOnly", "mode"].some((option) =>
    isTypo(name, option)
  );
  if (isDryRunName && requestsDryRun(name, value)) return DRY_RUN_HINT;
  return [...GUARANTEE_HINTS].find(([option]) => isSameOption(name, option))
    ?.[1];
}

/** Reports whether `name` spells `option`. A short name must have the same letters. */
function isSameOption(name: string, option: string): boolean {
  return option.length > 8
    ? isTypo(name, option)
    : normalize(name) === normalize(option);
}

/** Words of the CLI and of other clients, each with the corresponding option. */
const SYNONYMS: ReadonlyMap<string, string> = new Map([
  ["partitions", "partitionCount"],
  ["numPartitions", "partitionCount"],
  ["configEntries", "configs"],
  ["fromBeginning", "start"],
  ["groupId", "cursor"],
  ["attempts", "attemptsMax"],
]);

/** Returns what a caller probably meant by an option that is not a misspelling. */
function findAdvice(
  name: string,
  absentNames: readonly string[],
  call: string,
): string | undefined {
  if (GUARANTEE_HINTS.has(name)) return GUARANTEE_HINTS.get(name);
  const synonym = SYNONYMS.get(name);
  if (synonym !== undefined && absentNames.includes(synonym)) {
    return `did you mean "${synonym}"?`;
  }
  if (name !== "topic" || !absentNames.includes("log")) return undefined;
  return /^(produce|consume|get|subscribe|work|trim)/.test(call)
    ? 'use client.topic(name), because "log" defaults to "default"'
    : 'did you mean "log"?';
}

/** Reports whether an unknown option was meant to select what a call affects. */
function isLostSelector(
  name: string,
  options: Readonly<Record<string, unknown>>,
  { selectors, extras }: UnknownOptionPolicy,
): boolean {
  if (selectors === undefined) return false;
  if (
    selectors.some((known) =>
      options[known] === undefined && isTypo(name, known)
    )
  ) return true;
  const { log } = options;
  if (!selectors.includes("log") || typeof log !== "string") {
    return /^(log|topic|stream|group|partition|key)s?(name|id)?$/.test(
      normalize(name),
    ) ||
      (name === "name" && extras !== "all");
  }
  // The name of a log includes its partition.
  const value = options[name];
  return name === "partition" && value !== 0 && !log.endsWith(`/${value}`);
}

function unknownOptionError(
  name: string,
  call: string,
  hint: string,
): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Unknown option ${quoteName(name)} for ${call}; ${hint}`,
    { details: { argument: name } },
  );
}

/** Common names of a dry-run flag, in normalized form. */
const DRY_RUN_FLAG =
  /dryrun|^(is)?(dry|preview|simulate|pretend|whatif|noop|(plan|check|test|validate)(only)?)$/;

/**
 * Reports whether an option requests a dry run: `dryRun: true` or a synonym, or
 * any option with the value "dry_run".
 */
export function requestsDryRun(name: string, value: unknown): boolean {
  if (typeof value === "string" && normalize(value) === "dryrun") return true;
  const isEnabled = ["true", "1", "yes", "on"].includes(
    typeof value === "object" ? "" : String(value).toLowerCase(),
  );
  return isEnabled &&
    (DRY_RUN_FLAG.test(normalize(name)) || isTypo(name, "dryRun"));
}

/**
 * Reports whether two names differ only in case, in separators, and by at most
 * one inserted, deleted, replaced or transposed letter.
 */
export function isTypo(name: string, option: string): boolean {
  const [a, b] = [normalize(name), normalize(option)];
  if (a === b) return true;
  let at = 0;
  while (a[at] === b[at]) at += 1;
  const matchesAfterSkipping = (skipA: number, skipB: number) =>
    a.slice(at + skipA) === b.slice(at + skipB);
  const isTransposed = a[at] === b[at + 1] && a[at + 1] === b[at];
  return matchesAfterSkipping(1, 0) || matchesAfterSkipping(0, 1) ||
    matchesAfterSkipping(1, 1) ||
    (isTransposed && matchesAfterSkipping(2, 2));
}

function normalize(name: string): string {
  return name.toLowerCase().replaceAll(/[-_ ]/g, "");
}
