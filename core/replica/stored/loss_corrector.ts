/**
 * Corrects a base snapshot that skips lost entries, so that the intact entries after
 * them keep their outcomes (core/cluster/lost_effects).
 *
 * Entries up to the new base are corrected as they are replayed. Later entries stay in
 * the log, where any node and version may replay them, so their corrections must be
 * part of the base. The corrector moves them there, and repeats the replay until it
 * needs none. If that does not converge, the lost entries are not dropped.
 */
import type { AppliedState } from "../../cluster/applied_state.ts";
import type { CursorState } from "../../cluster/cursors.ts";
import { FEATURES } from "../../cluster/feature_levels.ts";
import { CursorInference } from "../../cluster/lost_effects/cursor_inference.ts";
import {
  type Correction,
  Evidence,
} from "../../cluster/lost_effects/evidence.ts";
import { TransactionInference } from "../../cluster/lost_effects/transaction_inference.ts";
import type { CommittedEntry } from "../../cluster/replicated_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { requestFence } from "../../cluster/transactions/fence_label.ts";
import type { Scheduler } from "../../env.ts";
import { ProglogError } from "../../errors.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { DamagedRange } from "../../log/damage.ts";
import type { Log } from "../../log/log.ts";
import { toPendingEntry } from "./entries.ts";
import type { PendingEntries } from "./pending_entries.ts";
import { Replay, type ReplayObserver, scanEntries } from "./replay.ts";

/**
 * Maximum number of replays after the base. One subject can need a producer ID, an
 * epoch, a log and an opening index in turn, and the last replay confirms them.
 */
const PASSES_MAX = 6;
/** Maximum number of subjects that an error names. */
const NAMED_SUBJECTS_MAX = 5;

/** The dependencies of a `LossCorrector`. */
export interface LossCorrectorParts {
  readonly log: Log;
  readonly scheduler: Scheduler;
  /** The applied state of the replica. */
  readonly sections: Sections;
  readonly pendingEntries: Pick<PendingEntries, "applied">;
}

/** The correction of one advance of the base. It observes the replay up to that base. */
export class LossCorrector implements ReplayObserver {
  readonly #parts: LossCorrectorParts;
  readonly #range: { readonly from: LogIndex; readonly to: LogIndex };
  readonly #evidence: Evidence;
  /** The cursors at `#range.to`, if this node applied the entries before they were damaged. */
  readonly #appliedCursors: readonly CursorState[];
  #inferences: (TransactionInference | CursorInference)[] = [];
  #needsFence = false;

  /** Reads the evidence in the applied entries from the first damaged one on. */
  static async create(
    parts: LossCorrectorParts,
    from: LogIndex,
  ): Promise<LossCorrector> {
    const corrector = new LossCorrector(parts, from);
    await scanEntries(
      parts,
      corrector.#range,
      (entry) => corrector.#evidence.add(toPendingEntry(entry)),
    );
    return corrector;
  }

  private constructor(parts: LossCorrectorParts, from: LogIndex) {
    const { sections, pendingEntries } = parts;
    this.#parts = parts;
    this.#range = { from, to: pendingEntries.applied.index };
    this.#evidence = new Evidence(this.#range);
    this.#appliedCursors = sections.isSuspended
      ? []
      : [...sections.cursors.values()];
  }

  /** Whether the loss may affect a Kafka transaction. It is final after `correct`. */
  get needsFence(): boolean {
    return this.#needsFence;
  }

