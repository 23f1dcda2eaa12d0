/** Checks an error by its code and facts, whatever its wording. */
import assert from "node:assert/strict";
import {
  type ErrorCode,
  type ErrorDetails,
  isProglogError,
} from "../../core/errors.ts";

/** The code and the details that a test expects of a `ProglogError`. */
export interface ExpectedError {
  readonly code: ErrorCode;
  /** Some of the details, such as the kind. The error may have more. */
  readonly details: ErrorDetails;
  /** The facts that only the message has, such as a name or a number. */
  readonly message?: RegExp;
}

/** Returns a validator for `assert.throws` and `assert.rejects`. */
export function errorWith(
  { code, details, message }: ExpectedError,
): (error: unknown) => true {
  return (error) => {
    assert.ok(error instanceof Error, `Not an error: ${error}`);
    assert.partialDeepStrictEqual({ ...error }, { code, details });
    if (message !== undefined) assert.match(error.message, message);
    return true;
  };
}

/** Asserts that `action` throws an error with this code, and returns its message. */
export function catchMessage(code: ErrorCode, action: () => unknown): string {
  try {
    action();
  } catch (error) {
    if (isProglogError(error, code)) return error.message;
    throw error;
  }
  assert.fail(`Expected an error with the code ${code}`);
}
