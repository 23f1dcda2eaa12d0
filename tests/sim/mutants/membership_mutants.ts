/** Mutants of membership reconciliation and peer addresses. */
import type { Mutant, TestHunter } from "./mutant.ts";

const RECONCILE = test("tests/core/cluster/reconcile_test.ts");

function test(file: string): TestHunter {
  return { kind: "test", file };
}

export const MEMBERSHIP_MUTANTS: readonly Mutant[] = [
  {
    name: "remove_whom_raft_hears",
    edits: [{
      file: "core/cluster/reconcile.ts",
      find: "  if (context.isInContact(member.id)) {\n",
      replace: "  if (context.isInContact(member.id) && !isLeaving) {\n",
    }, {
      file: "core/cluster/reconcile.ts",
      find: "    silenceMs(context, member) >= noContactThresholdMs\n",
      replace: "    silenceMs(context, member) >= 0 * noContactThresholdMs\n",
    }],
    hunters: [RECONCILE],
  },
  {
    name: "believe_gossip_that_a_node_left",
    edits: [{
      file: "core/cluster/reconcile.ts",
      find: "  const leftMs = context.peers.leftMs(member.id);\n",
      replace:
        '  const leftMs = node?.status === "left" ? node.sinceMs : undefined;\n',
    }],
    hunters: [RECONCILE, test("tests/sim/node/islands_test.ts")],
  },
  {
    name: "remove_below_three_voters",
    edits: [{
      file: "core/cluster/removal.ts",
      find: "const AUTOMATIC_VOTERS_MIN = 3;",
      replace: "const AUTOMATIC_VOTERS_MIN = 1;",
    }],
    hunters: [RECONCILE],
  },
  {
    name: "count_on_who_is_leaving",
    edits: [{
      file: "core/cluster/voter_set.ts",
      find:
        "  return (id) => isInContact(id) && !(leaving.has(id) && id !== leader.id);",
      replace:
        "  return (id) => isInContact(id) || leaving.has(id) && id === leader.id;",
    }],
    hunters: [RECONCILE, test("tests/core/cluster/removal_test.ts")],
  },
  {
    name: "move_on_gossips_word",
    edits: [{
      file: "core/cluster/reconcile.ts",
      find: "  if (!isConnectedAtNewAddress) return NO_CHANGE;\n",
      replace:
        '  if (!isConnectedAtNewAddress && id === "") return NO_CHANGE;\n',
    }],
    hunters: [RECONCILE],
  },
  {
    name: "take_in_who_has_shown_no_certificate",
    edits: [{
      file: "core/cluster/reconcile.ts",
      find: "  if (peers.isAuthenticated(id)) return undefined;\n",
      replace:
        '  if (peers.isAuthenticated(id) || id !== "") return undefined;\n',
    }],
    hunters: [RECONCILE],
  },
  {
    name: "dial_where_gossip_has_lost_a_node",
    edits: [{
      file: "core/cluster/peer_addresses.ts",
      find: '  const ordered = node.status === "alive"\n',
      replace: '  const ordered = node.status !== "leaving"\n',
    }],
    hunters: [test("tests/core/cluster/peer_addresses_test.ts")],
  },
  {
    name: "forget_where_gossip_was",
    edits: [{
      file: "net/agent/gossip_part.ts",
      find: "...this.#knownPeers?.addresses ?? []",
      replace: "",
    }, {
      file: "net/agent/gossip_part.ts",
      find: "[...this.#seeds(), ...guesses]",
      replace: "this.#seeds()",
    }],
    hunters: [test("tests/sim/node/islands_test.ts")],
  },
];
