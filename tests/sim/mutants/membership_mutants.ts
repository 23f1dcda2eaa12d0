/** Mutants of membership reconciliation and peer addresses. */
import type { Mutant, TestKiller } from "./mutant.ts";

const RECONCILE = test("tests/core/membership/reconcile_test.ts");

function test(file: string): TestKiller {
  return { kind: "test", file };
}

export const MEMBERSHIP_MUTANTS: readonly Mutant[] = [
  {
    name: "remove_member_in_raft_contact",
    edits: [{
      file: "core/membership/reconcile.ts",
      find: "  if (context.isInContact(member.id)) {\n",
      replace: "  if (context.isInContact(member.id) && !isLeaving) {\n",
    }, {
      file: "core/membership/reconcile.ts",
      find: "    silenceMs(context, member) >= noContactThresholdMs\n",
      replace: "    silenceMs(context, member) >= 0 * noContactThresholdMs\n",
    }],
    killers: [RECONCILE],
  },
  {
    name: "trust_leave_reported_by_gossip",
    edits: [{
      file: "core/membership/reconcile.ts",
      find: "  const leftAtMs = context.peers.leftAtMs(member.id);\n",
      replace:
        '  const leftAtMs = node?.status === "left" ? node.sinceMs : undefined;\n',
    }],
    killers: [RECONCILE, test("tests/sim/node/membership_test.ts")],
  },
  {
    name: "remove_below_three_voters",
    edits: [{
      file: "core/membership/removal.ts",
      find: "const AUTOMATIC_VOTERS_MIN = 3;",
      replace: "const AUTOMATIC_VOTERS_MIN = 1;",
    }],
    killers: [RECONCILE],
  },
  {
    name: "count_leaving_nodes_toward_quorum",
    edits: [{
      file: "core/cluster/voter_set.ts",
      find:
        "  return (id) => isInContact(id) && !(leaving.has(id) && id !== leader.id);",
      replace:
        "  return (id) => isInContact(id) || leaving.has(id) && id === leader.id;",
    }],
    killers: [RECONCILE, test("tests/core/membership/removal_test.ts")],
  },
  {
    name: "change_address_without_connection",
    edits: [{
      file: "core/membership/reconcile.ts",
      find: "  if (!isConnectedAtNewAddress) return NO_CHANGE;\n",
      replace:
        '  if (!isConnectedAtNewAddress && id === "") return NO_CHANGE;\n',
    }],
    killers: [RECONCILE],
  },
  {
    name: "add_unauthenticated_node",
    edits: [{
      file: "core/membership/reconcile.ts",
      find: "  if (peers.isAuthenticated(id)) return undefined;\n",
      replace:
        '  if (peers.isAuthenticated(id) || id !== "") return undefined;\n',
    }],
    killers: [RECONCILE],
  },
  {
    name: "prefer_gossip_address_of_failed_node",
    edits: [{
      file: "core/membership/peer_addresses.ts",
      find: '  const ordered = node.status === "alive"\n',
      replace: '  const ordered = node.status !== "leaving"\n',
    }],
    killers: [test("tests/core/membership/peer_addresses_test.ts")],
  },
  {
    name: "ignore_stored_gossip_addresses",
    edits: [{
      file: "net/agent/gossip_part.ts",
      find: "...this.#knownPeers?.addresses ?? []",
      replace: "",
    }, {
      file: "net/agent/gossip_part.ts",
      find: "[...this.#listSeeds(), ...guessedAddresses]",
      replace: "this.#listSeeds()",
    }],
    killers: [test("tests/sim/node/membership_test.ts")],
  },
];
