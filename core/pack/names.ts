/**
 * Names packs and manifests, and locates them in an archive. The formats are
 * permanent.
 *
 *   name   TERM-SEQUENCE-RANDOM, with 12, 8 and 8 hexadecimal digits
 *   key    PREFIX/packs/NAME, PREFIX/manifests/NAME, PREFIX/parts/NAME
 *
 * Only a leader creates names, and a term has one leader, so names sort in the
 * order of their creation. The random part keeps a name unique even if a node
 * repeats a term because its disk was restored from a copy.
 */
import type { Random } from "../env.ts";
import { type Term, term } from "../ids.ts";

/**
 * The place where a pack or manifest is stored: `LOCAL`, `LOST`, or the prefix
 * under which it is in the archive.
 */
export type Home = string;

/** The home of files that every node keeps on its own disk. */
export const LOCAL: Home = "";

/**
 * The home of a pack that stands for records whose loss an operator has accepted.
 * No such file or object exists. The value is permanent, and is not a valid prefix.
 */
export const LOST: Home = "/lost";

/** Generates the names of one leader's term, in ascending order. */
export class NameSequence {
  readonly term: Term;
  readonly #random: Random;
  #count = 0;

  constructor(leaderTerm: Term, random: Random) {
    this.term = leaderTerm;
    this.#random = random;
  }

  /** Returns a name that sorts after all earlier ones. */
  next(): string {
    this.#count += 1;
    return [
      toHex(this.term, 12),
      toHex(this.#count, 8),
      toHex(this.#random.nextU32(), 8),
    ].join("-");
  }
}

/** Reports whether `text` is the name of a pack or manifest. */
export function isPackName(text: string): boolean {
  return /^[0-9a-f]{12}-[0-9a-f]{8}-[0-9a-f]{8}$/.test(text);
}

/** Returns the term in which a name was created. */
export function getNameTerm(name: string): Term {
  return term(Number.parseInt(name.slice(0, 12), 16));
}

/** A pack or manifest. */
export interface StoredObject {
  readonly home: Home;
  readonly name: string;
}

/** Reports whether a pack is in the archive, rather than local or lost. */
export function isArchived({ home }: Pick<StoredObject, "home">): boolean {
  return home !== LOCAL && home !== LOST;
}

/** Returns the key of a pack in the archive. */
export function packKey({ home, name }: StoredObject): string {
  return `${home}/packs/${name}`;
}

/** Returns the key of a manifest in the archive. */
export function manifestKey({ home, name }: StoredObject): string {
  return `${home}/manifests/${name}`;
}

/** Returns the key of a part of a manifest in the archive. */
export function partKey({ home, name }: StoredObject): string {
  return `${home}/parts/${name}`;
}

function toHex(value: number, digits: number): string {
  return value.toString(16).padStart(digits, "0");
}
