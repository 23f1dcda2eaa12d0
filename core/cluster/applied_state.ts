/**
 * The state that is not records, as of one entry: who belongs to the cluster,
 * and the sections of the replicated state. As a file it is either the base, with
 * which the log begins and which followers are reset to, or a checkpoint, which
 * only shortens the next start.
 *
 *    0  4  magic "plb", version 4
 *    4  4  crc: CRC-32 of bytes 8..end
 *    8  1  reason: 1 trimmed, 2 reset, 3 checkpoint
 *    9  3  reserved, zero
 *   12  4  count of configurations
 *   16  8  index of the entry, or 0
 *   24  8  its term
 *   32     configurations: index u64 | length u32 | core/raft/configuration_codec.ts
 *          sections to the end: tag u8 | length u32 | bytes (sections.ts)
 *
 * Numbers are big-endian. Permanent.
 */
import {
  allocateWindow,
  byteWindow,
  concatBytes,
  readU64,
  writeU64,
} from "../bytes.ts";
import { crc32 } from "../crc32.ts";
import { ProglogError } from "../errors.ts";
import {
  detectOtherVersion,
  unsupportedVersionError,
} from "../format_version.ts";
import { LOG_START, logIndex, type LogPoint, term } from "../ids.ts";
import type { ConfigurationEntry } from "../raft/configuration.ts";
import {
  decodeConfiguration,
  encodeConfiguration,
} from "../raft/configuration_codec.ts";

const MAGIC = 0x706c6204;
const HEADER_BYTES = 32;
export const REASONS = [undefined, "trimmed", "reset", "checkpoint"] as const;

export interface AppliedState {
  /**
   * "trimmed": the log may still hold entries up to `at`, which are to be
   * dropped. "reset": the log is to begin anew after `at`, if it does not yet.
   */
  readonly reason: "trimmed" | "reset" | "checkpoint";
  readonly at: LogPoint;
  /** In index order; the first one was effective at `at` or, in a checkpoint, at the base. */
  readonly configurations: readonly ConfigurationEntry[];
  /** What `Sections.encode` made. */
  readonly sections: Uint8Array;
}

/** The state before the first entry of a new log. */
export function emptyState(): AppliedState {
  return {
    reason: "trimmed",
    at: LOG_START,
    configurations: [{ index: logIndex(0), configuration: { members: [] } }],
    sections: new Uint8Array(0),
  };
}

export function encodeState(state: AppliedState): Uint8Array {
  const header = allocateWindow(HEADER_BYTES);
  header.view.setUint32(0, MAGIC);
  header.view.setUint8(8, REASONS.indexOf(state.reason));
  header.view.setUint32(12, state.configurations.length);
  writeU64(header.view, 16, state.at.index);
  writeU64(header.view, 24, state.at.term);
  const configurations = state.configurations.flatMap((entry) => {
    const encoded = encodeConfiguration(entry.configuration);
    const head = allocateWindow(12);
    writeU64(head.view, 0, entry.index);
    head.view.setUint32(8, encoded.length);
    return [head.bytes, encoded];
  });
  const { bytes, view } = byteWindow(
    concatBytes([header.bytes, ...configurations, state.sections]),
  );
  view.setUint32(4, crc32(bytes.subarray(8)));
  return bytes;
}

/** What passes the CRC was written by `encodeState`. Throws `corrupt`. */
export function decodeState(file: Uint8Array, path: string): AppliedState {
  const { bytes, view } = byteWindow(file);
  const isWhole = bytes.length >= HEADER_BYTES &&
    view.getUint32(4) === crc32(bytes.subarray(8));
  const found = isWhole ? detectOtherVersion(bytes, MAGIC) : undefined;
  if (found !== undefined) {
    throw unsupportedVersionError(path, { found, magic: MAGIC });
  }
  const reason = isWhole && view.getUint32(0) === MAGIC
    ? REASONS[view.getUint8(8)]
    : undefined;
  if (reason === undefined) {
    throw new ProglogError(
      "corrupt",
      `Cannot read ${path}: its checksum does not match`,
      { details: { file: path, position: 0 } },
    );
  }
  const configurations: ConfigurationEntry[] = [];
  let at = HEADER_BYTES;
  for (let left = view.getUint32(12); left > 0; left--) {
    const end = at + 12 + view.getUint32(at + 8);
    const configuration = decodeConfiguration(bytes.subarray(at + 12, end));
    configurations.push({ index: logIndex(readU64(view, at)), configuration });
    at = end;
  }
  return {
    reason,
    at: {
      index: logIndex(readU64(view, 16)),
      term: term(readU64(view, 24)),
    },
    configurations,
    sections: bytes.slice(at),
  };
}
