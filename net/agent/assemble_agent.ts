/**
 * The composition root of an agent. It constructs every subsystem on a platform,
 * which is a real machine or a simulated one.
 */
import type { Replica } from "../../core/replica/replica.ts";
import type { Tags } from "../../core/swim/wire/tags.ts";
import type { Steps } from "../../core/timing/steps.ts";
import { SubjectLimits } from "../service/limits/subject_limits.ts";
import type { RootLogger } from "../telemetry/logger.ts";
import type { AgentOptions } from "./agent_config.ts";
import { afterSetup } from "./kafka_setup.ts";
import { ArchiveAccess } from "./archive_access.ts";
import { ArchiveMonitor } from "./archive_monitor.ts";
import { type AssembledNode, assembleNode } from "./assemble_node.ts";
import { UnfitLeaderTransfer } from "./unfit_leader.ts";
import { DiskMonitor } from "./disk_monitor.ts";
import { EventLoopLoad } from "./event_loop_load.ts";
import type { Host } from "./host.ts";
import { HttpPart } from "./http_part.ts";
import { KafkaPart } from "./kafka_part.ts";
import { MemoryManager } from "./memory_manager.ts";
import {
  createNodeMetrics,
  type MetricSources,
} from "./metrics/node_metrics.ts";
import type { Part } from "./parts.ts";
import type { Platform } from "./platform.ts";
import { RateHistory } from "./rate_history.ts";
import { Readiness } from "./readiness.ts";
import { RpcPart } from "./rpc_part.ts";
import { AclGuard } from "../service/access/guard.ts";
import type { Security } from "./security_part.ts";
import { StallMonitor } from "./stall_monitor.ts";
import { reportTables, type TableReport } from "./table_usage.ts";
import { HeapGuard } from "./heap_guard.ts";
import type { Compression } from "../../core/pack/pack_format.ts";

/** The dependencies of an agent. */
export interface AgentEnvironment {
  readonly platform: Platform;
  readonly logger: RootLogger;
  /** Called after an operator has made this node leave its cluster. */
  readonly onLeftCluster: () => void;
}

/** The subsystems of an agent that has not been started. */
export interface AssembledAgent {
  /** All subsystems, in start order. */
  readonly parts: readonly Part[];
  readonly node: AssembledNode<RpcPart>;
  readonly limits: SubjectLimits;
  readonly disk: DiskMonitor;
  readonly http: HttpPart;
  readonly kafka: KafkaPart;
  readonly readiness: Readiness;
}

/** Creates the subsystems of an agent and connects them, without starting them. */
export function assembleAgent(
  options: AgentOptions,
  { platform, logger, onLeftCluster }: AgentEnvironment,
): AssembledAgent {
  const { host, security, sockets } = platform;
  const replica = (): Replica | undefined => groups.replica;
  const drain: DrainState = new DrainState({
    replica,
    onChange: () => readiness.update(),
  });
  const onWritten = (bytes: number): void => disk.recordWrite(bytes);
  const appendGate = { error: undefined, onWritten };
  const memory = createMemoryManager(platform);
  const guard = new HeapGuard({ ...platform, signal: memory.signal });
  const isMemoryExhausted = guard.isExhausted;
  const onBytes = memory.recordTraffic;
  const limits: SubjectLimits = new SubjectLimits({
    ...host,
    rules: options.limits ?? [],
    getQuotas: () => groups.replica?.access,
  });
  const archives = new ArchiveAccess(logger, options.storeSettings, platform);
  const archiveMonitor = new ArchiveMonitor({ host, archives, replica });
  const tables = (): Steps<TableReport[]> =>
    reportTables({ groups, ports: { rpc, kafka } }, host.clock.wallMs());
  const load = new EventLoopLoad({ ...host, getBusyMs: platform.getBusyMs });
  const shared = { security, sockets, limits, drain, onBytes, tables, load };
  const node = assembleNode(options, host, {
    security,
    isInsecure: () => !(security.guard instanceof AclGuard),
    openLinks: (links) => platform.openLinks({ ...links, onBytes }),
    gossipNetwork: platform.createGossipNetwork(memory),
    appendGate,
    isMemoryExhausted,
    reserve: platform.reserve,
    packs: reportDecompression(archives.packOptions, memory),
    openRpc: (parts) =>
      new RpcPart(options, host, {
        ...parts,
        ...shared,
        logger,
        onGarbage: memory.recordAllocation,
        checks: () => readiness.checks,
        onLeftCluster,
        archives,
        archiveError: () => archiveMonitor.error,
        isMemoryExhausted,
        kafkaStatus: () => kafka.status,
        rates: () => rates.samples,
      }),
  });
  const { rpc, groups, gossip, cluster } = node;
  const updateTags = createTagPublisher((tags) => cluster.setExtraTags(tags));
  const disk: DiskMonitor = new DiskMonitor({
    host,
    appendGate,
    getStorageSpace: platform.getStorageSpace,
    freeBytesMin: options.diskFreeMinBytes,
    replica,
    members: () => gossip.members(),
    advertise: (tags) => updateTags({ disk: tags }),
    isDraining: () => drain.isDraining,
  });
  const stalls = new StallMonitor(host, () => groups.set.replicas);
  const rates: RateHistory = new RateHistory({
    ...host,
    measures: () => groups.replica?.stats.measures,
  });
  const wiring = { ...shared, options, host, node, updateTags };
  const readiness: Readiness = createReadiness(wiring);
  const kafka: KafkaPart = new KafkaPart({
    ...wiring,
    service: () => rpc.service!,
    passwords: rpc.passwords,
    advertise: (tags) => updateTags({ kafka: tags }),
    isInSync: () => readiness.isInSync,
  });
  const http = createHttpPart({
    ...wiring,
    readiness,
    stalls,
    archives,
    disk,
    kafka,
    isMemoryExhausted,
    archiveError: () => archiveMonitor.error,
  });
  const kafkaPart = afterSetup(kafka, options.kafkaSetup, { node, host });
  const parts = [
    ...[http, stalls, load, memory, rates, security],
    // Like the RPC port, the Kafka port closes after the leadership transfer.
    ...node.parts.toSpliced(node.parts.indexOf(rpc) + 1, 0, kafkaPart),
    ...[archiveMonitor, disk, readiness],
  ];
  return { parts, node, limits, disk, http, kafka, readiness };
}

