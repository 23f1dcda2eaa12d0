/**
 * Wire format of Raft messages. Entries are sent as raw log bytes: the encoder
 * appends them unchanged, and the decoder passes them to a parser supplied by
 * the owner of the log format. The format is permanent. Numbers are big-endian.
 *
 *   +------------+---------+------------+-----------+---------+----------+------+
 *   | version u8 | kind u8 | group text | from text | to text | term u64 | body |
 *   +------------+---------+------------+-----------+---------+----------+------+
 *
 *   text      length u8, UTF-8
 *   vote      u8: 0 refused, 1 granted, 2 doubtful (see `Vote`)
 *   start     index u64 | term u64
 *   notify    u8: 1 if commit notifications may be deferred (`commitNews`)
 *   storage   space u8 (0 ok, 1 low, 2 full) | missing records u8 |
 *             baseIndex u64 | packs
 *   packs     manifestIndex u64 | stagedIndex u64 | wantedIndex u64 |
 *             erasedIndex u64 | flags u8 (1 installing, 2 on majority,
 *             4 archive failing, 8 archive ok, 16 has syncIndex,
 *             32 defers syncs, 64 has forced, 128 is a placeholder) |
 *             manifestName text | syncIndex u64 | forced | trailer
 *   trailer   segmentBytes u64 | limitBytes u64 | ceilingBytes u64 |
 *             origin u8 (0 none, 1 confirmed, 2 suspected) | serves a backup u8
 *   forced    see forced_elections_codec.ts
 *   voter     tag u8 (1) | flags u8 (1 doubtful, 2 can lead, 4 has forcedLast) |
 *             last | forcedLast, both like start
 *   The trailing notify, storage, packs, expired, forced and voter fields are
 *   optional.
 *   Terms, indexes, rounds and positions are at most 2^48.
 *
 *    1 pre_vote_request    lastIndex u64 | lastTerm u64 | voter
 *    2 pre_vote_response   vote | voter
 *    3 vote_request        lastIndex u64 | lastTerm u64 |
 *                          cause u8 (0 timeout, 1 transfer)
 *    4 vote_response       vote | expired u8 (1 if `isDoubtExpired`) | forced
 *    5 append              prevIndex u64 | prevTerm u64 | commitIndex u64 |
 *                          raw entries
 *    6 append_accepted     matchIndex u64 | notify
 *    7 append_rejected     prevIndex u64 | hintIndex u64 | hintTerm u64
 *    8 heartbeat           commitIndex u64 | matchIndex u64 | matchTerm u64 |
 *                          lastIndex u64 | round u64 | storage
 *    9 heartbeat_response  round u64 | lastIndex u64 |
 *                          acknowledged u8 (0 kept, 1 lost) | notify | storage
 *   10 snapshot            start | configuration | position u64 |
 *                          stateSize u64 | stateCrc u32 | chunk
 *   11 snapshot_response   startIndex u64 | position u64
 *   12 timeout_now
 *   13 read_request        context u64
 *   14 read_response       context u64 | index u64
 */
import { assert, unreachable } from "../assert.ts";
import { ByteReader, ByteWriter } from "../bytes/byte_codec.ts";
import { type LogIndex, logIndex, type Term, term } from "../ids.ts";
import {
  readConfiguration,
  writeConfiguration,
} from "./configuration_codec.ts";
import {
  readForcedElections,
  writeForcedElections,
} from "./forced_elections_codec.ts";
import type {
  Append,
  AppendAccepted,
  Envelope,
  Heartbeat,
  HeartbeatResponse,
  Message,
  Outgoing,
  PackReport,
  ReceivedEntry,
  Snapshot,
  StorageReport,
  Vote,
  VoteResponse,
  VoterReport,
} from "./messages.ts";

const VERSION = 3;

/** The message kinds, indexed by their wire value, which must not change. */
const KINDS = [
  undefined,
  "pre_vote_request",
  "pre_vote_response",
  "vote_request",
  "vote_response",
  "append",
  "append_accepted",
  "append_rejected",
  "heartbeat",
  "heartbeat_response",
  "snapshot",
  "snapshot_response",
  "timeout_now",
  "read_request",
  "read_response",
] as const satisfies readonly (Message["kind"] | undefined)[];

