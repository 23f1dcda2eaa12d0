/** The arrays of a message that is being written. */

/** An array, or a sequence whose elements are computed as they are written. */
export interface Elements<T> {
  readonly length: number;
  at(index: number): T | undefined;
}

/**
 * Like `items.map`, but converts each item when it is written, which may be in a
 * later turn of the event loop. `items` must not change until then.
 */
export function mapLazily<T, U>(
  items: Elements<T>,
  convert: (item: T, index: number) => U,
): Elements<U> {
  return {
    length: items.length,
    at: (index) => convert(items.at(index)!, index),
  };
}

/** The element type of an optional array field. */
export type ElementOf<Field> = NonNullable<Field> extends Elements<infer T> ? T
  : never;

/** A value of a message in which `Elements` can replace any array of structures. */
export type Lazy<T> = T extends Uint8Array | readonly Uint8Array[] ? T
  : T extends readonly (infer Element)[] ? Elements<Lazy<Element>>
  : T extends object ? { readonly [Name in keyof T]: Lazy<T[Name]> }
  : T;
