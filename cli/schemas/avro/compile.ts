/** Compiles Avro schemas. docs/reference/schemas.md describes the JSON of each type. */
import { EMPTY_BYTES } from "../../../core/bytes/bytes.ts";
import { parseExactJson } from "../exact_json.ts";
import type { CompiledSchema, SchemaSource } from "../types.ts";
import { decodeAvro } from "./decode.ts";
import { encodeAvro } from "./encode.ts";
import { parseAvroSchema } from "./parse_schema.ts";
import { UnionLayouts } from "./unions.ts";

/** Compiles a schema. Throws `invalid_argument` if it is invalid or exceeds a limit. */
export function compileAvro(source: SchemaSource): CompiledSchema {
  const type = parseAvroSchema(source);
  const layouts = new UnionLayouts();
  return {
    decode: (payload) => ({ json: decodeAvro(payload, type, layouts) }),
    createEncoder: () => ({
      indexes: EMPTY_BYTES,
      encode: (json) => encodeAvro(parseExactJson(json), type, layouts),
    }),
  };
}
