/**
 * What the page knows of the cluster: asked every two seconds, with the history
 * that the curves show.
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
/** For one node. */
const ANSWER_MS = 1_500;
const HISTORY_MS = 3_600_000;
/** A page that did not look for longer asks the nodes what it missed. */
const GAP_MS = 20_000;

export interface Node {
  readonly server: Server;
  /** Undefined while it does not answer. */
  readonly status: NodeStatus | undefined;
  /** As the leader sees it. */
  readonly replica: Replica | undefined;
  /** It answers neither here nor to the leader. */
  readonly isSilent: boolean;
}

export interface Cluster {
  readonly nodes: readonly Node[];
  readonly leader: NodeStatus | undefined;
  readonly logs: readonly LogStatus[];
  readonly look: Look | undefined;
  readonly history: readonly Sample[];
  /** Why nothing is known. */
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

/** A node that does not answer, or is too old to know, leaves its part out. */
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

/** As the agents count a follower. */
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
    // Another one answers for who is gone.
    return status.nodeName === server.id ? status : undefined;
  } catch (_) {
    return undefined; // The page says that it does not answer.
  }
}
