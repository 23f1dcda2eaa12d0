// Seeds of the node simulator that found a bug in the past.

/** The seeds, each with a description of its bug. */
export const NODE_REGRESSIONS: readonly {
  readonly seed: number;
  readonly was: string;
}[] = [
  {
    seed: 122,
    was: "a bootstrapping node that crashed early never got a cluster ID",
  },
  {
    seed: 165,
    was: "a bootstrapping node that crashed early never got a cluster ID",
  },
  {
    seed: 27,
    was: "a client kept using a dead connection instead of dialing again",
  },
  { seed: 116, was: "a producer stayed connected to an unresponsive server" },
  {
    seed: 177,
    was: "a consistent read was retried on one follower after another",
  },
  {
    seed: 7089,
    was: "conflicting claims to a node name were gossiped in a loop",
  },
  {
    seed: 5341,
    was: "nodes that had moved kept each other's old addresses alive",
  },
  {
    seed: 5167,
    was: "followers did not adopt the new address of a leader that had moved",
  },
  {
    seed: 710101,
    was: "a wiped node at a new address announced its name too rarely",
  },
  { seed: 720008, was: "unresponsive seeds were retried too rarely" },
  {
    seed: 9037,
    was:
      "a newly added node generated a cluster ID before gossip delivered the existing one",
  },
  {
    seed: 7014,
    was: "the checker counted a node as a voter before its promotion",
  },
];
