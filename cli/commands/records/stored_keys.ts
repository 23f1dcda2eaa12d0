/** Finds the bytes under which a typed key may be stored, given the schemas of its topic. */
import { isProglogError } from "../../../core/errors.ts";
import type { Encoder, Schemas } from "../../schemas/types.ts";
import { encodeKey, listKeyEncoders } from "../../schemas/keys.ts";
import { ID_BYTES } from "../../schemas/framing.ts";
import {
  describeSelector,
  requireEncoder,
  toSelector,
} from "./record_encoder.ts";
import type { SchemaChoice } from "./schema_options.ts";

/** A form in which a key may be stored. */
export interface StoredKey {
  readonly bytes: Uint8Array;
  /** Whether the bytes lack the schema's ID, so that only a record with its header matches. */
  readonly needsHeader: boolean;
}

/** The forms of a key, and the reason why no schema encodes it, if so. */
export interface StoredKeys {
  readonly keys: readonly StoredKey[];
  readonly mismatch: string | undefined;
}

/** Returns a key as plain text, and as each selected schema that it fits encodes it. */
export async function listStoredKeys(
  text: string,
  { schemas, topic, choice }: {
    readonly schemas: Schemas;
    readonly topic: string;
    readonly choice: Exclude<SchemaChoice, "none"> | undefined;
  },
): Promise<StoredKeys> {
  const plain = new TextEncoder().encode(text);
  const keys = new Map<string, StoredKey>([
    [plain.toBase64(), { bytes: plain, needsHeader: false }],
  ]);
  const add = (bytes: Uint8Array, needsHeader: boolean): void => {
    if (bytes.length === 0 || keys.has(bytes.toBase64())) return;
    keys.set(bytes.toBase64(), { bytes, needsHeader });
  };
  const use = { topic, role: "key", isLookup: true } as const;
  const selector = await toSelector(schemas, choice, use);
  const isSubject = "subject" in selector && selector.version === undefined;
  const encoders = isSubject
    ? await listKeyEncoders(schemas, topic, selector)
    : [];
  if (encoders.length === 0 && choice !== undefined) {
    encoders.push(await requireEncoder(schemas, selector, use));
  }
  let mismatch = `the registry has no ${
    describeSelector(selector)
  }, so only the plain key was looked up`;
  let hasFit = false;
  for (const encoder of encoders) {
    try {
      const bytes = encodeKey(encoder, text);
      const isInHeader = encoder.createHeader("key") !== undefined;
      add(bytes, isInHeader);
      if (!isInHeader) add(stripPrefix(bytes, encoder), true);
      hasFit = true;
    } catch (error) {
      if (!isProglogError(error, "invalid_argument")) throw error;
      mismatch =
        `the key does not fit schema ${encoder.schema.id}: ${error.message}`;
    }
  }
  return { keys: [...keys.values()], mismatch: hasFit ? undefined : mismatch };
}

/** Removes the schema's ID and Protobuf's message indexes, which a header would hold. */
function stripPrefix(bytes: Uint8Array, { format }: Encoder): Uint8Array {
  let position = ID_BYTES;
  if (format === "PROTOBUF") {
    // The count is a zigzag varint. Limits on nesting keep it within one byte.
    let indexCount = bytes[position++]! >> 1;
    while (indexCount > 0) if (bytes[position++]! < 0x80) indexCount -= 1;
  }
  return bytes.subarray(position);
}
