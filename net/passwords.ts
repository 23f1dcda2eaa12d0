/**
 * Derives and verifies SCRAM credentials (RFC 5802). As in Kafka, a password is
 * encoded as UTF-8 without SASLprep. PBKDF2 runs on the thread pool.
 */
import { createHash, createHmac, timingSafeEqual } from "node:crypto";
import type { Password } from "../core/cluster/access/types.ts";
import { ProglogError } from "../core/errors.ts";

/** The name of a SCRAM mechanism. */
export type ScramMechanism = Password["mechanism"];
/** The inputs of PBKDF2 other than the password. */
export type ScramParameters = Pick<
  Password,
  "mechanism" | "iterations" | "salt"
>;
/** The fields of a `Password` that do not depend on its user. */
export type PasswordHash =
  & ScramParameters
  & Pick<Password, "storedKey" | "serverKey">;

/** The mechanisms, in the order of their numbers in Kafka's protocol. */
export const SCRAM_MECHANISMS: readonly ScramMechanism[] = [
  "SCRAM-SHA-256",
  "SCRAM-SHA-512",
];
/** The minimum and default number of iterations, as in Kafka. */
export const ITERATIONS_MIN = 4096;
/** The maximum number of iterations, as in Kafka. */
export const ITERATIONS_MAX = 16_384;
/** The minimum length of a new password. */
const PASSWORD_CHARS_MIN = 8;
/** The hash function of each mechanism. */
export const SCRAM_HASHES = {
  "SCRAM-SHA-256": { name: "sha256", webName: "SHA-256", sizeBytes: 32 },
  "SCRAM-SHA-512": { name: "sha512", webName: "SHA-512", sizeBytes: 64 },
} as const;

const SALT_SEED_BYTES = 17;
const SALT_BITS = 130;
const UTF8 = new TextEncoder();

/** Derives a credential from a new password, with a random salt. Rejects a short one. */
export async function derivePassword(
  text: string,
  { mechanism, iterations = ITERATIONS_MIN }: {
    readonly mechanism: ScramMechanism;
    readonly iterations?: number | undefined;
  },
): Promise<PasswordHash> {
  if ([...text].length < PASSWORD_CHARS_MIN) {
    throw new ProglogError(
      "invalid_argument",
      `The password is too short: it needs at least ${PASSWORD_CHARS_MIN} characters`,
    );
  }
  const problem = findIterationsProblem(iterations);
  if (problem !== undefined) {
    throw new ProglogError("invalid_argument", problem);
  }
  const salt = toSalt(crypto.getRandomValues(new Uint8Array(SALT_SEED_BYTES)));
  const parameters = { mechanism, iterations, salt };
  return toPasswordHash(await saltPassword(text, parameters), parameters);
}

/** Returns the reason why a number of iterations is invalid, if it is. */
export function findIterationsProblem(iterations: number): string | undefined {
  const isValid = Number.isInteger(iterations) &&
    iterations >= ITERATIONS_MIN && iterations <= ITERATIONS_MAX;
  return isValid
    ? undefined
    : `Invalid number of iterations ${iterations}: the range is ${ITERATIONS_MIN} to ${ITERATIONS_MAX}`;
}

/**
 * Formats random bytes like the salts of Kafka's Java client: 130 bits in base 36.
 * A salt is public, so its form must not distinguish real users from unknown ones.
 */
export function toSalt(seed: Uint8Array): Uint8Array {
  const value = seed.reduce((sum, byte) => sum << 8n | BigInt(byte), 0n);
  return UTF8.encode(BigInt.asUintN(SALT_BITS, value).toString(36));
}

/** Computes the SaltedPassword of RFC 5802. */
export async function saltPassword(
  text: string,
  { mechanism, iterations, salt }: ScramParameters,
): Promise<Uint8Array> {
  const { webName: hash, sizeBytes } = SCRAM_HASHES[mechanism];
  const name = "PBKDF2";
  const key = await crypto.subtle.importKey(
    "raw",
    UTF8.encode(text),
    name,
    false,
    ["deriveBits"],
  );
  const algorithm = { name, hash, iterations, salt: new Uint8Array(salt) };
  return new Uint8Array(
    await crypto.subtle.deriveBits(algorithm, key, sizeBytes * 8),
  );
}

/** Derives a credential from a SaltedPassword. */
export function toPasswordHash(
  saltedPassword: Uint8Array,
  { mechanism, iterations, salt }: ScramParameters,
): PasswordHash {
  return {
    mechanism,
    iterations,
    salt: new Uint8Array(salt),
    storedKey: digest(mechanism, hmac(mechanism, saltedPassword, "Client Key")),
    serverKey: hmac(mechanism, saltedPassword, "Server Key"),
  };
}

/** Returns the ClientKey of a password, or undefined if it does not match the credential. */
export async function findClientKey(
  text: string,
  hash: PasswordHash,
): Promise<Uint8Array | undefined> {
  const saltedPassword = await saltPassword(text, hash);
  const clientKey = hmac(hash.mechanism, saltedPassword, "Client Key");
  const storedKey = digest(hash.mechanism, clientKey);
  return isSameKey(storedKey, hash.storedKey) ? clientKey : undefined;
}

/** Reports whether a ClientProof of an AuthMessage matches a credential. */
export function verifyProof(
  proof: Uint8Array,
  authMessage: string,
  { mechanism, storedKey }: PasswordHash,
): boolean {
  const signature = hmac(mechanism, storedKey, authMessage);
  if (proof.length !== signature.length) return false;
  const clientKey = signature.map((byte, index) => byte ^ proof[index]!);
  return isSameKey(digest(mechanism, clientKey), storedKey);
}

/** Returns the HMAC of a text with the hash function of a mechanism. */
export function hmac(
  mechanism: ScramMechanism,
  key: Uint8Array,
  text: string,
): Uint8Array {
  const { name } = SCRAM_HASHES[mechanism];
  return new Uint8Array(createHmac(name, key).update(text).digest());
}

function digest(mechanism: ScramMechanism, bytes: Uint8Array): Uint8Array {
  const { name } = SCRAM_HASHES[mechanism];
  return new Uint8Array(createHash(name).update(bytes).digest());
}

function isSameKey(a: Uint8Array, b: Uint8Array): boolean {
  return a.length === b.length && timingSafeEqual(a, b);
}
