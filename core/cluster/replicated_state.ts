/**
 * State that every replica of a group derives from the same entries: the
 * contract of one named section, and of the commands that change it.
 * Sections are kept together by sections.ts.
 */
import type { ErrorCode } from "../errors.ts";
import type { LogId, LogIndex, Term } from "../ids.ts";

/** Names a section on disk and on the wire: 1 to 255. Permanent. */
export type SectionTag = number;

/** What is asked of one section. */
export interface Command {
  readonly section: SectionTag;
  /** Up to COMMAND_BYTES_MAX, encoded by the owner of the section. */
  readonly bytes: Uint8Array;
}

/** What a section answers: the same on every replica. */
export type CommandResult =
  | { readonly ok: true; readonly answer: Uint8Array }
  /** The state is as it was. */
  | {
    readonly ok: false;
    readonly reason: ErrorCode;
    readonly message: string;
  };

/** One request of one producer inside an entry. */
export interface ProducerMark {
  readonly producerId: bigint;
  /** Only grows; requests of an older one are refused. 0 where none is given. */
  readonly epoch: number;
  /** 1, 2, 3, ... in each epoch. */
  readonly sequence: number;
  /** Its first record, counted from the entry's base offset. */
  readonly relativeOffset: number;
  readonly count: number;
}

/** A committed entry, as sections see it. */
export interface CommittedEntry {
  readonly index: LogIndex;
  readonly term: Term;
  /** The log of its records; 0 where it has none. */
  readonly logId: LogId;
  /** Of the first record in its log. */
  readonly baseOffset: number;
  readonly recordCount: number;
  /** A copy of records that the log has already, in an entry before. */
  readonly isCarried: boolean;
  readonly sizeBytes: number;
  /** By the leader's clock; 0 where the entry is damaged. */
  readonly appendTimeMs: number;
  readonly marks: readonly ProducerMark[];
  readonly command: Command | undefined;
}

/**
 * 1. A function of the committed entries and of nothing else: no clock, no
 *    chance, no order of arrival.
 * 2. Equal states encode to equal bytes.
 */
export interface ReplicatedState {
  /**
   * Each committed entry, once and in order; before its command is executed. May refuse
   * its records. Missing where commands alone change the state.
   */
  apply?(entry: CommittedEntry): CommandResult | undefined | void;
  /** A command for this section, in that entry. Throws only to stop the node. */
  execute(command: Uint8Array, entry: CommittedEntry): CommandResult;
  encode(): Uint8Array;
  /** Replaces all of it; no bytes are the state before the first entry. Throws `corrupt`. */
  reset(bytes: Uint8Array): void;
}

export interface SectionDefinition {
  readonly tag: SectionTag;
  /** For messages. */
  readonly name: string;
  /** The state before the first entry. */
  create(): ReplicatedState;
}
