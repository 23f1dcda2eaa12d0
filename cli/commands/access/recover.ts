/**
 * `proglog access recover`: regains access with the key of the CA or of a node. The
 * large modules that issue certificates are imported only when they are used.
 */
import { X509Certificate } from "node:crypto";
import { dirname, join } from "node:path";
import { computeKeyId } from "../../../certs/subject.ts";
import {
  checkClientName,
  VALIDITY_DAYS_DEFAULT,
} from "../../../certs/validation.ts";
import type { Issuer } from "../../../certs/x509.ts";
import { formatEndpoint } from "../../../core/address.ts";
import { ProglogError } from "../../../core/errors.ts";
import { DAY_MS } from "../../../core/timing/time.ts";
import type {
  CertificateFiles,
  CertificateTexts,
} from "../../../net/auth/certificate_files.ts";
import {
  clientFileNames,
  type PlannedFile,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import { createToken, hashToken } from "../../../net/auth/tokens.ts";
import { type AccessInput, createClient } from "../../../net/client/mod.ts";
import {
  pathExists,
  readText,
  writeAtomically,
} from "../../../net/os/files.ts";
import { type AnyCommand, Option } from "../../options/commander.ts";
import {
  addClientOptions,
  commandLineOnly,
  defineCommand,
} from "../../options/options.ts";
import { addDryRunOption, readMode } from "../../shared/plan.ts";
import { printResult } from "./change.ts";

/** A new credential: a token to print, or the files of a certificate. */
interface NewCredential {
  readonly entry: AccessInput;
  readonly token?: string;
  readonly files: readonly PlannedFile[];
}

/** Creates the `proglog access recover` command. */
export function recoverCommand(): AnyCommand {
  return addDryRunOption(addClientOptions(defineCommand("recover", {
    summary:
      "make a user an administrator, with the key of the CA or of a node",
    examples: [
      "proglog access recover",
      "proglog access recover rescue --print-token > rescue.token",
    ],
  })))
    .argument("[name]", "the user", "root")
    .addOption(
      commandLineOnly(
        new Option(
          "--print-token",
          "print a token instead of writing a certificate; the default without ca-key.pem",
        ),
      ),
    )
    .action(async (subject, options, command) => {
      if (options.insecure) {
        command.error("an agent with --insecure has no access to recover");
      }
      checkClientName(subject);
      const directory = dirname(options.tlsCaFile);
      const { readCa } = await import("../../../net/auth/pki.ts");
      const issuer = pathExists(join(directory, SECURITY_FILES.ca.key))
        ? readCa(directory)
        : undefined;
      const { entry, token, files } = issuer && !options.printToken
        ? await planCertificate(issuer, { subject, directory })
        : planToken();
      const client = createClient({
        addrs: options.addr.map(formatEndpoint),
        tls: await getNodeCertificate(options.tlsCaFile, issuer),
        timeoutMs: options.timeout,
        clusterId: options.clusterId,
      });
      const result = await client.access.recover({
        subject,
        credential: entry,
        mode: readMode(command),
      }).finally(() => client.close());
      if (!options.dryRun) writeAtomically(...files);
      const notes = files.map(({ path }) =>
        `${options.dryRun ? "would write" : "wrote"} ${path}`
      );
      if (result.results[0]?.outcome === "updated") {
        notes.push(
          `${subject} was disabled; enabling it also restores its earlier credentials, so revoke any that have leaked`,
        );
      }
      printResult(command, result, { token, notes });
    });
}

/** Returns a short-lived node certificate that is never stored, or else this node's own. */
async function getNodeCertificate(
  caFile: string,
  issuer: Issuer | undefined,
): Promise<CertificateTexts | CertificateFiles> {
  if (issuer !== undefined) {
    const { issueTemporaryPeer } = await import("../../../certs/issue.ts");
    return { ...issueTemporaryPeer(issuer, Date.now()), ca: readFile(caFile) };
  }
  const directory = dirname(caFile);
  const { ca, peer } = SECURITY_FILES;
  const keyFile = join(directory, peer.key);
  if (pathExists(keyFile)) {
    return { certFile: join(directory, peer.certificate), keyFile, caFile };
  }
  throw new ProglogError(
    "not_found",
    `Cannot recover access: ${directory} has neither ${ca.key} nor ${peer.key}`,
    { details: { kind: "access_recovery" } },
  );
}

/** Plans a client certificate with a new key, and copies of the files that it replaces. */
async function planCertificate(
  issuer: Issuer,
  { subject, directory }: { subject: string; directory: string },
): Promise<NewCredential> {
  const { issueLeaf } = await import("../../../certs/issue.ts");
  const { planKeyPairFiles } = await import("../../../net/auth/pki.ts");
  const nowMs = Date.now();
  const notAfterMs = nowMs + VALIDITY_DAYS_DEFAULT * DAY_MS;
  const pair = issueLeaf(
    { name: subject, role: "client", nowMs, notAfterMs },
    issuer,
  );
  const keyId = computeKeyId(new X509Certificate(pair.certificatePem).raw);
  const files = planKeyPairFiles(directory, clientFileNames(subject), {
    pair,
    notAfterMs,
  });
  // The operator needs the old certificate to revoke it.
  const copies = files.filter(({ path }) => pathExists(path)).map((
    { path, mode },
  ) => ({ path: `${path}.before-${nowMs}`, text: readFile(path), mode }));
  return {
    entry: { kind: "certificate", subject, keyId },
    files: [...copies, ...files],
  };
}

function planToken(): NewCredential {
  const token = createToken();
  return { entry: { kind: "token", hash: hashToken(token) }, token, files: [] };
}

function readFile(path: string): string {
  return readText(path, { noun: "file", kind: "certificate" });
}
