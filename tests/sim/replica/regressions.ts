// Seeds of the replica simulator that found a bug in the past. Changes to the
// simulator alter a seed's history, so most bugs also have a test in
// tests/core/replica.
import type { Regression } from "../world/command.ts";

/** The seeds, each with a description of its bug. */
export const REPLICA_REGRESSIONS: readonly Regression[] = [
  {
    seed: 1197434920,
    storage: "local",
    keepsColdReads: true,
    bug: "a sync that overlapped a truncation restored the old durable index",
  },
  {
    seed: 202272,
    storage: "local",
    keepsColdReads: true,
    bug: "a scrub reported dead packs as damaged while they were being removed",
  },
  {
    seed: 807732870,
    storage: "archive",
    keepsColdReads: true,
    bug:
      "a segment that was sealed after the base had passed it was never dropped",
  },
  {
    seed: 807732895,
    storage: "archive",
    keepsColdReads: true,
    bug: "a dead segment whose successor was not yet durable was never dropped",
  },
  {
    seed: 300087,
    storage: "archive",
    keepsColdReads: true,
    bug:
      "a re-elected leader waited for a truncated entry forever, and stopped packing",
  },
  {
    seed: 300425,
    storage: "archive",
    keepsColdReads: true,
    bug:
      "a re-elected leader waited for a truncated entry forever, and blocked storage commands",
  },
  {
    seed: 200901,
    storage: "local",
    keepsColdReads: true,
    bug:
      "the checker took an audit during a snapshot installation for one after it",
  },
  {
    seed: 100897,
    storage: "local",
    keepsColdReads: true,
    bug: "a torn commit hint made a node report trimmed records as unavailable",
  },
  {
    seed: 3166,
    bug:
      "a repair left a pack on disk that had become obsolete during the copy",
  },
  {
    seed: 1063,
    bug:
      "the archive kept unsynced entries that a power loss removed from all nodes",
  },
  {
    seed: 1084,
    bug: "a node with a torn commit hint reported a dead pack as lost",
  },
  {
    seed: 751567,
    bug:
      "corrupt entries that all other nodes had dropped blocked a node's state forever",
  },
  {
    seed: 751813,
    bug:
      "corrupt entries that all other nodes had dropped kept a node's logs from advancing",
  },
  {
    seed: 700562,
    bug:
      "a read located records using a state that was stale because of corruption",
  },
  {
    seed: 700783,
    bug:
      "a node crashed when it had to truncate its log within unreadable entries",
  },
  {
    seed: 750143,
    bug:
      "corrupt records were reported as missing because older records followed them",
  },
  {
    seed: 750507,
    bug: "corrupt records were reported as missing if the read ended at them",
  },
  {
    seed: 3059,
    bug:
      "commands after a corrupt entry were executed although another node had it intact",
  },
  {
    seed: 20102,
    bug:
      "a node with a full disk dropped live records that were stored before older ones",
  },
  {
    seed: 31594,
    bug:
      "records stored before older ones were not found after a corrupt entry",
  },
  { seed: 39, bug: "live records after a corrupt entry were treated as dead" },
  { seed: 93, bug: "bootstrapping on a full disk crashed the node" },
  { seed: 1474, bug: "installing a snapshot on a full disk crashed the node" },
  { seed: 3325, bug: "a deposed leader rejected a valid sequence number" },
  { seed: 10893, bug: "a full disk made the reads of a single voter stale" },
  {
    seed: 60558,
    bug:
      "a bootstrapping node waited to be the only voter after others had joined",
  },
  {
    seed: 700404,
    bug:
      "carry forward moved the log start past a member that was receiving a snapshot",
  },
  {
    seed: 71847,
    bug:
      "an append queued in an earlier term was sent with entries of the next leader",
  },
  {
    seed: 70289,
    bug: "a trim by a leader with corrupt entries marked live records as dead",
  },
  {
    seed: 70550,
    bug:
      "a leader that had dropped records locally reported them as carried forward",
  },
  {
    seed: 3641,
    bug:
      "a node skipped commands permanently after its corrupt entry was truncated",
  },
  { seed: 100798, bug: "a vote granted during bootstrap was lost" },
  {
    seed: 300379,
    bug:
      "a node dropped a corrupt entry that hid the membership, as if it were the only voter",
  },
  {
    seed: 401558,
    bug:
      "a follower waited for the repair of entries that were never committed",
  },
  {
    seed: 403472,
    bug:
      "a node with a corrupt entry served records that were sent to a deleted log",
  },
  {
    seed: 403732,
    bug:
      "a bootstrapping node that had voted acknowledged entries without a sync",
  },
];
