/**
 * Manages the gossip encryption keys and implements the `Cipher` interface with
 * AES-GCM. The keyring is stored in Serf's format, a JSON array of base64 keys
 * with the primary key first. Keys can change at run time, and a change is
 * written to the file before it takes effect.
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

/**
 * The files that keys are loaded from. If both exist, the keyring file takes
 * precedence.
 */
export interface KeySource {
  /**
   * Path of the initial key: a base64 key as printed by `serf keygen`, or a
   * Serf keyring file.
   */
  readonly keyFile: string;
  /** Path of the keyring file, which is created when the keys first change. */
  readonly keyringFile: string;
}

/** The result of `openKeyring`. */
export interface OpenedKeyring {
  readonly keyring: Keyring;
  /**
   * Whether the key file is ignored although it is invalid or has a key that
   * the keyring file lacks.
   */
  readonly isKeyFileIgnored: boolean;
}

/** Loads the keyring. Throws `not_found` if neither file exists. */
export function openKeyring(source: KeySource): OpenedKeyring {
  const { keyFile, keyringFile } = source;
  const stored = readGossipKeys(keyringFile);
  if (stored !== undefined) {
    const keyring = createKeyring(stored, keyringFile);
    return { keyring, isKeyFileIgnored: hasUnknownKey(keyFile, keyring) };
  }
  const initial = readGossipKeys(keyFile);
  if (initial === undefined) throw missingKeyFileError(keyFile);
  return {
    keyring: createKeyring(initial, keyringFile),
    isKeyFileIgnored: false,
  };
}

/**
 * Reports whether the key file has a key that the keyring lacks. It also
 * returns true if the key file is invalid.
 */
function hasUnknownKey(keyFile: string, keyring: Keyring): boolean {
  try {
    const keys = readGossipKeys(keyFile)?.keys ?? [];
    return keys.some((key) => !keyring.has(key));
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return true;
  }
}

function createKeyring({ keys, path }: KeyFile, keyringFile: string): Keyring {
  try {
    return new Keyring(keys, keyringFile);
  } catch (cause) {
    if (!isProglogError(cause, "invalid_argument")) throw cause;
    throw invalidKeysError(path, cause.message);
  }
}

function missingKeyFileError(path: string): ProglogError {
  return new ProglogError(
    "not_found",
    `There is no gossip key file ${path}`,
    { details: { path, kind: "gossip_key" } },
  );
}

/** A set of gossip keys. The primary key encrypts, and any key may decrypt. */
export class Keyring implements Cipher {
  readonly #file: string | undefined;
  #keys: readonly Key[];

  /**
   * Creates a keyring from base64 keys of 16, 24 or 32 bytes, with the primary
   * key first. Changes are saved to `file`, if given.
   */
  constructor(keys: readonly string[], file?: string) {
    if (keys.length === 0) {
      throw new ProglogError(
        "invalid_argument",
        "A keyring needs at least one key",
      );
    }
    this.#keys = keys.map(parseKey);
    this.#file = file;
  }

  /** Returns all keys in base64, with the primary key first. */
  list(): readonly string[] {
    return this.#keys.map(({ text }) => text);
  }

  /**
   * Reports whether the keyring contains a key. Returns false for an invalid
   * key.
   */
  has(text: string): boolean {
    const canonical = Buffer.from(text, "base64").toString("base64");
    return this.#hasCanonical(canonical);
  }

  /**
   * Installs a key for decryption. It does nothing if the key is already
   * installed.
   */
  async add(text: string): Promise<void> {
    const key = parseKey(text);
    if (this.#hasCanonical(key.text)) return;
    if (this.#keys.length >= KEYS_MAX) {
      throw new ProglogError(
        "too_large",
        `A keyring holds at most ${KEYS_MAX} keys`,
      );
    }
    await this.#setKeys([...this.#keys, key]);
  }

  /** Makes an installed key the primary key. */
  async use(text: string): Promise<void> {
    const key = this.#find(text);
    await this.#setKeys([key, ...this.#keysExcept(key)]);
  }

  /** Removes a key. The primary key cannot be removed. */
  async remove(text: string): Promise<void> {
    const key = this.#find(text);
    if (key === this.#keys[0]) {
      throw new ProglogError(
        "invalid_argument",
        "Cannot remove the primary key: use another key first",
      );
    }
    await this.#setKeys(this.#keysExcept(key));
  }

  /** Returns a random nonce. */
  nonce(): Uint8Array {
    return randomBytes(NONCE_BYTES);
  }

  /** Encrypts with the primary key and appends the authentication tag. */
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

  /** Decrypts with the first key that authenticates the input, if any. */
  open(input: CipherInput): Uint8Array | undefined {
    for (const key of this.#keys) {
      const plaintext = decrypt(key, input);
      if (plaintext !== undefined) return plaintext;
    }
    return undefined;
  }

  #hasCanonical(text: string): boolean {
    return this.#keys.some((key) => key.text === text);
  }

  #find(text: string): Key {
    const canonical = parseKey(text).text;
    const key = this.#keys.find((key) => key.text === canonical);
    if (key !== undefined) return key;
    throw new ProglogError(
      "not_found",
      "The keyring does not contain this key",
    );
  }

  #keysExcept(key: Key): Key[] {
    return this.#keys.filter((other) => other !== key);
  }

  #setKeys(keys: readonly Key[]): Promise<void> {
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
  // `Buffer.from` skips invalid characters, which would silently yield a
  // different key.
  const isBase64 = /^[\w+/-]+={0,2}\s*$/.test(text);
  const bytes = new Uint8Array(isBase64 ? Buffer.from(text, "base64") : []);
  const algorithm =
    ALGORITHM_BY_KEY_BYTES[bytes.length as keyof typeof ALGORITHM_BY_KEY_BYTES];
  if (algorithm === undefined) {
    throw new ProglogError(
      "invalid_argument",
      isBase64
        ? `A gossip key must be 16, 24 or 32 bytes in base64, not ${bytes.length}`
        : "A gossip key must contain only base64 characters",
    );
  }
  return { text: Buffer.from(bytes).toString("base64"), bytes, algorithm };
}

function decrypt(key: Key, input: CipherInput): Uint8Array | undefined {
  const tagOffset = input.bytes.length - TAG_BYTES;
  const decipher = createDecipheriv(key.algorithm, key.bytes, input.nonce);
  decipher.setAAD(input.associatedData);
  decipher.setAuthTag(input.bytes.subarray(tagOffset));
  const plaintext = decipher.update(input.bytes.subarray(0, tagOffset));
  try {
    decipher.final();
  } catch (error) {
    // Authentication failed: the key is wrong or the message was modified.
    if (error instanceof Error) return undefined;
    throw error;
  }
  return toUint8Array(plaintext);
}
