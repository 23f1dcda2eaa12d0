/**
 * Decides when the value of a union is plain, and when it is wrapped as {"TYPE": value}.
 * The decoder and the encoder share this rule, so that a value keeps its branch.
 *
 * A value is plain if its branch owns its kind of JSON. The owner is the only branch that
 * usually has that kind. If no branch does, it is the only one that sometimes has it, as
 * a `long` beyond 2^53 is a string.
 */
import { JsonNumber, type JsonValue } from "../exact_json.ts";
import {
  type AvroType,
  type Branch,
  DURATION_FIELDS,
  type UnionType,
} from "./types.ts";

/** A kind of JSON value. */
export type JsonKind =
  | "null"
  | "boolean"
  | "number"
  | "string"
  | "array"
  | "object";

/** How the JSON of a union identifies the branch. */
export interface UnionLayout {
  /** The branch of each kind of plain value. */
  readonly owners: ReadonlyMap<JsonKind, Branch>;
  /** The branches by the key of their wrapper. It is empty if a map owns objects. */
  readonly wrappers: ReadonlyMap<string, Branch>;
}

/** Computes the layouts of the unions of one schema, each once. */
export class UnionLayouts {
  readonly #layouts = new Map<UnionType, UnionLayout>();

  /** Returns the layout of a union. */
  get(union: UnionType): UnionLayout {
    return this.#layouts.getOrInsertComputed(union, computeLayout);
  }
}

/** Returns the kind of a parsed value. */
export function getKindOfValue(value: JsonValue): JsonKind {
  if (value === null) return "null";
  if (value instanceof JsonNumber) return "number";
  if (value instanceof Map) return "object";
  if (Array.isArray(value)) return "array";
  return typeof value === "string" ? "string" : "boolean";
}

/** Returns the usual kind of the JSON of a type, and the other kind that it may have. */
export function getKinds(type: AvroType): [usual: JsonKind, other?: JsonKind] {
  switch (type.kind) {
    case "null":
    case "boolean":
    case "string":
    case "array":
      return [type.kind];
    case "int":
    case "long":
      if (type.time !== undefined) return ["string", "number"];
      return type.kind === "int" ? ["number"] : ["number", "string"];
    case "float":
    case "double":
      return ["number", "string"];
    case "enum":
      return ["string"];
    case "binary":
      if (type.logical?.kind === "decimal") return ["string", "number"];
      return [type.logical?.kind === "duration" ? "object" : "string"];
    default:
      return ["object"];
  }
}

function computeLayout({ branches }: UnionType): UnionLayout {
  const usual = Map.groupBy(branches, ({ type }) => getKinds(type)[0]);
  const other = Map.groupBy(branches, ({ type }) => getKinds(type)[1]);
  const owners = new Map<JsonKind, Branch>();
  for (const [kind, [first, second]] of new Map([...other, ...usual])) {
    if (kind && first && !second) owners.set(kind, first);
  }
  const wrappers = new Map(branches.map((branch) => [branch.name, branch]));
  // A plain object must not look like a wrapper.
  const objectType = owners.get("object")?.type;
  if (objectType?.kind === "map") {
    const needsWrappers = branches.some((branch) =>
      getKinds(branch.type).some((kind) => kind && owners.get(kind) !== branch)
    );
    if (needsWrappers) owners.delete("object");
    else wrappers.clear();
  } else if (objectType !== undefined) {
    const keys = objectType.kind === "record"
      ? [...objectType.fields.keys()]
      : DURATION_FIELDS;
    if (keys.some((key) => wrappers.has(key))) owners.delete("object");
  }
  return { owners, wrappers };
}