/**
 * The payload that the sender attaches to an outgoing message: raw entries or a
 * snapshot chunk.
 */
export type Attachment =
  | { readonly kind: "entries"; readonly raw: readonly Uint8Array[] }
  | {
    readonly kind: "state";
    readonly stateSizeBytes: number;
    readonly stateChecksum: number;
    readonly chunk: Uint8Array;
  };

/**
 * Encodes a message as a list of buffers to be sent in order. The attachment is
 * not copied.
 */
export function encodeMessage(
  message: Outgoing,
  attachment?: Attachment,
): Uint8Array[] {
  const writer = new ByteWriter();
  writer.u8(VERSION);
  writer.u8(KINDS.indexOf(message.kind));
  writer.text(message.group);
  writer.text(message.from);
  writer.text(message.to);
  writer.u64(message.term);
  writeBody(writer, message);
  if (attachment === undefined) {
    assert(message.kind !== "snapshot", "A snapshot message must have a chunk");
    return [writer.finish()];
  }
  if (attachment.kind === "entries") {
    return [writer.finish(), ...attachment.raw];
  }
  writer.u64(attachment.stateSizeBytes);
  writer.u32(attachment.stateChecksum);
  return [writer.finish(), attachment.chunk];
}

/**
 * Decodes a message. For compatibility with later versions, it returns
 * undefined for an unknown kind and ignores bytes after the last known field.
 * Throws `corrupt` if the message is otherwise malformed.
 */
export function decodeMessage(
  bytes: Uint8Array,
  parseEntries: EntryParser,
): Message | undefined {
  const reader = new ByteReader(bytes, "a Raft message");
  const version = reader.u8();
  if (version !== VERSION) reader.fail(`version ${version} is unknown`);
  const kindCode = reader.u8();
  if (kindCode >= KINDS.length) return undefined;
  const kind = KINDS[kindCode] ?? reader.fail("the message kind is missing");
  const envelope = {
    group: reader.text(),
    from: reader.text(),
    to: reader.text(),
    term: readTerm(reader),
  };
  return readBody(reader, { kind, envelope, parseEntries });
}

/**
 * The votes, indexed by their wire value, which must not change. "doubtful" is
 * a vote granted by a node that may have lost acknowledged entries.
 */
const VOTES = [
  "refused",
  "granted",
  "doubtful",
] as const satisfies readonly Vote[];

function writeBody(writer: ByteWriter, message: Outgoing): void {
  switch (message.kind) {
    case "pre_vote_request":
    case "vote_request":
      writer.u64(message.lastIndex);
      writer.u64(message.lastTerm);
      if (message.kind === "pre_vote_request") {
        return writeVoterReport(writer, message.report);
      }
      return writer.u8(message.cause === "transfer" ? 1 : 0);
    case "pre_vote_response":
      writer.u8(VOTES.indexOf(message.vote));
      return writeVoterReport(writer, message.report);
    case "vote_response":
      writer.u8(VOTES.indexOf(message.vote));
      writer.u8(message.isDoubtExpired ? 1 : 0);
      return writeForcedElections(writer, message.forcedElections);
    case "append":
      writer.u64(message.prevIndex);
      writer.u64(message.prevTerm);
      return writer.u64(message.commitIndex);
    case "append_accepted":
      writer.u64(message.matchIndex);
      return writeCommitPreference(writer, message);
    case "append_rejected":
      writer.u64(message.prevIndex);
      writer.u64(message.hintIndex);
      return writer.u64(message.hintTerm);
    case "heartbeat":
      writer.u64(message.commitIndex);
      writer.u64(message.matchIndex);
      writer.u64(message.matchTerm);
      writer.u64(message.lastIndex);
      writer.u64(message.round);
      return writeStorageReport(writer, message);
    case "heartbeat_response":
      writer.u64(message.round);
      writer.u64(message.lastIndex);
      writer.u8(message.acknowledged === "lost" ? 1 : 0);
      if (message.storage === undefined) {
        return writeCommitPreference(writer, message);
      }
      writer.u8(message.commitNews === "later" ? 1 : 0);
      return writeStorageReport(writer, message);
    case "snapshot":
      writer.u64(message.start.index);
      writer.u64(message.start.term);
      writeConfiguration(writer, message.configuration);
      return writer.u64(message.position);
    case "snapshot_response":
      writer.u64(message.startIndex);
      return writer.u64(message.position);
    case "timeout_now":
      return;
    case "read_request":
      return writer.u64(message.context);
    case "read_response":
      writer.u64(message.context);
      return writer.u64(message.index);
    default:
      return unreachable(message);
  }
}

