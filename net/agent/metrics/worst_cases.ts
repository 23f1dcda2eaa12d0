/** Selects the series that a metric exports when there are more than its limit. */
import { ITEMS_PER_STEP, type Steps } from "../../../core/timing/steps.ts";

/** A measure of how much an item needs attention. Higher is worse; 0 is harmless. */
export type Severity<Item> = (item: Item) => number;

/**
 * Returns at most `countMax` items. The severities take turns to contribute their
 * worst item, so that an alert on any of them fires. Harmless items fill the
 * remaining places in their original order.
 */
export function* selectWorst<Item>(
  items: readonly Item[],
  countMax: number,
  severities: readonly Severity<Item>[],
): Steps<readonly Item[]> {
  if (items.length <= countMax) return items;
  const rankings: Item[][] = [];
  for (const severity of severities) {
    rankings.push(yield* rank(items, countMax, severity));
  }
  const candidates: Item[] = [];
  for (let place = 0; place < countMax; place++) {
    for (const ranking of rankings) {
      if (place < ranking.length) candidates.push(ranking[place]!);
    }
  }
  const distinct = new Set([...candidates, ...items.slice(0, countMax)]);
  return [...distinct].slice(0, countMax);
}

/** Returns the `countMax` worst items that are not harmless, the worst first. */
function* rank<Item>(
  items: readonly Item[],
  countMax: number,
  severity: Severity<Item>,
): Steps<Item[]> {
  let worst: { readonly item: Item; readonly score: number }[] = [];
  let threshold = 0;
  const truncate = (): void => {
    worst = worst.sort((a, b) => b.score - a.score).slice(0, countMax);
  };
  let count = 0;
  for (const item of items) {
    if (++count % ITEMS_PER_STEP === 0) yield;
    const score = severity(item);
    if (score <= threshold) continue;
    if (worst.push({ item, score }) < 2 * countMax) continue;
    truncate();
    threshold = worst.at(-1)!.score;
  }
  truncate();
  return worst.map(({ item }) => item);
}
