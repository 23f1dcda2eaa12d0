// Seeds of the replica simulator that found a bug in the past. Changes to the
// simulator alter a seed's history, so most bugs also have a test in
// tests/core/replica.

/** The seeds, each with a description of its bug. */
export const REPLICA_REGRESSIONS: readonly {
  readonly seed: number;
  readonly was: string;
}[] = [
  {
    seed: 751567,
    was:
      "corrupt entries that all other nodes had dropped blocked a node's state forever",
  },
  {
    seed: 751813,
    was:
      "corrupt entries that all other nodes had dropped kept a node's logs from advancing",
  },
  {
    seed: 700562,
    was:
      "a read located records using a state that was stale because of corruption",
  },
  {
    seed: 700783,
    was:
      "a node crashed when it had to truncate its log within unreadable entries",
  },
  {
    seed: 750143,
    was:
      "corrupt records were reported as missing because older records followed them",
  },
  {
    seed: 750507,
    was: "corrupt records were reported as missing if the read ended at them",
  },
  {
    seed: 3059,
    was:
      "commands after a corrupt entry were executed although another node had it intact",
  },
  {
    seed: 20102,
    was:
      "a node with a full disk dropped live records that were stored before older ones",
  },
  {
    seed: 31594,
    was:
      "records stored before older ones were not found after a corrupt entry",
  },
  { seed: 39, was: "live records after a corrupt entry were treated as dead" },
  { seed: 93, was: "bootstrapping on a full disk crashed the node" },
  { seed: 1474, was: "installing a snapshot on a full disk crashed the node" },
  { seed: 3325, was: "a deposed leader rejected a valid sequence number" },
  { seed: 10893, was: "a full disk made the reads of a single voter stale" },
  {
    seed: 60558,
    was:
      "a bootstrapping node waited to be the only voter after others had joined",
  },
  {
    seed: 700404,
    was:
      "carry forward moved the log start past a member that was receiving a snapshot",
  },
  {
    seed: 71847,
    was:
      "an append queued in an earlier term was sent with entries of the next leader",
  },
  {
    seed: 70289,
    was: "a trim by a leader with corrupt entries marked live records as dead",
  },
  {
    seed: 70550,
    was:
      "a leader that had dropped records locally reported them as carried forward",
  },
  {
    seed: 3641,
    was:
      "a node skipped commands permanently after its corrupt entry was truncated",
  },
  { seed: 100798, was: "a vote granted during bootstrap was lost" },
  {
    seed: 300379,
    was:
      "a node dropped a corrupt entry that hid the membership, as if it were the only voter",
  },
  {
    seed: 401558,
    was:
      "a follower waited for the repair of entries that were never committed",
  },
  {
    seed: 403472,
    was:
      "a node with a corrupt entry served records that were sent to a deleted log",
  },
  {
    seed: 403732,
    was:
      "a bootstrapping node that had voted acknowledged entries without a sync",
  },
];
