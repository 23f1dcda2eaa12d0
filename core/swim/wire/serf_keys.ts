/**
 * Encodes and decodes the payloads of Serf's key queries, which change the
 * encryption keys on all members. A request is type 7 and `{Key}` with the raw
 * key. A response is type 8 and `{Keys, Message, PrimaryKey, Result}` with keys
 * in base64.
 */
import { MsgpackReader } from "./msgpack_reader.ts";
import { MsgpackWriter } from "./msgpack_writer.ts";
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
const TEXT_BYTES_MAX = 512;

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
  return new MsgpackWriter().byte(SERF_TYPE.keyRequest).map(1)
    .text("Key").raw(key).finish();
}

/**
 * Returns the raw key of a request, or undefined if the payload is malformed or
 * has no key.
 */
export function decodeKeyRequest(payload: Uint8Array): Uint8Array | undefined {
  if (payload[0] !== SERF_TYPE.keyRequest) return undefined;
  const reader = new MsgpackReader(payload, 1);
  let key: Uint8Array | undefined;
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    if (reader.text() === "Key") key = reader.raw(KEY_BYTES_MAX).slice();
    else reader.skip();
  }
  return reader.ok ? key : undefined;
}

/** Encodes the response to a key query. */
export function encodeKeyResponse(response: KeyResponse): Uint8Array {
  const writer = new MsgpackWriter().byte(SERF_TYPE.keyResponse).map(4);
  writer.text("Keys").array(response.keys.length);
  for (const key of response.keys) writer.text(key);
  return writer.text("Message").text(response.message)
    .text("PrimaryKey").text(response.primaryKey)
    .text("Result").boolean(response.isSuccess).finish();
}

/**
 * Decodes the response to a key query. Returns undefined if it is malformed.
 */
export function decodeKeyResponse(
  payload: Uint8Array,
): KeyResponse | undefined {
  if (payload[0] !== SERF_TYPE.keyResponse) return undefined;
  const reader = new MsgpackReader(payload, 1);
  let [isSuccess, message, primaryKey] = [false, "", ""];
  const keys: string[] = [];
  for (let remaining = reader.map(); remaining > 0 && reader.ok; remaining--) {
    const field = reader.text();
    if (field === "Result") isSuccess = reader.boolean();
    else if (field === "Message") message = reader.text(TEXT_BYTES_MAX);
    else if (field === "PrimaryKey") primaryKey = reader.text(TEXT_BYTES_MAX);
    else if (field === "Keys") {
      for (
        let keysLeft = reader.array(KEYS_MAX);
        keysLeft > 0 && reader.ok;
        keysLeft--
      ) {
        keys.push(reader.text(TEXT_BYTES_MAX));
      }
    } else reader.skip();
  }
  return reader.ok ? { isSuccess, message, keys, primaryKey } : undefined;
}
