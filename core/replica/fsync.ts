/** What an acknowledgement promises (`--fsync`), in types and in words. */

export type FsyncPolicy =
  /** Every acknowledged record is on the device. The default. */
  | { readonly kind: "always" }
  /** Synced at most `intervalMs` after the write; one loss of power can cost that much. */
  | { readonly kind: "interval"; readonly intervalMs: number }
  /** Left to the operating system; one loss of power can cost some 30 s of records. */
  | { readonly kind: "never" };

export function formatFsync(policy: FsyncPolicy): string {
  return policy.kind === "interval"
    ? `interval:${policy.intervalMs}`
    : policy.kind;
}

const WHERE =
  "where it hits a single node, all nodes at once, or one while another is out of reach";

/** What is lost, in words for the start of an agent; undefined when nothing is. */
export function fsyncWarning(policy: FsyncPolicy): string | undefined {
  switch (policy.kind) {
    case "always":
      return undefined;
    case "interval":
      return `--fsync interval:${policy.intervalMs} acknowledges records before they are on disk: ` +
        `one loss of power can cost those of the last ${policy.intervalMs} ms, ${WHERE}`;
    case "never":
      return "--fsync never acknowledges records that are only in the memory of the operating system: " +
        `one loss of power can cost those of the last half minute or more, ${WHERE}`;
  }
}
