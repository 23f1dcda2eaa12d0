/**
 * Defines everything that an agent takes from the operating system, and creates
 * it for a real machine. The node simulator supplies a virtual platform, and so
 * runs the same agent.
 */
import { existsSync } from "node:fs";
import { parentDirectory } from "../../core/disk/directories.ts";
import { Reserve } from "../../core/disk/reserve.ts";
import { dnsResolver } from "../gossip/dns_resolver.ts";
import { createGossipListener } from "../gossip/socket_transport.ts";
import { createMemory, type ProcessMemory } from "../os/memory.ts";
import { type StorageSpace, tryGetStorageSpace } from "../os/storage.ts";
import { findMemoryLimit } from "../os/memory_limit.ts";
import { getThreadBusyMs } from "../os/thread_time.ts";
import { dialGrpc } from "../protocol/grpc/dial.ts";
import type { Logger } from "../telemetry/logger.ts";
import {
  listen,
  type Listener,
  type ListenerOptions,
} from "../transport/listener.ts";
import { PeerLinks } from "../transport/peer/peer_links.ts";
import type { AgentOptions } from "./agent_config.ts";
import { type StorePlatform, SYSTEM_STORES } from "./archive_access.ts";
import type { NodeEnvironment, RpcServerPart } from "./assemble_node.ts";
import { createHost, type Host } from "./host.ts";
import type { MemoryManager } from "./memory_manager.ts";
import { type Security, SecurityPart } from "./security_part.ts";
import {
  type BudgetSize,
  computePoolLimits,
  NodeBudget,
  POOL_LIMITS_MAX,
} from "../../core/node_budget.ts";
import { createDisk } from "../os/disk.ts";

/** A listening port and its connections. A simulated one has no admission control. */
export type OpenPort =
  & Pick<
    Listener,
    "port" | "connectionCount" | "setSecureContext" | "close"
  >
  & Partial<Pick<Listener, "clients">>;

/** The sockets on which an agent serves clients and forwards their calls. */
export interface Sockets {
  readonly listen: (options: ListenerOptions) => Promise<OpenPort>;
  readonly dial: typeof dialGrpc;
}

type NodeNetwork = NodeEnvironment<RpcServerPart>;

/** The machine on which an agent runs. */
export interface Platform extends StorePlatform {
  readonly host: Host;
  readonly security: Security;
  readonly memory: ProcessMemory;
  readonly reserve: Reserve;
  /** Returns the space of the data directory's file system, if it is known. */
  readonly getStorageSpace: () => StorageSpace | undefined;
  /** Returns the total time for which the event loop's thread has run or has waited for a CPU. */
  readonly getBusyMs: () => number;
  readonly sockets: Sockets;
  readonly openLinks: NodeNetwork["openLinks"];
  readonly createGossipNetwork: (
    memory: MemoryManager,
  ) => NodeNetwork["gossipNetwork"];
}

/** Returns the platform of this process. `fail` receives fatal errors. */
export function createPlatform(
  options: AgentOptions,
  logger: Logger,
  fail: (cause: unknown) => void,
): Platform {
  const reserve = openReserve(options.dataDirectory);
  const host = createHost(logger, fail, reserve, createBudget(options));
  return {
    ...SYSTEM_STORES,
    host,
    security: new SecurityPart(options, host),
    memory: createMemory(),
    reserve,
    getStorageSpace: () => tryGetStorageSpace(options.dataDirectory),
    getBusyMs: getThreadBusyMs,
    sockets: { listen, dial: dialGrpc },
    openLinks: (links) => new PeerLinks(links),
    createGossipNetwork: (memory) => ({
      resolver: dnsResolver,
      listen: createGossipListener({
        scheduler: host.scheduler,
        onError: (reason) => logger.error("gossip listener error", { reason }),
        onBytes: memory.recordTraffic,
        onBuffer: memory.recordBuffer,
      }),
    }),
  };
}

/** Returns the node's budget. The option cannot raise it above the limit of the process. */
function createBudget(options: AgentOptions): NodeBudget {
  const { memoryBudgetBytes: bytes = Infinity } = options;
  const limit = findMemoryLimit();
  const size: BudgetSize = bytes <= limit.bytes
    ? { bytes, source: "option" }
    : limit;
  const limits = computePoolLimits(size.bytes);
  return new NodeBudget(size, {
    pack_cache: options.packCacheBytes ?? limits.pack_cache,
    // A small budget must not reject a request that the operator has allowed.
    rpc_requests: Math.min(
      Math.max(limits.rpc_requests, 3 * options.messageBytesMax),
      POOL_LIMITS_MAX.rpc_requests,
    ),
  });
}

/** Maximum size of the reserve, as a fraction of the file system. */
const DISK_FRACTION_MAX = 1 / 20;

/**
 * Returns the reserve of a data directory, which need not exist yet. The reserve
 * is a preallocated file whose space is released when the disk is full, so that
 * essential writes still succeed. It is sized according to the file system.
 */
function openReserve(directory: string): Reserve {
  let existingAncestor = directory;
  while (
    !existsSync(existingAncestor) &&
    parentDirectory(existingAncestor) !== existingAncestor
  ) {
    existingAncestor = parentDirectory(existingAncestor);
  }
  // Some network file systems report a size of 0.
  const totalBytes = tryGetStorageSpace(existingAncestor)?.totalBytes ||
    Infinity;
  return new Reserve({
    disk: createDisk(),
    path: `${directory}/reserve`,
    bytesMax: Math.floor(totalBytes * DISK_FRACTION_MAX),
  });
}
