/**
 * Installs a client's invitation as a context. Each context has its own directory, so a
 * machine can hold the credentials of several users and clusters.
 */
import { join, resolve } from "node:path";
import {
  CONTEXTS_DIRECTORY,
  PRIVATE_MODE,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import {
  makePrivateDirectory,
  pathExists,
  type TextFile,
  writeAtomically,
} from "../../../net/os/files.ts";
import type { ConfigValues } from "../../../net/settings/config_file.ts";
import {
  changeContexts,
  type ContextChange,
} from "../../../net/settings/config_writer.ts";
import {
  acceptError,
  checkValidity,
  isSignedBy,
  isSuperseded,
  parseInvited,
  readInstalled,
} from "./certificates.ts";
import type { ClientInvitation } from "./invitation.ts";

/** The paths of the files of a context. */
type ClientPaths = Readonly<
  Record<"ca" | "cert" | "key" | "keystore" | "java" | "librdkafka", string>
>;

/**
 * Installs or renews a context. It becomes the default only if commands on this machine
 * have no other cluster. Throws `invalid_argument` if the name is used for another one.
 */
export async function acceptClient(
  invitation: ClientInvitation,
  { configDirectory, configFile, name }: {
    readonly configDirectory: string;
    readonly configFile: string;
    readonly name: string;
  },
): Promise<{ readonly paths: ClientPaths; readonly isDefault: boolean }> {
  checkValidity(parseInvited(invitation));
  const directory = resolve(configDirectory, CONTEXTS_DIRECTORY, name);
  const paths: ClientPaths = {
    ca: join(directory, "ca.pem"),
    cert: join(directory, "client.pem"),
    key: join(directory, "client-key.pem"),
    keystore: join(directory, "keystore.pem"),
    java: join(directory, "java.properties"),
    librdkafka: join(directory, "librdkafka.properties"),
  };
  const settings = Object.entries({
    "addr": invitation.rpcAddresses,
    "tls-ca-file": paths.ca,
    "tls-cert-file": paths.cert,
    "tls-key-file": paths.key,
  }).map(([key, value]): ContextChange => ({ kind: "set", name, key, value }));
  let isDefault = false;
  await changeContexts(configFile, ({ values, contexts }) => {
    checkReplaceable(invitation, { name, paths, context: contexts.get(name) });
    if (!pathExists(directory)) makePrivateDirectory(directory);
    writeAtomically(...planFiles(invitation, paths));
    const hasCluster =
      ["context", "addr", "as", "tls-cert-file", "insecure"].some((key) =>
        values.has(key)
      ) ||
      pathExists(join(configDirectory, SECURITY_FILES.rootClient.certificate));
    isDefault = !hasCluster || values.get("context")?.toString() === name;
    return hasCluster ? settings : [...settings, { kind: "use", name }];
  });
  return { paths, isDefault };
}

/** Throws unless a context is new, or is an earlier one of the same subject and cluster. */
function checkReplaceable(
  invitation: ClientInvitation,
  { name, paths, context }: {
    readonly name: string;
    readonly paths: ClientPaths;
    readonly context: ConfigValues | undefined;
  },
): void {
  const certificate = parseInvited(invitation);
  const [installed] = readInstalled(paths.cert);
  if (installed !== undefined) {
    const isSameIdentity = installed.subject === certificate.subject &&
      isSignedBy(certificate, paths.ca);
    if (!isSameIdentity) {
      throw acceptError(
        `${paths.cert} belongs to another user or CA. Choose another context with --name, or, after a rotation of the CA, delete that file on this machine`,
      );
    }
    if (isSuperseded(certificate, paths.cert)) {
      throw acceptError(`${paths.cert} is from a later invitation`);
    }
  }
  if (context === undefined) return;
  const sharesAddress = `${context.get("addr")}`.split(",")
    .some((address) => invitation.rpcAddresses.includes(address));
  if (!sharesAddress || context.get("tls-cert-file") !== paths.cert) {
    throw acceptError(
      `the context ${name} has other addresses or certificates. Choose another context with --name`,
    );
  }
}

function planFiles(
  { ca, cert, key, kafkaAddresses }: ClientInvitation,
  paths: ClientPaths,
): TextFile[] {
  const common = `bootstrap.servers=${kafkaAddresses.join(",")}
security.protocol=SSL`;
  const java = `${common}
ssl.truststore.type=PEM
ssl.truststore.location=${escapeForJava(paths.ca)}
ssl.keystore.type=PEM
ssl.keystore.location=${escapeForJava(paths.keystore)}
`;
  const librdkafka = `${common}
ssl.ca.location=${paths.ca}
ssl.certificate.location=${paths.cert}
ssl.key.location=${paths.key}
`;
  return [
    { path: paths.ca, text: ca },
    { path: paths.key, text: key },
    { path: paths.cert, text: cert },
    { path: paths.keystore, text: key + cert },
    { path: paths.java, text: java },
    { path: paths.librdkafka, text: librdkafka },
  ].map((file) => ({ ...file, mode: PRIVATE_MODE }));
}

/** Escapes a value for a properties file, which Java reads as ISO 8859-1. */
function escapeForJava(text: string): string {
  return text.replace(
    /[^ -~]|\\/g,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, "0")}`,
  );
}
