/** Searches sorted arrays. */

/**
 * Returns the first index at which `predicate` is true, or the length of the array.
 * The predicate must also be true at all later indexes.
 */
export function binarySearch<T>(
  items: ArrayLike<T>,
  predicate: (item: T) => boolean,
): number {
  let [low, high] = [0, items.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (predicate(items[middle]!)) high = middle;
    else low = middle + 1;
  }
  return low;
}
