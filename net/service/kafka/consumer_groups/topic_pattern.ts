/**
 * The regular expressions with which members of a consumer group subscribe to
 * topics. They use RE2 syntax, as in Kafka. Patterns come from clients, so the
 * cost of compiling and of matching them is limited.
 */
import type { TimeSlicer } from "../../../../core/timing/time_slicer.ts";
import { estimateCompileCost, RE2JS, RE2JSException } from "../../../re2.ts";

/** Maximum length of a pattern. */
const PATTERN_CHARS_MAX = 4_096;
/** Maximum number of instructions, in which the time of a match is linear. */
const PROGRAM_SIZE_MAX = 5_000;
/** Maximum result of `estimateCompileCost`. */
const COMPILE_COST_MAX = 20_000;

/** A compiled pattern. */
export class TopicPattern {
  readonly #regexp: RE2JS;

  constructor(regexp: RE2JS) {
    this.#regexp = regexp;
  }

  /** Reports whether the pattern matches the whole name. */
  matches(name: string): boolean {
    // `testExact` would build a DFA, which can retain megabytes per pattern.
    return this.#regexp.matcher(name).matches();
  }

  /** Returns the names that match, yielding to the event loop between time slices. */
  async filter(
    names: Iterable<string>,
    slicer: Pick<TimeSlicer, "yieldIfDue">,
  ): Promise<string[]> {
    const matching: string[] = [];
    for (const name of names) {
      const nextSlice = slicer.yieldIfDue();
      if (nextSlice !== undefined) await nextSlice;
      if (this.matches(name)) matching.push(name);
    }
    return matching;
  }
}

/** A compiled pattern, or the reason why it is invalid. */
export type TopicPatternResult =
  | { readonly ok: true; readonly pattern: TopicPattern }
  | { readonly ok: false; readonly reason: string };

const TOO_COMPLEX: TopicPatternResult = {
  ok: false,
  reason: "it has too many counted repetitions or Unicode classes",
};

/** Compiles a pattern, unless it is invalid or exceeds a limit. */
export function compileTopicPattern(source: string): TopicPatternResult {
  if (source.length > PATTERN_CHARS_MAX) {
    const reason = `it is longer than ${PATTERN_CHARS_MAX} characters`;
    return { ok: false, reason };
  }
  if (estimateCompileCost(source) > COMPILE_COST_MAX) return TOO_COMPLEX;
  try {
    const regexp = RE2JS.compile(source);
    if (regexp.programSize() > PROGRAM_SIZE_MAX) return TOO_COMPLEX;
    return { ok: true, pattern: new TopicPattern(regexp) };
  } catch (error) {
    if (!(error instanceof RE2JSException)) throw error;
    return { ok: false, reason: error.message };
  }
}