  onDamage(sections: Sections, range: DamagedRange): void {
    const { atomicWrites, logs, transactions } = sections;
    const lost = { firstIndex: this.#range.from, lastIndex: range.lastIndex };
    this.#inferences = [
      new TransactionInference(this.#evidence, lost),
      new CursorInference(this.#evidence, lost),
    ];
    this.#needsFence ||= (range.mayHoldCommand ?? true) ||
      transactions.open.size > 0;
    const ends = this.#parts.log.findEndOffsets(range);
    for (const logId of atomicWrites.listLogs()) {
      // Parts precede all other records, so the lost records were their publication.
      const hasLostRecords = ends === undefined ||
        (ends.get(logId) ?? 0) > logs.nextOffset(logId)!;
      if (hasLostRecords) atomicWrites.dropPartsBefore(logId, Infinity);
    }
  }

  beforeEntry(sections: Sections, entry: CommittedEntry): void {
    for (const inference of this.#inferences) {
      for (const { apply } of inference.infer(sections, entry)) apply(sections);
    }
  }

  /**
   * Corrects the state at which the observed replay has ended. Rejects with
   * `unavailable` if later entries would still change their outcomes.
   */
  async correct(base: Replay): Promise<void> {
    for (let pass = 1;; pass++) {
      const { replay, corrections } = await this.#replayRest(base);
      if (corrections.length === 0) return this.#finish(base.sections, replay);
      if (pass === PASSES_MAX) throw uncorrectableError(corrections);
      for (const { apply, applyAtStart = apply } of corrections) {
        applyAtStart(base.sections);
      }
    }
  }

  /** Replays the entries after the base, and returns the first correction of each subject. */
  async #replayRest(
    { sections, lastReplayed }: Replay,
  ): Promise<{ replay: Replay; corrections: IndexedCorrection[] }> {
    const inferences = this.#inferences.map((inference) => inference.fork());
    const corrections = new Map<string, IndexedCorrection>();
    const state: AppliedState = {
      reason: "trimmed",
      lastIncluded: lastReplayed,
      configurations: [],
      sections: sections.encode(),
    };
    const replay = new Replay(state, sections.createEmpty());
    replay.observer = {
      beforeEntry: (sections, entry) => {
        for (const inference of inferences) {
          for (const correction of inference.infer(sections, entry)) {
            correction.apply(sections);
            if (corrections.has(correction.subject)) continue;
            corrections.set(correction.subject, {
              ...correction,
              index: entry.index,
            });
          }
        }
      },
    };
    await replay.advanceGradually(this.#parts, this.#range.to);
    return {
      replay,
      corrections: [...corrections.values(), ...this.#findFailedWrites(replay)],
    };
  }

  /**
   * Yields the removal of the parts that only the replay has accepted. Writes are
   * published in order, so one that a later write has overtaken had failed.
   */
  *#findFailedWrites(
    { sections, hasStoppedAtDamage }: Replay,
  ): Generator<IndexedCorrection> {
    if (hasStoppedAtDamage) return;
    const { lastPublishedIndex } = this.#evidence;
    for (const logId of sections.atomicWrites.listLogs()) {
      const { id } = sections.atomicWrites.listParts(logId)[0]!;
      if (id >= lastPublishedIndex || this.#evidence.isPublished(id)) continue;
      yield {
        subject: `a transaction on the log "${sections.logs.name(logId)}"`,
        index: logIndex(id),
        apply: ({ atomicWrites }) =>
          atomicWrites.dropPartsBefore(logId, lastPublishedIndex),
      };
    }
  }

  /** Adds the corrections on which no later entry depends. */
  #finish(base: Sections, { sections: end, hasStoppedAtDamage }: Replay): void {
    for (const applied of hasStoppedAtDamage ? [] : this.#appliedCursors) {
      const [first, last] = [
        base.cursors.get(applied),
        end.cursors.get(applied),
      ];
      if (
        last === undefined || last.offset !== first?.offset ||
        end.queues.get(applied)
      ) continue;
      base.cursors.overwrite(applied, { offset: applied.offset });
    }
    this.#needsFence &&= end.transactions.isInUse ||
      end.features.level >= FEATURES.transactions.level;
    if (this.#needsFence) requestFence(base.logs);
  }
}

/** A correction and the entry that needs it. */
interface IndexedCorrection extends Correction {
  readonly index: LogIndex;
}

function uncorrectableError(
  corrections: readonly IndexedCorrection[],
): ProglogError {
  const subjects = corrections.slice(0, NAMED_SUBJECTS_MAX).map(({ subject }) =>
    subject
  );
  const omittedCount = corrections.length - subjects.length;
  if (omittedCount > 0) subjects.push(`${omittedCount} more`);
  const lastIndex = corrections.reduce(
    (last, { index }) => Math.max(last, index),
    0,
  );
  return new ProglogError(
    "unavailable",
    `Cannot drop the damaged entries: that would change later outcomes of ${
      subjects.join(", ")
    }; repair them from a copy, or trim all logs past entry ${lastIndex}`,
    { outcome: "not_done" },
  );
}
