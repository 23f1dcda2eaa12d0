/**
 * Turns the changes of a request into those of a command: it applies defaults, hashes
 * secrets, and finds tokens by their IDs.
 */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import type {
  AccessChange,
  AccessEntry,
  AccessView,
  Token,
} from "../../../core/cluster/access/types.ts";
import { normalizeChange } from "../../../core/cluster/access/validation.ts";
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName } from "../../../core/names.ts";
import type { TimeSlicer } from "../../../core/timing/time_slicer.ts";
import { derivePassword } from "../../passwords.ts";
import { forChange, toResource } from "../../access_fields.ts";
import {
  ACCESS_CHANGES_MAX,
  type AccessChange as RequestedChange,
  type AccessInput,
  type SettingInfo,
  type TokenInput,
} from "../../access_types.ts";
import { hashToken } from "../../token_hash.ts";
import {
  TOKEN_ID_PATTERN,
  TOKEN_LIFETIME_DEFAULT_MS,
  toTokenId,
} from "../access/credentials.ts";

/** The latest expiry. A revocation has it if the expiry of its token is unknown. */
const NEVER_MS = Date.UTC(10_000, 0) - 1;
/** The form of a token. Its hash is unsalted, so a short one could be guessed. */
const TOKEN_PATTERN = /^[!-~]{32,1024}$/;
/** Maximum number of passwords that the leader hashes for one request. */
const PASSWORDS_MAX = 16;

/** A token of the state or of a tokens file. */
export type KnownToken = Pick<Token, "hash" | "subject" | "untilMs">;

/** The state and the caller for which a request is resolved. */
export interface ResolveContext {
  readonly view: AccessView;
  /** The tokens of the leader's file, by hash. */
  readonly fileTokens: ReadonlyMap<string, KnownToken>;
  readonly subject: string;
  readonly nowMs: number;
  readonly timeSlicer: Pick<TimeSlicer, "yieldIfDue">;
}

/** Checks the size of a request, and replaces its plaintext passwords with SCRAM credentials. */
export async function hashPasswords(
  changes: readonly RequestedChange<SettingInfo>[],
): Promise<RequestedChange<SettingInfo>[]> {
  if (changes.length > ACCESS_CHANGES_MAX) {
    throw invalid(
      `a request has at most ${ACCESS_CHANGES_MAX} changes, not ${changes.length}`,
    );
  }
  const hashed: RequestedChange<SettingInfo>[] = [];
  let count = 0;
  for (let { operation, entry } of changes) {
    if (entry.kind === "password" && entry.secret) {
      if (++count > PASSWORDS_MAX) {
        throw invalid(
          `a request has at most ${PASSWORDS_MAX} plaintext passwords`,
        );
      }
      const { kind, subject, mechanism, secret } = entry;
      const iterations = entry.iterations || undefined;
      entry = {
        kind,
        subject,
        ...await derivePassword(secret, { mechanism, iterations }),
      };
    }
    hashed.push({ operation, entry });
  }
  return hashed;
}

/** Returns one valid change for each requested one. Passwords must already be hashed. */
export async function resolveChanges(
  changes: readonly RequestedChange<SettingInfo>[],
  context: ResolveContext,
): Promise<AccessChange[]> {
  const tokens = await findTokensById(changes, context);
  return changes.map(({ operation, entry }, index) =>
    forChange(index, () => {
      // A credential that only a file or the CA knows has no entry to remove.
      if (
        operation === "remove" &&
        (entry.kind === "token" || entry.kind === "certificate")
      ) {
        [operation, entry] = ["put", { ...entry, isRevoked: true }];
      }
      if (
        operation !== "remove" && entry.kind === "quota" &&
        entry.max === undefined
      ) {
        throw invalid('a quota needs "max"');
      }
      return normalizeChange({
        operation: operation === "update" ? "put" : operation,
        entry: entry.kind === "token"
          ? toToken(entry, findHash(entry, tokens), context)
          : toEntry(entry, context),
      });
    })
  );
}

