/** Compiles Avro schemas. docs/reference/schemas.md describes the JSON of each type. */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import { parseExactJson } from "../exact_json.ts";
import type { CompiledSchema, SchemaSource } from "../types.ts";
import { decodeAvro } from "./decode.ts";
import { encodeAvro } from "./encode.ts";
import { parseAvroSchema } from "./parse_schema.ts";
import type { AvroType } from "./types.ts";
import { UnionLayouts } from "./unions.ts";

/** Compiles a schema. Throws `invalid_argument` if it is invalid or exceeds a limit. */
export function compileAvro(source: SchemaSource): CompiledSchema {
  const type = omitLength(parseAvroSchema(source));
  const layouts = new UnionLayouts();
  return {
    decode: (payload) => ({ json: decodeAvro(payload, type, layouts) }),
    createEncoder: () => ({
      indexes: EMPTY_BYTES,
      encode: (json) => encodeAvro(parseExactJson(json), type, layouts),
    }),
  };
}

/**
 * Returns the type of a whole payload. If that is `bytes`, with any logical type,
 * Confluent's serializers write the bytes without their length.
 */
function omitLength(root: AvroType): AvroType {
  const isBytes = root.kind === "binary" && root.sizeBytes === undefined;
  return isBytes ? { ...root, isWholePayload: true } : root;
}
