/** The type of a protobuf message as the console receives it. */

/**
 * The JSON form of a protobuf message, in which 64-bit integers and bytes are
 * strings.
 */
export type Json<T> = T extends bigint | Uint8Array ? string
  : T extends readonly (infer Item)[] ? readonly Json<Item>[]
  : T extends object
    ? { readonly [Name in keyof T as FieldName<Name>]: Json<T[Name]> }
  : T;

/** Excludes protobuf's internal fields, whose names start with "$". */
type FieldName<Name> = Name extends `$${string}` ? never : Name;
