/**
 * Mutants of node and cluster identity: bootstrap, cloned disks, replaced nodes
 * and foreign clusters.
 */
import type { Mutant, TestKiller } from "./mutant.ts";

const NODES: TestKiller = {
  kind: "test",
  file: "tests/sim/node/identity_test.ts",
};

function test(file: string): TestKiller {
  return { kind: "test", file };
}

export const IDENTITY_MUTANTS: readonly Mutant[] = [
  {
    name: "bootstrap_despite_unresponsive_seeds",
    edits: [{
      file: "net/agent/cluster/bootstrap_rules.ts",
      find: "unresponsiveSeedCount >= expectedCount",
      replace: "unresponsiveSeedCount < 0",
    }],
    killers: [test("tests/net/agent/cluster/bootstrap_rules_test.ts")],
  },
  {
    name: "bootstrap_before_voters_agree",
    edits: [{
      file: "net/agent/cluster/bootstrap_rules.ts",
      find: "tags[TAG_FIRST_VOTERS] !== voterChecksum",
      replace: "tags[TAG_FIRST_VOTERS] === voterChecksum + voterChecksum",
    }],
    killers: [test("tests/net/agent/cluster/bootstrap_rules_test.ts")],
  },
  {
    name: "ignore_failed_initial_voters",
    edits: [{
      file: "net/agent/cluster/bootstrap_rules.ts",
      find: `    (member.status === "alive" || member.status === "failed")`,
      replace: `    member.status === "alive"`,
    }],
    killers: [test("tests/net/agent/cluster/bootstrap_rules_test.ts")],
  },
  {
    name: "bootstrap_implicitly_on_any_address",
    edits: [{
      file: "net/agent/cluster/bootstrap_rules.ts",
      find: `  const isStandalone = reachability === "machine" &&`,
      replace: "  const isStandalone =",
    }],
    killers: [NODES],
  },
  {
    name: "miss_duplicate_node_id_in_gossip",
    edits: [{
      file: "core/membership/duplicate_node.ts",
      find: "    id === self.id && name !== self.name &&",
      replace: "    id !== self.id && name === self.name &&",
    }],
    killers: [NODES, test("tests/core/membership/advertised_members_test.ts")],
  },
  {
    name: "accept_links_with_duplicate_node_id",
    edits: [{
      file: "net/transport/peer/incoming_links.ts",
      find: "  if (duplicateLink === undefined) return undefined;",
      replace: "  if (links.length > 0) return undefined;",
    }],
    killers: [NODES, test("tests/net/transport/peer/peer_links_test.ts")],
  },
  {
    name: "serve_despite_older_cluster",
    edits: [{
      file: "net/agent/cluster_part.ts",
      find: "    if (members.length !== 1) return;",
      replace: "    if (members.length !== 0) return;",
    }],
    killers: [NODES],
  },
  {
    name: "start_after_log_was_lost",
    edits: [{
      file: "core/replica/stored/recover.ts",
      find: `  if (history !== "kept") return;`,
      replace: `  if (history !== undefined) return;`,
    }],
    killers: [
      test("tests/core/replica/bootstrap_test.ts"),
      { ...NODES, filter: "lost its log" },
    ],
  },
  {
    name: "acknowledge_while_fenced",
    edits: [{
      file: "core/replica/health/fence.ts",
      find: "requests.rejectAll(this.#fencedError, reason.text);",
      replace: `requests.proposals.rejectAll(this.#fencedError);
    requests.barriers.rejectAll(this.#fencedError);`,
    }],
    killers: [test("tests/core/replica/health/fence_test.ts")],
  },
  {
    name: "replace_member_with_foreign_node",
    edits: [{
      file: "core/membership/reconcile.ts",
      find:
        "    isSameCluster(context, node) && node.name === member.name &&\n",
      replace: "    node.name === member.name &&\n",
    }],
    killers: [test("tests/core/membership/reconcile_test.ts")],
  },
  {
    name: "serve_request_for_another_cluster",
    edits: [{
      file: "net/service/requests/gate.ts",
      find: "requestedId === undefined || requestedId === clusterId",
      replace: `requestedId !== ""`,
    }],
    killers: [test("tests/net/client/routing_test.ts")],
  },
  {
    name: "serve_bound_client_before_joining",
    edits: [{
      file: "net/service/requests/gate.ts",
      find: "NODE_PATHS.has(call.path)",
      replace: "true",
    }],
    killers: [test("tests/net/service/requests/gate_test.ts")],
  },
];
