/**
 * Generates and checks the cursor of live reads. A client echoes the latest
 * cursor in each request, and the cursor increases so that no cache serves the
 * same response forever. It also identifies the stream, because an offset alone
 * would be equally valid in a new stream with the same name.
 *
 * The protocol requires a number, and clients compare it as a double, so a
 * cursor has 15 digits: the digit 8, the last 6 digits of the stream's ID, and
 * an 8-digit counter. A cursor of another form identifies no stream.
 */
import type { StreamInfo } from "./store.ts";

/** The time from which the counter counts intervals. */
const EPOCH_MS = Date.UTC(2024, 9, 9);
/** The interval at which the counter advances without requests. */
const INTERVAL_MS = 20_000;
const COUNTER_LIMIT = 10 ** 8;
const CURSOR_PATTERN = /^(8\d{6})(\d{8})$/;

/**
 * Returns the cursor for a response. It is greater than `requestCursor` unless
 * its counter wraps around.
 */
export function nextCursor(
  stream: StreamInfo,
  { requestCursor = "", nowMs }: {
    readonly requestCursor: string | undefined;
    readonly nowMs: number;
  },
): string {
  const interval = Math.max(0, Math.floor((nowMs - EPOCH_MS) / INTERVAL_MS));
  const lastCounter = Number(CURSOR_PATTERN.exec(requestCursor)?.[2] ?? -1);
  const counter = Math.max(interval, lastCounter + 1) % COUNTER_LIMIT;
  return `${cursorPrefix(stream)}${String(counter).padStart(8, "0")}`;
}

/** Reports whether a cursor was issued for a stream other than `stream`. */
export function isForOtherStream(
  cursor: string | undefined,
  stream: StreamInfo | undefined,
): boolean {
  const prefix = CURSOR_PATTERN.exec(cursor ?? "")?.[1];
  if (prefix === undefined) return false;
  return stream === undefined || prefix !== cursorPrefix(stream);
}

function cursorPrefix({ id }: StreamInfo): string {
  return `8${id.padStart(6, "0").slice(-6)}`;
}
