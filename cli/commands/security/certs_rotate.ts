/**
 * `proglog certs rotate-ca`: replaces the CA and the gossip key in three steps,
 * one per run. The second and third steps first verify that every server has
 * the files written by the previous step.
 */
import { join } from "node:path";
import type { AnyCommand } from "../../options/commander.ts";
import { parseCertificates } from "../../../certs/pem.ts";
import { VALIDITY_DAYS_DEFAULT } from "../../../certs/validation.ts";
import { ProglogError } from "../../../core/errors.ts";
import type { ProbeMaterial } from "../../../net/auth/rotate_ca.ts";
import {
  configDirectory,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import { createClient, type ProglogClient } from "../../../net/client/mod.ts";
import { pathExists } from "../../../net/os/files.ts";
import { getEnv } from "../../../net/os/process.ts";
import { withClient } from "../../shared/connection.ts";
import { removeUnusedKeys, rotateGossipKey } from "./gossip_keys.ts";
import { checkIssuerClock } from "../../shared/issuer_clock.ts";
import { reconcileKeys } from "./renewed_keys.ts";
import {
  addClientOptions,
  type ClientCommand,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { printLine, printNotice } from "../../terminal/output.ts";

const COPY_INSTRUCTION =
  "Copy it to the config directory of every machine, or renew each with `proglog invite`. Then run this command again here.";

/** Creates the `certs rotate-ca` command. */
export function rotateCommand(): AnyCommand {
  const command = defineCommand("rotate-ca", {
    summary:
      "replace the CA and the gossip key of a running cluster, one step per run",
    examples: ["proglog certs rotate-ca --addr log1:8400"],
  });
  return addClientOptions(command).action(async (_, cmd) => {
    const rotation = await import("../../../net/auth/rotate_ca.ts");
    const directory = configDirectory(getEnv);
    const servers = await listServerAddresses(cmd);
    // Every step issues a certificate, if only for a probe.
    await checkIssuerClock(readClientOptions(cmd), {
      action: "rotate the CA",
      validityDays: VALIDITY_DAYS_DEFAULT,
    });
    for (const name of rotation.listExternalCas(directory)) {
      printNotice(
        `warning: this rotation replaces your own CA "${name}" with one that proglog creates. ` +
          "After step 3, the cluster rejects all certificates of your CA",
      );
    }
    switch (rotation.findNextStep(directory)) {
      case "begin":
        warnIfCaKeyIsMissing(directory);
        rotation.beginRotation(directory);
        return printLine(
          `Step 1 of 3: ca.pem now contains the old and the new CA. ${COPY_INSTRUCTION}`,
        );
      case "sign": {
        await verifyServers(servers, rotation.createTrustProbe(directory), {
          cmd,
          problem: "does not trust the new CA yet: copy ca.pem there",
        });
        const key = await withCommandClient(cmd, rotateGossipKey);
        if (key !== undefined) rotation.writeGossipKey(directory, key);
        const files = await withCommandClient(
          cmd,
          (client) => reconcileKeys(client, rotation.planSigning(directory)),
        );
        rotation.signWithNextCa(directory, files);
        const gossipNote = key === undefined
          ? ""
          : ", and gossip has a new key";
        return printLine(
          `Step 2 of 3: the new CA has signed all local certificates${gossipNote}. ` +
            "On this machine, run `proglog invite` for every other node and client, or copy " +
            "the files to them. Then run this command again here.",
        );
      }
      case "finish": {
        const probe = rotation.createSigningProbe(directory);
        await verifyServers(servers, probe, {
          cmd,
          problem:
            "still has a certificate from the old CA: copy the new one there",
        });
        await verifyPeerCertificates(cmd, servers, probe.ca);
        await withCommandClient(cmd, removeUnusedKeys);
        rotation.finishRotation(directory);
        return printLine(
          "Step 3 of 3: ca.pem now contains only the new CA. Copy it to every machine, so that " +
            "no machine trusts the old one.",
        );
      }
    }
  });
}

/** Prints a warning if a rotation begins without the CA's key, which may be lost or elsewhere. */
function warnIfCaKeyIsMissing(directory: string): void {
  if (pathExists(join(directory, SECURITY_FILES.ca.key))) return;
  printNotice(
    "warning: this machine has no ca-key.pem, so it starts a rotation of its own. If one is in " +
      "progress on another machine, continue it there: copy its ca.pem here, and delete " +
      "next-ca.pem and next-ca-key.pem here",
  );
}

function withCommandClient<T>(
  command: ClientCommand,
  run: (client: ProglogClient) => Promise<T>,
): Promise<T> {
  return withClient(readClientOptions(command), run);
}

async function listServerAddresses(command: ClientCommand): Promise<string[]> {
  const servers = await withCommandClient(
    command,
    (client) => client.servers(),
  );
  return servers.map(({ rpcAddr }) => rpcAddr);
}

/**
 * Connects to each server with `tls`. Throws `unavailable` for the first one
 * that fails. The reason is `problem` if the server answers the caller's own certificate.
 */
async function verifyServers(
  servers: readonly string[],
  tls: ProbeMaterial,
  { cmd, problem }: { readonly cmd: ClientCommand; readonly problem: string },
): Promise<void> {
  const options = readClientOptions(cmd);
  const { timeoutMs } = options;
  for (const address of servers) {
    await using client = createClient({ addrs: [address], tls, timeoutMs });
    try {
      await client.servers();
    } catch (cause) {
      const reason = await withClient(
        { ...options, addrs: [address], isQuiet: true },
        (ownClient) => ownClient.servers(),
      ).then(
        () => problem,
        () =>
          "is unreachable: start, repair or remove the node, as `proglog doctor` advises",
      );
      throw new ProglogError(
        "unavailable",
        `Cannot continue the rotation: ${address} ${reason}`,
        { cause, details: { kind: "rotation" } },
      );
    }
  }
}

/**
 * Throws `unavailable` if a server's peer certificate is from none of the CAs in `ca`. A
 * handshake shows only its server certificate.
 */
async function verifyPeerCertificates(
  command: ClientCommand,
  servers: readonly string[],
  ca: string,
): Promise<void> {
  const trusted = parseCertificates({ path: "ca.pem", text: ca })
    .map(({ fingerprint256 }) => fingerprint256);
  for (const address of servers) {
    const { peerCaFingerprint } = await withClient(
      { ...readClientOptions(command), addrs: [address], isQuiet: true },
      (client) => client.status(),
    );
    if (!peerCaFingerprint || trusted.includes(peerCaFingerprint)) continue;
    throw new ProglogError(
      "unavailable",
      `Cannot continue the rotation: ${address} still has a peer certificate from the old CA: copy peer.pem and peer-key.pem there`,
      { details: { kind: "rotation" } },
    );
  }
}
