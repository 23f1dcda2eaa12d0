/** The types of a parsed Avro schema. Those of a recursive schema form a cycle. */
import type { JsonValue } from "../exact_json.ts";

/** An Avro type. */
export type AvroType =
  | { readonly kind: "null" | "boolean" }
  | { readonly kind: "float" | "double" }
  | IntegerType
  | { readonly kind: "string"; readonly isUuid: boolean }
  | BinaryType
  | { readonly kind: "enum"; readonly symbols: readonly string[] }
  | { readonly kind: "array" | "map"; readonly items: AvroType }
  | RecordType
  | UnionType;

/** An `int` or a `long`, which may count days or fractions of a second. */
export interface IntegerType {
  readonly kind: "int" | "long";
  readonly time: TimeType | undefined;
}

/** A logical type of dates and times. */
export interface TimeType {
  readonly kind: "date" | "time" | "timestamp" | "local-timestamp";
  /** The number of digits of the fraction of a second. */
  readonly digits: number;
}

/** A `bytes`, or a `fixed` if it has a size. */
export interface BinaryType {
  readonly kind: "binary";
  readonly sizeBytes: number | undefined;
  /** Whether the bytes fill the payload, and no length precedes them. */
  readonly isWholePayload?: boolean;
  readonly logical:
    | DecimalType
    | { readonly kind: "uuid" | "duration" }
    | undefined;
}

/** The logical type `decimal`. */
export interface DecimalType {
  readonly kind: "decimal";
  readonly precision: number;
  readonly scale: number;
}

/** A record, whose fields are in the order of their encoding. */
export interface RecordType {
  readonly kind: "record";
  readonly fields: ReadonlyMap<string, Field>;
}

/** A field of a record. */
export interface Field {
  /** The name as a JSON string. */
  readonly quotedName: string;
  readonly type: AvroType;
  /** The default, in the notation of the Avro specification. */
  readonly defaultValue: JsonValue | undefined;
}

/** A union, whose branches are in the order of their indexes. */
export interface UnionType {
  readonly kind: "union";
  readonly branches: readonly Branch[];
}

/** A branch of a union. */
export interface Branch {
  readonly index: number;
  /** The full name of a named type, or else the type, such as "long". */
  readonly name: string;
  readonly type: AvroType;
}

/** The fields of the JSON of a `duration`, each an unsigned 32-bit integer. */
export const DURATION_FIELDS = ["months", "days", "milliseconds"] as const;
