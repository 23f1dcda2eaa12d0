/**
 * Looks up and parses a setting of a config file. The command line and the client
 * library both use it, so that a file means the same to them.
 */
import { findClosestMatch } from "../../core/text/closest_match.ts";
import {
  findShellSyntax,
  type ShellSyntax,
} from "../../core/text/shell_syntax.ts";
import { pathExists } from "../os/files.ts";
import type {
  AmbiguousScalar,
  ConfigFile,
  ConfigValue,
  ConfigValues,
} from "./config_file.ts";
import { NULL_ADDRESS } from "./null_address.ts";
import { type Environment, parseBoolean } from "./sources.ts";

/**
 * The text of a value, or an unquoted YAML scalar such as 1e3 that can be read
 * in more than one way.
 */
export type SettingText = string | AmbiguousScalar;

/** The unparsed value of a setting from the environment or the config file. */
export interface Setting {
  /** The values; more than one for a list. */
  readonly texts: readonly SettingText[];
  /** The origin for error messages, such as "environment variable PROGLOG_ADDR". */
  readonly origin: string;
  readonly source: "env" | "config";
  /** A more specific message to report if parsing fails. */
  readonly problem?: string | undefined;
}

/** A parsed value, or a problem that completes a sentence about the setting's origin. */
export type ParseResult<T = unknown> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly problem: string };

/** Returns a setting of the selected context, or else of the file's top level. */
export function readFromFile(
  name: string,
  { path, values }: ConfigFile,
  context: ConfigValues,
): Setting | undefined {
  const own = context.get(name);
  const isInherited = own === undefined || own === NULL_ADDRESS;
  const texts = toTexts(isInherited ? values.get(name) ?? [] : own);
  if (texts.length === 0) return undefined;
  return { texts, origin: `key ${name} in ${path}`, source: "config" };
}

/** Returns the items of a list, or a scalar as the only item. */
export function toTexts(value: ConfigValue): SettingText[] {
  return [value].flat().map((item) =>
    typeof item === "object" ? item : `${item}`
  );
}

/** Parses each text of a setting, and stops at the first problem. */
export function parseTexts<T>(
  texts: readonly SettingText[],
  arity: "single" | "list",
  parse: (text: string) => ParseResult<T>,
): ParseResult<T[]> {
  if (texts.length > 1 && arity === "single") {
    return { ok: false, problem: "must be a single value, not a list" };
  }
  const value: T[] = [];
  for (const text of texts) {
    let result = parse(`${text}`);
    if (!result.ok && typeof text === "object") {
      // A setting that rejects 1e3 as text may accept the number 1000.
      const resolved = parse(text.resolved);
      if (resolved.ok) result = resolved;
    }
    if (!result.ok) return result;
    value.push(result.value);
  }
  return { ok: true, value };
}

/** Parses a boolean setting. */
export function parseSwitch(text: string): ParseResult<boolean> {
  const value = parseBoolean(text);
  return value === undefined
    ? { ok: false, problem: `must be true or false, not "${text}"` }
    : { ok: true, value };
}

/** Returns the problem of a path or name that is empty or has unexpanded shell syntax. */
export function checkLiteral(
  value: string,
  kind: "path" | "name",
  env: Environment,
): string | undefined {
  if (value === "") return "is empty";
  const syntax = findShellSyntax(value, { env, comments: "impossible" });
  if (
    syntax === undefined ||
    (kind === "path" && isUsableLiteralPath(value, syntax))
  ) return undefined;
  return formatShellProblem(value, syntax);
}

/**
 * Formats a shell syntax problem together with the corrected value, if it is
 * known.
 */
export function formatShellProblem(
  value: string,
  { problem, intended }: ShellSyntax,
  assignmentPrefix = "",
): string {
  if (intended === undefined) return problem;
  const ambiguityNote = pathExists(value) && pathExists(intended)
    ? "; both paths exist, so check which one has your data"
    : "";
  return `${problem}: use ${assignmentPrefix}${intended}${ambiguityNote}`;
}

/**
 * Reports whether a path with unexpanded shell syntax should be used literally,
 * because it exists and the intended path does not. An agent must find
 * existing data in a directory such as `./~/data`.
 * If both paths exist, either may be out of date, so the path is
 * rejected.
 */
export function isUsableLiteralPath(
  value: string,
  { intended }: ShellSyntax,
): boolean {
  return pathExists(value) &&
    (intended === undefined || !pathExists(intended));
}

/** Returns all entries of a config file, including those in contexts. */
export function configEntries(
  { values, contexts }: ConfigFile,
): [string, ConfigValue][] {
  return [values, ...contexts.values()].flatMap((map) => [...map]);
}

/** Describes an unknown key, and suggests the most similar one in `known`. */
export function formatUnknownKey(
  key: string,
  path: string,
  known: Iterable<string>,
): string {
  const suggestion = findClosestMatch(key, known);
  const hint = suggestion === undefined ? "" : ` Did you mean ${suggestion}?`;
  return `unknown key ${key} in ${path}.${hint}`;
}
