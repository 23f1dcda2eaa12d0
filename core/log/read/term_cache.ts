/**
 * Caches the terms of entries that have been read from sealed segments. Terms
 * never decrease, so if two entries have the same term, all entries between
 * them have it too.
 */
import type { LogIndex, LogPoint, Term } from "../../ids.ts";
import { TERMS_CACHED_MAX } from "../../limits.ts";
import { LruCache } from "../lru_cache.ts";

/** The lowest and highest index at which a term has been seen. */
interface TermSpan {
  readonly term: Term;
  firstIndex: LogIndex;
  lastIndex: LogIndex;
}

/** A bounded cache of the index ranges that are known to have one term. */
export class TermCache {
  readonly #spans = new LruCache<Term, TermSpan>(TERMS_CACHED_MAX);

  /** Records the term of an entry. */
  add({ index, term }: LogPoint): void {
    const span = this.#spans.get(term);
    if (span === undefined) {
      this.#spans.set(term, { term, firstIndex: index, lastIndex: index });
    } else if (index < span.firstIndex) span.firstIndex = index;
    else if (index > span.lastIndex) span.lastIndex = index;
  }

  /** Returns the term of the entry at `index`, if it is known. */
  get(index: LogIndex): Term | undefined {
    for (const { term, firstIndex, lastIndex } of this.#spans.values()) {
      if (firstIndex <= index && index <= lastIndex) return term;
    }
    return undefined;
  }

  /** Empties the cache. Call it when entries are removed. */
  clear(): void {
    this.#spans.clear();
  }
}