/** Writes the optional flag that lets the leader defer commit notifications. */
function writeCommitPreference(
  writer: ByteWriter,
  { commitNews }: AppendAccepted | HeartbeatResponse,
): void {
  if (commitNews === "later") writer.u8(1);
}

/**
 * The disk space states, indexed by their wire value, which must not change.
 */
const SPACE_STATES = [
  "ok",
  "low",
  "full",
] as const satisfies readonly StorageReport["space"][];
/** The encoded size of a storage report. */
const STORAGE_REPORT_BYTES = 10;
/** The states of access to the archive, indexed by their encoded value. */
const ARCHIVE_ACCESS = [undefined, "failing", "ok"] as const;
/** The values of `PackReport.origin`, by their encoding. */
const ORIGINS = [undefined, "confirmed", "suspected"] as const;
/** The minimum encoded size of a pack report. */
const PACK_REPORT_BYTES_MIN = 34;
/** The encoded size of a `SegmentPressure`. */
const PRESSURE_BYTES = 24;

const FLAG_HAS_FORCED_ELECTIONS = 64;
const FLAG_PLACEHOLDER = 128;
/** The reports that stand in for missing ones before a list of forced elections. */
const PLACEHOLDER_STORAGE: StorageReport = {
  space: "ok",
  hasMissingRecords: false,
  baseIndex: logIndex(0),
};
const PLACEHOLDER_PACKS: PackReport = {
  manifestName: "",
  manifestIndex: logIndex(0),
  stagedIndex: logIndex(0),
  wantedIndex: logIndex(0),
  erasedIndex: logIndex(0),
  isAdopting: false,
  isOnMajority: false,
};

/**
 * Writes the optional storage report, with the forced elections, the pressure,
 * the origin and the backup flag.
 */
function writeStorageReport(
  writer: ByteWriter,
  message: Pick<Heartbeat, "storage" | "forcedElections">,
): void {
  const { forcedElections } = message;
  const storage = message.storage ?? (forcedElections && PLACEHOLDER_STORAGE);
  if (storage === undefined) return;
  writer.u8(SPACE_STATES.indexOf(storage.space));
  writer.u8(storage.hasMissingRecords ? 1 : 0);
  writer.u64(storage.baseIndex);
  const packs = storage.packs ?? (forcedElections && PLACEHOLDER_PACKS);
  if (packs === undefined) return;
  writer.u64(packs.manifestIndex);
  writer.u64(packs.stagedIndex);
  writer.u64(packs.wantedIndex);
  writer.u64(packs.erasedIndex);
  writer.u8(
    (packs.isAdopting ? 1 : 0) | (packs.isOnMajority ? 2 : 0) |
      (ARCHIVE_ACCESS.indexOf(packs.archiveAccess) << 2) |
      (packs.sync ? 16 : 0) | (packs.sync?.isDeferred ? 32 : 0) |
      (forcedElections ? FLAG_HAS_FORCED_ELECTIONS : 0) |
      (storage.packs ? 0 : FLAG_PLACEHOLDER),
  );
  writer.text(packs.manifestName);
  if (packs.sync) writer.u64(packs.sync.index);
  if (forcedElections) writeForcedElections(writer, forcedElections);
  const { pressure, origin, isServingBackup } = packs;
  if ((pressure ?? origin ?? isServingBackup) === undefined) return;
  writer.u64(pressure?.segmentBytes ?? 0);
  writer.u64(pressure?.limitBytes ?? 0);
  writer.u64(pressure?.ceilingBytes ?? 0);
  writer.u8(ORIGINS.indexOf(origin));
  writer.u8(isServingBackup ? 1 : 0);
}

