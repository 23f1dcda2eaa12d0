/**
 * Installs a node's invitation: its security files, and the settings with which the
 * agent restarts without the invitation. All checks precede the first write.
 */
import type { X509Certificate } from "node:crypto";
import { isIP } from "node:net";
import { join } from "node:path";
import { formatEndpoint, requireEndpoint } from "../../../core/address.ts";
import { readIdentity } from "../../../core/node/node_file.ts";
import { isLoopback } from "../../../net/auth/loopback.ts";
import {
  BUNDLE_FILES,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import { createDisk } from "../../../net/os/disk.ts";
import {
  makePrivateDirectory,
  pathExists,
  writeAtomically,
} from "../../../net/os/files.ts";
import { findSourceAddress } from "../../../net/os/routes.ts";
import {
  changeContexts,
  type ContextChange,
  readConfigOrEmpty,
} from "../../../net/settings/config_writer.ts";
import { checkCertificateHost } from "../../../net/transport/certificate_hosts.ts";
import {
  acceptError,
  checkValidity,
  isSignedBy,
  isSuperseded,
  parseInvited,
  readInstalled,
} from "./certificates.ts";
import { isInvitationPath, type NodeInvitation } from "./invitation.ts";
import { GOSSIP_PORT_DEFAULT } from "../../../net/settings/connection.ts";

const { ca, server, aclModel, aclPolicy } = SECURITY_FILES;

/** The paths and options of the agent for which an invitation is installed. */
export interface NodeTarget {
  readonly configDirectory: string;
  readonly configFile: string;
  readonly dataDirectory: string;
  /** The settings of a starting agent that override the invitation's, by config key. */
  readonly settings?: Readonly<Record<string, string>>;
}

/**
 * Installs an invitation, unless it or a later one is installed. A renewal replaces the
 * certificates and the gossip key, and keeps the policy and the settings. Throws
 * `invalid_argument` on the wrong machine, and for another cluster's CA or data.
 */
export async function acceptNode(
  invitation: NodeInvitation,
  target: NodeTarget,
): Promise<"installed" | "renewed" | "unchanged"> {
  const { files } = invitation;
  const { configDirectory: directory } = target;
  const certificate = parseInvited({
    cert: files[server.certificate]!,
    key: files[server.key]!,
    ca: files[ca.certificate]!,
  });
  const isMember = checkData(invitation, target.dataDirectory);
  const certFile = join(directory, server.certificate);
  const [installed] = readInstalled(certFile);
  const isUpToDate = installed?.raw.equals(certificate.raw) ||
    isSuperseded(certificate, certFile);
  // A member may restart with its first invitation after the CA has been rotated.
  if (!isMember || !isUpToDate) checkCa(certificate, directory);
  const settings = chooseSettings(invitation, { target, certificate });
  if (isMember && isUpToDate) return "unchanged";
  if (!isUpToDate) checkValidity(certificate);
  // Save the seeds first: an agent with certificates and no seeds starts a new cluster.
  if (installed === undefined || target.settings !== undefined) {
    await saveSettings(target, invitation, settings);
  }
  if (isUpToDate) return "unchanged";
  writeFiles(invitation, directory);
  return installed === undefined ? "installed" : "renewed";
}

/** Reports whether a data directory belongs to the cluster. Throws if it has another's data. */
function checkData({ clusterId }: NodeInvitation, directory: string): boolean {
  const found = readIdentity({ disk: createDisk(), directory })?.clusterId;
  if (!found) return false;
  if (found === clusterId) return true;
  throw acceptError(
    `${directory} contains the data of cluster ${found}, not ${clusterId}. On this machine, move that directory away, or choose another with --data-dir`,
  );
}

/** Throws unless the directory has no security files, or trusts the invitation's CA. */
function checkCa(certificate: X509Certificate, directory: string): void {
  const has = (name: string): boolean => pathExists(join(directory, name));
  if (isSignedBy(certificate, join(directory, ca.certificate))) {
    if (!has(ca.key)) return;
    throw acceptError(
      `${directory} contains the key of the CA that issued it. Run this command on the invited machine`,
    );
  }
  const names = [ca.key, ...BUNDLE_FILES.map(({ name }) => name)];
  if (!names.some((name) => !isPolicyFile(name) && has(name))) return;
  throw acceptError(
    `${directory} contains the files of another CA. On this machine, move that directory away, or choose another with PROGLOG_CONFIG_DIR`,
  );
}

/** Returns the settings of the new node. Throws if another machine was invited. */
function chooseSettings(
  { name, addresses, seeds, kafkaAddress }: NodeInvitation,
  { target, certificate }: {
    readonly target: NodeTarget;
    readonly certificate: X509Certificate;
  },
): Record<string, string> {
  const settings: Record<string, string> = {
    "node-name": name,
    ...(kafkaAddress && { "kafka-addr": kafkaAddress }),
    ...target.settings,
  };
  const advertised = settings["advertise-addr"] ??
    readConfigOrEmpty(target.configFile).values.get("advertise-addr");
  if (advertised !== undefined) {
    const { host } = requireEndpoint(`${advertised}`);
    const { subject } = certificate.toLegacyObject();
    const { raw } = certificate;
    if (!checkCertificateHost(host, { subject, raw })) return settings;
  }
  const local = addresses.filter((address) =>
    isLoopback(address) || findSourceAddress(address) === address
  );
  const seedHost = requireEndpoint(seeds[0]!).host;
  const host = local.find((address) => isIP(address) === isIP(seedHost)) ??
    local[0];
  if (host === undefined) {
    const address = formatEndpoint({
      host: addresses[0]!,
      port: GOSSIP_PORT_DEFAULT,
    });
    throw acceptError(
      `it is for ${name} at ${
        addresses.join(", ")
      }, and this machine has no such address. Run this command on ${name}. If this is ${name} behind NAT, start its agent with --bind-addr 0.0.0.0:${GOSSIP_PORT_DEFAULT} --advertise-addr ${address}`,
    );
  }
  // By default, the agent listens on the address that routes to a seed.
  if (findSourceAddress(seedHost) !== host) {
    settings["bind-addr"] ??= formatEndpoint({
      host,
      port: GOSSIP_PORT_DEFAULT,
    });
  }
  return settings;
}

/** Saves the seeds, the overrides, and the settings that the config file lacks. */
async function saveSettings(
  { configFile: path, settings: overrides = {} }: NodeTarget,
  { seeds }: NodeInvitation,
  settings: Readonly<Record<string, string>>,
): Promise<void> {
  await changeContexts(path, ({ values }): ContextChange[] => [
    ...Object.entries(settings).filter(([key]) =>
      key in overrides || !values.has(key)
    )
      .map(([key, value]) => ({ kind: "set_top_level", key, value } as const)),
    {
      kind: "set_top_level",
      key: "join",
      value: [...new Set([...readSavedSeeds(path), ...seeds])],
    },
  ]);
}

/** Returns the seeds in a config file, without the paths of invitations. */
export function readSavedSeeds(path: string): string[] {
  const value = readConfigOrEmpty(path).values.get("join") ?? "";
  return `${value}`.split(/\s*,\s*/)
    .filter((seed) => seed !== "" && !isInvitationPath(seed));
}

function writeFiles({ files }: NodeInvitation, directory: string): void {
  if (!pathExists(directory)) makePrivateDirectory(directory);
  writeAtomically(...BUNDLE_FILES.flatMap(({ name, mode }) => {
    const path = join(directory, name);
    if (isPolicyFile(name) && pathExists(path)) return [];
    return [{ path, text: files[name]!, mode }];
  }));
}

function isPolicyFile(name: string): boolean {
  return name === aclModel || name === aclPolicy;
}
