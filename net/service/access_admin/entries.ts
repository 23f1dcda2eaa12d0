/** Converts stored entries to the forms that responses and the audit log show, without secrets. */
import {
  encodeName,
  encodeSubject,
  formatGrant,
} from "../../../core/cluster/access/notation.ts";
import type {
  AccessEntry,
  Setting,
} from "../../../core/cluster/access/types.ts";
import { toResource } from "../../access_fields.ts";
import type {
  AccessInfo,
  AccessInput,
  AccessOutcome,
  SettingInfo,
} from "../../access_types.ts";
import { TOKEN_ID_PATTERN, toTokenId } from "../access/credentials.ts";

/** Returns an entry without its hash, salt and keys. */
export function toInfo(entry: Exclude<AccessEntry, Setting>): AccessInfo {
  switch (entry.kind) {
    case "token": {
      const { kind, hash, subject, untilMs, isRevoked, createdBy } = entry;
      return {
        kind,
        id: toTokenId(hash),
        subject,
        untilMs,
        isRevoked,
        createdBy,
      };
    }
    case "password": {
      const { kind, subject, mechanism, iterations, createdBy } = entry;
      return { kind, subject, mechanism, iterations, createdBy };
    }
    default:
      return entry;
  }
}

/** Returns the result of a change for an entry. */
export function toOutcome(
  outcome: AccessOutcome["outcome"],
  entry: AccessEntry,
): AccessOutcome<SettingInfo> {
  return { outcome, entry: entry.kind === "setting" ? entry : toInfo(entry) };
}

/** Formats an entry, which need not be valid, for the audit log. */
export function formatEntry(entry: AccessInput<SettingInfo>): string {
  if (entry.kind === "role" || entry.kind === "setting") {
    return `${entry.kind} ${encodeName(entry.name)}`;
  }
  if (entry.kind === "grant") {
    const { effect = "allow", resource } = entry;
    return formatGrant({ ...entry, effect, resource: toResource(resource) });
  }
  const { kind, subject = "" } = entry;
  return [
    kind,
    encodeSubject(subject),
    formatDetail(entry),
    "isRevoked" in entry && entry.isRevoked && "revoked",
  ].filter(Boolean).join(" ");
}

function formatDetail(
  entry: Exclude<
    AccessInput<SettingInfo>,
    { kind: "role" | "grant" | "setting" }
  >,
): string | undefined {
  switch (entry.kind) {
    case "user":
      return entry.state;
    case "token":
      // A malformed ID may be a token that was pasted by mistake.
      return TOKEN_ID_PATTERN.exec(entry.id ?? "")?.[0];
    case "password":
      return entry.mechanism;
    case "certificate":
      return entry.keyId;
    case "membership":
      return encodeName(entry.role);
    case "quota":
      return `${entry.resource}=${entry.max ?? ""}`;
  }
}