/**
 * Maximum valid term, index, round or position. Reaching it takes nine years at
 * a million increments per second, and sums of such values are still safe
 * integers.
 */
export const COUNTER_MAX = 2 ** 48;

/** Maximum size of a snapshot, which a follower buffers in memory. */
const SNAPSHOT_BYTES_MAX = 1024 * 1024 * 1024;

/**
 * Splits raw log bytes into entries. Throws `corrupt` if they are malformed.
 */
export type EntryParser = (raw: Uint8Array) => readonly ReceivedEntry[];

interface BodyContext {
  readonly kind: Message["kind"];
  readonly envelope: Envelope;
  readonly parseEntries: EntryParser;
}

function readBody(reader: ByteReader, bodyContext: BodyContext): Message {
  const { kind, envelope } = bodyContext;
  switch (kind) {
    case "pre_vote_request":
      return {
        kind,
        ...envelope,
        ...readLastIndexAndTerm(reader),
        ...readVoterReport(reader),
      };
    case "vote_request": {
      const lastEntry = readLastIndexAndTerm(reader);
      const cause = readEnum(reader, ["timeout", "transfer"]);
      return { kind, ...envelope, ...lastEntry, cause };
    }
    case "pre_vote_response":
      return {
        kind,
        ...envelope,
        vote: readEnum(reader, VOTES),
        ...readVoterReport(reader),
      };
    case "vote_response":
      return readVoteResponse(reader, envelope);
    case "append":
      return readAppend(reader, bodyContext);
    case "append_accepted": {
      const matchIndex = readIndex(reader);
      return {
        kind,
        ...envelope,
        matchIndex,
        ...readCommitPreference(reader.rest()),
      };
    }
    case "append_rejected": {
      const prevIndex = readIndex(reader);
      const hintIndex = readIndex(reader);
      return {
        kind,
        ...envelope,
        prevIndex,
        hintIndex,
        hintTerm: readTerm(reader),
      };
    }
    case "heartbeat":
      return readHeartbeat(reader, envelope);
    case "heartbeat_response": {
      const round = readCounter(reader);
      const lastIndex = readIndex(reader);
      const acknowledged = readEnum(reader, ["kept", "lost"]);
      const fields = { round, lastIndex, acknowledged };
      const rest = reader.rest();
      const optionalFields = {
        ...readCommitPreference(rest),
        ...readStorageReport(rest.subarray(1), envelope),
      };
      return { kind, ...envelope, ...fields, ...optionalFields };
    }
    case "snapshot":
      return readSnapshot(reader, envelope);
    case "snapshot_response": {
      const startIndex = readIndex(reader);
      return { kind, ...envelope, startIndex, position: readCounter(reader) };
    }
    case "timeout_now":
      return { kind, ...envelope };
    case "read_request":
      return { kind, ...envelope, context: reader.u64() };
    case "read_response": {
      const context = reader.u64();
      return { kind, ...envelope, context, index: readIndex(reader) };
    }
    default:
      return unreachable(kind);
  }
}

const VOTER_REPORT_TAG = 1;
/** The encoded size of a voter report without `forcedLast`. */
const VOTER_REPORT_BYTES_MIN = 18;

/** Writes the optional voter report. */
function writeVoterReport(
  writer: ByteWriter,
  report: VoterReport | undefined,
): void {
  if (report === undefined) return;
  const { isDoubtful, canLead, last, forcedLast } = report;
  writer.u8(VOTER_REPORT_TAG);
  writer.u8((isDoubtful ? 1 : 0) | (canLead ? 2 : 0) | (forcedLast ? 4 : 0));
  for (const point of forcedLast ? [last, forcedLast] : [last]) {
    writer.u64(point.index);
    writer.u64(point.term);
  }
}

