/** Limits the groups in a coordinator's memory, in total and for each owner. */
import {
  OWNER_SHARE,
  type Usage,
} from "../../../../core/cluster/groups/consumer_group_quota.ts";
import { SubjectCounts } from "../../../../core/cluster/subject_counts.ts";
import {
  ACTIVE_GROUPS_MAX,
  COORDINATOR_BYTES_MAX,
} from "../../../../core/kafka/limits.ts";

/** The number and size of the active groups. */
export class CoordinatorBudget {
  readonly #groups = new SubjectCounts();
  readonly #bytes = new SubjectCounts();

  /** Reports whether an owner may have another active group. */
  allowsGroup(owner: string): boolean {
    return countFree(this.#groups, owner, ACTIVE_GROUPS_MAX) > 0;
  }

  /** Returns the number of bytes by which an owner's groups may grow. */
  freeBytes(owner: string): number {
    return countFree(this.#bytes, owner, COORDINATOR_BYTES_MAX);
  }

  /** Records a change. */
  add(owner: string, { groups, bytes }: Usage): void {
    this.#groups.add(owner, groups);
    this.#bytes.add(owner, bytes);
  }
}

function countFree(used: SubjectCounts, owner: string, limit: number): number {
  const own = owner === "" ? Infinity : limit * OWNER_SHARE - used.get(owner);
  return Math.min(limit - used.total, own);
}
