/**
 * The header with which a client orders its writes, and the leader's refusal of it.
 * net/service/requests/write_fences.ts explains the protocol.
 */
import { WRITE_FENCE } from "../core/call_headers.ts";
import { ProglogError } from "../core/errors.ts";

/** The numbers that a write must carry for the leader to run it. */
export interface FencePosition {
  /** The number of times that the client has given up on a write. */
  readonly epoch: number;
  /** The Raft term of the leader. */
  readonly term: number;
  /** The number of times that the leader has emptied its table of epochs in this term. */
  readonly generation: number;
}

/** The content of the header `WRITE_FENCE`. */
export interface FenceStamp extends FencePosition {
  /** The random ID of the client, of up to 32 lowercase letters and digits. */
  readonly clientId: string;
}

const STAMP_PATTERN = /^([0-9a-z]{1,32}):(\d{1,15}):(\d{1,15}):(\d{1,15})$/;

/** Returns the value of the header: `CLIENT:EPOCH:TERM:GENERATION`. */
export function formatStamp(stamp: FenceStamp): string {
  return `${stamp.clientId}:${stamp.epoch}:${stamp.term}:${stamp.generation}`;
}

/** Parses the value of the header. Throws `invalid_argument`. */
export function parseStamp(value: string): FenceStamp {
  const match = STAMP_PATTERN.exec(value);
  if (match === null) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot read the header ${WRITE_FENCE}: expected CLIENT:EPOCH:TERM:GENERATION`,
    );
  }
  return {
    clientId: match[1]!,
    epoch: Number(match[2]),
    term: Number(match[3]),
    generation: Number(match[4]),
  };
}

/** Returns the refusal of a write, which names the position that the leader requires. */
export function staleStampError(required: FencePosition): ProglogError {
  return new ProglogError(
    "unavailable",
    "Cannot run the write: it may be older than another one of its client",
    { details: { kind: "stale_stamp", ...required }, outcome: "not_done" },
  );
}

/** Returns the position that a refusal names, or undefined for any other error. */
export function findRequiredPosition(
  error: unknown,
): FencePosition | undefined {
  if (!(error instanceof ProglogError)) return undefined;
  const { kind, epoch, term, generation } = error.details;
  if (kind !== "stale_stamp") return undefined;
  return {
    epoch: Number(epoch),
    term: Number(term),
    generation: Number(generation),
  };
}