/** Reads the optional voter report from the rest of a message. */
function readVoterReport(message: ByteReader): Pick<VoteResponse, "report"> {
  const bytes = message.rest();
  if (bytes.length < VOTER_REPORT_BYTES_MIN || bytes[0] !== VOTER_REPORT_TAG) {
    return {};
  }
  const reader = new ByteReader(bytes.subarray(1), "a voter report");
  const readPoint = (): VoterReport["last"] => {
    const { lastIndex, lastTerm } = readLastIndexAndTerm(reader);
    return { index: lastIndex, term: lastTerm };
  };
  const flags = reader.u8();
  return {
    report: {
      isDoubtful: (flags & 1) !== 0,
      canLead: (flags & 2) !== 0,
      last: readPoint(),
      ...((flags & 4) !== 0 && { forcedLast: readPoint() }),
    },
  };
}

function readVoteResponse(
  reader: ByteReader,
  envelope: Envelope,
): VoteResponse {
  const vote = readEnum(reader, VOTES);
  const response = { kind: "vote_response" as const, ...envelope, vote };
  if (reader.isAtEnd) return response;
  return {
    ...response,
    ...(reader.u8() === 1 && { isDoubtExpired: true }),
    ...readForcedElections(reader, envelope.term),
  };
}

function readHeartbeat(reader: ByteReader, envelope: Envelope): Heartbeat {
  const commitIndex = readIndex(reader);
  const matchIndex = readIndex(reader);
  const matchTerm = readTerm(reader);
  const lastIndex = readIndex(reader);
  if (commitIndex > matchIndex) {
    reader.fail("the commit index exceeds the match index");
  }
  const round = readCounter(reader);
  const fields = { commitIndex, matchIndex, matchTerm, lastIndex, round };
  const storage = readStorageReport(reader.rest(), envelope);
  return { kind: "heartbeat", ...envelope, ...fields, ...storage };
}

/**
 * Reads an append. Its entries must follow `prevIndex` without gaps, and their
 * terms must neither decrease nor exceed the term of the message.
 */
function readAppend(reader: ByteReader, bodyContext: BodyContext): Append {
  const prevIndex = readIndex(reader);
  const prevTerm = readTerm(reader);
  const commitIndex = readIndex(reader);
  const raw = reader.rest();
  const entries = raw.length > 0 ? bodyContext.parseEntries(raw) : [];
  let previous = { index: prevIndex, term: prevTerm };
  for (const entry of entries) {
    if (entry.index !== previous.index + 1) {
      reader.fail("entries are not contiguous");
    }
    if (entry.term < previous.term) reader.fail("entry terms decrease");
    previous = entry;
  }
  if (previous.term > bodyContext.envelope.term) {
    reader.fail("an entry has a higher term than the message");
  }
  const header = { prevIndex, prevTerm, commitIndex };
  return { kind: "append", ...bodyContext.envelope, ...header, entries };
}

function readSnapshot(reader: ByteReader, envelope: Envelope): Snapshot {
  const start = {
    index: readIndex(reader),
    term: readTerm(reader),
  };
  const configuration = readConfiguration(reader);
  const position = readCounter(reader);
  const stateSizeBytes = readCounter(reader);
  if (stateSizeBytes > SNAPSHOT_BYTES_MAX) {
    reader.fail(
      `the snapshot size of ${stateSizeBytes} bytes exceeds ${SNAPSHOT_BYTES_MAX}`,
    );
  }
  const stateChecksum = reader.u32();
  const chunk = reader.rest();
  if (position + chunk.length > stateSizeBytes) {
    reader.fail("the chunk extends past the end of the snapshot");
  }
  if (start.term > envelope.term) {
    reader.fail("the snapshot has a higher term than the message");
  }
  const state = { stateSizeBytes, stateChecksum, chunk };
  const body = { start, configuration, position, ...state };
  return { kind: "snapshot", ...envelope, ...body };
}