/** The subsystems whose state the HTTP port reports. */
interface HttpSources extends
  Pick<
    MetricSources,
    | "stalls"
    | "archives"
    | "limits"
    | "disk"
    | "kafka"
    | "tables"
    | "isMemoryExhausted"
    | "load"
    | "archiveError"
  > {
  readonly options: AgentOptions;
  readonly host: Host;
  readonly node: AssembledNode<RpcPart>;
  readonly security: Security;
  readonly readiness: Readiness;
}

/** Creates the HTTP port, which serves the health checks and the metrics. */
function createHttpPart(sources: HttpSources): HttpPart {
  const { options, host, node, security, readiness } = sources;
  const { rpc, groups, gossip } = node;
  const metrics = createNodeMetrics({
    ...host,
    ...options,
    ...sources,
    groups,
    server: () => rpc.server,
    queues: () => rpc.queues,
    schedules: () => rpc.schedules,
    members: () => gossip.members(),
    authenticator: () => rpc.service?.authenticator,
    certificates: () => security.chainExpiries,
  });
  const checks = () => readiness.checks;
  return new HttpPart({ options, host, checks, metrics });
}

/** Creates the manager of the process's memory, within the node's budget. */
function createMemoryManager({ memory, host }: Platform): MemoryManager {
  return new MemoryManager(memory, host.scheduler, host.nodeBudget.size.bytes);
}

/**
 * Returns pack options that report each decompressed block to the memory manager. A
 * scan of a queue leaves this garbage without any socket traffic.
 */
function reportDecompression(
  options: ArchiveAccess["packOptions"],
  memory: MemoryManager,
): ArchiveAccess["packOptions"] {
  const compression: Compression = {
    compress: (bytes) => options.compression.compress(bytes),
    decompress: (bytes, limit) => {
      memory.recordAllocation(limit.bytesMax);
      return options.compression.decompress(bytes, limit);
    },
  };
  return { ...options, compression };
}

/** Creates the readiness checks of a node. */
function createReadiness(
  { options, host, node, security, drain, updateTags }: {
    readonly options: AgentOptions;
    readonly host: Host;
    readonly node: AssembledNode<RpcPart>;
    readonly security: Security;
    readonly drain: DrainState;
    readonly updateTags: ReturnType<typeof createTagPublisher>;
  },
): Readiness {
  const members = () => node.gossip.members();
  const isDraining = () => drain.isDraining;
  const transfer = new UnfitLeaderTransfer({ host, members, isDraining });
  return new Readiness({
    host,
    nodeName: options.nodeName,
    members,
    advertise: (tags) => updateTags({ readiness: tags }),
    replica: () => node.groups.replica,
    accessAge: () => node.rpc.service?.authenticator?.age,
    waitReason: () => node.cluster.waitReason,
    certificateExpiryMs: () => security.expiryMs,
    certificateProblem: () => security.certificateProblem,
    onCertificateExpired: () => {
      const { replica } = node.groups;
      if (replica === undefined) return;
      transfer.run(replica, "certificate").catch((cause) => host.fail(cause));
    },
    isDraining,
    onChange: (isReady) => node.rpc.setReady(isReady),
    onFallingBehind: () => node.rpc.reportFallingBehind(),
  });
}

/**
 * Returns a function that replaces the tags of one source and passes the union
 * of all sources to `publish`.
 */
function createTagPublisher(publish: (tags: Tags) => void) {
  const tagsBySource = { disk: {}, readiness: {}, kafka: {} };
  return (update: Partial<Record<keyof typeof tagsBySource, Tags>>): void => {
    Object.assign(tagsBySource, update);
    publish(Object.assign({}, ...Object.values(tagsBySource)));
  };
}

/**
 * The drain state of a node. A draining node gives up leadership and reports
 * that it is not ready, but remains a member of the cluster.
 */
class DrainState {
  readonly #getReplica: () => Replica | undefined;
  readonly #onChange: () => void;
  #isDraining = false;

  constructor(options: {
    readonly replica: () => Replica | undefined;
    readonly onChange: () => void;
  }) {
    this.#getReplica = options.replica;
    this.#onChange = options.onChange;
  }

  get isDraining(): boolean {
    return this.#isDraining;
  }

  /**
   * Starts draining. Returns true if this node is still the leader because no
   * other node took over.
   */
  async begin(): Promise<boolean> {
    this.#isDraining = true;
    this.#onChange();
    const outcome = await this.#getReplica()?.transferBeforeStop();
    return outcome === "nobody" || outcome === "timed_out";
  }

  /** Stops draining, so that the node can become leader again. */
  async end(): Promise<void> {
    this.#isDraining = false;
    this.#onChange();
    await this.#getReplica()?.resumeCampaigning();
  }
}
