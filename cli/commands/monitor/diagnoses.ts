/**
 * The checks that `proglog doctor` runs in addition to those of `health`: local
 * certificates, limits and disk, and the version, clock and ports of each node.
 */
import { join } from "node:path";
import { parseEndpoint } from "../../../core/address.ts";
import { isProglogError } from "../../../core/errors.ts";
import {
  DAYS_LEFT_WARNING,
  describeCertificates,
} from "../../../net/auth/certificate_report.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { openFilesMax } from "../../../net/os/file_limit.ts";
import {
  askNode,
  type ClusterLook,
  versionsInWords,
} from "./cluster_snapshot.ts";
import { withClient } from "../../shared/connection.ts";
import type { ClientOptions } from "../../options/options.ts";
import { unreachableAt } from "../../../net/settings/reach.ts";
import { duration } from "../../text/units.ts";

/** The result of one check. */
export interface Diagnosis {
  /** What the check observed. */
  readonly what: string;
  /** How to fix the problem; undefined if the check passed. */
  readonly remedy?: string | undefined;
  /** Whether it reports a past event, which does not affect the exit code. */
  readonly isHistorical?: boolean;
}

const OPEN_FILES_MIN = 4_096;
const SYNCS = 20;
const SYNC_MS_MAX = 50;
const SKEW_MS_MAX = 1_000;
const CONNECT_MS_MAX = 2_000;

/** Checks the expiry of each certificate in `directory`. */
export function ofCertificates(directory: string): Diagnosis[] {
  try {
    return describeCertificates(directory, Date.now()).map((one) => ({
      what: `certificate ${one.file} expires in ${one.daysLeft} days`,
      remedy: one.daysLeft < DAYS_LEFT_WARNING
        ? "Renew the certificates with `proglog certs renew`"
        : undefined,
    }));
  } catch (error) {
    if (!isProglogError(error)) throw error;
    return [{
      what: error.message,
      remedy: "Create them with `proglog certs init`, or set CONFIG_DIR",
    }];
  }
}

/** Checks the limit on open files. */
export function ofOpenFiles(): Diagnosis {
  const max = openFilesMax();
  return {
    what: `the open file limit is ${max}`,
    remedy: max < OPEN_FILES_MIN
      ? "Raise it with `ulimit -n` or LimitNOFILE: each connection uses a file descriptor"
      : undefined,
  };
}

/**
 * Measures the latency of disk syncs in `directory`, using a temporary file.
 */
export async function ofDisk(directory: string): Promise<Diagnosis> {
  const disk = createDisk();
  const path = join(directory, `proglog-doctor-${crypto.randomUUID()}`);
  const tookMs: number[] = [];
  const file = disk.open(path, "create");
  try {
    const block = new Uint8Array(4_096);
    for (let n = 0; n < SYNCS; n++) {
      const startedMs = performance.now();
      file.writeAt(block, n * block.length);
      await file.sync();
      tookMs.push(performance.now() - startedMs);
    }
  } finally {
    file.close();
    disk.remove(path);
  }
  const [medianMs = 0, mostMs = 0, worstMs = 0] = ranked(tookMs);
  return {
    what: `a sync in ${directory} takes ${medianMs.toFixed(1)} ms (maximum ${
      worstMs.toFixed(1)
    } ms)`,
    // Judge by the 90th percentile: any shared disk has an occasional slow
    // sync.
    remedy: mostMs > SYNC_MS_MAX
      ? "Every write waits for a sync: use a dedicated disk with a power-protected cache"
      : undefined,
  };
}

/** Returns the median, the 90th percentile and the maximum. */
function ranked(values: readonly number[]): (number | undefined)[] {
  const sorted = values.toSorted((a, b) => a - b);
  return [0.5, 0.9, 1].map((share) =>
    sorted[Math.ceil(share * sorted.length) - 1]
  );
}

/**
 * Checks the version and clock of each node, and that its gossip and RPC ports
 * are reachable. `options.gossip` maps node IDs to gossip addresses.
 */
export async function ofNodes(
  look: ClusterLook,
  options: ClientOptions & { readonly gossip: ReadonlyMap<string, string> },
): Promise<Diagnosis[]> {
  const versions = versionsInWords(look);
  const version = look.nodes.find(({ status }) => status)?.status?.version;
  const ofEach = await Promise.all(look.nodes.map(async (node) => [
    await ofClock(node, options),
    await ofPort(
      `the gossip port of ${node.name}`,
      options.gossip.get(node.id),
    ),
    await ofPort(`the RPC port of ${node.name}`, node.address),
    node.status === undefined ? await ofHandshake(node, options) : undefined,
  ]));
  return [
    {
      what: `the nodes run version ${versions ?? version ?? "unknown"}`,
      remedy: versions === undefined
        ? undefined
        : "Finish the upgrade: mixed versions are meant to be temporary",
    },
    ...ofEach.flat().filter((one) => one !== undefined),
  ];
}

async function ofClock(
  node: ClusterLook["nodes"][number],
  options: ClientOptions,
): Promise<Diagnosis | undefined> {
  const aheadMs = await askNode(options, node, async (client) => {
    const askedMs = Date.now();
    const { nowMs } = await client.events();
    return Number(nowMs) - (askedMs + Date.now()) / 2;
  });
  if (aheadMs === undefined) return undefined;
  const isOff = Math.abs(aheadMs) > SKEW_MS_MAX;
  return {
    what: `the clock of ${node.name} ${
      isOff
        ? `is ${duration(Math.abs(aheadMs))} ${
          aheadMs > 0 ? "ahead of" : "behind"
        }`
        : "agrees with"
    } the local clock`,
    remedy: isOff
      ? "Synchronize both clocks: retention by age and append times use them"
      : undefined,
  };
}

/** Checks whether a node is unreachable because of a certificate problem. */
async function ofHandshake(
  { name, address }: ClusterLook["nodes"][number],
  options: ClientOptions,
): Promise<Diagnosis | undefined> {
  const timeoutMs = Math.min(options.timeoutMs, CONNECT_MS_MAX);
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
      what: `${name}: ${error.message}`,
      remedy:
        "Node certificates must come from the same CA and contain the names that others connect to: `proglog certs renew --host NAME`",
    };
  }
}

async function ofPort(
  what: string,
  address: string | undefined,
): Promise<Diagnosis> {
  const endpoint = parseEndpoint(address ?? "");
  const failure = endpoint === undefined
    ? "its address is unknown"
    : await unreachableAt(endpoint);
  return failure === undefined
    ? { what: `${what} is reachable at ${address}` }
    : {
      what: `${what} is unreachable at ${address ?? "any address"}: ${failure}`,
      remedy:
        "Start the node, or open the port in the firewall: nodes need both ports, and gossip also uses UDP",
    };
}
