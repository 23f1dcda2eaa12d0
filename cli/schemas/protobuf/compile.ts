/** Compiles a Protobuf schema into a decoder and encoders of its messages. */
import type { DescMessage } from "../../../net/rpc/protobuf_reflection.ts";
import { fieldError } from "../exact_json.ts";
import type { CompiledSchema, SchemaSource } from "../types.ts";
import { decodeMessage } from "./decode.ts";
import { encodeMessage } from "./encode.ts";
import { type LinkedSchema, linkSchema, qualify } from "./link.ts";
import { encodeIndexes, findMessage, readIndexes } from "./message_indexes.ts";
import { MessageTypes } from "./message_types.ts";

/** The most messages that an error lists. */
const LISTED_MESSAGES_MAX = 10;

/**
 * Compiles .proto text, or a FileDescriptorProto in base64. Throws `invalid_argument` if
 * the schema is invalid or too large.
 */
export function compileProtobuf(source: SchemaSource): CompiledSchema {
  const schema = linkSchema(source);
  const types = new MessageTypes(schema.registry);
  return {
    decode(payload, headerIndexes) {
      const { indexes, rest } = readIndexes(headerIndexes ?? payload);
      const type = findMessage(schema, indexes);
      const bytes = headerIndexes === undefined ? rest : payload;
      const json = decodeMessage(types, type, bytes);
      return { json, message: type.typeName };
    },
    createEncoder(name) {
      const type = name === undefined
        ? findMessage(schema, [0])
        : findMessageByName(schema, name);
      return {
        message: type.typeName,
        indexes: encodeIndexes(type),
        encode: (json) => encodeMessage(types, type, json),
      };
    },
  };
}

/** Returns a message of the schema's own file. Its name may omit the package. */
function findMessageByName(
  { file, registry }: LinkedSchema,
  name: string,
): DescMessage {
  const messages = [...registry].filter((type): type is DescMessage =>
    type.kind === "message" && type.file.proto === file
  );
  const message = messages.find(({ typeName }) => typeName === name) ??
    messages.find(({ typeName }) => typeName === qualify(file.package, name));
  if (message !== undefined) return message;
  const names = messages.map(({ typeName }) => typeName);
  if (names.length > LISTED_MESSAGES_MAX) {
    names.splice(LISTED_MESSAGES_MAX, Infinity, "...");
  }
  throw fieldError(
    [],
    `the schema has no message "${name}", only: ${names.join(", ")}`,
  );
}
