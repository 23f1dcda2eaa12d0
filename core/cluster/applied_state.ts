/**
 * Encodes and decodes a snapshot of a replica's state as of one log entry: the
 * cluster configurations and the sections of the replicated state. Its only
 * records are the unpublished ones of atomic writes.
 *
 * A snapshot file is either the base snapshot, which replaces the
 * entries before the start of the log, or a checkpoint, which only shortens the
 * replay at the next startup.
 *
 *    0  4  magic "plb", version 4
 *    4  4  crc: CRC-32 of bytes 8..end
 *    8  1  reason: 1 trimmed, 2 reset, 3 checkpoint
 *    9  3  reserved, zero
 *   12  4  number of configurations
 *   16  8  index of the entry, or 0
 *   24  8  term of the entry
 *   32     configurations: index u64 | length u32 | encoded configuration
 *          sections to the end: tag u8 | length u32 | bytes (sections.ts)
 *
 * Numbers are big-endian. The layout is permanent.
 */
import { crc32InSteps } from "../bytes/byte_steps.ts";
import {
  allocateWindow,
  byteWindow,
  concatBytes,
  readU64,
  writeU64,
} from "../bytes/bytes.ts";
import { crc32 } from "../bytes/crc32.ts";
import { checksumError, checkVersion } from "../bytes/format_version.ts";
import { LOG_START, logIndex, type LogPoint, term } from "../ids.ts";
import type { ConfigurationEntry } from "../raft/configuration.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
} from "../raft/configuration_codec.ts";
import { finishSteps, type Steps } from "../timing/steps.ts";

const MAGIC = 0x706c6204;
const HEADER_BYTES = 32;
/** The reasons for a snapshot, indexed by their stored code. */
export const SNAPSHOT_REASONS = [
  undefined,
  "trimmed",
  "reset",
  "checkpoint",
] as const;

/**
 * A snapshot of the state that results from applying entries up to
 * `lastIncluded`.
 */
export interface AppliedState {
  /**
   * Why the snapshot was taken. "trimmed" and "reset" mark a base snapshot.
   * After "trimmed", the log may still contain entries up to `lastIncluded`,
   * which must be dropped. After "reset", the log must restart after
   * `lastIncluded` if it has not done so yet. A "checkpoint" leaves the log
   * unchanged.
   */
  readonly reason: "trimmed" | "reset" | "checkpoint";
  /** The last entry that the snapshot includes. */
  readonly lastIncluded: LogPoint;
  /**
   * The configurations in index order. The first is the one in effect at the
   * last included entry or, in a checkpoint, at the base snapshot.
   */
  readonly configurations: readonly ConfigurationEntry[];
  /** The replicated state, as returned by `Sections.encode`. */
  readonly sections: Uint8Array;
}

/** Returns the state before the first entry of a new log. */
export function emptyState(): AppliedState {
  return {
    reason: "trimmed",
    lastIncluded: LOG_START,
    configurations: [{ index: logIndex(0), configuration: { members: [] } }],
    sections: new Uint8Array(0),
  };
}

/** Encodes a snapshot as the contents of a file. */
export function encodeState(state: AppliedState): Uint8Array {
  return concatBytes(finishSteps(encodeStateParts(state)));
}

/** Returns the consecutive parts of a snapshot file, without copying the sections. */
export function* encodeStateParts(state: AppliedState): Steps<Uint8Array[]> {
  const header = allocateWindow(HEADER_BYTES);
  header.view.setUint32(0, MAGIC);
  header.view.setUint8(8, SNAPSHOT_REASONS.indexOf(state.reason));
  header.view.setUint32(12, state.configurations.length);
  writeU64(header.view, 16, state.lastIncluded.index);
  writeU64(header.view, 24, state.lastIncluded.term);
  const configurations = state.configurations.flatMap((entry) => {
    const encoded = encodeConfiguration(entry.configuration);
    const entryHeader = allocateWindow(12);
    writeU64(entryHeader.view, 0, entry.index);
    entryHeader.view.setUint32(8, encoded.length);
    return [entryHeader.bytes, encoded];
  });
  const body = [...configurations, state.sections];
  const checksum = yield* crc32InSteps([header.bytes.subarray(8), ...body]);
  header.view.setUint32(4, checksum);
  return [header.bytes, ...body];
}

/**
 * Decodes a snapshot file. Throws `corrupt` if the checksum does not match, and
 * fails if the file has another format version. Bytes that pass the checksum
 * were written by `encodeState` and are not validated further.
 */
export function decodeState(file: Uint8Array, path: string): AppliedState {
  const { bytes, view } = byteWindow(file);
  const isIntact = bytes.length >= HEADER_BYTES &&
    view.getUint32(4) === crc32(bytes.subarray(8));
  if (isIntact) checkVersion(bytes, MAGIC, path);
  const reason = isIntact && view.getUint32(0) === MAGIC
    ? SNAPSHOT_REASONS[view.getUint8(8)]
    : undefined;
  if (reason === undefined) {
    throw checksumError(path);
  }
  const configurations: ConfigurationEntry[] = [];
  let position = HEADER_BYTES;
  for (let remaining = view.getUint32(12); remaining > 0; remaining--) {
    const end = position + 12 + view.getUint32(position + 8);
    const configuration = decodeConfiguration(
      bytes.subarray(position + 12, end),
    );
    configurations.push({
      index: logIndex(readU64(view, position)),
      configuration,
    });
    position = end;
  }
  return {
    reason,
    lastIncluded: {
      index: logIndex(readU64(view, 16)),
      term: term(readU64(view, 24)),
    },
    configurations,
    sections: bytes.slice(position),
  };
}
