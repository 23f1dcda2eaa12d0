/**
 * Mutants of node and cluster identity: bootstrap, cloned disks, replaced nodes
 * and foreign clusters.
 */
import type { Mutant, TestHunter } from "./mutant.ts";

const NODES: TestHunter = {
  kind: "test",
  file: "tests/sim/node/identity_test.ts",
};

function test(file: string): TestHunter {
  return { kind: "test", file };
}

export const IDENTITY_MUTANTS: readonly Mutant[] = [
  {
    name: "new_nodes_ask_no_seed_first",
    edits: [{
      file: "net/agent/cluster/bootstrap_rules.ts",
      find: "unresponsiveSeedCount >= count",
      replace: "unresponsiveSeedCount < 0",
    }],
    hunters: [test("tests/net/agent/cluster/bootstrap_rules_test.ts")],
  },
  {
    name: "begin_before_all_agree",
    edits: [{
      file: "net/agent/cluster/bootstrap_rules.ts",
      find: "tags[TAG_FIRST_VOTERS] !== agreement",
      replace: "tags[TAG_FIRST_VOTERS] === agreement + agreement",
    }],
    hunters: [test("tests/net/agent/cluster/bootstrap_rules_test.ts")],
  },
  {
    name: "forget_first_voters_that_failed",
    edits: [{
      file: "net/agent/cluster/bootstrap_rules.ts",
      find: `    (member.status === "alive" || member.status === "failed")`,
      replace: `    member.status === "alive"`,
    }],
    hunters: [test("tests/net/agent/cluster/bootstrap_rules_test.ts")],
  },
  {
    name: "found_without_a_word",
    edits: [{
      file: "net/agent/cluster/bootstrap_rules.ts",
      find: `  const isAlone = reach === "machine" &&`,
      replace: "  const isAlone =",
    }],
    hunters: [NODES],
  },
  {
    name: "overlook_twin_in_gossip",
    edits: [{
      file: "core/cluster/duplicate_node.ts",
      find: "    id === self.id && name !== self.name &&",
      replace: "    id !== self.id && name === self.name &&",
    }],
    hunters: [NODES, test("tests/core/cluster/advertised_members_test.ts")],
  },
  {
    name: "let_two_processes_speak_for_a_node",
    edits: [{
      file: "net/transport/peer/incoming_links.ts",
      find: "  if (other === undefined) return undefined;",
      replace: "  if (links.length > 0) return undefined;",
    }],
    hunters: [NODES, test("tests/net/transport/peer/peer_links_test.ts")],
  },
  {
    name: "serve_in_an_older_clusters_place",
    edits: [{
      file: "net/agent/cluster_part.ts",
      find: "    if (members.length !== 1) return;",
      replace: "    if (members.length !== 0) return;",
    }],
    hunters: [NODES],
  },
  {
    name: "start_without_the_log_that_was_there",
    edits: [{
      file: "core/replica/stored/recover.ts",
      find: `  if (history !== "kept") return;`,
      replace: `  if (history !== undefined) return;`,
    }],
    hunters: [
      test("tests/core/replica/bootstrap_test.ts"),
      { kind: "seeds", simulator: "node", seedsMax: 20 },
    ],
  },
  {
    name: "acknowledge_behind_the_fence",
    edits: [{
      file: "core/replica/fence.ts",
      find: "requests.rejectAll(this.#fencedError, reason.text);",
      replace: `requests.proposals.rejectAll(this.#fencedError);
    requests.barriers.rejectAll(this.#fencedError);`,
    }],
    hunters: [test("tests/core/replica/fence_test.ts")],
  },
  {
    name: "adopt_a_foreign_heir",
    edits: [{
      file: "core/cluster/reconcile.ts",
      find:
        "    isSameCluster(context, node) && node.name === member.name &&\n",
      replace: "    node.name === member.name &&\n",
    }],
    hunters: [test("tests/core/cluster/reconcile_test.ts")],
  },
  {
    name: "answer_for_another_cluster",
    edits: [{
      file: "net/service/gate.ts",
      find:
        `    if (named !== undefined && named !== clusterId && clusterId !== "") {`,
      replace: `    if (named === "") {`,
    }],
    hunters: [test("tests/net/client/routing_test.ts")],
  },
];
