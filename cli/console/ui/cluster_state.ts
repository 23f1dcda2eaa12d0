/**
 * Polls the status of all nodes every two seconds, and keeps one hour of
 * samples for the charts.
 */
import { useEffect, useState } from "preact/hooks";
import { ask } from "./api.ts";
import type {
  LogStatus,
  NodeStatus,
  RateSample,
  Replica,
  Server,
} from "./messages.ts";
import {
  joinSamples,
  leads,
  type Look,
  type Sample,
  sampleOf,
} from "./rates.ts";
import { messageOf } from "./words.ts";

const EVERY_MS = 2_000;
/** The timeout of a call to a single node. */
const ANSWER_MS = 1_500;
const HISTORY_MS = 3_600_000;
/**
 * After a longer gap between polls, the missing samples are fetched from the
 * nodes.
 */
const GAP_MS = 20_000;

/** The state of one node. */
export interface Node {
  readonly server: Server;
  /** The node's own status, or undefined if it did not respond. */
  readonly status: NodeStatus | undefined;
  /** The node's replication state, as reported by the leader. */
  readonly replica: Replica | undefined;
  /**
   * Whether both the console and the leader have lost contact with the node.
   */
  readonly isSilent: boolean;
}

/** The latest known state of the cluster. */
export interface Cluster {
  readonly nodes: readonly Node[];
  readonly leader: NodeStatus | undefined;
  readonly logs: readonly LogStatus[];
  readonly look: Look | undefined;
  readonly history: readonly Sample[];
  /** The error of the last poll, or an empty string if it succeeded. */
  readonly failure: string;
}

const EMPTY: Cluster = {
  nodes: [],
  leader: undefined,
  logs: [],
  look: undefined,
  history: [],
  failure: "",
};

/**
 * Returns the state of the cluster. Polling pauses while the page is hidden.
 */
export function useCluster(): Cluster {
  const [cluster, setCluster] = useState(EMPTY);
  useEffect(() => {
    let timer = 0;
    let isOver = false;
    let last = EMPTY;
    const look = async () => {
      last = document.hidden && last !== EMPTY ? last : await next(last);
      if (isOver) return;
      setCluster(last);
      timer = setTimeout(look, EVERY_MS);
    };
    look();
    return () => {
      isOver = true;
      clearTimeout(timer);
    };
  }, []);
  return cluster;
}

async function next(before: Cluster): Promise<Cluster> {
  try {
    const { servers } = await ask<{ servers: Server[] }>(
      "log.v1.Log/GetServers",
    );
    const statuses = await Promise.all(servers.map(statusOf));
    const answered = statuses.filter((status) => status !== undefined);
    const leader = answered.find(leads);
    const replicas = leader?.logs[0]?.raft?.replicas ?? [];
    const nodes = servers.map((server, at) => {
      const status = statuses[at];
      const replica = replicas.find(({ name }) => name === server.id);
      const isSilent = status === undefined && !isHeard(replica);
      return { server, status, replica, isSilent };
    }).sort((a, b) => a.server.id < b.server.id ? -1 : 1);
    const look = { atMs: Date.now(), nodes: answered };
    const history = await historyOn(before, look, servers);
    const logs = (leader ?? answered[0])?.logs ?? [];
    return { nodes, leader, logs, look, history, failure: "" };
  } catch (error) {
    return { ...before, leader: undefined, failure: messageOf(error) };
  }
}

async function historyOn(
  { look: since, history }: Cluster,
  look: Look,
  servers: readonly Server[],
): Promise<readonly Sample[]> {
  const knownMs = history.at(-1)?.atMs ?? 0;
  const more = since === undefined || look.atMs - since.atMs > GAP_MS
    ? (await pastOf(servers)).filter(({ atMs }) => atMs > knownMs)
    : [sampleOf(since, look)];
  return [...history, ...more]
    .filter(({ atMs }) => atMs > look.atMs - HISTORY_MS);
}

/**
 * Fetches and merges the nodes' stored samples. Nodes that do not respond or do
 * not support the call are left out.
 */
async function pastOf(servers: readonly Server[]): Promise<Sample[]> {
  const answers = await Promise.all(
    servers.map((server) =>
      askAlone<{ samples: RateSample[] }>(server, "proglog.v1.Admin/GetRates")
        .catch(() => undefined)
    ),
  );
  return joinSamples(answers.map((answer) => answer?.samples ?? []));
}

function askAlone<Answer>({ rpcAddr }: Server, method: string) {
  const signal = AbortSignal.timeout(ANSWER_MS);
  return ask<Answer>(method, {}, { node: rpcAddr, signal });
}

/**
 * The silence after which a follower counts as unreachable, as in the agent.
 */
const SILENT_MAX_MS = 1_500;

function isHeard(replica: Replica | undefined): boolean {
  return replica !== undefined && replica.isHeard &&
    Number(replica.silentMs) <= SILENT_MAX_MS;
}

async function statusOf(server: Server): Promise<NodeStatus | undefined> {
  try {
    const status = await askAlone<NodeStatus>(
      server,
      "proglog.v1.Admin/GetStatus",
    );
    // If the node is down, the client may have reached another node.
    return status.nodeName === server.id ? status : undefined;
  } catch (_) {
    return undefined; // The page shows the node as not responding.
  }
}
