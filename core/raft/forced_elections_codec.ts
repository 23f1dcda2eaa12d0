/**
 * Encodes a list of forced elections, for messages and the state file. The
 * layout is permanent. Numbers are big-endian.
 *
 *   count u8, then for each: term u64 | last index u64 | last term u64
 */
import type { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { logIndex, term } from "../ids.ts";
import { FORCED_ELECTIONS_MAX } from "./forced_elections.ts";
import type { ForcedElection } from "./messages.ts";

/** Writes a list of forced elections, which may be empty. */
export function writeForcedElections(
  writer: ByteWriter,
  elections: readonly ForcedElection[] = [],
): void {
  writer.u8(elections.length);
  for (const { term, last } of elections) {
    writer.u64(term);
    writer.u64(last.index);
    writer.u64(last.term);
  }
}

/**
 * Reads a list of forced elections into an optional field, which is absent if the
 * list is empty. Throws `corrupt` if the list is malformed, or has an election
 * after `termMax`.
 */
export function readForcedElections(
  reader: ByteReader,
  termMax: number,
): { readonly forcedElections?: readonly ForcedElection[] } {
  const length = reader.u8();
  if (length > FORCED_ELECTIONS_MAX) reader.fail("too many forced elections");
  const forcedElections = Array.from({ length }, () => ({
    term: term(reader.u64()),
    last: { index: logIndex(reader.u64()), term: term(reader.u64()) },
  }));
  if (forcedElections.some((election) => election.term > termMax)) {
    reader.fail("a forced election is in a future term");
  }
  return length > 0 ? { forcedElections } : {};
}
