/**
 * An archive with data of one version: the data directories of its agents, their
 * policy, and what they hold, in `expected.json`.
 */
import assert from "node:assert/strict";
import { encodeRecords } from "../../core/log/record.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../../net/rpc/log_messages.ts";
import { type AgentProcess, until, Workspace } from "../e2e/support/process.ts";
import { freePort } from "../support/free_port.ts";

const TIMEOUT_MS = 30_000;

/** A record: offset, append time, its own time, then key, headers and value in base64. */
export type RecordFacts = readonly [
  offset: number,
  appendTimeMs: number,
  timestampMs: number,
  key: string,
  headers: readonly (readonly [name: string, value: string])[],
  value: string,
];

export interface Contents {
  readonly logs: Readonly<
    Record<string, { readonly records: readonly RecordFacts[] }>
  >;
  /** By "LOG CURSOR". */
  readonly cursors: Readonly<Record<string, unknown>>;
}

export interface Expected extends Contents {
  /** Data directories in the archive, each under the name of its node. */
  readonly nodes: readonly string[];
  readonly backup?: string;
  readonly repeated: readonly Repeated[];
  /** The checkpoints are deleted first, so the nodes replay their logs from the base. */
  readonly withoutCheckpoint?: boolean;
  /** The data includes what queues.ts and streams.ts write. */
  readonly hasQueuesAndStreams?: boolean;
  /** The cluster that the position files in `follow/` belong to; see followed_files.ts. */
  readonly followedClusterId?: string;
}

/** A request of a producer that was sent before. */
export interface Repeated {
  readonly log: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly sequence: number;
  readonly count: number;
  /** Of its first record, as it was answered. */
  readonly offset: number;
}

export class Archive {
  readonly #workspace: Workspace;
  /** Its files, for as long as the workspace is there. */
  readonly directory: string;

  constructor(workspace: Workspace, version: string) {
    this.#workspace = workspace;
    this.directory = Deno.makeTempDirSync({
      dir: workspace.directory,
      prefix: `${version}-`,
    });
  }

  static fileOf(version: string): string {
    return `${import.meta.dirname}/${version}.tar.gz`;
  }

  /** Extracts a fresh copy of an archive. */
  static open(workspace: Workspace, version: string): Archive {
    const archive = new Archive(workspace, version);
    const args = ["-xzf", Archive.fileOf(version), "-C", archive.directory];
    assert.ok(new Deno.Command("tar", { args }).outputSync().success);
    return archive;
  }

  path(name: string): string {
    return `${this.directory}/${name}`;
  }

  get expected(): Readonly<Record<string, Expected>> {
    return JSON.parse(Deno.readTextFileSync(this.path("expected.json")));
  }

  /** Agents on these data directories, which find each other. */
  async start(
    nodes: readonly string[],
    more: readonly string[] = [],
  ): Promise<AgentProcess[]> {
    const ports = await Promise.all(nodes.map(freePort));
    const join = nodes.length === 1
      ? []
      : ["--join", ports.map((port) => `127.0.0.1:${port}`).join()];
    return await Promise.all(nodes.map((name, n) =>
      this.#workspace.agent({
        name,
        gossipPort: ports[n]!,
        dataDirectory: this.path(name),
        args: [
          ...["--acl-model-file", this.path("policy/model.conf")],
          ...["--acl-policy-file", this.path("policy/policy.csv")],
          ...["--segment-bytes-max", "64KiB"],
          ...join,
          ...more,
        ],
      })
    ));
  }

  /** Of these agents, once one of them answers. */
  async client(agents: readonly AgentProcess[]): Promise<ProglogClient> {
    const file = (name: string) => this.#workspace.path(`config/${name}`);
    const client = createClient({
      addrs: agents.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`),
      tls: {
        certFile: file("root-client.pem"),
        keyFile: file("root-client-key.pem"),
        caFile: file("ca.pem"),
      },
      timeoutMs: TIMEOUT_MS,
    });
    await until(
      "an agent answers",
      () => client.servers().then(() => true, () => false),
    );
    return client;
  }
}

export async function contentsOf(client: ProglogClient): Promise<Contents> {
  const logs: Record<string, Contents["logs"][string]> = {};
  for await (const log of client.logs.list()) {
    const { name, lowestOffset, nextOffset, createdBy, labels } = log;
    const { retentionBytes, retentionMs } = log;
    const records = lowestOffset === nextOffset
      ? []
      : await Array.fromAsync(recordsIn(client, name));
    logs[name] = {
      ...{ lowestOffset, nextOffset, createdBy, retentionBytes, retentionMs },
      ...{ labels: { ...labels }, records },
    };
  }
  const cursors: Record<string, unknown> = {};
  for await (const one of client.cursors.list()) {
    const { log, cursor, nextOffset, holdBytesMax } = one;
    cursors[`${log} ${cursor}`] = { nextOffset, holdBytesMax };
  }
  return { logs, cursors };
}

async function* recordsIn(
  client: ProglogClient,
  log: string,
): AsyncGenerator<RecordFacts> {
  const records = client.records({
    log,
    start: "earliest",
    appendTimes: "all",
    consistency: "linearizable",
  });
  for await (const record of records) {
    const { offset, appendTimeMs, timestampMs, key, headers, value } = record;
    const named = headers.map((one) =>
      [one.name, one.value.toBase64()] as const
    );
    yield [
      ...[offset, appendTimeMs, timestampMs] as const,
      ...[key.toBase64(), named, value.toBase64()] as const,
    ];
  }
}

/** Sends a request of a producer; answers with the offset of its first record. */
export async function produce(
  client: ProglogClient,
  { producerId, count, ...request }: Omit<Repeated, "offset">,
): Promise<number> {
  const value = new TextEncoder().encode("once");
  const answer = await client.proxyUnary(
    "/log.v1.Log/Produce",
    encodeProduceRequest({
      ...request,
      producerId: BigInt(producerId),
      records: encodeRecords(Array(count).fill({ value })),
    }),
    { isRepeatable: "yes" },
  );
  return decodeProduceResponse(answer).offset;
}
