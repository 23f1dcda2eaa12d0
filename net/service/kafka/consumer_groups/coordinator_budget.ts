/** Limits the groups in a coordinator's memory, in total and for each owner. */
import type { Usage } from "../../../../core/cluster/groups/consumer_group_quota.ts";
import {
  ACTIVE_GROUPS_MAX,
  COORDINATOR_BYTES_MAX,
} from "../../../../core/kafka/limits.ts";

/** The share of each limit that one authenticated subject may use. */
const OWNER_SHARE = 0.5;

const LIMITS: Usage = {
  groups: ACTIVE_GROUPS_MAX,
  bytes: COORDINATOR_BYTES_MAX,
};
const NO_USAGE: Usage = { groups: 0, bytes: 0 };

/** The number and size of the active groups. */
export class CoordinatorBudget {
  #total = NO_USAGE;
  readonly #byOwner = new Map<string, Usage>();

  /** Reports whether an owner may have another active group. */
  allowsGroup(owner: string): boolean {
    return this.#free(owner, "groups") > 0;
  }

  /** Returns the number of bytes by which an owner's groups may grow. */
  freeBytes(owner: string): number {
    return this.#free(owner, "bytes");
  }

  /** Records a change. */
  add(owner: string, change: Usage): void {
    this.#total = sum(this.#total, change);
    const usage = sum(this.#byOwner.get(owner) ?? NO_USAGE, change);
    if (usage.groups === 0) this.#byOwner.delete(owner);
    else this.#byOwner.set(owner, usage);
  }

  #free(owner: string, resource: keyof Usage): number {
    const free = LIMITS[resource] - this.#total[resource];
    if (owner === "") return free;
    const used = this.#byOwner.get(owner)?.[resource] ?? 0;
    return Math.min(free, LIMITS[resource] * OWNER_SHARE - used);
  }
}

function sum(a: Usage, b: Usage): Usage {
  return { groups: a.groups + b.groups, bytes: a.bytes + b.bytes };
}
