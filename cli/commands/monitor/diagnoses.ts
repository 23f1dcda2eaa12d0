/**
 * The checks that `proglog doctor` runs in addition to those of `status`: local
 * certificates, limits and disk, and the version, clock and ports of each node.
 */
import {
  getHandshakeRemedy,
  RENEWAL_REMEDY,
  SETUP_REMEDY,
} from "../../terminal/certificate_remedies.ts";
import { join, resolve } from "node:path";
import { parseEndpoint } from "../../../core/address.ts";
import { isProglogError } from "../../../core/errors.ts";
import {
  describeCertificates,
  EXPIRY_WARNING_DAYS,
} from "../../../net/auth/certificate_report.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { getOpenFileLimit } from "../../../net/os/file_limit.ts";
import {
  type ClusterSnapshot,
  formatVersions,
  listDistinctNodes,
  type NodeSnapshot,
  queryNode,
} from "../../shared/cluster_snapshot.ts";
import { findWrongClocks, formatSkew } from "../../shared/wrong_clocks.ts";
import { withClient } from "../../shared/connection.ts";
import type { ClientOptions } from "../../options/options.ts";
import { probeAddress } from "../../../net/settings/probe.ts";

/** The result of one check. */
export interface Diagnosis {
  /** A description of the state that the check observed. */
  readonly observation: string;
  /** How to fix the problem; undefined if the check passed. */
  readonly remedy?: string | undefined;
  /**
   * Whether the diagnosis only informs, as of a past event, and does not affect the
   * exit code.
   */
  readonly isNotice?: boolean;
}

const CA_REMEDY =
  "Replace the CA with `proglog certs rotate-ca`, or add your own CA's new certificate to the file";
const OPEN_FILES_MIN = 4_096;
const SYNC_COUNT = 20;
const SLOW_SYNC_THRESHOLD_MS = 50;
const CLOCK_SKEW_MAX_MS = 1_000;
const CONNECT_TIMEOUT_MS = 2_000;

/** Checks the expiry of each certificate in `directory`. */
export function checkCertificates(directory: string): Diagnosis[] {
  try {
    return describeCertificates(directory, Date.now()).map((description) => {
      const { file, role, daysLeft } = description;
      // The cluster may trust a CA that this machine does not have.
      if (description.isUntrusted && daysLeft >= EXPIRY_WARNING_DAYS) {
        return {
          observation:
            `certificate ${file} was issued by no CA in ${directory}`,
          remedy: "If the cluster no longer trusts its CA, issue it again",
          isNotice: true,
        };
      }
      const state = daysLeft < 0
        ? "has expired"
        : `expires in ${daysLeft} days`;
      const remedy = role === "authority" ? CA_REMEDY : RENEWAL_REMEDY;
      return {
        observation: `certificate ${file} ${state}`,
        remedy: daysLeft < EXPIRY_WARNING_DAYS ? remedy : undefined,
      };
    });
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return [{
      observation: error.message,
      remedy: `${SETUP_REMEDY}. Or set CONFIG_DIR`,
    }];
  }
}

/** Checks the limit on open files. */
export function checkOpenFiles(): Diagnosis {
  const max = getOpenFileLimit();
  return {
    observation: `the open file limit is ${max}`,
    remedy: max < OPEN_FILES_MIN
      ? "Raise it with `ulimit -n` or LimitNOFILE: each connection uses a file descriptor"
      : undefined,
  };
}

/**
 * Measures the latency of disk syncs in `directory`, using a temporary file.
 */
export async function checkDisk(directory: string): Promise<Diagnosis> {
  const disk = createDisk();
  const path = join(directory, `proglog-doctor-${crypto.randomUUID()}`);
  const durationsMs: number[] = [];
  const file = disk.open(path, "create");
  try {
    const block = new Uint8Array(4_096);
    for (let n = 0; n < SYNC_COUNT; n++) {
      const startedMs = performance.now();
      file.writeAt(block, n * block.length);
      await file.sync();
      durationsMs.push(performance.now() - startedMs);
    }
  } finally {
    file.close();
    disk.remove(path);
  }
  const [medianMs = 0, p90Ms = 0, maxMs = 0] = computePercentiles(durationsMs);
  return {
    observation: `a sync in ${resolve(directory)} takes ${
      medianMs.toFixed(1)
    } ms (maximum ${maxMs.toFixed(1)} ms)`,
    // Judge by the 90th percentile: any shared disk has an occasional slow
    // sync.
    remedy: p90Ms > SLOW_SYNC_THRESHOLD_MS
      ? "Every write waits for a sync: use a dedicated disk with a power-protected cache"
      : undefined,
  };
}

/** Returns the median, the 90th percentile and the maximum. */
function computePercentiles(values: readonly number[]): (number | undefined)[] {
  const sorted = values.toSorted((a, b) => a - b);
  return [0.5, 0.9, 1].map((fraction) =>
    sorted[Math.ceil(fraction * sorted.length) - 1]
  );
}

/**
 * Checks the version and clock of each node, and that its gossip and RPC ports
 * are reachable. `options.gossipAddresses` is keyed by node ID.
 */
