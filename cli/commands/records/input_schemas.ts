/** Reads the fields of a JSON record that name its schemas, as `consume --json` prints them. */
import { ProglogError } from "../../../core/errors.ts";
import type { NewRecord } from "../../../core/log/record/record.ts";
import {
  type Fields,
  isPresent,
} from "../../../core/log/record/record_forms.ts";
import {
  describeType,
  invalidArgumentError,
} from "../../../core/text/arguments.ts";
import type { FieldRole, SchemaIdentity } from "../../schemas/types.ts";
import { isUuid } from "../../schemas/uuid.ts";

/** The origin of the key or value of a JSON record. */
export type FieldOrigin =
  /** JSON text that was decoded with this schema. */
  | SchemaIdentity
  /** Binary or undecodable data, which keeps its bytes. */
  | "bytes"
  /** A consumer has printed it without a schema. */
  | "consumed";

/** A record before it is encoded. A key or value without an origin was written as JSON. */
export interface InputRecord extends NewRecord {
  readonly origins?: Partial<Record<FieldRole, FieldOrigin | undefined>>;
}

const SCHEMA_FIELDS: readonly string[] = ["key", "value"].flatMap((role) =>
  ["id", "message", "error"].map((part) => `${role}_schema_${part}`)
);

/**
 * Separates the fields about schemas from the others. It returns origins only for an
 * encoder. Throws `invalid_argument` if a field is invalid, or needs a missing encoder.
 */
export function splitSchemaFields(
  input: unknown,
  { hasEncoder }: { readonly hasEncoder: boolean },
): { readonly fields: unknown } & Pick<InputRecord, "origins"> {
  if (typeof input !== "object" || input === null) return { fields: input };
  const record = input as Fields;
  const hasSchemaFields = SCHEMA_FIELDS.some((name) => name in record);
  if (!hasSchemaFields && !hasEncoder) return { fields: input };
  const origins = {
    key: readOrigin(record, "key"),
    value: readOrigin(record, "value"),
  };
  const fields = hasSchemaFields ? omitSchemaFields(record) : input;
  if (hasEncoder) return { fields, origins };
  for (const role of ["value", "key"] as const) {
    if (typeof origins[role] === "object") throw missingRegistryError(role);
  }
  return { fields };
}

/** Returns the error for a record that names a schema, if the command has no registry. */
export function missingRegistryError(role: FieldRole): ProglogError {
  return new ProglogError(
    "invalid_argument",
    `The field "${role}_schema_id" requires --schema-registry, which encodes the ${role} again`,
  );
}

function omitSchemaFields(record: Fields): Fields {
  return Object.fromEntries(
    Object.entries(record).filter(([name]) => !SCHEMA_FIELDS.includes(name)),
  );
}

function readOrigin(record: Fields, role: FieldRole): FieldOrigin | undefined {
  const id = record[`${role}_schema_id`] ?? undefined;
  const message = record[`${role}_schema_message`] ?? undefined;
  if (id !== undefined || message !== undefined) {
    return toIdentity({ id, message }, role);
  }
  const isBytes = [`${role}_schema_error`, `${role}_base64`, `${role}Base64`]
    .some((name) => isPresent(record[name]));
  if (isBytes) return "bytes";
  return "offset" in record ? "consumed" : undefined;
}

function toIdentity({ id, message }: Fields, role: FieldRole): SchemaIdentity {
  const isId = typeof id === "number" && Number.isInteger(id) && id >= 0;
  const isGuid = typeof id === "string" && isUuid(id);
  if (!isId && !isGuid) {
    throw invalidArgumentError(`${role}_schema_id`, {
      actual: describeType(id),
      expected: "a whole number or a GUID",
    });
  }
  if (message === undefined || typeof message === "string") {
    return { id, message };
  }
  throw invalidArgumentError(`${role}_schema_message`, {
    actual: describeType(message),
    expected: "the name of a Protobuf message",
  });
}
