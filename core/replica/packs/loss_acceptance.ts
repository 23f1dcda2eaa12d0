/**
 * Carries out an operator's decision to accept the loss of records. The leader
 * reads each suspect pack again, from every node if it is local. One job then
 * copies the records that remain, and lists the others as lost. Followers check
 * that manifest like any other, so one that can read such a record refuses it.
 */
import { proposeFence } from "../../cluster/transactions/fence_label.ts";
import { isProglogError, ProglogError } from "../../errors.ts";
import type { LogId } from "../../ids.ts";
import { getLiveRange, type Pack } from "../../pack/manifest.ts";
import { LOCAL } from "../../pack/names.ts";
import type { PackReader } from "../../pack/pack_reader.ts";
import type { Pause } from "../../pack/run.ts";
import {
  type LostRange,
  scanReadable,
  toLostRange,
} from "../../pack/salvage.ts";
import type { PackJobRunner, PackJobRunnerParts } from "./pack_job_runner.ts";
import { findMissingObjects } from "./pack_listing.ts";
import type { AcceptLossOptions, LostRecords } from "./types.ts";
import { listPackInput } from "./worker/job_input.ts";

/** The dependencies of `LossAcceptance`. */
export interface LossAcceptanceParts extends PackJobRunnerParts {
  readonly runner: PackJobRunner;
}

/** One request to accept a loss. The leader must have the published manifest. */
export class LossAcceptance {
  readonly #parts: LossAcceptanceParts;
  readonly #options: AcceptLossOptions;
  readonly #pause: Pause;

  constructor(
    parts: LossAcceptanceParts,
    options: AcceptLossOptions,
    pause: Pause,
  ) {
    this.#parts = parts;
    this.#options = options;
    this.#pause = pause;
  }

  /**
   * Resolves to the lost records. It leaves out the packs that it cannot check
   * now, and rejects with the reason if there are no others.
   */
  async run(): Promise<LostRecords[]> {
    const packs = new Set<Pack>();
    const lost: LostRange[] = [];
    let doubt: ProglogError | undefined;
    const getReaders = this.#createReaders();
    for (const pack of await this.#listSuspects()) {
      try {
        const ranges = await this.#examine(pack, getReaders(pack));
        if (ranges === undefined) continue;
        if (ranges.length > 0) this.#checkFollowers(pack);
        packs.add(pack);
        for (const range of ranges) lost.push(range);
      } catch (error) {
        if (!isProglogError(error)) throw error;
        await this.#pause();
        doubt ??= error;
      }
    }
    if (lost.length === 0 && doubt !== undefined) throw doubt;
    this.#options.checkLoss?.(lost);
    if (this.#options.dryRun || packs.size === 0) return this.#describe(lost);
    if (lost.length > 0) await this.#requestFence();
    return this.#describe(await this.#salvage(packs));
  }

  /** Requests the recovery fence. It precedes the loss, so that a crash cannot skip it. */
  async #requestFence(): Promise<void> {
    const { commands, sections } = this.#parts;
    if (sections.transactions.isInUse) await proposeFence(commands);
  }

  /** Returns the packs that are known to be damaged, or that the archive lacks. */
  async #listSuspects(): Promise<Set<Pack>> {
    const { storage, localPacks, manifests, archive } = this.#parts;
    // Every pack seems lost in a directory that is not the archive.
    if (storage.home !== LOCAL) await archive.confirmOwnership(storage.home);
    await localPacks.findMissing();
    await localPacks.repair();
    const missing = await findMissingObjects(await localPacks.measure(), {
      storage,
      pause: this.#pause,
    });
    const { packs } = manifests.current;
    const names = [...storage.damaged, ...missing.map(({ name }) => name)];
    return new Set(names.flatMap((name) => packs.get(name) ?? []));
  }

  /** Returns a function that lists a reader for each copy of a pack. */
  #createReaders(): (pack: Pack) => PackReader[] {
    const { storage, peers } = this.#parts;
    const own = storage.createReaderOf(storage.createSource(this.#pause));
    const others = peers.listPackSources()
      .map((source) => storage.createReaderOf(source));
    return ({ home }) => home === LOCAL ? [own, ...others] : [own];
  }

  /**
   * Returns the ranges of a pack that cannot be read, or undefined if the pack has
   * no live records of the selected logs.
   */
  async #examine(
    pack: Pack,
    readers: readonly PackReader[],
  ): Promise<LostRange[] | undefined> {
    const { manifests, sections } = this.#parts;
    const { logId } = this.#options;
    let lost: LostRange[] | undefined;
    for (const extent of manifests.current.extentsOf(pack)) {
      await this.#pause();
      const range = getLiveRange(extent, sections.logs);
      if (!range || (logId ?? extent.logId) !== extent.logId) continue;
      lost ??= [];
      for await (const item of scanReadable(readers, extent, range)) {
        if (!Array.isArray(item)) lost.push(toLostRange(extent, item));
        await this.#pause();
      }
    }
    return lost;
  }

  /** Throws if a voter has yet to install a pack, and so may have its records. */
  #checkFollowers(pack: Pack): void {
    const { reports, loop: { raft: { configuration } } } = this.#parts;
    const followers = new Map(reports.followers());
    const member = configuration.members.find(({ id, role }) => {
      const report = followers.get(id);
      return role === "voter" && report?.hasMissingRecords === false &&
        (report.packs?.manifestName ?? "") < pack.name;
    });
    if (member === undefined) return;
    throw new ProglogError(
      "conflict",
      `Cannot accept the loss of pack ${pack.name}: ${member.name} may still have its records; run "proglog cluster transfer-leader --to ${member.name}" to let it pack them again`,
      { details: { kind: "records_not_lost" } },
    );
  }

  async #salvage(packs: ReadonlySet<Pack>): Promise<readonly LostRange[]> {
    const { runner } = this.#parts;
    let lost: readonly LostRange[] = [];
    const { logId } = this.#options;
    const peers = this.#parts.peers.listPackSources();
    await runner.run({
      reason: "salvage",
      rewrite: {
        spec: { kind: "salvage", logId, peerCount: peers.length },
        peers,
        listInput: (manifest) => listPackInput(manifest, packs),
        onOutput: (output) => {
          lost = output.lost;
        },
      },
    }, this.#pause);
    return lost;
  }

  #describe(ranges: readonly LostRange[]): LostRecords[] {
    const { logs } = this.#parts.sections;
    const getName = (id: LogId): string => logs.name(id) ?? String(id);
    return ranges.map((range) => ({ ...range, log: getName(range.logId) }))
      .sort((a, b) => a.logId - b.logId || a.fromOffset - b.fromOffset);
  }
}
