/**
 * Tests certificate rotation on a cluster under load. No write may fail, and
 * new connections must use the new certificates.
 */
import assert from "node:assert/strict";
import { X509Certificate } from "node:crypto";
import { join } from "node:path";
import { createClient } from "../../net/client/mod.ts";
import { certificateFiles } from "../support/agent_in_process.ts";
import { Cluster } from "./support/cluster.ts";
import { Load } from "./support/load.ts";
import { until, Workspace } from "./support/process.ts";

const PEER_FILES = ["peer.pem", "peer-key.pem"];

Deno.test("all certificates and keys can be rotated under load", async (t) => {
  await Workspace.use(async (workspace) => {
    const cluster = await Cluster.start(workspace);
    let load = new Load(cluster);

    await t.step(
      "certs renew causes no failed writes, and new connections succeed",
      async () => {
        for (let round = 0; round < 2; round++) {
          await load.untilAcknowledged(20);
          const reloads = cluster.names.map((name) =>
            countReloads(cluster, name)
          );
          const renewed = await workspace.run(["certs", "renew"]);
          if (renewed.code !== 0) throw new Error(renewed.stderr);
          for (const [n, name] of cluster.names.entries()) {
            await until(
              `${name} has reloaded both certificates`,
              () => countReloads(cluster, name) >= (reloads[n] ?? 0) + 2,
            );
          }
          await load.untilAcknowledged(50);
        }
        const leader = await cluster.leader();
        await cluster.agent(leader).stop("SIGKILL");
        await load.untilAcknowledged(20);
        await cluster.launch(leader);
        await cluster.untilVoters(cluster.names);
      },
    );

    await t.step(
      "rotate-ca invalidates the old CA and gossip key",
      async () => {
        const gossipKey = join(workspace.path("config"), "gossip.key");
        const oldKey = await Deno.readTextFile(gossipKey);
        const old = workspace.path("old");
        await Deno.mkdir(old);
        for (
          const name of [
            "ca.pem",
            "root-client.pem",
            "root-client-key.pem",
            ...PEER_FILES,
          ]
        ) {
          await Deno.copyFile(
            join(workspace.path("config"), name),
            join(old, name),
          );
        }
        for (const step of [1, 2, 3]) {
          // A client reads its certificates only when it starts, and the next
          // step invalidates those from before the previous one.
          if (step > 1) {
            const { length } = await load.check();
            load = new Load(cluster, { startOffset: length });
          }
          await load.untilAcknowledged(20);
          if (step === 2) await checkDeadNodeIsNamed(workspace, cluster);
          if (step === 3) await checkOldPeerIsNamed(workspace, cluster);
          // Each step is rejected until all agents have reloaded the files.
          await until(`step ${step} is done`, async () => {
            const args = ["certs", "rotate-ca", "--timeout", "2s"];
            const { stdout } = await workspace.run([
              ...args,
              ...cluster.addresses,
            ]);
            return stdout.startsWith(`Step ${step} of 3`);
          });
        }
        await load.untilAcknowledged(20);
        await load.check();
        const [address = ""] = cluster.addresses.slice(1);
        await until(
          "a client with a certificate of the old CA is rejected",
          async () => {
            const { code } = await workspace.run(
              ["cluster", "servers", "--timeout", "1s", "--addr", address],
              { env: { CONFIG_DIR: old } },
            );
            return code !== 0;
          },
        );
        const { stdout } = await workspace.run(
          ["cluster", "gossip", "keys", "list", "--json", ...cluster.addresses],
        );
        const newKey = await Deno.readTextFile(gossipKey);
        assert.notEqual(newKey, oldKey);
        assert.deepEqual(JSON.parse(stdout).keys, [
          { key: newKey.trim(), installed_count: 3, primary_count: 3 },
        ]);
      },
    );
  });
});

/** Kills a follower, checks that the rotation calls it unreachable, and restarts it. */
async function checkDeadNodeIsNamed(workspace: Workspace, cluster: Cluster) {
  const leader = await cluster.leader();
  const follower = cluster.names.find((name) => name !== leader)!;
  await cluster.agent(follower).stop("SIGKILL");
  await until("the rotation reports the dead node", async () => {
    const { stderr } = await workspace.run(
      ["certs", "rotate-ca", "--timeout", "1s", ...cluster.addresses],
    );
    return /rotation: \S+ is unreachable/.test(stderr);
  });
  await cluster.launch(follower);
  await cluster.untilVoters(cluster.names);
}

/** Returns how many times a node has logged a certificate reload. */
function countReloads(cluster: Cluster, name: string): number {
  return cluster.agent(name).log.split("reloaded the certificates").length - 1;
}

/** Checks that the last step is refused while the agents use the old peer certificate. */
async function checkOldPeerIsNamed(workspace: Workspace, cluster: Cluster) {
  const copy = (from: string, to: string) => {
    Deno.mkdirSync(workspace.path(to), { recursive: true });
    for (const name of PEER_FILES) {
      const [source, target] = [from, to].map((it) =>
        workspace.path(`${it}/${name}`)
      );
      Deno.copyFileSync(source, target);
    }
  };
  copy("config", "new");
  copy("old", "config");
  const oldCa = new X509Certificate(
    Deno.readFileSync(workspace.path("old/ca.pem")),
  );
  await using client = createClient({
    addrs: [cluster.addresses[1]],
    tls: certificateFiles(workspace.path("config"), "root-client"),
  });
  await until(
    "an agent uses the old peer certificate",
    async () =>
      (await client.status()).peerCaFingerprint === oldCa.fingerprint256,
  );
  await until("the rotation names the peer certificate", async () => {
    const { code, stderr } = await workspace.run([
      "certs",
      "rotate-ca",
      ...cluster.addresses,
    ]);
    assert.notEqual(code, 0);
    return /still has a peer certificate from the old CA/.test(stderr);
  });
  copy("new", "config");
}
