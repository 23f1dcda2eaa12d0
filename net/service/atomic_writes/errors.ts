/** The errors of transactions. Each names the part of the request that failed. */
import { assert } from "../../../core/assert.ts";
import type { AtomicResult } from "../../../core/cluster/atomic_writes/commands.ts";
import { isProglogError, ProglogError } from "../../../core/errors.ts";
import { DEFAULT_LOG, quoteName } from "../../../core/names.ts";
import { describeReader } from "../../../core/cluster/logs/log_descriptions.ts";
import { capitalize } from "../../../core/text/vocabulary.ts";
import type { TransactRequest } from "../../rpc/types.ts";
import { ledgerMissingError } from "../ledger/types.ts";

/** The name of a list of parts in a request. */
type PartList = "appends" | "commits" | "jobs";
/** The result of a transaction that was not applied. */
type Failure = Exclude<AtomicResult, { kind: "applied" | "duplicate" }>;
type ErrorFields = Pick<ProglogError, "code" | "message" | "details">;

/** Maps one list of a request, and adds the name of the part to an error. */
export function mapParts<List extends PartList, Result>(
  request: TransactRequest,
  list: List,
  convert: (part: TransactRequest[List][number], position: number) => Result,
): Result[] {
  return request[list].map((part, position) => {
    try {
      return convert(part, position);
    } catch (cause) {
      if (!isProglogError(cause)) throw cause;
      const { code, message, details } = withPart(cause, list, position);
      throw new ProglogError(code, message, {
        details,
        outcome: "not_done",
        cause,
      });
    }
  });
}

/** Returns the error for an invalid request. */
export function invalidTransactionError(reason: string): ProglogError {
  return new ProglogError("invalid_argument", `Invalid transaction: ${reason}`);
}

/** Throws `too_large` if a transaction exceeds a limit. */
export function checkLimit(
  unit: string,
  { count, limit }: { readonly count: number; readonly limit: number },
): void {
  if (count <= limit) return;
  throw new ProglogError(
    "too_large",
    `Cannot run a transaction with ${count} ${unit}: the limit is ${limit}; split it into smaller transactions`,
  );
}

/** Returns the error for a job that its worker cannot complete. */
export function jobLostError(offset: number): ProglogError {
  return new ProglogError(
    "fenced",
    `Cannot complete job ${offset}: it is finished, or this worker does not hold it`,
    { details: { kind: "job_lost", offset } },
  );
}

/** Encodes an error for a `reject` command. */
export function encodeError(
  { code, message, details }: ErrorFields,
): Uint8Array {
  return new TextEncoder().encode(JSON.stringify({ code, message, details }));
}

/**
 * Returns the error for a failure. The detail `decision` tells the client that no
 * earlier attempt of an idempotent request was or will be applied either.
 */
export function toError(
  failure: Failure,
  request: TransactRequest,
): ProglogError {
  const { producerId, sequence } = request;
  assert(
    failure.kind !== "key_table_full",
    "A transaction has added a key to the replicated table",
  );
  if (failure.kind === "ledger_missing") return ledgerMissingError();
  assert(
    failure.kind !== "store_conflict",
    "A transaction has changed a store",
  );
  if (failure.kind === "key_reused") return keyReusedError();
  if (failure.kind === "reused") {
    return invalidTransactionError(
      `producer ${producerId} has used sequence ${sequence} for a different request`,
    );
  }
  if (failure.kind === "superseded" && failure.sequence === sequence) {
    return new ProglogError(
      "fenced",
      `Cannot repeat sequence ${sequence} of producer ${producerId}: it has already run, and its result is no longer stored`,
      { outcome: "unknown" },
    );
  }
  if (failure.kind === "superseded") {
    return new ProglogError(
      "fenced",
      `Cannot run sequence ${sequence} of producer ${producerId}: it has already sent sequence ${failure.sequence}`,
      { outcome: "unknown" },
    );
  }
  const { code, message, details }: ErrorFields = failure.kind === "rejected"
    ? JSON.parse(new TextDecoder().decode(failure.error))
    : describeCondition(failure, request);
  return new ProglogError(code, message, {
    details: { ...details, decision: "rejected" },
    outcome: "not_done",
  });
}

function keyReusedError(): ProglogError {
  return new ProglogError(
    "invalid_argument",
    "Invalid transaction: its idempotency key was used by a transaction with other topics, commits or jobs",
    { details: { decision: "rejected" }, outcome: "not_done" },
  );
}

/** Describes a condition that did not hold. */
function describeCondition(
  failure: Extract<Failure, { position: number }>,
  { appends, commits, jobs }: TransactRequest,
): ErrorFields {
  const { position } = failure;
  const [append, commit] = [appends[position], commits[position]];
  const log = append?.topic || append?.log || DEFAULT_LOG;
  const cursor = commit?.cursor ?? "";
  const actual = "nextOffset" in failure && { next_offset: failure.nextOffset };
  const ofLog = (code: ErrorFields["code"], reason: string): ErrorFields => {
    const message = `Topic ${quoteName(log)} ${reason}`;
    return withPart(
      { code, message, details: { log, ...actual } },
      "appends",
      position,
    );
  };
  const ofCursor = (code: ErrorFields["code"], reason: string): ErrorFields => {
    const message = `${capitalize(describeReader(cursor))} ${reason}`;
    return withPart(
      { code, message, details: { cursor, ...actual } },
      "commits",
      position,
    );
  };
  switch (failure.kind) {
    case "log_missing":
      return ofLog("not_found", "was deleted");
    case "log_conflict":
      return ofLog(
        "conflict",
        `ends at offset ${failure.nextOffset}, expected ${append?.expectNextOffset}`,
      );
    case "cursor_missing":
      return ofCursor("not_found", "was deleted");
    case "cursor_fenced":
      return ofCursor("fenced", "was leased to another reader, or was reset");
    case "cursor_conflict": {
      const expected = commit?.from ?? `less than ${commit?.nextOffset}`;
      return ofCursor(
        "conflict",
        `is at offset ${failure.nextOffset}, expected ${expected}`,
      );
    }
    case "job_lost":
      return withPart(
        jobLostError(jobs[position]?.offset ?? 0),
        "jobs",
        position,
      );
  }
}

function withPart(
  { code, message, details }: ErrorFields,
  list: PartList,
  position: number,
): ErrorFields {
  const part = `${list}[${position}]`;
  return {
    code,
    message: `${message} (${part} of the transaction)`,
    details: { ...details, part },
  };
}
