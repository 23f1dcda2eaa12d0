/** Checks encoded replicated states. */
import type { Sections } from "../../core/cluster/sections.ts";
import { isProglogError } from "../../core/errors.ts";

/** Reports whether a state decodes with the options of `sections`. Throws on a bug. */
export function isReadable(sections: Sections, bytes: Uint8Array): boolean {
  try {
    sections.createEmpty().reset(bytes);
    return true;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return false;
  }
}
