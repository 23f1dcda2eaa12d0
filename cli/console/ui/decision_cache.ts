/** A cache of the cluster's decisions on the permissions that the page currently shows. */
import {
  formatPermission,
  type Permission,
} from "../../../core/cluster/access/notation.ts";

/** Maximum number of decisions that one call of `refresh` renews. */
export const REFRESHED_MAX = 30;

/** The cluster's decision on one permission of the user. */
export interface Decision {
  readonly isAllowed: boolean;
  /** The denial that decides, such as "deny bob consume:pay". No grant overrides it. */
  readonly denial?: string | undefined;
}

interface Entry {
  readonly permission: Permission;
  readonly listeners: Set<() => void>;
  decision?: Decision;
}

/** Holds a decision for as long as it is watched, and until the next `refresh`. */
export class DecisionCache {
  readonly #explain: (permission: Permission) => Promise<Decision>;
  /** The entries by permission, starting with the one that was renewed longest ago. */
  readonly #entries = new Map<string, Entry>();

  constructor(explain: (permission: Permission) => Promise<Decision>) {
    this.#explain = explain;
  }

  /** Returns a decision, or undefined until the cluster has responded. */
  get(permission: Permission): Decision | undefined {
    return this.#entries.get(formatPermission(permission))?.decision;
  }

  /** Calls `listener` whenever a decision changes. Returns the function that stops it. */
  watch(permission: Permission, listener: () => void): () => void {
    const key = formatPermission(permission);
    const known = this.#entries.get(key);
    const entry = known ?? { permission, listeners: new Set() };
    entry.listeners.add(listener);
    if (known === undefined) {
      this.#entries.set(key, entry);
      this.#renew(entry);
    }
    return () => entry.listeners.delete(listener);
  }

  /**
   * Drops the decisions that nothing watches, and renews the oldest of the others. It asks
   * for one at a time, which leaves connections for the page's other calls.
   */
  async refresh(): Promise<void> {
    for (const [key, { listeners }] of this.#entries) {
      if (listeners.size === 0) this.#entries.delete(key);
    }
    for (const [key, entry] of [...this.#entries].slice(0, REFRESHED_MAX)) {
      this.#entries.delete(key);
      this.#entries.set(key, entry);
      await this.#renew(entry);
    }
  }

  async #renew(entry: Entry): Promise<void> {
    // An outage must not look like a missing grant. The cluster still checks every call,
    // and the page's own calls report the outage.
    const decision = await this.#explain(entry.permission)
      .catch(() => entry.decision ?? { isAllowed: true });
    if (JSON.stringify(decision) === JSON.stringify(entry.decision)) return;
    entry.decision = decision;
    for (const listener of entry.listeners) listener();
  }
}
