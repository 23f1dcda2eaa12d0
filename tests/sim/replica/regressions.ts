/**
 * Seeds that once broke a promise of the replica, and what it was. A change of
 * the simulator gives a seed another history: most faults also have a test of its
 * own in tests/core/replica.
 */
export const REPLICA_REGRESSIONS: readonly {
  readonly seed: number;
  readonly was: string;
}[] = [
  {
    seed: 751567,
    was: "damage that all others had forgotten kept a node's state for ever",
  },
  {
    seed: 751813,
    was: "damage that all others had forgotten kept a node's logs from moving",
  },
  {
    seed: 700562,
    was: "records were looked for where a state behind damage has them",
  },
  {
    seed: 700783,
    was: "a node ended that had to cut its log within entries it cannot read",
  },
  {
    seed: 750143,
    was: "records in damage were taken for missing, as older ones followed it",
  },
  {
    seed: 750507,
    was: "records in damage were taken for missing where the read ended there",
  },
  {
    seed: 3059,
    was: "commands behind damage were executed that another node had whole",
  },
  {
    seed: 20102,
    was:
      "a node with a full disk forgot live records that lay before older ones",
  },
  {
    seed: 31594,
    was: "records that lay before older ones were not found behind damage",
  },
  { seed: 39, was: "live records behind damage were taken for dead" },
  { seed: 93, was: "a founding on a full disk ended the node" },
  { seed: 1474, was: "a reset on a full disk ended the node" },
  { seed: 3325, was: "a replaced leader refused a sequence that was right" },
  { seed: 10893, was: "a full disk made a lone voter's reads stale" },
  {
    seed: 60558,
    was: "a founder waited to lead alone where it had others by then",
  },
  {
    seed: 700404,
    was:
      "carrying forward moved the start away from a member that got the state",
  },
  {
    seed: 71847,
    was: "an order of a former leader got entries of the next one",
  },
  {
    seed: 70289,
    was: "a trim by a leader with damage made live records count as dead",
  },
  {
    seed: 70550,
    was:
      "a leader that forgot records by itself told others that they were carried forward",
  },
  {
    seed: 3641,
    was:
      "a node skipped commands for good after its damaged entry was truncated",
  },
  { seed: 100798, was: "a vote given while founding was forgotten" },
  {
    seed: 300379,
    was:
      "a node whose damage hid the members dropped it as if it were the only voter",
  },
  {
    seed: 401558,
    was:
      "a follower waited for the repair of entries that were never committed",
  },
  {
    seed: 403472,
    was: "a node with a damaged entry served records sent to a deleted log",
  },
  {
    seed: 403732,
    was: "a founder that had voted acknowledged entries without a sync",
  },
];
