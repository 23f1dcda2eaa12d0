/**
 * The errors of the resumable store, which stores streams of AI model output,
 * called answers.
 */

/**
 * The code of a `ResumableStoreError`. The first three have the same meaning as
 * in assistant-stream.
 *
 * - `missing`: the answer does not exist, or was deleted and acquired again.
 * - `finalized`: the answer has already ended.
 * - `invalid-id`: the id is empty or is not valid text.
 * - `truncated`: a trim, retention or a restore removed a part of the answer.
 * - `unavailable`: no agent served the request within `retryTimeoutMs`.
 * - `rejected`: an agent rejected the request, for example for a missing permission.
 */
export type ResumableErrorCode =
  | "missing"
  | "finalized"
  | "invalid-id"
  | "truncated"
  | "unavailable"
  | "rejected";

/**
 * The error of a failed store operation. Reading an answer that was finalized
 * with an error throws a plain `Error` instead.
 */
export class ResumableStoreError extends Error {
  /** Always "ResumableStoreError". */
  override readonly name: string = "ResumableStoreError";
  /** The machine-readable reason for the failure. */
  readonly code: ResumableErrorCode;

  /** Creates an error with a code, a message and an optional cause. */
  constructor(
    code: ResumableErrorCode,
    message: string,
    options?: ErrorOptions,
  ) {
    super(message, options);
    this.code = code;
  }
}

/** The reasons for which an agent rejects a well-formed request. */
export const REJECTIONS = [
  "missing",
  "superseded",
  "finalized",
  "truncated",
] as const;

/** One of `REJECTIONS`. */
export type Rejection = typeof REJECTIONS[number];

/** Returns the error for a rejected request about the answer `id`. */
export function rejectionError(
  id: string,
  rejection: Rejection,
): ResumableStoreError {
  switch (rejection) {
    case "missing":
      return new ResumableStoreError(
        "missing",
        `There is no answer ${id}: it was never acquired, has expired, or was deleted or renamed`,
      );
    case "superseded":
      return new ResumableStoreError(
        "missing",
        `The answer ${id} was superseded by a new acquisition`,
      );
    case "finalized":
      return new ResumableStoreError(
        "finalized",
        `The answer ${id} is closed: it was already finalized`,
      );
    case "truncated":
      return new ResumableStoreError(
        "truncated",
        `The answer ${id} is incomplete: a trim, retention or a restore removed a part of it`,
      );
  }
}
