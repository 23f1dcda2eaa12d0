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
