/**
 * Detects shell syntax in values that no shell has processed, such as those
 * from Docker env files, container arguments or `--flag=value`. A path such as
 * `"/data"` or `~/data` is never meant literally, but the program would create
 * it.
 */

/** Unprocessed shell syntax found in a value. */
export interface ShellText {
  /** A description of the problem, such as "has quotes around it". */
  readonly problem: string;
  /**
   * The value that was probably intended, or undefined if it cannot be
   * inferred.
   */
  readonly meant: string | undefined;
}

/** Options for `shellTextIn`. */
export interface ShellTextOptions {
  /**
   * Looks up an environment variable, to expand "~" and variable references.
   */
  readonly env: (name: string) => string | undefined;
  /** Whether the value may have a trailing "#" comment, as in an env file. */
  readonly remarks: "possible" | "impossible";
}

const QUOTE = `["'\`\u2018-\u201f]`;
const QUOTED = new RegExp(`^${QUOTE}+|${QUOTE}+$`, "g");
const VARIABLE = /\$\{(\w+)\}|\$\((\w+)\)|^\$(\w+)/;

/**
 * Returns the first shell syntax problem in `value`, or undefined if it has
 * none.
 */
export function shellTextIn(
  value: string,
  options: ShellTextOptions,
): ShellText | undefined {
  const found = leftoverIn(value, options);
  if (found?.meant === undefined) return found;
  // A value may have several problems, as in `"~/data" # the big disk`.
  const further = shellTextIn(found.meant, options);
  return further === undefined
    ? found
    : { problem: found.problem, meant: further.meant };
}

function leftoverIn(
  value: string,
  { env, remarks }: ShellTextOptions,
): ShellText | undefined {
  if (value.trim() !== value) {
    const what = value.endsWith("\r")
      ? "a Windows line ending"
      : "leading or trailing whitespace";
    return { problem: `has ${what}`, meant: value.trim() };
  }
  const [firstLine = "", ...lines] = value.split(/[\r\n]+/);
  if (lines.length > 0) {
    return { problem: "has several lines", meant: firstLine };
  }
  const remarkAt = remarks === "possible" ? value.search(/\s+#/) : -1;
  if (remarkAt > 0) {
    const meant = value.slice(0, remarkAt);
    return { problem: "has a trailing comment", meant };
  }
  if (value.search(QUOTED) === 0) {
    const meant = value.replace(QUOTED, "");
    return { problem: "has quotes around it", meant };
  }
  if (/^~(\/|$)/.test(value)) {
    const home = env("HOME") ?? "";
    const meant = home.startsWith("/") ? home + value.slice(1) : undefined;
    return { problem: 'begins with "~", which only a shell expands', meant };
  }
  const [whole, ...names] = VARIABLE.exec(value) ?? [];
  if (whole === undefined) return undefined;
  const content = env(names.find((name) => name !== undefined) ?? "") ?? "";
  const isKnown = content !== "" && !VARIABLE.test(content);
  const meant = isKnown ? value.replace(whole, () => content) : undefined;
  return { problem: `has ${whole}, which only a shell expands`, meant };
}
