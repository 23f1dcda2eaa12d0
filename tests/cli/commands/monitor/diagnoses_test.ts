/**
 * Tests of how `proglog doctor` diagnoses a running node that clients cannot
 * connect to.
 */
import assert from "node:assert/strict";
import type { NodeSnapshot } from "../../../../cli/shared/cluster_snapshot.ts";
import {
  checkNodes,
  judgeClocks,
} from "../../../../cli/commands/monitor/diagnoses.ts";
import { initSecurityFiles } from "../../../../net/auth/pki.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../../support/agent_in_process.ts";
import { LINUX, testWith } from "../../../support/requirements.ts";

/** A loopback address that is not in any certificate. */
const HOST = "127.0.0.2";

testWith(
  LINUX,
  "doctor reports a certificate that lacks the address of its node",
  async () => {
    const directory = Deno.makeTempDirSync({ prefix: "proglog_doctor_" });
    try {
      initSecurityFiles({ directory });
      const options = {
        ...agentOptions(directory, tlsSecurity(directory)),
        rpcAddress: { host: HOST, port: 0 },
      };
      await withAgent(options, async ({ agent }) => {
        const node: NodeSnapshot = {
          name: "a",
          id: "0a",
          address: `${HOST}:${agent.rpcPort}`,
          role: "voter",
          state: "alive",
          sinceMs: 0,
          progress: undefined,
          status: undefined,
        };
        const snapshot = {
          clusterId: "",
          log: undefined,
          logs: [],
          leader: undefined,
          nodes: [node],
        };
        const found = await checkNodes(snapshot, {
          addrs: [node.address],
          tls: certificateFiles(directory, "root-client"),
          timeoutMs: 2_000,
          clusterId: undefined,
          json: false,
          gossipAddresses: new Map(),
        });
        const texts = found.map(({ observation }) => observation);
        assert.ok(
          texts.includes(`the RPC port of a is reachable at ${node.address}`),
        );
        const [named] = found.filter(({ observation }) =>
          /does not name/.test(observation)
        );
        assert.match(
          named?.observation ?? texts.join("\n"),
          /^a: .*name 127\.0\.0\.2/,
        );
        assert.match(named?.remedy ?? "", /certs renew --host/);
      });
    } finally {
      Deno.removeSync(directory, { recursive: true });
    }
  },
);

Deno.test("judgeClocks() reports a problem only if the nodes differ from each other", () => {
  const listProblems = (a: number, b: number) =>
    judgeClocks([{ name: "a", aheadMs: a }, { name: "b", aheadMs: b }])
      .filter(({ remedy, isNotice }) => remedy && !isNotice)
      .map(({ observation }) => observation);
  assert.deepEqual(listProblems(5_000, 5_100), []);
  assert.deepEqual(listProblems(0, -5_000), [
    "the clock of b is 5 s behind the local clock",
  ]);
});

Deno.test("checkNodes() checks a wiped node once, under its new ID", async () => {
  using listener = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const address = `127.0.0.1:${listener.addr.port}`;
  // The certificate error only spares the test a handshake.
  const node = { name: "a", address, certificateError: {} };
  const nodes = [
    { ...node, id: "old", role: "voter", state: "unknown" },
    { ...node, id: "new", role: "joining", state: "alive" },
  ];
  const gossipAddresses = new Map([["new", address]]);
  const diagnoses = await checkNodes(
    { nodes } as never,
    { gossipAddresses } as never,
  );
  assert.deepEqual(
    diagnoses.map(({ observation }) => observation)
      .filter((observation) => observation.includes(" port ")),
    [
      `the gossip port of a is reachable at ${address}`,
      `the RPC port of a is reachable at ${address}`,
    ],
  );
});

Deno.test("judgeClocks() does not claim that all nodes agree, because it omits wrong clocks", () => {
  const [{ remedy }] = judgeClocks([{ name: "a", aheadMs: 5_000 }]);
  assert.doesNotMatch(remedy, /do not differ/);
});
