/**
 * Detects shell syntax in values that no shell has processed, such as those
 * from Docker env files, container arguments or `--flag=value`. A path such as
 * `"/data"` or `~/data` is never meant literally, but the program would create
 * it.
 */

/** Unprocessed shell syntax found in a value. */
export interface ShellSyntax {
  /** A description of the problem, such as "has quotes around it". */
  readonly problem: string;
  /**
   * The value that was probably intended, or undefined if it cannot be
   * inferred.
   */
  readonly intended: string | undefined;
}

/** Options for `findShellSyntax`. */
export interface ShellSyntaxOptions {
  /**
   * Looks up an environment variable, to expand "~" and variable references.
   */
  readonly env: (name: string) => string | undefined;
  /** Whether the value may have a trailing "#" comment, as in an env file. */
  readonly comments: "possible" | "impossible";
}

const QUOTE = `["'\`\u2018-\u201f]`;
const QUOTED = new RegExp(`^${QUOTE}+|${QUOTE}+$`, "g");
const VARIABLE = /\$\{(\w+)\}|\$\((\w+)\)|^\$(\w+)/;

/**
 * Returns the first shell syntax problem in `value`, or undefined if it has
 * none.
 */
export function findShellSyntax(
  value: string,
  options: ShellSyntaxOptions,
): ShellSyntax | undefined {
  const found = findFirstProblem(value, options);
  if (found?.intended === undefined) return found;
  // A value may have several problems, as in `"~/data" # the big disk`.
  const further = findShellSyntax(found.intended, options);
  return further === undefined
    ? found
    : { problem: found.problem, intended: further.intended };
}

function findFirstProblem(
  value: string,
  { env, comments }: ShellSyntaxOptions,
): ShellSyntax | undefined {
  if (value.trim() !== value) {
    const description = value.endsWith("\r")
      ? "a Windows line ending"
      : "leading or trailing whitespace";
    return { problem: `has ${description}`, intended: value.trim() };
  }
  const [firstLine = "", ...lines] = value.split(/[\r\n]+/);
  if (lines.length > 0) {
    return { problem: "has several lines", intended: firstLine };
  }
  const commentAt = comments === "possible" ? value.search(/\s+#/) : -1;
  if (commentAt > 0) {
    const intended = value.slice(0, commentAt);
    return { problem: "has a trailing comment", intended };
  }
  if (value.search(QUOTED) === 0) {
    const intended = value.replace(QUOTED, "");
    return { problem: "has quotes around it", intended };
  }
  if (/^~(\/|$)/.test(value)) {
    const home = env("HOME") ?? "";
    const intended = home.startsWith("/") ? home + value.slice(1) : undefined;
    return { problem: 'begins with "~", which only a shell expands', intended };
  }
  const [reference, ...names] = VARIABLE.exec(value) ?? [];
  if (reference === undefined) return undefined;
  const content = env(names.find((name) => name !== undefined) ?? "") ?? "";
  const isKnown = content !== "" && !VARIABLE.test(content);
  const intended = isKnown
    ? value.replace(reference, () => content)
    : undefined;
  return { problem: `has ${reference}, which only a shell expands`, intended };
}
