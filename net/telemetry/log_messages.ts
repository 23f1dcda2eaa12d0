/** Defines the log messages that tools match by their text. */

/**
 * The log messages that `proglog doctor history` and the console recognize.
 *
 * The values are a protocol between versions: they are matched against the logs
 * of other nodes, which may run an older release. Do not change them.
 */
export const LOG_MESSAGES = {
  started: "serving",
  stopping: "stopping",
  leaderChanged: "leader changed",
  campaigning: "standing for election",
  steppedDown: "stepped down",
  openedLog: "opened log",
  membersChanged: "members changed",
  joinedCluster: "joined a cluster",
  slowSyncs: "syncs of the log are slow",
  processStalled: "the process stood still",
  diskDegraded: "the disk is not good enough to lead",
  diskRecovered: "the disk is good enough again",
  transferredForDisk: "left the lead to a node with a better disk",
  transferredForCertificate:
    "transferred leadership because a certificate has expired",
  closedUntrustedLink: "closed a connection to another agent",
  linked: "linked to peer",
  linkFailed: "no link to peer",
  packingFailed: "cannot pack old records",
  packDamaged: "found a missing or damaged pack",
  packRepaired: "repaired a pack",
  entriesDamaged: "found damaged entries",
  entriesRepaired: "repaired damaged entries",
  backupFailed: "cannot back up to the archive",
  ownerCheckFailed: "cannot check who owns the archive",
  archiveDenied: "stopped using the archive; run `proglog doctor`",
  sweepFailed: "cannot delete expired objects from the archive",
  transferringForArchive:
    "transferring leadership to a node that can use the archive",
  notReady: "not ready",
  checksFailing: "checks fail, and calls are served",
  ready: "ready",
  clockJumped:
    "the clock jumped ahead: retention by age ignores the jump for a day",
  clockStepped: "the wall clock moved relative to the monotonic clock",
  adminCall: "an operator's call",
  denied: "denied a call",
} as const;

/** Returns the reason with which a node campaigns at the request of its leader. */
export function formatTransferReason(leader: string): string {
  return `${leader} is transferring leadership`;
}

/** Returns the reason with which a node campaigns when it has not heard from its leader. */
export function formatLostContactReason(leader: string): string {
  return `no contact with ${leader}`;
}
