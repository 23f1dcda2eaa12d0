/**
 * The logs of a node as the handlers of calls know them, and the group that has
 * them. A replica is both (core/replica/replica.ts).
 */
import type { Cursors } from "../../core/cluster/cursors.ts";
import type { Feature } from "../../core/cluster/feature_levels.ts";
import type { FeatureState } from "../../core/cluster/feature_state.ts";
import type { Logs } from "../../core/cluster/logs.ts";
import type { Accepted, Proposal } from "../../core/cluster/proposal.ts";
import type { Queues } from "../../core/cluster/queues.ts";
import type {
  Command,
  CommandResult,
} from "../../core/cluster/replicated_state.ts";
import type { RestoreState } from "../../core/cluster/restore_state.ts";
import { ProglogError } from "../../core/errors.ts";
import { type LogId, type Offset, offset } from "../../core/ids.ts";
import type { CommittedReadRequest } from "../../core/log/record_run.ts";
import type { Consistency, RecordBatch } from "./types.ts";

export interface ServedLog {
  /** The ID of the log. Absent for the default log, which always keeps its name. */
  readonly id?: LogId;
  readonly lowestOffset: Offset;
  /** The offset after the last readable record. */
  readonly nextOffset: Offset;
  /**
   * Resolves when the records are durable (in a cluster: committed). After
   * `unavailable` nobody knows whether they were appended; after any other
   * rejection, `not_leader` among them, they were not and will not be.
   */
  propose(proposal: Proposal): Promise<Accepted>;
  /**
   * Returns records from an offset on; undefined outside of the log. Throws
   * `unavailable` if this node lacks the record, and `corrupt`.
   */
  read(request: CommittedReadRequest): RecordBatch | undefined;
  /**
   * Returns the offset of the first record appended at or after a time, or
   * `nextOffset`. Throws `unavailable` if this node lacks records to tell.
   */
  offsetAtTime(timeMs: number): Offset;
  /**
   * Where the newest entries begin that have at least this many bytes on disk, or the
   * log, if it has less.
   */
  newest(bytes: number): Promise<{ readonly offset: Offset }>;
  /** Resolves when `offset` can be read or `signal` aborts. */
  whenReadable(offset: Offset, signal: AbortSignal): Promise<void>;
  /** Resolves when all damage was tried to be repaired from other nodes. */
  repairDamage(): Promise<void>;
  /** At the leader: deletes the records before an offset. Resolves to the bytes freed here. */
  trim(before: Offset): Promise<number>;
  /** Frees the space of a trim that the leader has committed. Resolves to the bytes. */
  reclaim(): Promise<number>;
  /**
   * Resolves when everything that was acknowledged before the call can be read
   * here, or rejects with `unavailable`; "leader" rejects with `not_leader` where
   * another node leads.
   */
  readBarrier(
    consistency: Exclude<Consistency, "local">,
    signal: AbortSignal,
  ): Promise<void>;
}

/** Reads one record; undefined outside of the log. Throws like `ServedLog.read`. */
export function readSingleRecord(
  log: Pick<ServedLog, "read">,
  at: number,
): RecordBatch | undefined {
  const range = { offset: offset(at), endOffset: offset(at + 1) };
  return log.read({ ...range, bytesMax: 1, headroomBytes: 0 });
}

/** The replicated state of the logs, and how to change it. */
export interface GroupReplica {
  /** False for a leader that must not act. */
  readonly isLeader: boolean;
  /** Whether this node leads but must not act, because its identity is in use elsewhere. */
  readonly isFencedLeader: boolean;
  /** Whether damage makes this node skip commands, so that its state may be old. */
  readonly isHeld: boolean;
  readonly logs: Logs;
  readonly cursors: Cursors;
  readonly queues: Queues;
  readonly restored: RestoreState;
  readonly features: FeatureState;
  /** Changes the feature level, at the leader (core/replica/feature_gate.ts). */
  readonly featureGate: {
    require(feature: Feature): Promise<void>;
    pin(level?: number): Promise<void>;
    unpin(): Promise<void>;
  };
  /**
   * All of its state, encoded, as of an entry. Throws `unavailable` where damage
   * hides some of it.
   */
  state(): { readonly index: number; readonly bytes: Uint8Array };
  /** Resolves when it is applied here; rejects as `ServedLog.propose`. */
  execute(command: Command): Promise<CommandResult>;
  /** For logs that have none of their own; Infinity for no limit. */
  readonly retention: { readonly bytesMax: number; readonly ageMaxMs: number };
}

/** Throws what the section answered where it refused. */
export async function executeCommand(
  replica: GroupReplica,
  command: Command,
): Promise<Uint8Array> {
  const result = await replica.execute(command);
  if (result.ok) return result.response;
  throw new ProglogError(result.reason, result.message);
}
