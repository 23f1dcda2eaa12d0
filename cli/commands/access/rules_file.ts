/**
 * The file of `access export` and `access apply`: one rule per line, in a stable order,
 * without credentials. Its last line is "end", so that a truncated file is rejected.
 */
import {
  decodeName,
  encodeName,
  encodeSubject,
  formatGrant,
  parsePermissions,
  parsePrincipal,
} from "../../../core/cluster/access/notation.ts";
import {
  type Grant,
  GRANTS_ONLY,
  type Membership,
  type Quota,
  type Role,
  type Setting,
  type User,
} from "../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { isPlainName, normalizeName, quoteName } from "../../../core/names.ts";
import { LIMITED_RESOURCES } from "../../../net/service/limits/limit_rules.ts";
import { parseLimitRule } from "../../options/limit_options.ts";
import type { Parsed } from "../../text/units.ts";

/** An entry of the access state that is not a credential. */
export type Rule =
  | Pick<User, "kind" | "subject" | "state">
  | Role
  | Membership
  | Grant
  | Quota
  | Setting;

/** The kinds of listed rules, in the order of a file. */
export const RULE_KINDS = [
  "user",
  "role",
  "membership",
  "grant",
  "quota",
] as const;

const HEADER = "proglog-access 1";
const FOOTER = "end";
const FORMS: ReadonlyMap<string, string> = new Map([
  ["setting", GRANTS_ONLY.name],
  ["user", "NAME [disabled]"],
  ["role", "NAME"],
  ["member", "ROLE USER"],
  ["allow", "PRINCIPAL ACTION:RESOURCE"],
  ["deny", "PRINCIPAL ACTION:RESOURCE"],
  ["quota", "USER RESOURCE=N"],
]);

/** Formats a rule as a line of the file. */
export function formatRule(rule: Rule): string {
  const key = ruleKey(rule);
  if (rule.kind === "quota") return `${key}=${rule.max}`;
  return rule.kind === "user" && rule.state !== "enabled"
    ? `${key} ${rule.state}`
    : key;
}

/** Returns the part of a rule's line that identifies the rule. */
export function ruleKey(rule: Rule): string {
  switch (rule.kind) {
    case "user":
      return `user ${encodeName(rule.subject)}`;
    case "role":
    case "setting":
      return `${rule.kind} ${encodeName(rule.name)}`;
    case "membership":
      return `member ${encodeName(rule.role)} ${encodeName(rule.subject)}`;
    case "grant":
      return formatGrant(rule);
    case "quota":
      return `quota ${encodeSubject(rule.subject)} ${rule.resource}`;
  }
}

/** Returns the subject that a rule names, if any. */
export function findSubject(rule: Rule): string | undefined {
  if (rule.kind === "role" || rule.kind === "setting") return undefined;
  if (rule.kind !== "grant") return rule.subject;
  return rule.principal.kind === "user" ? rule.principal.name : undefined;
}

/** Returns the role to which a grant or membership refers, if any. */
export function findRole(rule: Rule): string | undefined {
  if (rule.kind === "membership") return rule.role;
  return rule.kind === "grant" && rule.principal.kind === "role"
    ? rule.principal.name
    : undefined;
}

/** Returns the text of a file. It omits deleted users. */
export function formatRules(rules: readonly Rule[]): string {
  const kept = rules.filter((rule) =>
    rule.kind !== "user" || rule.state !== "deleted"
  );
  const sections = ["setting", ...RULE_KINDS].map((kind) =>
    kept.filter((rule) => rule.kind === kind).map(formatRule).sort().join("\n")
  );
  return `${[HEADER, ...sections.filter(Boolean), FOOTER].join("\n\n")}\n`;
}

