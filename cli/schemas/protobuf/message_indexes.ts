/**
 * The message indexes of Confluent's wire format, which select a message of a schema:
 * its position in the file, then its position in each enclosing message.
 *
 *     | count | index | ... |    zigzag varints; the count 0 means the single index 0
 *
 * A descriptor lists the entry type of a map among the nested messages, so it has a
 * position. In .proto text, only the declared messages have one, as in Confluent's registry.
 */
import {
  BinaryReader,
  BinaryWriter,
  type DescMessage,
  type DescriptorProto,
} from "../../../net/rpc/protobuf_reflection.ts";
import { fieldError } from "../exact_json.ts";
import { SCHEMA_DEPTH_MAX } from "../limits.ts";
import { type LinkedSchema, qualify } from "./link.ts";

/** Returns the indexes that lead `bytes`, and the rest. Throws `invalid_argument`. */
export function readIndexes(
  bytes: Uint8Array,
): { indexes: number[]; rest: Uint8Array } {
  const reader = new BinaryReader(bytes);
  const read = (): number => {
    try {
      return Number(reader.sint64());
    } catch {
      throw fieldError([], "the message indexes are truncated");
    }
  };
  const count = read();
  if (count < 0 || count > SCHEMA_DEPTH_MAX) {
    throw fieldError([], `the count of message indexes is ${count}`);
  }
  const indexes = count === 0 ? [0] : Array.from({ length: count }, read);
  return { indexes, rest: bytes.subarray(reader.pos) };
}

/** Returns the message that indexes select. Throws `invalid_argument` if there is none. */
export function findMessage(
  { file, registry }: LinkedSchema,
  indexes: readonly number[],
): DescMessage {
  let name = file.package;
  let siblings: readonly DescriptorProto[] = file.messageType;
  for (const index of indexes) {
    const message = selectMessage(siblings, index);
    name = qualify(name, message?.name ?? "?");
    siblings = message?.nestedType ?? [];
  }
  const message = registry.getMessage(name);
  if (message !== undefined) return message;
  throw fieldError(
    [],
    `the schema has no message with the indexes [${indexes.join(", ")}]`,
  );
}

/**
 * Returns the message at an index. No record has the entry type of a map, so such an
 * index comes from generated code, which counts entry types in the order of declaration.
 * That order is unknown here, but it does not matter if there is only one candidate.
 */
function selectMessage(
  siblings: readonly DescriptorProto[],
  index: number,
): DescriptorProto | undefined {
  if (!siblings[index]?.options?.mapEntry) return siblings[index];
  const declared = siblings.filter(({ options }) => !options?.mapEntry);
  return declared.length === 1 ? declared[0] : undefined;
}

/** Returns the encoded indexes of a message. */
export function encodeIndexes(message: DescMessage): Uint8Array {
  const indexes: number[] = [];
  for (let at: DescMessage | undefined = message; at; at = at.parent) {
    const siblings = at.parent?.proto.nestedType ?? at.file.proto.messageType;
    indexes.unshift(siblings.indexOf(at.proto));
  }
  if (indexes.length === 1 && indexes[0] === 0) return Uint8Array.of(0);
  const writer = new BinaryWriter().sint32(indexes.length);
  for (const index of indexes) writer.sint32(index);
  return writer.finish();
}
