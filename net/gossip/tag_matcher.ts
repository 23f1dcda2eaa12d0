/**
 * Matches the tag filters of Serf queries with re2js, a port of the RE2 engine
 * whose syntax Go's Serf also uses. Expressions come from peers, so their cost
 * is limited. This module is loaded when the first tag filter arrives.
 */
import { RE2JS, RE2JSException } from "../re2.ts";
import type { Clock } from "../../core/env.ts";
import type { TagMatch, TagMatcher } from "../../core/swim/serf/context.ts";

/** Maximum length of an expression. */
const EXPRESSION_CHARS_MAX = 128;
/**
 * Maximum number of instructions in a compiled expression. Matching time is
 * linear in this number, and a counted repetition such as `x{1000}` multiplies
 * it.
 */
const PROGRAM_SIZE_MAX = 5_000;
/**
 * Maximum time spent on filters per `WINDOW_MS`, after which further filters
 * are rejected. Compiling even a short expression can take 100 ms, and one
 * packet can carry hundreds of them.
 */
const BUDGET_MS = 100;
/** The length of the window to which the time budget applies. */
const WINDOW_MS = 1_000;

/** A `TagMatcher` for RE2 expressions that throttles expensive ones. */
export class Re2TagMatcher implements TagMatcher {
  readonly #clock: Pick<Clock, "monotonicMs">;
  #windowStartMs = -Infinity;
  #spentMs = 0;

  constructor(clock: Pick<Clock, "monotonicMs">) {
    this.#clock = clock;
  }

  /** Searches `value` for `expression`, which is not implicitly anchored. */
  match(filter: { expression: string; value: string }): TagMatch {
    const startMs = this.#clock.monotonicMs();
    if (startMs - this.#windowStartMs >= WINDOW_MS) {
      this.#windowStartMs = startMs;
      this.#spentMs = 0;
    }
    if (this.#spentMs >= BUDGET_MS) {
      return { ok: false, reason: "tag filters are using too much time" };
    }
    const result = search(filter);
    this.#spentMs += this.#clock.monotonicMs() - startMs;
    return result;
  }
}

function search(
  { expression, value }: { expression: string; value: string },
): TagMatch {
  if (expression.length > EXPRESSION_CHARS_MAX) {
    const reason = `it is longer than ${EXPRESSION_CHARS_MAX} characters`;
    return { ok: false, reason };
  }
  try {
    const pattern = RE2JS.compile(expression);
    return pattern.programSize() <= PROGRAM_SIZE_MAX
      ? { ok: true, isMatch: pattern.test(value) }
      : { ok: false, reason: "it has too many repetitions" };
  } catch (error) {
    if (!(error instanceof RE2JSException)) throw error;
    return { ok: false, reason: error.message };
  }
}
