/** Matches the patterns of a JSON Schema in linear time, with RE2. */
import { ProglogError } from "../../../core/errors.ts";
import {
  estimateCompileCost,
  RE2JS,
  RE2JSException,
} from "../../../net/re2.ts";
import { describeJson } from "../exact_json.ts";

/** Maximum total result of `estimateCompileCost` for the patterns of a schema. */
const COMPILE_COST_MAX = 200_000;
/** Maximum length of a pattern. */
const PATTERN_LENGTH_MAX = 4_096;
/** Maximum work for one value, as instructions times characters. */
const STEPS_MAX = 50_000_000;

/** The characters of `\s` in ECMAScript. In RE2, it has only those of ASCII. */
const SPACES = String.raw`\t-\r\p{Zs}\x{2028}\x{2029}\x{feff}`;

/** The Unicode categories by their long names, which RE2 lacks. */
const CATEGORIES: ReadonlyMap<string, string> = new Map(Object.entries({
  Letter: "L",
  Lowercase_Letter: "Ll",
  Uppercase_Letter: "Lu",
  Mark: "M",
  Number: "N",
  Decimal_Number: "Nd",
  digit: "Nd",
  Punctuation: "P",
  Symbol: "S",
  Separator: "Z",
  Space_Separator: "Zs",
  Control: "Cc",
}));

/** The patterns of one schema, each compiled on its first use. */
export class Patterns {
  /** The compiled patterns, or undefined for those that cannot be checked. */
  readonly #compiled = new Map<string, RE2JS | undefined>();
  #compileCost = 0;
  #stepCount = 0;

  /** Resets the limit of work, before the validation of a value. */
  startValue(): void {
    this.#stepCount = 0;
  }

  /**
   * Reports whether a pattern matches a part of `text`. Throws `unavailable` if RE2 cannot
   * check the pattern, or if the value needs too much work.
   */
  test(pattern: string, text: string): boolean {
    const compiled = this.#compiled
      .getOrInsertComputed(pattern, () => this.#compile(pattern));
    if (compiled === undefined) {
      throw new ProglogError(
        "unavailable",
        `the pattern ${describeJson(pattern)} of the schema cannot be ` +
          "checked: it is invalid or too large, or has a lookaround or a backreference",
      );
    }
    this.#stepCount += compiled.programSize() * (text.length + 1);
    if (this.#stepCount <= STEPS_MAX) return compiled.test(text);
    throw new ProglogError(
      "unavailable",
      `the value is too long for the pattern ${describeJson(pattern)}`,
    );
  }

  #compile(pattern: string): RE2JS | undefined {
    if (pattern.length > PATTERN_LENGTH_MAX) return undefined;
    try {
      const source = translate(pattern);
      const cost = this.#compileCost + estimateCompileCost(source);
      if (cost > COMPILE_COST_MAX) return undefined;
      this.#compileCost = cost;
      return RE2JS.compile(source);
    } catch (error) {
      if (error instanceof RE2JSException) return undefined;
      throw error;
    }
  }
}

/** Rewrites the parts of an ECMAScript pattern that have another meaning in RE2. */
function translate(pattern: string): string {
  const withCategories = pattern.replace(
    /\\([pP])\{(\w+)\}|\\./gs,
    (token, letter, name) =>
      CATEGORIES.has(name) ? `\\${letter}{${CATEGORIES.get(name)}}` : token,
  );
  const withClasses = withCategories.replace(
    /\[(?:\\.|[^\\\]])*\]|\\.|\./gs,
    (token) => {
      if (token === ".") return String.raw`[^\n\r\x{2028}\x{2029}]`;
      if (token === "[^]") return "(?s:.)";
      if (token === "\\s") return `[${SPACES}]`;
      if (token === "\\S") return `[^${SPACES}]`;
      return token.replace(/\\./gs, (item) => item === "\\s" ? SPACES : item);
    },
  );
  return RE2JS.translateRegExp(withClasses);
}
