/**
 * Places and removes this cluster's holds. A cluster holds the packs that it needs
 * under a prefix that it does not own: that of the cluster from which it was
 * restored or recovered, its own former one, or one that a copy has taken.
 */
import {
  type Hold,
  holdKey,
  listOwnerObjects,
  sourceKey,
} from "../../archive/owner_objects.ts";
import type { BorrowedPacks } from "../../archive/survey.ts";
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { isProglogError } from "../../errors.ts";
import { deleteObjects } from "../../object_store.ts";
import { isDamageError } from "../errors.ts";
import type { ReplicaOptions } from "../types.ts";
import type { History } from "./history.ts";
import type { ArchiveTerm } from "./term.ts";

/** The dependencies of `Holds`. */
export interface HoldsParts {
  readonly options: Pick<ReplicaOptions, "clock">;
  readonly term: ArchiveTerm;
  readonly history: History;
}

/** The holds that a leader keeps for its cluster. */
export class Holds {
  readonly #parts: HoldsParts;

  constructor(parts: HoldsParts) {
    this.#parts = parts;
  }

  /**
   * Returns the holds on the cluster's own prefix that its own leaders have placed on
   * a suspicion. Any other hold with an entry of its history is that of a copy that
   * has been idle.
   */
  selectMistaken(holds: readonly Hold[]): Promise<Hold[]> {
    const tentative = holds.filter(({ isTentative }) => isTentative);
    return this.#selectOwn(tentative, this.#parts.term.prefix);
  }

  /**
   * Returns the holds on a prefix that this cluster has placed. Copies of a cluster
   * have the same prefix, so one that shared the held prefix is known by its entry.
   */
  async #selectOwn(
    holds: readonly Hold[],
    heldPrefix: string,
  ): Promise<Hold[]> {
    const { term: { prefix }, history } = this.#parts;
    const own: Hold[] = [];
    for (const hold of holds) {
      const isOwn = hold.holder === heldPrefix
        ? await history.compare(hold.entry).catch(ignoreDamage) === "same"
        : hold.holder === prefix;
      if (isOwn) own.push(hold);
    }
    return own;
  }

  /** Holds the packs of a prefix up to a name, in place of any earlier hold. */
  async place(
    source: string,
    { bound, isTentative }: Pick<Hold, "bound" | "isTentative">,
  ): Promise<void> {
    const { term, history, options: { clock } } = this.#parts;
    const own = await this.#listOwn(source);
    const sufficient = own.find((hold) =>
      hold.holder === term.prefix && hold.bound >= bound &&
      (isTentative || !hold.isTentative)
    );
    if (sufficient === undefined) {
      const entry = await history.identifyApplied();
      const hold = {
        holder: term.prefix,
        bound,
        entry,
        isTentative,
        timeMs: clock.wallMs(),
      };
      term.check();
      await term.store.put(holdKey(source, hold), EMPTY_BYTES);
    }
    await this.#remove(own.filter((hold) => hold !== sufficient));
  }

  /**
   * Holds the borrowed packs, and removes the holds that are no longer needed.
   * `noted` are the prefixes on which the cluster may have a hold.
   */
  async update(
    sources: ReadonlyMap<string, BorrowedPacks>,
    noted: readonly string[],
  ): Promise<void> {
    const { store, prefix } = this.#parts.term;
    for (const [source, { lastName }] of sources) {
      if (!noted.includes(source)) {
        await store.put(sourceKey({ prefix, source }), EMPTY_BYTES);
      }
      await this.place(source, { bound: lastName, isTentative: false });
    }
    for (const source of noted.filter((source) => !sources.has(source))) {
      await this.#listOwn(source).then((own) => this.#remove(own)).catch(
        (error) => {
          // Without access to the prefix, the cluster has not placed a hold either.
          if (!isProglogError(error, "permission_denied")) throw error;
        },
      );
      await store.delete(sourceKey({ prefix, source }));
    }
  }

  async #listOwn(source: string): Promise<Hold[]> {
    const { store } = this.#parts.term;
    const { holds } = await listOwnerObjects({ store, clusterId: source });
    return await this.#selectOwn(holds, source);
  }

  #remove(holds: readonly Hold[]): Promise<void> {
    const { store, pause } = this.#parts.term;
    return deleteObjects(store, holds.map(({ key }) => key), {
      beforeBatch: pause,
    });
  }
}

function ignoreDamage(error: unknown): undefined {
  if (!isDamageError(error)) throw error;
}