/** Parses a file. Throws `invalid_argument` unless it is complete and consistent. */
export function parseRules(
  { text, path }: { readonly text: string; readonly path: string },
): Rule[] {
  const fail = (reason: string, line?: number): never => {
    throw new ProglogError(
      "invalid_argument",
      `Cannot read ${line ? `line ${line} of ` : ""}${path}: ${reason}`,
    );
  };
  const lines = text.split("\n").map((line, index) => ({
    number: index + 1,
    words: line.replace(/(^|\s)#.*/s, "").trim().split(/\s+/),
  })).filter(({ words }) => words[0] !== "");
  if (lines.length === 0) fail("it is empty");
  if (lines.shift()?.words.join(" ") !== HEADER) {
    fail(
      `it does not start with "${HEADER}". Create it with \`proglog access export\`; for a policy.csv, use \`proglog access import\``,
    );
  }
  const end = lines.findIndex(({ words }) => words.join(" ") === FOOTER);
  if (end < 0) {
    fail(`the last line is not "${FOOTER}", so the file may be truncated`);
  }
  const [, extra] = lines.splice(end);
  if (extra) fail(`it follows the line "${FOOTER}"`, extra.number);
  const rules = new Map<string, { rule: Rule; number: number }>();
  for (const { words, number } of lines) {
    const parsed = parseLine(words);
    for (
      const rule of parsed.ok ? parsed.value : fail(parsed.message, number)
    ) {
      const key = ruleKey(rule);
      const earlier = rules.get(key);
      if (earlier && formatRule(earlier.rule) !== formatRule(rule)) {
        fail(`it contradicts line ${earlier.number}`, number);
      }
      rules.set(key, { rule, number });
    }
  }
  return [...rules.values()].map(({ rule, number }) => {
    const name = findRole(rule);
    const key = name && ruleKey({ kind: "role", name });
    return key && !rules.has(key)
      ? fail(`the file has no line "${key}"`, number)
      : rule;
  });
}

function parseLine(
  [keyword = "", first = "", second = "", ...rest]: readonly string[],
): Parsed<Rule[]> {
  const form = FORMS.get(keyword);
  const invalid = (): Parsed<never> => ({
    ok: false,
    message: form
      ? `expected "${keyword} ${form}", with %20 for a space in a name`
      : `${quoteName(keyword)} is not one of ${[...FORMS.keys()].join(", ")}`,
  });
  const valid = (...value: Rule[]): Parsed<Rule[]> => ({ ok: true, value });
  if (form !== undefined && `${first}${second}`.includes('"')) {
    return { ok: false, message: "names take no quotes; write a space as %20" };
  }
  if (rest.length > 0) return invalid();
  if (keyword === "allow" || keyword === "deny") {
    const [principal, permissions] = [
      parsePrincipal(first),
      parsePermissions(second),
    ];
    if (!principal.ok) return principal;
    if (!permissions.ok) return permissions;
    return valid(...permissions.value.map((permission): Grant => ({
      kind: "grant",
      principal: principal.value,
      effect: keyword,
      ...permission,
    })));
  }
  if (keyword === "setting") {
    return first === GRANTS_ONLY.name && second === ""
      ? valid(GRANTS_ONLY)
      : invalid();
  }
  const name = normalizeName(decodeName(first));
  if (!isPlainName(name)) return invalid();
  if (keyword === "quota") {
    const limit = parseStoredLimit(second);
    return limit.ok
      ? valid({ kind: "quota", subject: name, ...limit.value })
      : limit;
  }
  if (keyword === "user" && (second === "" || second === "disabled")) {
    return valid({ kind: "user", subject: name, state: second || "enabled" });
  }
  if (keyword === "role" && second === "") return valid({ kind: "role", name });
  const subject = normalizeName(decodeName(second));
  return keyword === "member" && isPlainName(subject)
    ? valid({ kind: "membership", role: name, subject })
    : invalid();
}

/** A quota without its subject. */
export type Limit = Pick<Quota, "resource" | "max">;

/** Parses RESOURCE=N, where N has the form that --limit accepts. */
export function parseLimit(text: string): Parsed<Limit> {
  const [name, amount] = text.split("=");
  if (!amount || !LIMITED_RESOURCES.some((resource) => resource === name)) {
    return {
      ok: false,
      message: `Invalid limit ${quoteName(text)}: use RESOURCE=N with one of ${
        LIMITED_RESOURCES.join(", ")
      }`,
    };
  }
  const rule = parseLimitRule(`*:${text}`);
  return rule.ok
    ? {
      ok: true,
      value: { resource: rule.value.resource, max: rule.value.max },
    }
    : rule;
}

/** Parses a limit of a file. The API also stores zero and fractions, which must survive an export. */
function parseStoredLimit(text: string): Parsed<Limit> {
  const max = Number(text.split("=")[1]);
  const resource = LIMITED_RESOURCES.find((name) => text === `${name}=${max}`);
  return resource && max >= 0
    ? { ok: true, value: { resource, max } }
    : parseLimit(text);
}
