/** The durability policies that `--fsync` selects, and their descriptions. */

/** When acknowledged records are synced to disk. */
export type FsyncPolicy =
  /** Records are synced before they are acknowledged. This is the default. */
  | { readonly kind: "always" }
  /**
   * Records are synced within `intervalMs`. A power loss can lose the writes of
   * that interval.
   */
  | { readonly kind: "interval"; readonly intervalMs: number }
  /**
   * Syncing is left to the operating system. A power loss can lose about 30 s
   * of writes.
   */
  | { readonly kind: "never" };

/** Formats a policy as a value of `--fsync`. */
export function formatFsync(policy: FsyncPolicy): string {
  return policy.kind === "interval"
    ? `interval:${policy.intervalMs}`
    : policy.kind;
}

const LOSS_CONDITIONS =
  "if it affects a single-node cluster, all nodes at once, or one node while another is unreachable";

/**
 * Returns the startup warning for a policy that can lose acknowledged records,
 * or undefined for a safe policy.
 */
export function fsyncWarning(policy: FsyncPolicy): string | undefined {
  switch (policy.kind) {
    case "always":
      return undefined;
    case "interval":
      return `--fsync interval:${policy.intervalMs} acknowledges records before they are on disk: ` +
        `a power loss can lose the last ${policy.intervalMs} ms of records ${LOSS_CONDITIONS}`;
    case "never":
      return "--fsync never acknowledges records that are only in the memory of the operating system: " +
        `a power loss can lose the last 30 s of records or more ${LOSS_CONDITIONS}`;
  }
}
