/** The rules that limit how much of a node's resources one subject may use. */
import { TABLE_NAMES } from "../../../core/cluster/tables.ts";

/**
 * The resources that can be limited: the entries of each shared table, requests per
 * second, and bytes per second in both directions together or in one.
 */
export const LIMITED_RESOURCES = [
  ...TABLE_NAMES,
  "requests",
  "bytes",
  "produce-bytes",
  "consume-bytes",
] as const;
/** A resource that can be limited. */
export type LimitedResource = typeof LIMITED_RESOURCES[number];

/**
 * The subject of the default rules, which apply to subjects without their own.
 */
export const DEFAULT_SUBJECT = "*";

/** A limit on one resource for one subject. */
export interface LimitRule {
  /** The subject of a certificate or token, or `DEFAULT_SUBJECT`. */
  readonly subject: string;
  readonly resource: LimitedResource;
  readonly max: number;
}

/**
 * Returns a subject's limit on a resource, or Infinity if no rule applies.
 * Later rules override earlier ones.
 */
export function findLimit(
  rules: readonly LimitRule[],
  subject: string,
  resource: LimitedResource,
): number {
  const findMax = (name: string) =>
    rules.findLast((rule) =>
      rule.subject === name && rule.resource === resource
    )?.max;
  return findMax(subject) ?? findMax(DEFAULT_SUBJECT) ?? Infinity;
}
