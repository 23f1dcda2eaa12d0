/**
 * Defines the interfaces of the replicated state machine. The state is divided
 * into sections, each with its own commands, and every replica of a Raft group
 * derives the same state from the same entries. sections.ts combines the
 * sections.
 */
import type { ByteWriter } from "../bytes/byte_codec.ts";
import type { ErrorCode, ErrorDetails } from "../errors.ts";
import type { LogId, LogIndex, Term } from "../ids.ts";
import type { Steps } from "../timing/steps.ts";
import type { Proposal } from "./proposal.ts";

/**
 * The permanent number, from 1 to 255, that identifies a section on disk and on
 * the wire.
 */
export type SectionTag = number;

/** A command addressed to one section. */
export interface Command {
  readonly section: SectionTag;
  /**
   * The payload in the section's own encoding. command_codec.ts limits its size.
   */
  readonly bytes: Uint8Array;
}

/** The result of a command, which is the same on every replica. */
export type CommandResult =
  | { readonly ok: true; readonly response: Uint8Array }
  /** The command was rejected and the state is unchanged. */
  | {
    readonly ok: false;
    readonly reason: ErrorCode;
    readonly message: string;
    readonly details?: ErrorDetails;
  };

/**
 * Identifies one request of an idempotent producer, and its records within an
 * entry.
 */
export interface ProducerMark {
  readonly producerId: bigint;
  /**
   * The producer's epoch, or 0 if it has none. Requests with an older epoch are
   * rejected.
   */
  readonly epoch: number;
  /** The sequence number, which starts at 1 in each epoch. */
  readonly sequence: number;
  /**
   * Offset of the request's first record, relative to the entry's base offset.
   */
  readonly relativeOffset: number;
  readonly count: number;
}

/** The metadata of a committed entry, as passed to the sections. */
export interface CommittedEntry {
  readonly index: LogIndex;
  readonly term: Term;
  /** The log to which the records belong, or 0 if the entry has no records. */
  readonly logId: LogId;
  /** Offset of the first record in that log. */
  readonly baseOffset: number;
  /** The length of the gap that ends at `baseOffset`, if there is one. */
  readonly skipCount?: number;
  /** Set if the records were imported. */
  readonly imported?: Proposal["imported"];
  readonly recordCount: number;
  /**
   * Whether the records were carried forward, that is, copied from an earlier
   * entry.
   */
  readonly isCarried: boolean;
  readonly sizeBytes: number;
  /** The number of bytes by which a compressed batch grows when it is decoded. */
  readonly expansionBytes?: number;
  /** The append time on the leader's clock, or 0 if the entry is damaged. */
  readonly appendTimeMs: number;
  /** The requests of idempotent producers whose records are in the entry. */
  readonly marks: readonly ProducerMark[];
  readonly command: Command | undefined;
}

/**
 * One section of the replicated state. An implementation must be deterministic:
 * 1. The state depends only on the committed entries, and not on clocks,
 *    randomness or the order in which messages arrive.
 * 2. Equal states encode to equal bytes.
 */
export type Section = ReplicatedState | TableSection;

/** The methods with which entries change a section. */
interface StateMachine {
  /**
   * Applies a committed entry. It is called once per entry, in order, before
   * the entry's command is executed, and may reject the entry's records.
   * A section that is changed only by commands can omit this method.
   */
  apply?(entry: CommittedEntry): CommandResult | undefined | void;
  /** Executes a command for this section. An exception stops the node. */
  execute(command: Uint8Array, entry: CommittedEntry): CommandResult;
}

/** A section that is small enough to be encoded and decoded in one step. */
export interface ReplicatedState extends StateMachine {
  /** Encodes the section's state. */
  encode(): Uint8Array;
  /**
   * Replaces the state with the output of `encode`. Empty input restores the
   * initial state. Throws `corrupt` if the input is malformed.
   */
  reset(bytes: Uint8Array): void;
}

/** A section that can be large, and is encoded and decoded one row per step. */
export interface TableSection extends StateMachine {
  /** Encodes the state. The caller abandons the steps if the state changes. */
  write(writer: ByteWriter): Steps;
  /**
   * Decodes the non-empty output of `write` into a section that is in its initial
   * state. Throws `corrupt` if the input is malformed.
   */
  read(bytes: Uint8Array): Steps;
  /**
   * Replaces the state in constant time by taking over the tables of `source`,
   * which must not be used afterwards.
   */
  adopt(source: this): void;
}
