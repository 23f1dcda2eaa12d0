/**
 * The append with which a PUT request starts its stream. It follows the creation as
 * a second step, which may fail. A label therefore identifies the request, so that
 * a retry can complete it.
 */
import { crc32 } from "../../../core/bytes/crc32.ts";
import type { Append, StreamSettings } from "./store.ts";

/**
 * Returns the value of `LABELS.firstAppend` for a request, or undefined if the
 * request appends nothing.
 */
export function identifyFirstAppend(
  { contentType, ttlSeconds, expiresAt }: StreamSettings,
  { messages, closesStream }: Append,
): string | undefined {
  if (messages.length === 0 && !closesStream) return undefined;
  const lengths = messages.map(({ length }) => length);
  const head = [contentType, ttlSeconds, expiresAt, closesStream, lengths];
  const checksum = messages.reduce(
    (sum, message) => message.length === 0 ? sum : crc32(message, sum),
    crc32(JSON.stringify(head)),
  );
  return checksum.toString(36);
}
