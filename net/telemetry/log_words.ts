// Defines the log messages that tools match by their text.

/**
 * The log messages that `proglog explain` and the console recognize.
 *
 * The values are a protocol between versions: they are matched against the logs
 * of other nodes, which may run an older release. Do not change them.
 */
export const WORDS = {
  started: "serving",
  stopping: "stopping",
  leaderChanged: "leader changed",
  standing: "standing for election",
  steppedDown: "stepped down",
  openedLog: "opened log",
  membersChanged: "members changed",
  joinedCluster: "joined a cluster",
  slowSyncs: "syncs of the log are slow",
  stoodStill: "the process stood still",
  diskTrouble: "the disk is not good enough to lead",
  diskWell: "the disk is good enough again",
  leftForDisk: "left the lead to a node with a better disk",
  notReady: "not ready",
  checksFail: "checks fail, and calls are served",
  ready: "ready",
  administered: "an operator's call",
  denied: "denied a call",
} as const;
