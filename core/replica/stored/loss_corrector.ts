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
import type { CursorState } from "../../cluster/cursors/cursors.ts";
import { describeCursor } from "../../cluster/lost_effects/cursor_inference.ts";
import { DoubtfulRecords } from "../../cluster/lost_effects/doubtful_records.ts";
import {
  type Correction,
  Evidence,
  type Inference,
  type Loss,
} from "../../cluster/lost_effects/evidence.ts";
import type { CommittedEntry } from "../../cluster/replicated_state.ts";
import type { Sections } from "../../cluster/sections.ts";
import { requestFence } from "../../cluster/transactions/fence_label.ts";
import { ProglogError } from "../../errors.ts";
import { type LogIndex, logIndex } from "../../ids.ts";
import type { DamagedRange } from "../../log/damage.ts";
import type { Log } from "../../log/log.ts";
import { formatIsoTime } from "../../text/iso_time.ts";
import type { TimeSlicer } from "../../timing/time_slicer.ts";
import { toPendingEntry } from "./entries.ts";
import type { PendingEntries } from "./pending_entries.ts";
import { Replay, type ReplayObserver, scanEntries } from "./replay.ts";
import { describeLog } from "../../cluster/logs/log_descriptions.ts";

/**
 * Maximum number of replays after the base. One subject can need a producer ID, an
 * epoch, a log and an opening index in turn, and the last replay confirms them.
 */
const PASSES_MAX = 6;
/** Maximum number of subjects that a message names. */
const NAMED_SUBJECTS_MAX = 20;
/** The number of compacted transactional IDs that are read in one turn. */
const IDS_PER_YIELD = 10_000;

/** The dependencies of a `LossCorrector`. */
export interface LossCorrectorParts {
  readonly log: Log;
  readonly slicer: TimeSlicer;
  /** The applied state of the replica. */
  readonly sections: Sections;
  readonly pendingEntries: Pick<PendingEntries, "applied">;
}

/** The correction of one advance of the base. It observes the replay up to that base. */
export class LossCorrector implements ReplayObserver {
  /** The warnings about what no intact entry shows. They are final after `correct`. */
  readonly warnings: string[] = [];
  readonly #parts: LossCorrectorParts;
  readonly #range: { readonly from: LogIndex; readonly to: LogIndex };
  readonly #evidence: Evidence;
  /** The cursors at `#range.to`, if this node applied the entries before they were damaged. */
  readonly #appliedCursors: readonly CursorState[];
  #inferences: Inference[] = [];
  #needsFence = false;
  /** The append times around the lost entries. */
  readonly #period = { fromMs: 0, toMs: Infinity };
  /** The cursors at the last damage that may have held a command. */
  #cursorsAtLoss: readonly CursorState[] | undefined;

  /** Reads the evidence in the applied entries from the first damaged one on. */
  static async create(
    parts: LossCorrectorParts,
    from: LogIndex,
  ): Promise<LossCorrector> {
    const corrector = new LossCorrector(parts, from);
    const compacted = parts.sections.transactions.compacted.values();
    await scanEntries(
      parts,
      corrector.#range,
      (entry) => corrector.#evidence.add(toPendingEntry(entry)),
    );
    let count = 0;
    for (const stored of compacted) {
      corrector.#evidence.addCompacted(stored);
      if (++count % IDS_PER_YIELD === 0) {
        await parts.slicer.nextTurn("maintenance");
      }
    }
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
    if (sections.isSuspended) return;
    for (const id of sections.transactions.recent) {
      this.#evidence.addApplied(id);
    }
  }

  /** Whether the loss may affect a Kafka transaction. It is final after `correct`. */
  get needsFence(): boolean {
    return this.#needsFence;
  }

