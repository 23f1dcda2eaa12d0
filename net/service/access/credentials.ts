/** The credentials of callers, and the rules by which the cluster's state rejects them. */
import { createHash } from "node:crypto";
import {
  type AccessView,
  ANONYMOUS,
  type Certificate,
  type Password,
  type Token,
} from "../../../core/cluster/access/types.ts";
import { ProglogError } from "../../../core/errors.ts";
import { quoteName } from "../../../core/names.ts";
import { DAY_MS } from "../../../core/timing/time.ts";

const CREDENTIAL_KINDS = [
  "certificate",
  "token",
  "file-token",
  "password",
  "node",
  "anonymous",
] as const;

/** Identifies the credential of a caller. It is not sufficient to authenticate. */
export interface Credential {
  /**
   * A "token" is in the cluster's state, and a "file-token" is in the tokens file of
   * the node that received the request. "node" is a node's certificate.
   */
  readonly kind: typeof CREDENTIAL_KINDS[number];
  /** The key ID of a certificate, the hash of a token, or a digest of a password's keys. */
  readonly id: string;
}

/** The tokens of a node's file. */
export interface FileTokens {
  /** Returns the subject of a token's hash, unless it is unknown or has expired. */
  findSubjectByHash(hash: string): string | undefined;
  /** Returns the expiry of a token's hash, unless it is unknown. */
  findExpiryMs(hash: string): number | undefined;
  /** Returns all entries, including expired ones. */
  list(): Iterable<Pick<Token, "hash" | "subject" | "untilMs">>;
}

/** The lifetime of a token whose creator does not choose one. */
export const TOKEN_LIFETIME_DEFAULT_MS = 30 * DAY_MS;

/** The reason for rejecting a token that was valid. */
export const TOKEN_ENDED = "The token has expired or was revoked";

/** Returns the credential of a caller that has proved its knowledge of a password. */
export function toPasswordCredential({ storedKey }: Password): Credential {
  const id = createHash("sha256").update(storedKey).digest("hex");
  return { kind: "password", id };
}

/** Returns a credential as the value of a header. */
export function formatCredential({ kind, id }: Credential): string {
  return `${kind}:${id}`;
}

/** Parses the result of `formatCredential`. Throws `unauthenticated`. */
export function parseCredential(text: string): Credential {
  const [name, id] = text.split(":");
  const kind = CREDENTIAL_KINDS.find((known) => known === name);
  if (kind !== undefined && id !== undefined) return { kind, id };
  throw new ProglogError(
    "unauthenticated",
    "Cannot read the credential of the forwarded request",
  );
}

/**
 * Returns the reason why the state rejects a subject or its credential, or undefined
 * if it does not. It does not check expiry times.
 */
export function findRejection(
  access: AccessView,
  subject: string,
  credential: Credential | undefined,
): string | undefined {
  if ((subject === ANONYMOUS) !== (credential?.kind === "anonymous")) {
    return `The user name "${ANONYMOUS}" is reserved for plaintext Kafka clients`;
  }
  if (credential?.kind === "node") return undefined;
  const { state = "enabled", isRecreated = false } = access.findUser(subject) ??
    {};
  if (state !== "enabled") return `The user ${quoteName(subject)} was ${state}`;
  switch (credential?.kind) {
    case undefined:
    case "anonymous":
      return undefined;
    case "certificate":
      return findCertificateRejection(access, {
        subject,
        keyId: credential.id,
        isRecreated,
      });
    case "token":
    case "file-token": {
      const token = access.findToken(credential.id);
      const isValid = token === undefined
        ? credential.kind === "file-token" && !isRecreated
        : !token.isRevoked && token.subject === subject;
      return isValid ? undefined : TOKEN_ENDED;
    }
    case "password":
      return [...access.listOf("password", subject)]
          .some((stored) => toPasswordCredential(stored).id === credential.id)
        ? undefined
        : "The password was changed or removed";
  }
}

function findCertificateRejection(
  access: AccessView,
  { subject, keyId, isRecreated }:
    & Pick<Certificate, "subject" | "keyId">
    & { readonly isRecreated: boolean },
): string | undefined {
  if (access.isKeyRevoked(keyId)) return "The certificate was revoked";
  const entry = access.find<Certificate>(
    { kind: "certificate", subject, keyId, isRevoked: false },
  );
  if (!isRecreated || entry !== undefined) return undefined;
  return `The certificate is not registered for ${
    quoteName(subject)
  }, which reuses the name of a deleted user: an administrator must run \`proglog users cert add FILE\``;
}

/** The form of a token's ID. */
export const TOKEN_ID_PATTERN = /^[0-9a-f]{12}$/;

/** Returns the ID of a token, which listings also show. */
export function toTokenId(hash: string): string {
  return hash.slice(0, 12);
}
