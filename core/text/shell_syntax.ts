/**
 * Detects shell syntax in values that no shell has processed, such as those
 * from Docker env files, container arguments or `--flag=value`. Without this
 * check, a path such as `"/data"` or `~/data` would be taken literally,
 * creating a directory with a quote or tilde in its name.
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

/** A character class of ASCII and typographic quotes. */
const QUOTE = `["'\`\u2018-\u201f]`;
const SURROUNDING_QUOTES = new RegExp(`^${QUOTE}+|${QUOTE}+$`, "g");
/** Matches `${NAME}`, `$(NAME)` or a leading `$NAME`. */
const VARIABLE = /\$\{(\w+)\}|\$\((\w+)\)|^\$(\w+)/;

/**
 * Returns the first shell syntax problem in `value`, or undefined if it has
 * none.
 */
export function findShellSyntax(
  value: string,
  options: ShellSyntaxOptions,
): ShellSyntax | undefined {
  const firstProblem = findFirstProblem(value, options);
  if (firstProblem?.intended === undefined) return firstProblem;
  // A value may have several problems, as in `"~/data" # the big disk`.
  const nextProblem = findShellSyntax(firstProblem.intended, options);
  return nextProblem === undefined
    ? firstProblem
    : { problem: firstProblem.problem, intended: nextProblem.intended };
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
  const [firstLine = "", ...otherLines] = value.split(/[\r\n]+/);
  if (otherLines.length > 0) {
    return { problem: "has several lines", intended: firstLine };
  }
  const commentAt = comments === "possible" ? value.search(/\s+#/) : -1;
  if (commentAt > 0) {
    const intended = value.slice(0, commentAt);
    return { problem: "has a trailing comment", intended };
  }
  if (value.search(SURROUNDING_QUOTES) === 0) {
    const intended = value.replace(SURROUNDING_QUOTES, "");
    return { problem: "has quotes around it", intended };
  }
  if (/^~(\/|$)/.test(value)) {
    const home = env("HOME") ?? "";
    const intended = home.startsWith("/") ? home + value.slice(1) : undefined;
    return { problem: 'begins with "~", which only a shell expands', intended };
  }
  const [reference, ...names] = VARIABLE.exec(value) ?? [];
  if (reference === undefined) return undefined;
  const variableValue = env(names.find((name) => name !== undefined) ?? "") ??
    "";
  const canExpand = variableValue !== "" && !VARIABLE.test(variableValue);
  const intended = canExpand
    ? value.replace(reference, () => variableValue)
    : undefined;
  return { problem: `has ${reference}, which only a shell expands`, intended };
}
