/** Arrays that are too long to encode in one turn of the event loop. */
import { array, type Type } from "./schema.ts";

/** The elements of an array, encoded in the version of their message. */
export interface EncodedElements {
  readonly count: number;
  readonly chunks: readonly Uint8Array[];
}

/** Returns an array type that can also be written from encoded elements. */
export function longArray<Value, Input>(
  element: Type<Value, Input>,
): Type<readonly Value[], readonly Input[] | EncodedElements> {
  const plain = array(element);
  return {
    ...plain,
    write(writer, value) {
      if (!("chunks" in value)) return plain.write(writer, value);
      writer.length(value.count);
      for (const chunk of value.chunks) writer.raw(chunk);
    },
  };
}
