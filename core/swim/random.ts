/** Provides random selection on top of the injected `Random` source. */
import type { Random } from "../env.ts";

/** Returns a random integer from 0 to `count` - 1. */
export function randomBelow(random: Random, count: number): number {
  return Math.floor(random.nextU32() / 0x1_0000_0000 * count);
}

/** Shuffles `items` in place (Fisher-Yates). */
export function shuffle<T>(random: Random, items: T[]): void {
  for (let i = items.length - 1; i > 0; i--) {
    const j = randomBelow(random, i + 1);
    [items[i], items[j]] = [items[j]!, items[i]!];
  }
}

/**
 * Returns up to `count` distinct random items that satisfy `predicate`. The
 * number of draws is bounded, so the cost does not depend on the list's length,
 * but the result may be short even if enough items qualify.
 */
export function pickRandom<T>(
  random: Random,
  items: readonly T[],
  options: { count: number; predicate: (item: T) => boolean },
): T[] {
  const picked: T[] = [];
  // For a short list, shuffling is cheap and finds every eligible item.
  if (items.length <= 3 * options.count) {
    const shuffled = [...items];
    shuffle(random, shuffled);
    return shuffled.filter(options.predicate).slice(0, options.count);
  }
  const drawCountMax = Math.max(3 * options.count, 12);
  for (let i = 0; i < drawCountMax && picked.length < options.count; i++) {
    const item = items[randomBelow(random, items.length)]!;
    if (!picked.includes(item) && options.predicate(item)) picked.push(item);
  }
  return picked;
}