/**
 * Reads the optional flag that lets the leader defer commit notifications. It
 * follows the fixed fields of a message.
 */
function readCommitPreference(
  bytes: Uint8Array,
): Pick<AppendAccepted, "commitNews"> {
  return bytes[0] === 1 ? { commitNews: "later" } : {};
}

/** Reads the optional storage report and forced elections at the start of `bytes`. */
function readStorageReport(
  bytes: Uint8Array,
  envelope: Envelope,
): Pick<Heartbeat, "storage" | "forcedElections"> {
  if (bytes.length < STORAGE_REPORT_BYTES) return {};
  const reader = new ByteReader(bytes, "a storage report");
  const space = readEnum(reader, SPACE_STATES);
  const hasMissingRecords = reader.u8() !== 0;
  const baseIndex = readIndex(reader);
  const storage = { space, hasMissingRecords, baseIndex };
  if (bytes.length < STORAGE_REPORT_BYTES + PACK_REPORT_BYTES_MIN) {
    return { storage };
  }
  const { packs, flags } = readPackReport(reader);
  const elections = flags & FLAG_HAS_FORCED_ELECTIONS &&
    readForcedElections(reader, envelope.term);
  return {
    storage: flags & FLAG_PLACEHOLDER
      ? storage
      : { ...storage, packs: { ...packs, ...readPackTrailer(reader.rest()) } },
    ...elections,
  };
}

/** Reads the optional pressure, origin and backup flag. A ceiling of 0 means no pressure. */
function readPackTrailer(
  bytes: Uint8Array,
): Pick<PackReport, "pressure" | "origin" | "isServingBackup"> {
  if (bytes.length < PRESSURE_BYTES) return {};
  const reader = new ByteReader(bytes, "a storage report");
  const pressure = {
    segmentBytes: reader.u64(),
    limitBytes: reader.u64(),
    ceilingBytes: reader.u64(),
  };
  const origin = ORIGINS[bytes[PRESSURE_BYTES] ?? 0];
  return {
    ...(pressure.ceilingBytes > 0 && { pressure }),
    ...(origin && { origin }),
    ...(bytes[PRESSURE_BYTES + 1] === 1 && { isServingBackup: true }),
  };
}

function readPackReport(
  reader: ByteReader,
): { readonly packs: PackReport; readonly flags: number } {
  const indexes = {
    manifestIndex: readIndex(reader),
    stagedIndex: readIndex(reader),
    wantedIndex: readIndex(reader),
    erasedIndex: readIndex(reader),
  };
  const flags = reader.u8();
  const archiveAccess = ARCHIVE_ACCESS[(flags >> 2) & 3];
  const manifestName = reader.text();
  const sync = (flags & 16) === 0
    ? undefined
    : { index: readIndex(reader), isDeferred: (flags & 32) !== 0 };
  const packs = {
    ...indexes,
    ...(archiveAccess && { archiveAccess }),
    isAdopting: (flags & 1) !== 0,
    isOnMajority: (flags & 2) !== 0,
    manifestName,
    ...(sync && { sync }),
  };
  return { packs, flags };
}

function readLastIndexAndTerm(
  reader: ByteReader,
): { lastIndex: LogIndex; lastTerm: Term } {
  return { lastIndex: readIndex(reader), lastTerm: readTerm(reader) };
}

function readIndex(reader: ByteReader): LogIndex {
  return logIndex(readCounter(reader));
}

function readTerm(reader: ByteReader): Term {
  return term(readCounter(reader));
}

/**
 * Reads a counter, such as a term or an index, and rejects a value above
 * `COUNTER_MAX`.
 */
function readCounter(reader: ByteReader): number {
  const value = reader.u64();
  if (value > COUNTER_MAX) reader.fail(`${value} exceeds ${COUNTER_MAX}`);
  return value;
}

/** Reads one byte and returns the element of `choices` at that index. */
function readEnum<T extends string>(
  reader: ByteReader,
  choices: readonly T[],
): T {
  return choices[reader.u8()] ?? reader.fail("an enum value is unknown");
}
