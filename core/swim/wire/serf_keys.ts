/**
 * Encodes and decodes the payloads of Serf's key queries, which change the
 * encryption keys on all members. A request is type 7 and `{Key}` with the raw
 * key. A response is type 8 and `{Keys, Message, PrimaryKey, Result}` with keys
 * in base64.
 */
import {
  array,
  BOOLEAN,
  copied,
  decodeTyped,
  encodeTyped,
  raw,
  struct,
  text,
} from "./msgpack_layout.ts";
import { SERF_TYPE } from "./serf_messages.ts";

/** An operation on a keyring. "use" makes an installed key the primary key. */
export type KeyOperation = "install" | "use" | "remove" | "list";

/** The query name that Serf uses for each operation. */
export const KEY_QUERIES: Readonly<Record<KeyOperation, string>> = {
  install: "_serf_install-key",
  use: "_serf_use-key",
  remove: "_serf_remove-key",
  list: "_serf_list-keys",
};

/** One member's response to a key query. */
export interface KeyResponse {
  readonly isSuccess: boolean;
  /** The error message if the operation failed. */
  readonly message: string;
  /** All keys in base64. Set only in responses to "list". */
  readonly keys: readonly string[];
  /**
   * The primary key, which encrypts, in base64. Set only in responses to
   * "list".
   */
  readonly primaryKey: string;
}

/** A summary of all members' responses to a key query. */
export interface KeyReport {
  /** Number of live members when the query was sent. */
  readonly nodeCount: number;
  /** Number of members that responded. The name is part of the public API. */
  readonly answerCount: number;
  readonly failures: readonly {
    readonly node: string;
    readonly message: string;
  }[];
  /**
   * The keys that a "list" request found, each with the number of members that
   * have it installed and the number that use it as their primary key.
   */
  readonly keys: readonly {
    readonly key: string;
    readonly installedCount: number;
    readonly primaryCount: number;
  }[];
}

const KEY_BYTES_MAX = 32;
const KEYS_MAX = 64;
const TEXT = text(512);

const REQUEST = struct<{ key: Uint8Array | undefined }>({
  key: ["Key", { ...copied(raw(KEY_BYTES_MAX)), zero: undefined }],
});
const RESPONSE = struct({
  isSuccess: ["Result", BOOLEAN],
  message: ["Message", TEXT],
  keys: ["Keys", array(TEXT, KEYS_MAX)],
  primaryKey: ["PrimaryKey", TEXT],
});

/**
 * Returns the operation for a query name, or undefined if it is not a key
 * query.
 */
export function findKeyOperation(queryName: string): KeyOperation | undefined {
  const operations: readonly KeyOperation[] = [
    "install",
    "use",
    "remove",
    "list",
  ];
  return operations.find((operation) => KEY_QUERIES[operation] === queryName);
}

/** Encodes the payload of a key query. */
export function encodeKeyRequest(key: Uint8Array): Uint8Array {
  return encodeTyped(SERF_TYPE.keyRequest, REQUEST, { key });
}

/**
 * Returns the raw key of a request, or undefined if the payload is malformed or
 * has no key.
 */
export function decodeKeyRequest(payload: Uint8Array): Uint8Array | undefined {
  return decodeTyped(SERF_TYPE.keyRequest, REQUEST, payload)?.key;
}

/** Encodes the response to a key query. */
export function encodeKeyResponse(response: KeyResponse): Uint8Array {
  return encodeTyped(SERF_TYPE.keyResponse, RESPONSE, response);
}

/**
 * Decodes the response to a key query. Returns undefined if it is malformed.
 */
export function decodeKeyResponse(
  payload: Uint8Array,
): KeyResponse | undefined {
  return decodeTyped(SERF_TYPE.keyResponse, RESPONSE, payload);
}
