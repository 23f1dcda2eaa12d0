/** Finds the closest match for a misspelled word, for "did you mean" hints. */

/** Maximum edit distance of a match, as a fraction of the word's length. */
const DISTANCE_FRACTION_MAX = 0.4;

/**
 * Returns the word in `candidates` that is closest to `word`, or undefined if
 * none is close enough.
 */
export function findClosestMatch(
  word: string,
  candidates: Iterable<string>,
): string | undefined {
  let best: string | undefined;
  let bestDistance = Math.floor(word.length * DISTANCE_FRACTION_MAX) + 1;
  for (const candidate of candidates) {
    const distance = editDistance(word, candidate);
    if (distance < bestDistance) [best, bestDistance] = [candidate, distance];
  }
  return best;
}

/** The words of a name that state only a unit or a bound. */
const QUALIFIERS = ["ms", "max", "count", "num", "is"];

/**
 * Returns the candidate that a guessed identifier most likely means: one that has the
 * same words apart from their case, order, plural and unit, as "attemptsMax" has for
 * "max_attempts", or else one that it misspells.
 */
export function findIntendedName(
  name: string,
  candidates: readonly string[],
): string | undefined {
  const stem = toStem(name);
  return candidates.find((candidate) => toStem(candidate) === stem) ??
    candidates.find((candidate) => isTypo(name, candidate));
}

function toStem(name: string): string {
  return name.replaceAll(/([a-z])([A-Z])/g, "$1_$2").toLowerCase()
    .split(/[-_. ]/).filter((word) => !QUALIFIERS.includes(word))
    .map((word) => word.replace(/s$/, "")).sort().join();
}

/**
 * Reports whether two names differ only in case, in separators, and by at most
 * one inserted, deleted, replaced or transposed letter.
 */
export function isTypo(name: string, option: string): boolean {
  const [a, b] = [normalize(name), normalize(option)];
  if (a === b) return true;
  let at = 0;
  while (a[at] === b[at]) at += 1;
  const matchesAfterSkipping = (skipA: number, skipB: number) =>
    a.slice(at + skipA) === b.slice(at + skipB);
  const isTransposed = a[at] === b[at + 1] && a[at + 1] === b[at];
  return matchesAfterSkipping(1, 0) || matchesAfterSkipping(0, 1) ||
    matchesAfterSkipping(1, 1) ||
    (isTransposed && matchesAfterSkipping(2, 2));
}

function normalize(name: string): string {
  return name.toLowerCase().replaceAll(/[-_ ]/g, "");
}

/** Returns the Levenshtein distance, computed one row at a time. */
function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i++) {
    const nextRow = [i];
    for (let j = 1; j <= b.length; j++) {
      const substitution = (row[j - 1] ?? 0) + (a[i - 1] === b[j - 1] ? 0 : 1);
      nextRow.push(
        Math.min((row[j] ?? 0) + 1, (nextRow[j - 1] ?? 0) + 1, substitution),
      );
    }
    row = nextRow;
  }
  return row[b.length] ?? 0;
}
