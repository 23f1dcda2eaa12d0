/**
 * Splits an encoded replicated state into its sections, and joins them. The
 * sections are encoded in tag order:
 * ```
 * sections x { tag u8 | length u32 | bytes }
 * ```
 * Numbers are big-endian, and the layout is permanent.
 */
import { collectChunks, sumLengths, writeBytes } from "../bytes/byte_steps.ts";
import { allocateWindow, byteWindow, concatBytes } from "../bytes/bytes.ts";
import { ProglogError } from "../errors.ts";
import { finishSteps, type Steps } from "../timing/steps.ts";
import type { Section, SectionTag } from "./replicated_state.ts";

const HEADER_BYTES = 5;

/** The tag and the encoded content of one section. */
export type EncodedSection = readonly [tag: SectionTag, bytes: Uint8Array];

/**
 * Splits an encoded state into the bytes of each section, by tag. It ignores
 * the input from the first tag that `isLeading` rejects. Throws `corrupt` if
 * the input is malformed.
 */
export function splitSections(
  bytes: Uint8Array,
  isLeading: (tag: SectionTag) => boolean = () => true,
): Map<SectionTag, Uint8Array> {
  const { view } = byteWindow(bytes);
  const bytesByTag = new Map<SectionTag, Uint8Array>();
  let previousTag = 0;
  for (let position = 0; position < bytes.length;) {
    const tag = view.getUint8(position);
    if (!isLeading(tag)) break;
    const start = position + HEADER_BYTES;
    if (start > bytes.length) throw corruptError("is truncated");
    const end = start + view.getUint32(position + 1);
    if (tag <= previousTag) {
      throw corruptError(`has section ${tag} after ${previousTag}`);
    }
    if (end > bytes.length) throw corruptError("is truncated");
    bytesByTag.set(tag, bytes.subarray(start, end));
    previousTag = tag;
    position = end;
  }
  return bytesByTag;
}

/** Encodes a state from its sections, which may be in any order. */
export function joinSections(sections: Iterable<EncodedSection>): Uint8Array {
  const ordered = [...sections].sort(([left], [right]) => left - right);
  return concatBytes(
    ordered.flatMap(([tag, bytes]) => frameSection(tag, [bytes])),
  );
}

/** Returns the header of a section, followed by the chunks of its content. */
export function frameSection(
  tag: SectionTag,
  chunks: readonly Uint8Array[],
): Uint8Array[] {
  const header = allocateWindow(HEADER_BYTES);
  header.view.setUint8(0, tag);
  header.view.setUint32(1, sumLengths(chunks));
  return [header.bytes, ...chunks];
}

/** Encodes the content of a section as chunks, none of which is empty. */
export function writeSection(section: Section): Steps<Uint8Array[]> {
  return collectChunks((writer) =>
    "write" in section
      ? section.write(writer)
      : writeBytes(writer, [section.encode()])
  );
}

/** Decodes content into a section that is in its initial state. */
export function* readSection(
  section: Section,
  bytes: Uint8Array | undefined,
): Steps {
  if (bytes === undefined || bytes.length === 0) return;
  if ("read" in section) yield* section.read(bytes);
  else section.reset(bytes);
}

/** Encodes the content of a section without yielding. */
export function toSectionBytes(section: Section): Uint8Array {
  return concatBytes(finishSteps(writeSection(section)));
}

/** Performs `readSection` without yielding. */
export function loadSection(
  section: Section,
  bytes: Uint8Array | undefined,
): void {
  finishSteps(readSection(section, bytes));
}

function corruptError(problem: string): ProglogError {
  return new ProglogError(
    "corrupt",
    `Cannot read the replicated state: it ${problem}`,
  );
}
