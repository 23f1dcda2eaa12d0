/**
 * Narrows `details.kind` to `ErrorKind` during `deno task check`, so that an undeclared
 * or misspelt kind is a type error. Nothing imports this file.
 */
import type { ErrorKind } from "../../core/error_kinds.ts";

declare module "../../core/errors.ts" {
  interface TypedDetails {
    readonly kind?: ErrorKind;
  }
}
