/**
 * Takes snapshots of the applied state, for checkpoints and backups, without
 * delaying the entries that are applied meanwhile.
 *
 * Only a state that does not change is ever encoded, so the sections need no
 * copy-on-write. The first attempt encodes the applied state, which succeeds if it
 * is small or the replica is idle. If an entry interrupts it, the log is replayed
 * into a private copy of the previous snapshot, and that copy is encoded.
 */
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { ProglogError } from "../../errors.ts";
import type { Log } from "../../log/log.ts";
import type { Steps } from "../../timing/steps.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { stoppingError } from "../errors.ts";
import type { PendingEntries } from "./pending_entries.ts";
import { Replay } from "./replay.ts";
import type { SnapshotStore } from "./snapshot_store.ts";

/** The size up to which a state is likely to be encoded within `SMALL_STATE_MS`. */
const SMALL_STATE_BYTES = 2 * 1024 * 1024;
/** The time for which a small state is encoded without yielding, to avoid a replay. */
const SMALL_STATE_MS = 20;

/** The dependencies of `StateCapture`. */
export interface StateCaptureParts {
  readonly log: Log;
  readonly slicer: TimeSlicer;
  readonly sections: Sections;
  readonly pendingEntries: PendingEntries;
  readonly snapshots: SnapshotStore;
  readonly replayedFrom: AppliedState;
}

/** A snapshot, and what its caller observed at the same index. */
export interface Captured<Observed> {
  readonly state: AppliedState;
  readonly observed: Observed;
}

/** The values that are recorded when the index of a snapshot is chosen. */
interface Start<Observed> {
  readonly header: Omit<AppliedState, "sections">;
  readonly resetCount: number;
  readonly observed: Observed;
}

/** Encodes the applied state of a replica in time slices. */
export class StateCapture {
  readonly #parts: StateCaptureParts;
  readonly #stopping = new AbortController();
  /** The previous snapshot, and `PendingEntries.resetCount` at its index. */
  #previous: { readonly state: AppliedState; readonly resetCount: number };

  constructor(parts: StateCaptureParts) {
    this.#parts = parts;
    this.#previous = { state: parts.replayedFrom, resetCount: 0 };
  }

  /** The size of the previous snapshot. */
  get sizeBytes(): number {
    return this.#previous.state.sections.length;
  }

  /**
   * Resolves to a snapshot that includes all entries applied so far. `observe` is
   * called while the applied state equals the snapshot, and may throw to cancel it.
   * Rejects with `unavailable` if the state is incomplete, or the replica stops.
   */
  take<Observed>(observe: () => Observed): Promise<Captured<Observed>> {
    // The base must not pass the replay, and at most one copy should exist.
    return this.#parts.snapshots.serialize(async () => {
      const start = this.#begin(observe);
      const bytes = await this.#encodeApplied() ??
        await this.#encodeCopy(start);
      if (bytes !== undefined) return this.#finish(start, bytes);
      // After damage, only the applied state has the effects of all entries.
      return this.#finish(this.#begin(observe), this.#parts.sections.encode());
    });
  }

  /** Abandons all snapshots. They do not read the log afterwards. */
  stop(): void {
    this.#stopping.abort(stoppingError());
  }

  #begin<Observed>(observe: () => Observed): Start<Observed> {
    const { pendingEntries, sections, snapshots } = this.#parts;
    const { checkpointHeader: header, resetCount } = pendingEntries;
    this.#stopping.signal.throwIfAborted();
    if (sections.isSuspended) {
      throw unavailableError("it is incomplete because of damaged entries");
    }
    if (snapshots.current.lastIncluded.index > header.lastIncluded.index) {
      throw unavailableError("a snapshot is being installed");
    }
    return { header, resetCount, observed: observe() };
  }

  /** Encodes the applied state, or resolves to undefined as soon as it changes. */
  #encodeApplied(): Promise<Uint8Array | undefined> {
    const isSmall = this.sizeBytes <= SMALL_STATE_BYTES;
    return this.#parts.slicer.run(
      encodeWhileUnchanged(this.#parts),
      this.#stopping.signal,
      isSmall ? SMALL_STATE_MS : undefined,
    );
  }

  /** Replays and encodes a copy. Resolves to undefined if damage could make it differ. */
  async #encodeCopy(
    { header, resetCount }: Start<unknown>,
  ): Promise<Uint8Array | undefined> {
    const { log, slicer, sections, snapshots } = this.#parts;
    const { signal } = this.#stopping;
    const [base, previous] = [snapshots.current, this.#previous];
    const isBaseNewer =
      base.lastIncluded.index >= previous.state.lastIncluded.index;
    // A state that was rebuilt after damage may not follow from the previous snapshot.
    if (!isBaseNewer && previous.resetCount !== resetCount) return undefined;
    const from = isBaseNewer ? base : previous.state;
    const replay = await slicer.run(Replay.start(from, sections), signal);
    await replay.advanceGradually(
      { log, slicer, signal },
      header.lastIncluded.index,
    );
    if (replay.damagedRanges.length > 0) return undefined;
    return await slicer.run(replay.sections.encodeInSteps(), signal);
  }

  #finish<Observed>(
    { header, resetCount, observed }: Start<Observed>,
    sections: Uint8Array,
  ): Captured<Observed> {
    const state = { ...header, sections };
    this.#previous = { state, resetCount };
    return { state, observed };
  }
}

function* encodeWhileUnchanged(
  { sections, pendingEntries }: StateCaptureParts,
): Steps<Uint8Array | undefined> {
  const { applied, resetCount } = pendingEntries;
  const steps = sections.encodeInSteps();
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
    yield;
    if (pendingEntries.applied.index !== applied.index) return undefined;
    if (pendingEntries.resetCount !== resetCount) return undefined;
  }
}

function unavailableError(reason: string): ProglogError {
  return new ProglogError(
    "unavailable",
    `Cannot read the state of this node: ${reason}`,
  );
}
