/** `proglog users cert add` and `proglog users cert revoke`. */
import type { X509Certificate } from "node:crypto";
import { parseCertificates } from "../../../certs/pem.ts";
import {
  computeKeyId,
  readIdentity,
  readValidity,
} from "../../../certs/subject.ts";
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName, quoteName } from "../../../core/names.ts";
import { readPem } from "../../../net/auth/pem_file.ts";
import { configDirectory } from "../../../net/auth/security_files.ts";
import { pathExists } from "../../../net/os/files.ts";
import { getEnv } from "../../../net/os/process.ts";
import type { AccessInput } from "../../../net/access_types.ts";
import { clientCertificatePaths } from "../../../net/settings/connection.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { type ClientCommand, textOption } from "../../options/options.ts";
import {
  defineChange,
  defineRemoval,
  runChange,
  runRemoval,
  toChanges,
} from "./change.ts";
import { listEntries } from "./entries.ts";

type CertificateInput = Extract<AccessInput, { kind: "certificate" }>;

const NAME_HELP =
  "the NAME of a file NAME-client.pem in the config directory, or the path of a certificate file";

/** Creates the `users cert add` command. */
export function addCertificateCommand(): AnyCommand {
  return defineChange("add", {
    summary:
      "register a client certificate; a user with a deleted user's name needs this",
    examples: ["proglog users cert add alice"],
  }).argument("<name>", NAME_HELP).action((name, _, command) =>
    runChange(command, toChanges("put", [readCertificateEntry(toPath(name))]))
  );
}

/** Creates the `users cert revoke` command. */
export function revokeCertificateCommand(): AnyCommand {
  return defineRemoval("revoke", {
    summary: "permanently reject one client certificate on all nodes",
    examples: [
      "proglog users cert revoke alice",
      "proglog users cert revoke ./stolen.pem",
    ],
  })
    .argument("<name>", `a user, ${NAME_HELP}`)
    .addOption(
      textOption(
        "--key-id <id>",
        "revoke this key of the user, as `proglog users show` prints it, without a file",
      ),
    )
    .action(async (name, { keyId }, command) => {
      const entries: AccessInput[] = keyId === undefined
        ? await findCertificates(command, name)
        : [{ kind: "certificate", subject: name, keyId }];
      await runRemoval(command, toChanges("remove", entries), () => [
        "the user's other certificates, including those from before a renewal, stay valid; `proglog users disable` rejects all",
      ]);
    });
}

/**
 * Returns the certificates to revoke for a name: the subject's only valid one in the
 * cluster, and the one that was issued under that name on this machine. Revocation is
 * permanent, so it never chooses among several registered ones.
 */
async function findCertificates(
  command: ClientCommand,
  name: string,
): Promise<AccessInput[]> {
  if (isPath(name)) return [readCertificateEntry(name)];
  const stored = await listEntries(command, {
    kinds: ["certificate"],
    subject: name,
  });
  const valid = stored.filter(({ isRevoked }) => !isRevoked);
  const path = toPath(name);
  if (pathExists(path)) {
    const local = readCertificateEntry(path);
    const isKnown = stored.some(({ keyId }) => keyId === local.keyId);
    return isKnown || valid.length > 1 ? [local] : [...valid, local];
  }
  if (valid.length === 1) return valid;
  if (valid.length > 1) {
    throw new ProglogError(
      "invalid_argument",
      `Cannot revoke the certificate of ${
        quoteName(name)
      }: it has ${valid.length}. Choose one with --key-id: ${
        valid.map(({ keyId }) => keyId).join(", ")
      }`,
    );
  }
  // Repeating a revocation succeeds.
  if (stored.length > 0) return stored;
  throw new ProglogError(
    "not_found",
    `Cannot revoke the certificate of ${
      quoteName(name)
    }: none is registered, and ${path} does not exist. Name its file, or reject the user with \`proglog users disable\``,
  );
}

function isPath(name: string): boolean {
  return /[\\/]|\.(pem|crt|cer|der)$/i.test(name);
}

function toPath(name: string): string {
  return isPath(name)
    ? name
    : clientCertificatePaths(configDirectory(getEnv), name).certFile;
}

/** Returns the entry of the client certificate in a file, which must belong to `owner`. */
export function readCertificateEntry(
  path: string,
  owner?: { readonly subject: string },
): CertificateInput {
  const fail = (reason: string): never => {
    throw new ProglogError("invalid_argument", `Cannot use ${path}: ${reason}`);
  };
  const pem = readPem(path, { noun: "certificate file", kind: "input_file" });
  const [leaf, ...others] = parseCertificates(pem).filter(({ ca }) => !ca);
  if (leaf === undefined || others.length > 0) {
    return fail("it must contain exactly one client certificate");
  }
  const identity = readIdentity(leaf);
  if (!identity.ok) return fail(identity.message);
  const { subject, role } = identity;
  if (role === "peer") {
    fail(
      "it belongs to a node, and only `proglog certs rotate-ca` withdraws it",
    );
  }
  if (owner && normalizeName(owner.subject) !== subject) {
    fail(
      `its common name is ${quoteName(subject)}, not ${
        quoteName(owner.subject)
      }`,
    );
  }
  return toCertificateEntry(subject, leaf);
}

/** Returns the entry that registers a certificate for a subject. */
export function toCertificateEntry(
  subject: string,
  certificate: X509Certificate,
): CertificateInput {
  const keyId = computeKeyId(certificate.raw);
  const { untilMs } = readValidity(certificate);
  return { kind: "certificate", subject, keyId, untilMs };
}
