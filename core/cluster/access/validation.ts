/**
 * Validates and normalizes changes of access before they are proposed. Replicas do
 * not repeat these checks, because they depend on the runtime's version of Unicode.
 */
import { ProglogError } from "../../errors.ts";
import {
  isPlainName,
  NAME_CHARS_MAX,
  normalizeName,
  quoteName,
} from "../../names.ts";
import { TABLE_NAMES } from "../tables.ts";
import {
  type AccessChange,
  type AccessEntry,
  ANONYMOUS,
  type Grant,
  GRANT_ACTIONS,
  GRANTS_ONLY,
  type NamePattern,
  type Password,
  RESOURCE_KINDS,
  type Token,
} from "./types.ts";

/** The resources that a quota can limit. */
export const QUOTA_RESOURCES = [
  ...TABLE_NAMES,
  "requests",
  "bytes",
  "produce-bytes",
  "consume-bytes",
] as const;

/** The range of SCRAM iterations, which is the same as Kafka's. */
const ITERATIONS = { min: 4_096, max: 16_384 } as const;
/** The end of the year 9999, which is the expiry of a token that never expires. */
const EXPIRY_MAX_MS = 253_402_300_799_999;
const SALT_BYTES_MAX = 1_024;
const KEY_BYTES = { "SCRAM-SHA-256": 32, "SCRAM-SHA-512": 64 } as const;

/**
 * Returns a change with normalized names. Throws `invalid_argument` if it is invalid.
 * A removal needs only a valid key.
 */
export function normalizeChange(change: AccessChange): AccessChange {
  const { operation } = change;
  const entry = normalizeEntry(change.entry);
  const problem =
    checkChoice("operation", operation, ["create", "put", "remove"]) ??
      checkKey(entry) ??
      (operation === "remove" ? undefined : checkValue(entry));
  if (problem === undefined) return { operation, entry };
  throw new ProglogError(
    "invalid_argument",
    `Cannot change ${describeEntry(entry)}: ${problem}`,
  );
}

/** Returns a description of an entry for messages. It contains no hash. */
export function describeEntry(entry: AccessEntry): string {
  switch (entry.kind) {
    case "user":
      return `the user ${quoteName(entry.subject)}`;
    case "role":
    case "setting":
      return `the ${entry.kind} ${quoteName(entry.name)}`;
    case "grant": {
      const { kind, name } = entry.principal;
      const noun = entry.effect === "deny" ? "denial" : "grant";
      return `a ${noun} for ${
        kind === "everyone" ? kind : `the ${kind} ${quoteName(name)}`
      }`;
    }
    default:
      return `a ${entry.kind} of ${quoteName(entry.subject)}`;
  }
}

function normalizeEntry(entry: AccessEntry): AccessEntry {
  if (entry.kind === "setting") return entry;
  if (entry.kind === "role") {
    return { ...entry, name: normalizeName(entry.name) };
  }
  if (entry.kind === "grant") {
    const { kind, name } = entry.principal;
    return { ...entry, principal: { kind, name: normalizeName(name) } };
  }
  const subject = normalizeName(entry.subject);
  switch (entry.kind) {
    case "membership":
      return { ...entry, subject, role: normalizeName(entry.role) };
    case "token":
      return {
        ...entry,
        subject,
        hash: entry.hash.toLowerCase(),
        untilMs: Math.min(entry.untilMs, EXPIRY_MAX_MS),
      };
    case "certificate":
      return { ...entry, subject, keyId: entry.keyId.toLowerCase() };
    default:
      return { ...entry, subject };
  }
}

function checkKey(entry: AccessEntry): string | undefined {
  switch (entry.kind) {
    case "user":
      return checkName(entry.subject);
    case "role":
      return checkName(entry.name);
    case "setting":
      return checkChoice("setting", entry.name, [GRANTS_ONLY.name]);
    case "membership":
      return checkName(entry.subject) ?? checkName(entry.role);
    case "grant":
      return checkGrant(entry);
    case "token":
      return checkSha256("hash", entry.hash);
    case "password":
      return checkName(entry.subject) ??
        checkChoice("mechanism", entry.mechanism, Object.keys(KEY_BYTES));
    case "certificate":
      // A certificate with a wildcard in its name can still be revoked.
      return checkPlainName(entry.subject) ??
        checkSha256("key ID", entry.keyId);
    case "quota":
      return (entry.subject === "*" ? undefined : checkHolder(entry.subject)) ??
        checkChoice("resource", entry.resource, QUOTA_RESOURCES);
  }
}