export async function checkNodes(
  snapshot: ClusterSnapshot,
  options: ClientOptions & {
    readonly gossipAddresses: ReadonlyMap<string, string>;
  },
): Promise<Diagnosis[]> {
  const mixedVersions = formatVersions(snapshot);
  const version = snapshot.nodes.find(({ status }) => status)?.status?.version;
  const nodeDiagnoses = await Promise.all(
    listDistinctNodes(snapshot).map(async (node) => [
      ...await checkPorts(node, options.gossipAddresses.get(node.id)),
      node.status === undefined && node.certificateError === undefined
        ? await checkHandshake(node, options)
        : undefined,
    ]),
  );
  return [
    {
      observation: `the nodes run version ${
        mixedVersions ?? version ?? "unknown"
      }`,
      remedy: mixedVersions === undefined
        ? undefined
        : "Finish the upgrade, or roll it back. The rollback ends when the last older node stops",
    },
    ...await checkClocks(snapshot, options),
    ...nodeDiagnoses.flat().filter((result) => result !== undefined),
  ];
}

/** Measures the clocks of the nodes, except those that a finding reports as wrong. */
async function checkClocks(
  { nodes }: ClusterSnapshot,
  options: ClientOptions,
): Promise<Diagnosis[]> {
  const wrongClocks = findWrongClocks(nodes, Date.now());
  const skews = await Promise.all(
    nodes.filter((node) => node.status && !wrongClocks.has(node)).map((node) =>
      queryNode(options, node, async (client) => {
        const sentMs = Date.now();
        const { nowMs } = await client.events();
        const aheadMs = Number(nowMs) - (sentMs + Date.now()) / 2;
        return { name: node.name, aheadMs };
      })
    ),
  );
  return judgeClocks(skews.filter((skew) => skew !== undefined));
}

/**
 * Compares clocks with the local clock. A difference is a problem only if the nodes
 * also differ from each other, because the local clock may be the wrong one.
 */
export function judgeClocks(
  skews: readonly { readonly name: string; readonly aheadMs: number }[],
): Diagnosis[] {
  const valuesMs = skews.map(({ aheadMs }) => aheadMs);
  const isNotice =
    Math.max(...valuesMs) - Math.min(...valuesMs) <= CLOCK_SKEW_MAX_MS;
  const remedy = isNotice
    ? "Check this machine's clock first, because it may be the wrong one"
    : "Synchronize the nodes' clocks: retention by age and append times use them";
  return skews.map(({ name, aheadMs }) =>
    Math.abs(aheadMs) <= CLOCK_SKEW_MAX_MS
      ? { observation: `the clock of ${name} agrees with the local clock` }
      : {
        observation: `the clock of ${name} is ${
          formatSkew(aheadMs)
        } the local clock`,
        remedy,
        isNotice,
      }
  );
}

/** Checks whether a node is unreachable because of a certificate or a token. */
async function checkHandshake(
  { name, address }: ClusterSnapshot["nodes"][number],
  options: ClientOptions,
): Promise<Diagnosis | undefined> {
  const timeoutMs = Math.min(options.timeoutMs, CONNECT_TIMEOUT_MS);
  try {
    await withClient(
      { ...options, addrs: [address], timeoutMs, isQuiet: true },
      (client) => client.servers(),
    );
    return undefined;
  } catch (error) {
    if (!isProglogError(error)) throw error;
    if (error.code !== "unauthenticated") return undefined;
    return {
      observation: `${name}: ${error.message}`,
      remedy: getHandshakeRemedy(error.details["kind"]),
    };
  }
}

/** Checks both ports of a node from this machine. */
async function checkPorts(
  { name, address, state, status, otherClusterId }: NodeSnapshot,
  gossipAddress: string | undefined,
): Promise<Diagnosis[]> {
  // The ports belong to an agent of that cluster.
  if (otherClusterId !== undefined) return [];
  const gossip = await checkPort(`the gossip port of ${name}`, gossipAddress);
  const rpc = await checkPort(`the RPC port of ${name}`, address);
  if (gossip.remedy === undefined) return [gossip, rpc];
  // The finding that the node is unreachable covers both ports.
  if (status === undefined && rpc.remedy !== undefined) return [];
  if (state !== "alive") return [gossip, rpc];
  const remedy =
    "Gossip reports the node as alive, and only nodes need this port";
  return [{ ...gossip, remedy, isNotice: true }, rpc];
}

async function checkPort(
  portDescription: string,
  address: string | undefined,
): Promise<Diagnosis> {
  const endpoint = parseEndpoint(address ?? "");
  const failure = endpoint === undefined
    ? "its address is unknown"
    : await probeAddress(endpoint);
  return failure === undefined
    ? { observation: `${portDescription} is reachable at ${address}` }
    : {
      observation: `${portDescription} is unreachable at ${
        address ?? "any address"
      }: ${failure}`,
      remedy:
        "Start the node, or open the port in the firewall: nodes need both ports, and gossip also uses UDP",
    };
}