  onDamage(sections: Sections, range: DamagedRange): void {
    const { logs, transactions } = sections;
    this.#needsFence ||= (range.mayHoldCommand ?? true) ||
      transactions.open.size > 0;
    if (range.mayHoldCommand ?? true) {
      this.#cursorsAtLoss = [...sections.cursors.values()];
      this.#period.toMs = Infinity;
    }
    const ends = this.#parts.log.findEndOffsets(range);
    const event: Loss = {
      range: { firstIndex: this.#range.from, lastIndex: range.lastIndex },
      evidence: this.#evidence,
      cursors: this.#cursorsAtLoss,
      hasLostRecords: (logId) =>
        ends === undefined || (ends.get(logId) ?? 0) > logs.nextOffset(logId)!,
    };
    this.#inferences = [];
    for (const { loss } of sections.definitions) {
      if ("infer" in loss) this.#inferences.push(loss.infer(event));
      if ("skip" in loss) loss.skip(sections, event);
    }
  }

  beforeEntry(sections: Sections, entry: CommittedEntry): void {
    this.#updatePeriod(entry);
    for (const inference of this.#inferences) {
      for (const { apply } of inference.infer(sections, entry)) apply(sections);
    }
  }

  #updatePeriod({ appendTimeMs }: CommittedEntry): void {
    if (appendTimeMs === 0) return;
    if (this.#cursorsAtLoss === undefined) this.#period.fromMs = appendTimeMs;
    else if (this.#period.toMs === Infinity) this.#period.toMs = appendTimeMs;
  }

  /**
   * Corrects the state at which the observed replay has ended. Rejects with
   * `unavailable` if later entries would still change their outcomes.
   */
  async correct(base: Replay): Promise<void> {
    for (let pass = 1;; pass++) {
      const doubtful = new DoubtfulRecords(this.#period);
      const { replay, corrections } = await this.#replayRest(base, doubtful);
      if (corrections.length === 0) {
        this.#finish(base.sections, replay);
        this.#checkRecords(doubtful);
        this.#preserveApplied(base.sections);
        this.#checkAccess(replay.sections);
        return this.#checkCursors(base.sections, replay.sections);
      }
      if (pass === PASSES_MAX) throw uncorrectableError(corrections);
      for (const { apply, applyAtStart = apply } of corrections) {
        applyAtStart(base.sections);
      }
    }
  }

  /** Replays the entries after the base, and returns the first correction of each subject. */
  async #replayRest(
    { sections, lastReplayed }: Replay,
    doubtful: DoubtfulRecords,
  ): Promise<{ replay: Replay; corrections: IndexedCorrection[] }> {
    const inferences = this.#inferences.map((inference) => inference.fork());
    const corrections = new Map<string, IndexedCorrection>();
    const { slicer } = this.#parts;
    const state: AppliedState = {
      reason: "trimmed",
      lastIncluded: lastReplayed,
      configurations: [],
      sections: await slicer.run(sections.encodeInSteps()),
    };
    const replay = await slicer.run(Replay.start(state, sections));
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
        if (this.#cursorsAtLoss === undefined) return;
        this.#updatePeriod(entry);
        doubtful.add(sections, entry);
      },
    };
    await replay.advanceGradually(this.#parts, this.#range.to);
    return {
      replay,
      corrections: [
        ...this.#findLostRaise(replay),
        ...corrections.values(),
        ...this.#findFailedWrites(replay),
      ],
    };
  }

  /**
   * Yields the raise of the feature level if a lost entry held it. The entries after the
   * base would otherwise replay by other rules than those by which they were applied.
   */
  *#findLostRaise(
    { sections, hasStoppedAtDamage }: Replay,
  ): Generator<IndexedCorrection> {
    const applied = this.#parts.sections.features.current;
    if (hasStoppedAtDamage || sections.features.level >= applied.level) return;
    yield {
      subject: "the feature level",
      index: this.#range.to,
      apply: ({ features }) => features.raiseTo(applied),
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
        subject: `a transaction on ${describeLog(sections, logId)}`,
        index: logIndex(id),
        apply: ({ atomicWrites }) =>
          atomicWrites.dropPartsBefore(logId, lastPublishedIndex),
      };
    }
  }

  /** Adds the corrections on which no later entry depends. */
  #finish(base: Sections, { sections: end, hasStoppedAtDamage }: Replay): void {
    if (!hasStoppedAtDamage) this.#restoreOffsets(base, end);
    this.#needsFence &&= end.transactions.isInUse ||
      end.rules.mayHaveTransactions;
    if (this.#needsFence) requestFence(base.logs);
  }

