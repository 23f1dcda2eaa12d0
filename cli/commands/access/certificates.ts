/** `proglog certs register` and `proglog certs revoke`. */
import { parseCertificates } from "../../../certs/pem.ts";
import { computeKeyId, readIdentity } from "../../../certs/subject.ts";
import { ProglogError } from "../../../core/errors.ts";
import { normalizeName, quoteName } from "../../../core/names.ts";
import { readPem } from "../../../net/auth/pem_file.ts";
import { configDirectory } from "../../../net/auth/security_files.ts";
import { getEnv } from "../../../net/os/process.ts";
import type { AccessInput } from "../../../net/access_types.ts";
import { clientCertificatePaths } from "../../../net/settings/connection.ts";
import type { AnyCommand } from "../../options/commander.ts";
import { textOption } from "../../options/options.ts";
import {
  defineChange,
  defineRemoval,
  runChange,
  runRemoval,
  toChanges,
} from "./change.ts";

const NAME_HELP =
  "a name from `proglog certs issue`, or the path of a certificate file";

/** Creates the `certs register` command. */
export function registerCertificateCommand(): AnyCommand {
  return defineChange("register", {
    summary:
      "register a client certificate; a user with a deleted user's name needs this",
    examples: ["proglog certs register alice"],
  }).argument("<name>", NAME_HELP).action((name, _, command) =>
    runChange(command, toChanges("put", [readCertificateEntry(toPath(name))]))
  );
}

/** Creates the `certs revoke` command. */
export function revokeCertificateCommand(): AnyCommand {
  return defineRemoval("revoke", {
    summary: "permanently reject one client certificate on all nodes",
    examples: [
      "proglog certs revoke alice",
      "proglog certs revoke ./stolen.pem",
    ],
  })
    .argument("<name>", NAME_HELP)
    .addOption(
      textOption(
        "--key-id <id>",
        "revoke this key of the subject, as `proglog users show` prints it, without a file",
      ),
    )
    .action((name, { keyId }, command) => {
      const entry: AccessInput = keyId === undefined
        ? readCertificateEntry(toPath(name))
        : { kind: "certificate", subject: name, keyId };
      return runRemoval(command, toChanges("remove", [entry]), () => [
        "the subject's other certificates, including those from before a renewal, stay valid; `proglog users disable` rejects all",
      ]);
    });
}

function toPath(name: string): string {
  return /[\\/]|\.(pem|crt|cer|der)$/i.test(name)
    ? name
    : clientCertificatePaths(configDirectory(getEnv), name).certFile;
}

/** Returns the entry of the client certificate in a file, which must belong to `owner`. */
export function readCertificateEntry(
  path: string,
  owner?: { readonly subject: string },
): AccessInput {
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
  return { kind: "certificate", subject, keyId: computeKeyId(leaf.raw) };
}