function checkValue(entry: AccessEntry): string | undefined {
  switch (entry.kind) {
    case "user":
      return checkChoice("state", entry.state, [
        "enabled",
        "disabled",
        "deleted",
      ]) ??
        checkTime("creation time", entry.createdMs);
    case "token":
      return checkTime("expiry", entry.untilMs) ?? checkTokenSubject(entry);
    case "password":
      return checkPassword(entry);
    case "quota":
      return Number.isInteger(entry.max) && entry.max >= 1
        ? undefined
        : `the limit must be a positive integer, not ${entry.max}`;
    default:
      return undefined;
  }
}

/** Checks the subject of a token. A token of a file can be revoked by its hash alone. */
function checkTokenSubject({ subject, isRevoked }: Token): string | undefined {
  if (!isRevoked) return checkName(subject);
  return subject === "" ? undefined : checkPlainName(subject);
}

function checkGrant(
  { principal, resource, action, effect }: Grant,
): string | undefined {
  const { kind, log } = resource;
  const problem =
    checkChoice("principal", principal.kind, ["user", "role", "everyone"]) ??
      checkChoice("resource", kind, RESOURCE_KINDS) ??
      checkChoice("action", action, GRANT_ACTIONS) ??
      checkChoice("effect", effect, ["allow", "deny"]);
  if (problem !== undefined) return problem;
  if (kind === "cluster" && (resource.name !== "" || !resource.isPrefix)) {
    return "the cluster has no name, and is selected by the empty prefix";
  }
  if ((kind === "cursor" || kind === "queue") !== (log !== undefined)) {
    return log
      ? "only a cursor or queue belongs to a topic"
      : `a ${kind} needs a topic`;
  }
  if (principal.kind === "everyone" && principal.name !== "") {
    return '"everyone" takes no name';
  }
  return checkPrincipalName(principal) ?? checkPattern(resource) ??
    (log && checkPattern(log));
}

function checkPrincipalName(
  { kind, name }: Grant["principal"],
): string | undefined {
  if (kind === "everyone") return undefined;
  return kind === "user" ? checkHolder(name) : checkName(name);
}

/** Checks the name of a resource. Kafka allows nearly any text in the ID of a group. */
function checkPattern({ name, isPrefix }: NamePattern): string | undefined {
  if (name === "" && !isPrefix) return "the name of the resource is empty";
  if (name.length > NAME_CHARS_MAX) {
    return `the name of the resource has more than ${NAME_CHARS_MAX} characters`;
  }
  if (!/[\p{Cc}\p{Cs}]/u.test(name)) return undefined;
  return `${
    quoteName(name)
  } contains a control character or is not valid Unicode`;
}

function checkPassword(password: Password): string | undefined {
  const { iterations, salt, storedKey, serverKey, mechanism } = password;
  const { min, max } = ITERATIONS;
  if (!Number.isInteger(iterations) || iterations < min || iterations > max) {
    return `the iterations must be from ${min} to ${max}, not ${iterations}`;
  }
  if (salt.length === 0 || salt.length > SALT_BYTES_MAX) {
    return `the salt must have 1 to ${SALT_BYTES_MAX} bytes`;
  }
  const size = KEY_BYTES[mechanism];
  if (storedKey.length === size && serverKey.length === size) return undefined;
  return `the keys of ${mechanism} must have ${size} bytes`;
}

/** Checks the subject of a grant or a quota. */
function checkHolder(name: string): string | undefined {
  return name === ANONYMOUS ? undefined : checkName(name);
}

function checkName(name: string): string | undefined {
  return name.includes("*")
    ? 'the name of a user or role cannot contain "*"'
    : checkPlainName(name);
}

function checkPlainName(name: string): string | undefined {
  if (isPlainName(name)) return undefined;
  return `${
    quoteName(name)
  } is not a valid name; use 1 to ${NAME_CHARS_MAX} visible characters without surrounding spaces`;
}

function checkSha256(field: string, hex: string): string | undefined {
  return /^[0-9a-f]{64}$/.test(hex)
    ? undefined
    : `the ${field} must have 64 hexadecimal digits`;
}

function checkTime(field: string, timeMs: number): string | undefined {
  if (Number.isSafeInteger(timeMs) && timeMs >= 0) return undefined;
  return `the ${field} must be whole milliseconds since 1970, not ${timeMs}`;
}

function checkChoice(
  field: string,
  value: string,
  choices: readonly string[],
): string | undefined {
  if (choices.includes(value)) return undefined;
  return `unknown ${field} ${quoteName(value)}; use one of ${
    choices.join(", ")
  }`;
}
