/** The rules that limit how much of a node's resources one subject may use. */
import type { AccessView } from "../../../core/cluster/access/types.ts";
import { QUOTA_RESOURCES } from "../../../core/cluster/access/validation.ts";

/**
 * The resources that can be limited: the entries of each shared table, requests per
 * second, and bytes per second in both directions together or in one.
 */
export const LIMITED_RESOURCES = QUOTA_RESOURCES;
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

/** The quotas in the cluster's state. */
export type ClusterQuotas = Pick<AccessView, "generation" | "find" | "count">;

/** The sources of a node's limits. */
export interface LimitSources {
  /** The rules of `--limit`. Later rules override earlier ones. */
  readonly rules: readonly LimitRule[];
  readonly quotas?: ClusterQuotas | undefined;
}

/**
 * Returns a subject's limit on a resource, or Infinity if it has none. Its own limit
 * overrides the default.
 */
export function findLimit(
  sources: LimitSources,
  subject: string,
  resource: LimitedResource,
): number {
  return findOwnLimit(sources, subject, resource) ??
    findOwnLimit(sources, DEFAULT_SUBJECT, resource) ?? Infinity;
}

/** Returns the limit that names a subject, if any. A quota overrides `--limit`. */
export function findOwnLimit(
  { rules, quotas }: LimitSources,
  subject: string,
  resource: LimitedResource,
): number | undefined {
  const limit = quotas?.find({ kind: "quota", subject, resource, max: 0 }) ??
    rules.findLast((rule) =>
      rule.subject === subject && rule.resource === resource
    );
  return limit?.max;
}
