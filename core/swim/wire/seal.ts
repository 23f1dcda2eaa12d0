/**
 * Implements the framing of encrypted messages. `Cipher` provides AES-GCM
 * itself.
 *
 *   packet   | version | nonce 12B | ciphertext | tag 16B |
 *   stream   | 0x0a | length u32 BE | encrypted message as above |
 *
 * The associated data is the label, preceded in streams by the five header
 * bytes.
 */
import { concatBytes } from "../../bytes/bytes.ts";
import { STREAM_BYTES_MAX } from "../swim_limits.ts";
import { MESSAGE_TYPE } from "./swim_messages.ts";

/** AES-GCM with a keyring. net/gossip/keyring.ts implements it. */
export interface Cipher {
  /** Returns a 12-byte nonce that must never repeat for a key. */
  nonce(): Uint8Array;
  /**
   * Encrypts with the primary key, and returns the ciphertext followed by the
   * 16-byte tag.
   */
  seal(input: CipherInput): Uint8Array;
  /**
   * Decrypts with any key of the keyring. Returns undefined if none
   * authenticates the input.
   */
  open(input: CipherInput): Uint8Array | undefined;
}

/** The arguments of one encryption or decryption. */
export interface CipherInput {
  readonly nonce: Uint8Array;
  readonly bytes: Uint8Array;
  readonly associatedData: Uint8Array;
}

/** The overhead of encryption version 1: the version byte, nonce and tag. */
export const SEAL_OVERHEAD_BYTES = 29;
/** The encryption version without padding. It is the only one that is sent. */
const SEAL_VERSION_UNPADDED = 1;
/** The legacy encryption version with PKCS#7 padding. */
const SEAL_VERSION_PADDED = 0;
const NONCE_END = 13;
const TAG_BYTES = 16;
const STREAM_HEADER_BYTES = 5;

/** Encrypts a packet's message. */
export function sealPacket(
  message: Uint8Array,
  options: { cipher: Cipher; label: Uint8Array },
): Uint8Array {
  return encryptMessage(message, options.cipher, options.label);
}

/**
 * Decrypts a packet. Returns undefined if it is malformed or fails
 * authentication.
 */
export function openSealedPacket(
  encrypted: Uint8Array,
  options: { cipher: Cipher; label: Uint8Array },
): Uint8Array | undefined {
  return decryptMessage(encrypted, options.cipher, options.label);
}

/** Encrypts a stream message and adds its length header. */
export function sealStream(
  message: Uint8Array,
  options: { cipher: Cipher; label: Uint8Array },
): Uint8Array {
  const header = new Uint8Array(STREAM_HEADER_BYTES);
  header[0] = MESSAGE_TYPE.encrypt;
  new DataView(header.buffer).setUint32(
    1,
    SEAL_OVERHEAD_BYTES + message.length,
  );
  const associatedData = concatBytes([header, options.label]);
  return concatBytes([
    header,
    encryptMessage(message, options.cipher, associatedData),
  ]);
}

/** The result of decrypting a stream message. */
export type StreamDecryptResult =
  | { readonly kind: "opened"; readonly message: Uint8Array }
  | { readonly kind: "incomplete" }
  | { readonly kind: "rejected"; readonly reason: string };

/** Decrypts a stream message once it has been received completely. */
export function openSealedStream(
  bytes: Uint8Array,
  options: { cipher: Cipher; label: Uint8Array },
): StreamDecryptResult {
  if (bytes.length < STREAM_HEADER_BYTES) return { kind: "incomplete" };
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const length = view.getUint32(1);
  if (length > STREAM_BYTES_MAX) {
    return {
      kind: "rejected",
      reason: `message of ${length} bytes is too large`,
    };
  }
  const end = STREAM_HEADER_BYTES + length;
  if (bytes.length < end) return { kind: "incomplete" };
  const header = bytes.subarray(0, STREAM_HEADER_BYTES);
  const message = decryptMessage(
    bytes.subarray(STREAM_HEADER_BYTES, end),
    options.cipher,
    concatBytes([header, options.label]),
  );
  if (message !== undefined) return { kind: "opened", message };
  return { kind: "rejected", reason: "no key opens the message" };
}

function encryptMessage(
  message: Uint8Array,
  cipher: Cipher,
  associatedData: Uint8Array,
): Uint8Array {
  const nonce = cipher.nonce();
  const sealed = cipher.seal({ nonce, bytes: message, associatedData });
  return concatBytes([Uint8Array.of(SEAL_VERSION_UNPADDED), nonce, sealed]);
}

function decryptMessage(
  encrypted: Uint8Array,
  cipher: Cipher,
  associatedData: Uint8Array,
): Uint8Array | undefined {
  const version = encrypted[0];
  if (version !== SEAL_VERSION_UNPADDED && version !== SEAL_VERSION_PADDED) {
    return undefined;
  }
  if (encrypted.length < NONCE_END + TAG_BYTES) return undefined;
  const plaintext = cipher.open({
    nonce: encrypted.subarray(1, NONCE_END),
    bytes: encrypted.subarray(NONCE_END),
    associatedData,
  });
  if (plaintext === undefined || version === SEAL_VERSION_UNPADDED) {
    return plaintext;
  }
  return withoutPadding(plaintext);
}

/**
 * Strips PKCS#7 padding, whose last byte is its length. Returns undefined if it
 * is invalid.
 */
function withoutPadding(plaintext: Uint8Array): Uint8Array | undefined {
  const paddingBytes = plaintext.at(-1) ?? 0;
  if (paddingBytes === 0 || paddingBytes > plaintext.length) return undefined;
  return plaintext.subarray(0, plaintext.length - paddingBytes);
}
