/**
 * The text notation of principals, resources and grants, which commands, exported files
 * and the console share. A character with a special meaning is percent-encoded in a name.
 */
import { isPlainName, normalizeName, quoteName } from "../../names.ts";
import {
  ANONYMOUS,
  type Grant,
  GRANT_ACTIONS,
  type NamePattern,
  type Principal,
  RESOURCE_KINDS,
  type ResourceSelector,
} from "./types.ts";

/** A parsed value, or the reason why the text is invalid. */
export type Parsed<T> =
  | { readonly ok: true; readonly value: T }
  | { readonly ok: false; readonly message: string };

/** An action on a set of resources. */
export type Permission = Pick<Grant, "action" | "resource">;

/** The forms of a resource, for help texts and error messages. */
export const RESOURCE_FORMS =
  "a topic, group:NAME, transaction:ID, cursor:TOPIC:NAME, queue:TOPIC:NAME or cluster; a name may end in *";

const EVERY_NAME: NamePattern = { name: "", isPrefix: true };

/** Percent-encodes the characters of a name that the notation reserves. */
export function encodeName(name: string): string {
  return name.replace(
    /[\s%*:#"\p{Cc}\p{Cf}]/gu,
    (character) => character === "*" ? "%2A" : encodeURIComponent(character),
  );
}

/** Like `encodeName` for a subject, of which * and *anonymous keep their "*". */
export function encodeSubject(name: string): string {
  return name === "*" || name === ANONYMOUS ? name : encodeName(name);
}

/** Reverses `encodeName`. A percent sign that starts no valid sequence is literal. */
export function decodeName(text: string): string {
  return text.replace(/(%[0-9a-f]{2})+/gi, (sequence) => {
    try {
      return decodeURIComponent(sequence);
    } catch (_) {
      return sequence;
    }
  });
}

/** Parses NAME or user:NAME, role:NAME, *anonymous, or * for everyone. */
export function parsePrincipal(text: string): Parsed<Principal> {
  if (text === "*") return { ok: true, value: { kind: "everyone", name: "" } };
  const kind = /^role:/i.test(text) ? "role" : "user";
  const name = normalizeName(decodeName(text.replace(/^(role|user):/i, "")));
  return isPlainName(name) && (!text.includes("*") || text === ANONYMOUS)
    ? { ok: true, value: { kind, name } }
    : invalid(
      "principal",
      text,
      "a user's name, role:NAME, *anonymous, or * for everyone",
    );
}

/** Formats a principal as `parsePrincipal` reads it. */
export function formatPrincipal({ kind, name }: Principal): string {
  if (kind === "everyone") return "*";
  if (name === ANONYMOUS) return name;
  return `${kind === "role" ? "role:" : ""}${encodeName(name)}`;
}

/** Parses one of `RESOURCE_FORMS`. A log named "cluster" is written log:cluster. */
export function parseResource(text: string): Parsed<ResourceSelector> {
  if (text === "cluster") {
    return { ok: true, value: { kind: "cluster", ...EVERY_NAME } };
  }
  const [word, ...parts] = text.includes(":") ? text.split(":") : ["log", text];
  const kind = word === "topic"
    ? "log"
    : RESOURCE_KINDS.find((kind) => kind === word && kind !== "cluster");
  const hasLog = kind === "cursor" || kind === "queue";
  const log = hasLog && parts.length > 1
    ? parsePattern(parts.shift() ?? "")
    : EVERY_NAME;
  const pattern = parsePattern(parts.join(":"));
  const isValidLog = kind !== "log" || /^[\w./%*-]*$/.test(parts.join(":"));
  return kind && log && pattern && isValidLog
    ? { ok: true, value: { kind, ...pattern, ...(hasLog && { log }) } }
    : invalid("resource", text, RESOURCE_FORMS);
}

function parsePattern(text: string): NamePattern | undefined {
  const name = text.replace(/\*$/, "");
  if (text === "" || name.includes("*")) return undefined;
  return { name: decodeName(name), isPrefix: name !== text };
}

/** Formats a resource as `parseResource` reads it. */
export function formatResource(resource: ResourceSelector): string {
  const { kind, log } = resource;
  if (kind === "cluster") return kind;
  const name = formatPattern(resource);
  if (kind !== "log") {
    return [kind, ...log ? [formatPattern(log)] : [], name].join(":");
  }
  // A Kafka ACL may have characters that no log's name has.
  return name === "cluster" ? "log:cluster" : name.replace(
    /[^\w./%*-]/gu,
    (character) =>
      character < "\x80"
        ? `%${character.charCodeAt(0).toString(16).toUpperCase()}`
        : encodeURIComponent(character),
  );
}

function formatPattern({ name, isPrefix }: NamePattern): string {
  return `${encodeName(name)}${isPrefix ? "*" : ""}`;
}

/** Parses ACTION:RESOURCE. Several actions are separated by commas. */
export function parsePermissions(text: string): Parsed<Permission[]> {
  const [, actions, target] = /^([^:]*):(.*)$/s.exec(text) ?? [];
  if (actions === undefined || target === undefined) {
    return invalid("permission", text, "ACTION:RESOURCE, as in consume:orders");
  }
  const resource = parseResource(target);
  const value: Permission[] = [];
  for (const word of new Set(actions.split(","))) {
    const action = GRANT_ACTIONS.find((action) => action === word);
    if (action === undefined) {
      return invalid("action", word, `one of ${GRANT_ACTIONS.join(", ")}`);
    }
    if (!resource.ok) return resource;
    value.push({ action, resource: resource.value });
  }
  return { ok: true, value };
}

/** Formats a permission as `parsePermissions` reads it. */
export function formatPermission({ action, resource }: Permission): string {
  return `${action}:${formatResource(resource)}`;
}

/** Formats a grant, as in "allow shop consume:orders". */
export function formatGrant(grant: Omit<Grant, "kind">): string {
  const { effect, principal } = grant;
  return `${effect} ${formatPrincipal(principal)} ${formatPermission(grant)}`;
}

function invalid(noun: string, text: string, forms: string): Parsed<never> {
  const message = `Invalid ${noun} ${quoteName(text)}: use ${forms}`;
  return { ok: false, message };
}
