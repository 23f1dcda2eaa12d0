/** What one subject may take of a node. Pure. */

/** Connections at a time; requests and bytes in a second, both ways. */
export const LIMITED = ["connections", "requests", "bytes"] as const;
export type Limited = typeof LIMITED[number];

/** For each subject that has no rule of its own. */
export const EVERYBODY = "*";

export interface LimitRule {
  /** Of its certificate or token; or EVERYBODY. */
  readonly subject: string;
  readonly what: Limited;
  readonly max: number;
}

/** Infinity where there is no rule. */
export function limitOf(
  rules: readonly LimitRule[],
  subject: string,
  what: Limited,
): number {
  const maxFor = (name: string) =>
    rules.findLast((rule) => rule.subject === name && rule.what === what)?.max;
  return maxFor(subject) ?? maxFor(EVERYBODY) ?? Infinity;
}
