/**
 * Computations that are divided into short steps, so that work proportional to a
 * table can span several turns of the event loop. `TimeSlicer.run` runs them.
 */

/**
 * A computation that yields after each step. A step takes well under a millisecond.
 * Any shared state may change at a `yield`.
 */
export type Steps<T = void> = Generator<void, T, void>;

/** The number of items in one step if each takes about a microsecond. */
export const ITEMS_PER_STEP = 128;

/** Runs all steps without yielding to the event loop, and returns the result. */
export function finishSteps<T>(steps: Steps<T>): T {
  for (;;) {
    const step = steps.next();
    if (step.done) return step.value;
  }
}

/** Converts one item per step, and returns the results. */
export function* mapInSteps<T, U>(
  items: Iterable<T>,
  convert: (item: T) => U,
): Steps<U[]> {
  const results: U[] = [];
  for (const item of items) {
    results.push(convert(item));
    yield;
  }
  return results;
}

/** Converts one item per step, and returns the results that are not undefined. */
export function* collectInSteps<T, U>(
  items: Iterable<T>,
  convert: (item: T) => U | undefined,
): Steps<U[]> {
  const results: U[] = [];
  for (const item of items) {
    const result = convert(item);
    if (result !== undefined) results.push(result);
    yield;
  }
  return results;
}

/** Returns a sorted copy of `items`, which must not change meanwhile. The sort is stable. */
export function* sortInSteps<T>(
  items: readonly T[],
  compare: (a: T, b: T) => number,
): Steps<T[]> {
  if (items.length <= ITEMS_PER_STEP) return items.toSorted(compare);
  const middle = items.length >>> 1;
  const left = yield* sortInSteps(items.slice(0, middle), compare);
  const right = yield* sortInSteps(items.slice(middle), compare);
  const merged: T[] = [];
  let [l, r] = [0, 0];
  while (l < left.length && r < right.length) {
    if (merged.length % ITEMS_PER_STEP === 0) yield;
    merged.push(compare(left[l]!, right[r]!) <= 0 ? left[l++]! : right[r++]!);
  }
  return merged.concat(left.slice(l), right.slice(r));
}

/** Returns the items that satisfy `predicate`, which must be cheap. */
export function* filterInSteps<T>(
  items: Iterable<T>,
  predicate: (item: T) => boolean,
): Steps<T[]> {
  const results: T[] = [];
  let count = 0;
  for (const item of items) {
    if (predicate(item)) results.push(item);
    if (++count % ITEMS_PER_STEP === 0) yield;
  }
  return results;
}

/** Like `Map.groupBy`, in steps. `getKey` must be cheap. */
export function* groupInSteps<T, K>(
  items: Iterable<T>,
  getKey: (item: T) => K,
): Steps<Map<K, T[]>> {
  const groups = new Map<K, T[]>();
  let count = 0;
  for (const item of items) {
    const key = getKey(item);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [item]);
    else group.push(item);
    if (++count % ITEMS_PER_STEP === 0) yield;
  }
  return groups;
}

/** Returns the first item with each key. By default, an item is its own key. */
export function listDistinct<T>(
  items: Iterable<T>,
  getKey: (item: T) => unknown = (item) => item,
): Steps<T[]> {
  const keys = new Set<unknown>();
  return filterInSteps(items, (item) => {
    const key = getKey(item);
    if (keys.has(key)) return false;
    keys.add(key);
    return true;
  });
}
