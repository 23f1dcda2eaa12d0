/**
 * Plain views of the generated message types. The service layer uses them as
 * its data model wherever a separate type would only duplicate a message.
 */
import type { DescMethod, Message } from "@bufbuild/protobuf";

/** The descriptor of a method of the API. It identifies an operation of the service. */
export type ApiMethod = DescMethod;

/** A decoded message as plain data, with numbers in place of bigints. */
export type Plain<T> = T extends bigint ? number
  : T extends Uint8Array ? T
  : T extends readonly (infer Item)[] ? readonly Plain<Item>[]
  : T extends Message
    ? { readonly [Name in keyof Omit<T, keyof Message>]: Plain<T[Name]> }
  : T;

/** The input for encoding a message: every field is optional, and bigints may be numbers. */
export type Fields<T> = T extends bigint ? bigint | number
  : T extends Uint8Array ? T
  : T extends readonly (infer Item)[] ? readonly Fields<Item>[]
  : T extends Message ? {
      readonly [Name in keyof Omit<T, keyof Message>]?:
        | Fields<T[Name]>
        | undefined;
    }
  : T;
