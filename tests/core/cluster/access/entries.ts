/** Builders of access entries and changes for tests. */
import type {
  AccessChange,
  AccessEntry,
  Grant,
  Password,
  Token,
  User,
} from "../../../../core/cluster/access/types.ts";

/** Returns a user. */
export function user(subject: string, state: User["state"] = "enabled"): User {
  return {
    kind: "user",
    subject,
    state,
    isRecreated: false,
    createdBy: "root",
    createdMs: 1,
  };
}

/** Returns a token whose hash is derived from `id`. */
export function token(
  subject: string,
  id: number,
  fields: Partial<Token> = {},
): Token {
  const hash = id.toString(16).padStart(8, "0").repeat(8);
  return {
    kind: "token",
    hash,
    subject,
    untilMs: 4e12,
    isRevoked: false,
    createdBy: "root",
    ...fields,
  };
}

/** Returns a grant that lets a user consume a log. */
export function grant(
  subject: string,
  log: string,
  fields: Partial<Grant> = {},
): Grant {
  return {
    kind: "grant",
    principal: { kind: "user", name: subject },
    resource: { kind: "log", name: log, isPrefix: false },
    action: "consume",
    effect: "allow",
    ...fields,
  };
}

/** Returns a password with fixed keys. */
export function password(subject: string): Password {
  const key = new Uint8Array(32).fill(7);
  return {
    kind: "password",
    subject,
    mechanism: "SCRAM-SHA-256",
    iterations: 4_096,
    salt: Uint8Array.of(1),
    storedKey: key,
    serverKey: key,
    createdBy: "root",
  };
}

/** Returns the changes that create entries. */
export function create(...entries: AccessEntry[]): AccessChange[] {
  return entries.map((entry) => ({ operation: "create", entry }));
}

/** Returns the changes that create or replace entries. */
export function put(...entries: AccessEntry[]): AccessChange[] {
  return entries.map((entry) => ({ operation: "put", entry }));
}

/** Returns the changes that remove entries. */
export function remove(...entries: AccessEntry[]): AccessChange[] {
  return entries.map((entry) => ({ operation: "remove", entry }));
}

/** Returns the session with a number, of the credential with a number. */
export function toSession(login: number, credential = 0) {
  const toHash = (n: number) => n.toString(16).padStart(64, "0");
  return {
    credentialHash: toHash(credential),
    logoutHash: toHash(login),
    endMs: 1_000 + login,
  };
}
