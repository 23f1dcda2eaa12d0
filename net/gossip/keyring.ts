/**
 * The ring of gossip keys: AES-GCM for the core's `Cipher`, and a file in
 * Serf's format (a JSON array of base64 keys, the first one encrypts). Keys
 * change while the node runs; the file follows before the change counts.
 */
import { Buffer } from "node:buffer";
import { createCipheriv, createDecipheriv, randomBytes } from "node:crypto";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import type { Cipher, CipherInput } from "../../core/swim/wire/seal.ts";
import {
  invalidKeysError,
  type KeyFile,
  readGossipKeys,
  writeKeyring,
} from "../auth/gossip_key_file.ts";
import { toUint8Array } from "./buffers.ts";

const NONCE_BYTES = 12;
const TAG_BYTES = 16;
const KEYS_MAX = 16;
const ALGORITHM_BY_KEY_BYTES = {
  16: "aes-128-gcm",
  24: "aes-192-gcm",
  32: "aes-256-gcm",
} as const;

/** Where keys come from; the keyring file wins if both are there. */
export interface KeySource {
  /** A base64 key, as `serf keygen` prints it, or a keyring file of Serf. */
  readonly keyFile: string;
  /** Serf's keyring file; it is made when keys change. */
  readonly keyringFile: string;
}

export interface OpenedKeyring {
  readonly keyring: Keyring;
  /** The key file has a key that the keyring file, which wins, has not. */
  readonly isKeyFileIgnored: boolean;
}

/** Throws `not_found` when there is neither of the files. */
export function openKeyring(source: KeySource): OpenedKeyring {
  const { keyFile, keyringFile } = source;
  const stored = readGossipKeys(keyringFile);
  if (stored !== undefined) {
    const keyring = keyringOf(stored, keyringFile);
    return { keyring, isKeyFileIgnored: hasOtherKey(keyFile, keyring) };
  }
  const given = readGossipKeys(keyFile);
  if (given === undefined) throw noKeyFile(keyFile);
  return { keyring: keyringOf(given, keyringFile), isKeyFileIgnored: false };
}

/** A file that is not in use may be broken: it is as another key. */
function hasOtherKey(keyFile: string, keyring: Keyring): boolean {
  try {
    const keys = readGossipKeys(keyFile)?.keys ?? [];
    return keys.some((key) => !keyring.has(key));
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return true;
  }
}

function keyringOf({ keys, path }: KeyFile, keyringFile: string): Keyring {
  try {
    return new Keyring(keys, keyringFile);
  } catch (cause) {
    if (!isProglogError(cause, "invalid_argument")) throw cause;
    throw invalidKeysError(path, cause.message);
  }
}

function noKeyFile(path: string): ProglogError {
  return new ProglogError(
    "not_found",
    `There is no gossip key file ${path}`,
    { details: { path, kind: "gossip_key" } },
  );
}

export class Keyring implements Cipher {
  readonly #file: string | undefined;
  #keys: readonly Key[];

  /** `keys` are base64 of 16, 24 or 32 bytes; the first one encrypts. */
  constructor(keys: readonly string[], file?: string) {
    if (keys.length === 0) {
      throw new ProglogError("invalid_argument", "A keyring needs a key");
    }
    this.#keys = keys.map(parseKey);
    this.#file = file;
  }

  /** All keys in base64; the first one encrypts. */
  list(): readonly string[] {
    return this.#keys.map(({ text }) => text);
  }

  /** False for what is no key, too. */
  has(text: string): boolean {
    const bytes = Buffer.from(text, "base64").toString("base64");
    return this.#has(bytes);
  }

  /** Takes one more key that may decrypt. */
  async add(text: string): Promise<void> {
    const key = parseKey(text);
    if (this.#has(key.text)) return;
    if (this.#keys.length >= KEYS_MAX) {
      throw new ProglogError("too_large", `A keyring holds ${KEYS_MAX} keys`);
    }
    await this.#replace([...this.#keys, key]);
  }

  /** Encrypts with a key of the ring from now on. */
  async use(text: string): Promise<void> {
    const key = this.#find(text);
    await this.#replace([key, ...this.#without(key)]);
  }

  /** Forgets a key; the key that encrypts has to stay. */
  async remove(text: string): Promise<void> {
    const key = this.#find(text);
    if (key === this.#keys[0]) {
      throw new ProglogError(
        "invalid_argument",
        "Cannot remove the key that encrypts: use another one first",
      );
    }
    await this.#replace(this.#without(key));
  }

  nonce(): Uint8Array {
    return randomBytes(NONCE_BYTES);
  }

  seal(input: CipherInput): Uint8Array {
    const { bytes: key, algorithm } = this.#keys[0]!;
    const cipher = createCipheriv(algorithm, key, input.nonce);
    cipher.setAAD(input.associatedData);
    return toUint8Array(Buffer.concat([
      cipher.update(input.bytes),
      cipher.final(),
      cipher.getAuthTag(),
    ]));
  }

  open(input: CipherInput): Uint8Array | undefined {
    for (const key of this.#keys) {
      const plain = decrypt(key, input);
      if (plain !== undefined) return plain;
    }
    return undefined;
  }

  #has(text: string): boolean {
    return this.#keys.some((key) => key.text === text);
  }

  #find(text: string): Key {
    const wanted = parseKey(text).text;
    const key = this.#keys.find((key) => key.text === wanted);
    if (key !== undefined) return key;
    throw new ProglogError("not_found", "The keyring does not hold this key");
  }

  #without(key: Key): Key[] {
    return this.#keys.filter((other) => other !== key);
  }

  #replace(keys: readonly Key[]): Promise<void> {
    if (this.#file !== undefined) {
      writeKeyring(this.#file, keys.map(({ text }) => text));
    }
    this.#keys = keys;
    return Promise.resolve();
  }
}

interface Key {
  readonly text: string;
  readonly bytes: Uint8Array;
  readonly algorithm: "aes-128-gcm" | "aes-192-gcm" | "aes-256-gcm";
}

function parseKey(text: string): Key {
  // The decoder passes over what is not base64, and would make another key of it.
  const isBase64 = /^[\w+/-]+={0,2}\s*$/.test(text);
  const bytes = new Uint8Array(isBase64 ? Buffer.from(text, "base64") : []);
  const algorithm =
    ALGORITHM_BY_KEY_BYTES[bytes.length as keyof typeof ALGORITHM_BY_KEY_BYTES];
  if (algorithm === undefined) {
    throw new ProglogError(
      "invalid_argument",
      isBase64
        ? `A gossip key is base64 of 16, 24 or 32 bytes, not ${bytes.length}`
        : "A gossip key has only characters of base64",
    );
  }
  return { text: Buffer.from(bytes).toString("base64"), bytes, algorithm };
}

function decrypt(key: Key, input: CipherInput): Uint8Array | undefined {
  const end = input.bytes.length - TAG_BYTES;
  const decipher = createDecipheriv(key.algorithm, key.bytes, input.nonce);
  decipher.setAAD(input.associatedData);
  decipher.setAuthTag(input.bytes.subarray(end));
  const plain = decipher.update(input.bytes.subarray(0, end));
  try {
    decipher.final();
  } catch (error) {
    // The tag does not fit: another key, or bytes that someone changed.
    if (error instanceof Error) return undefined;
    throw error;
  }
  return toUint8Array(plain);
}