  /** Keeps what this node applied before the entries were damaged, if a command may be lost. */
  #preserveApplied(base: Sections): void {
    if (this.#cursorsAtLoss === undefined) return;
    const applied = this.#parts.sections;
    for (const { loss } of base.definitions) {
      if ("preserve" in loss) loss.preserve(base, { applied });
    }
  }

  /** Warns if a change of access may be lost. */
  #checkAccess(end: Sections): void {
    const { access, rules, isSuspended } = this.#parts.sections;
    if (this.#cursorsAtLoss === undefined || !isSuspended) return;
    const isInUse = access.revision > 0 || end.access.revision > 0;
    if (!isInUse && !rules.mayHaveAccess) return;
    const [from, to] = [this.#period.fromMs, this.#period.toMs].map((timeMs) =>
      timeMs === Infinity ? "now" : formatIsoTime(timeMs)
    );
    this.warnings.push(
      `a revocation may be lost: repeat any change of access from ${from} to ${to}`,
    );
  }

  /** Gives the cursors that no later entry moves the offsets that this node had applied. */
  #restoreOffsets(base: Sections, end: Sections): void {
    for (const applied of this.#appliedCursors) {
      const offset = end.cursors.get(applied)?.offset;
      if (offset === undefined || end.queues.get(applied)) continue;
      if (offset !== base.cursors.get(applied)?.offset) continue;
      base.cursors.overwrite(applied, { offset: applied.offset });
    }
  }

  /** Throws if an expired transaction would be visible, and warns of other doubtful records. */
  #checkRecords(doubtful: DoubtfulRecords): void {
    if (!this.#needsFence) return;
    const { sections } = this.#parts;
    const expired = doubtful.listExpired(sections);
    if (expired.length > 0) throw uncorrectableError(expired);
    this.#warn(
      "records may be uncommitted, because the commands of their producers may be lost",
      doubtful.list(sections).map(({ subject }) => subject),
    );
  }

  /** Warns of the cursors that have input from before the base, and no later commit. */
  #checkCursors(base: Sections, end: Sections): void {
    const { logs, isSuspended } = this.#parts.sections;
    const subjects = (this.#cursorsAtLoss ?? []).flatMap((before) => {
      const cursor = end.cursors.get(before);
      if (cursor === undefined) return [];
      const { logId, offset } = cursor;
      // Jobs finish in any order, so a later one says nothing about a lost one.
      const isKnown = !end.queues.get(cursor) &&
        (!isSuspended || offset !== before.offset);
      const next = Math.max(offset, logs.startOffset(logId) ?? Infinity);
      if (isKnown || next >= (base.logs.nextOffset(logId) ?? 0)) return [];
      return [`${describeCursor(end, cursor)} at offset ${next}`];
    });
    this.#warn(
      "records may be processed again, because a commit may be lost",
      subjects,
    );
  }

  #warn(risk: string, subjects: readonly string[]): void {
    if (subjects.length > 0) {
      this.warnings.push(`${risk}: ${formatSubjects(subjects)}`);
    }
  }
}

/** A correction and the entry that needs it. */
interface IndexedCorrection extends Correction {
  readonly index: LogIndex;
}

function formatSubjects(subjects: readonly string[]): string {
  const named = subjects.slice(0, NAMED_SUBJECTS_MAX);
  const omittedCount = subjects.length - named.length;
  if (omittedCount > 0) named.push(`${omittedCount} more`);
  return named.join(", ");
}

function uncorrectableError(
  corrections: readonly Pick<IndexedCorrection, "subject" | "index">[],
): ProglogError {
  const subjects = corrections.map(({ subject }) => subject);
  const lastIndex = corrections.reduce(
    (last, { index }) => Math.max(last, index),
    0,
  );
  return new ProglogError(
    "unavailable",
    `Cannot drop the damaged entries: that would change later outcomes of ${
      formatSubjects(subjects)
    }; repair them from a copy, or trim all topics past entry ${lastIndex}`,
    { outcome: "not_done" },
  );
}