function toEntry(
  entry: Exclude<AccessInput<SettingInfo>, TokenInput>,
  { subject: createdBy, nowMs }: ResolveContext,
): AccessEntry {
  switch (entry.kind) {
    case "user": {
      const { kind, subject, state = "enabled" } = entry;
      return {
        kind,
        subject,
        state,
        isRecreated: false,
        createdBy,
        createdMs: nowMs,
      };
    }
    case "password": {
      const { kind, subject, mechanism, iterations = 0, salt = EMPTY_BYTES } =
        entry;
      const { storedKey = EMPTY_BYTES, serverKey = EMPTY_BYTES } = entry;
      return {
        kind,
        subject,
        mechanism,
        iterations,
        salt,
        storedKey,
        serverKey,
        createdBy,
      };
    }
    case "certificate": {
      const { kind, subject, keyId, isRevoked = false } = entry;
      return { kind, subject, keyId, isRevoked };
    }
    case "grant":
      return {
        ...entry,
        resource: toResource(entry.resource),
        effect: entry.effect ?? "allow",
      };
    case "quota":
      return { ...entry, max: entry.max ?? 0 };
    default:
      return entry;
  }
}

function toToken(
  entry: TokenInput,
  hash: string,
  context: ResolveContext,
): Token {
  const { view, fileTokens, nowMs, subject: createdBy } = context;
  const known = view.findToken(hash) ?? fileTokens.get(hash);
  const subject = normalizeName(entry.subject || known?.subject || "");
  if (known?.subject && known.subject !== subject) {
    throw invalid("the token belongs to another user");
  }
  const { kind, isRevoked = false } = entry;
  const untilMs = entry.untilMs ?? known?.untilMs ??
    (isRevoked ? NEVER_MS : nowMs + TOKEN_LIFETIME_DEFAULT_MS);
  if (untilMs > NEVER_MS) {
    throw invalid("the token expires after the year 9999");
  }
  return { kind, hash, subject, untilMs, isRevoked, createdBy };
}

/** Returns the hash of the token that a change names. Errors never repeat a secret. */
function findHash(
  { id = "", hash, secret, subject }: TokenInput,
  tokens: ReadonlyMap<string, KnownToken[]>,
): string {
  if (hash) return hash.toLowerCase();
  if (secret) {
    if (TOKEN_PATTERN.test(secret)) return hashToken(secret);
    throw invalid("a token has 32 to 1024 visible ASCII characters");
  }
  if (!TOKEN_ID_PATTERN.test(id)) {
    throw invalid(
      "a token needs a hash, a secret, or an ID of 12 hexadecimal digits",
    );
  }
  const [match, other] = new Set(
    tokens.get(id)!.filter((token) =>
      !subject || token.subject === normalizeName(subject)
    ).map((token) => token.hash),
  );
  if (other) {
    throw invalid(`several tokens have the ID ${id}; name the user too`);
  }
  if (match) return match;
  throw new ProglogError(
    "not_found",
    `Cannot find the token ${id} in the cluster's state or the leader's tokens file`,
  );
}

async function findTokensById(
  changes: readonly RequestedChange<SettingInfo>[],
  { view, fileTokens, timeSlicer }: ResolveContext,
): Promise<Map<string, KnownToken[]>> {
  const found = new Map<string, KnownToken[]>();
  for (const { entry } of changes) {
    if (entry.kind === "token" && entry.id) found.set(entry.id, []);
  }
  if (found.size === 0) return found;
  const stored = Iterator.from(view.scan("token")).map(([token]) => token);
  for (const tokens of [stored, fileTokens.values()]) {
    for (const token of tokens) {
      found.get(toTokenId(token.hash))?.push(token);
      await timeSlicer.yieldIfDue();
    }
  }
  return found;
}

function invalid(reason: string): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `Cannot change access: ${reason}`,
  );
}
