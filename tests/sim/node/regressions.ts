// Seeds of the node simulator that found a bug in the past.
import type { Regression } from "../world/command.ts";

/** The seeds, each with a description of its bug. */
export const NODE_REGRESSIONS: readonly Regression[] = [
  {
    seed: 1619134060,
    storage: "local",
    keepsColdReads: true,
    bug: "a suspicion of a new node restarted the reservation of its name",
  },
  {
    seed: 1619133939,
    storage: "local",
    keepsColdReads: true,
    bug:
      "a leader withheld a snapshot forever from a follower that needed none",
  },
  {
    seed: 1197434257,
    storage: "local",
    keepsColdReads: true,
    bug:
      "a wiped node that saw all its seeds alive stopped announcing its name",
  },
  {
    seed: 1197434408,
    storage: "local",
    keepsColdReads: true,
    bug: "three lost chunk requests kept a follower from catching up for 10 s",
  },
  {
    seed: 807732224,
    storage: "archive",
    keepsColdReads: true,
    bug:
      "a follower delayed the adoption of a manifest while a sweep deleted its packs",
  },
  {
    seed: 100040,
    keepsColdReads: true,
    bug: "nodes that restarted during the first start formed a second cluster",
  },
  {
    seed: 36,
    bug:
      "a follower waited 10 s for each stopped peer that it asked for a manifest",
  },
  {
    seed: 122,
    bug: "a bootstrapping node that crashed early never got a cluster ID",
  },
  {
    seed: 165,
    bug: "a bootstrapping node that crashed early never got a cluster ID",
  },
  {
    seed: 27,
    bug: "a client kept using a dead connection instead of dialing again",
  },
  { seed: 116, bug: "a producer stayed connected to an unresponsive server" },
  {
    seed: 177,
    bug: "a consistent read was retried on one follower after another",
  },
  {
    seed: 7089,
    bug: "conflicting claims to a node name were gossiped in a loop",
  },
  {
    seed: 5341,
    bug: "nodes that had moved kept each other's old addresses alive",
  },
  {
    seed: 5167,
    bug: "followers did not adopt the new address of a leader that had moved",
  },
  {
    seed: 710101,
    bug: "a wiped node at a new address announced its name too rarely",
  },
  { seed: 720008, bug: "unresponsive seeds were retried too rarely" },
  {
    seed: 9037,
    bug:
      "a newly added node generated a cluster ID before gossip delivered the existing one",
  },
  {
    seed: 7014,
    bug: "the checker counted a node as a voter before its promotion",
  },
];
