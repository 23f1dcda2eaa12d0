/**
 * Helpers for the test archives. An archive holds data written by one version:
 * the agents' data directories, their ACL policy, and the expected contents in
 * `expected.json`.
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

/** A record in `expected.json`. The key, header values and value are base64. */
export type ExpectedRecord = readonly [
  offset: number,
  appendTimeMs: number,
  timestampMs: number,
  key: string,
  headers: readonly (readonly [name: string, value: string])[],
  value: string,
];

/** The logs and cursors of a cluster. */
export interface ClusterContents {
  readonly logs: Readonly<
    Record<string, { readonly records: readonly ExpectedRecord[] }>
  >;
  /** The cursors, keyed by "LOG CURSOR". */
  readonly cursors: Readonly<Record<string, unknown>>;
}

/** One test case of an archive. */
export interface ArchiveCase extends ClusterContents {
  /** The node names, which are also the names of their data directories. */
  readonly nodes: readonly string[];
  /** A backup file to restore instead of opening data directories. */
  readonly backup?: string;
  /** Producer requests to resend. The name is a key in `expected.json`. */
  readonly repeated: readonly ProducerRequest[];
  /**
   * Whether to delete the checkpoints first, so that the nodes replay their
   * logs from the beginning.
   */
  readonly withoutCheckpoint?: boolean;
  /**
   * Whether the data includes the queues and streams of queues.ts and
   * streams.ts.
   */
  readonly hasQueuesAndStreams?: boolean;
  /**
   * The cluster ID recorded in the position files of `produce --follow`, if the
   * archive has any.
   */
  readonly followedClusterId?: string;
}

/**
 * An earlier request of an idempotent producer. Resending it must be
 * deduplicated.
 */
export interface ProducerRequest {
  readonly log: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly sequence: number;
  readonly count: number;
  /** The offset that its first record was assigned. */
  readonly offset: number;
}

/**
 * An archive's files, extracted to or being written in a temporary directory.
 */
export class Archive {
  readonly #workspace: Workspace;
  /** The temporary directory, which is removed with the workspace. */
  readonly directory: string;

  constructor(workspace: Workspace, version: string) {
    this.#workspace = workspace;
    this.directory = Deno.makeTempDirSync({
      dir: workspace.directory,
      prefix: `${version}-`,
    });
  }

  /** Returns the path of a version's archive file. */
  static tarballPath(version: string): string {
    return `${import.meta.dirname}/${version}.tar.gz`;
  }

  /** Extracts a fresh copy of an archive. */
  static open(workspace: Workspace, version: string): Archive {
    const archive = new Archive(workspace, version);
    const args = [
      "-xzf",
      Archive.tarballPath(version),
      "-C",
      archive.directory,
    ];
    assert.ok(new Deno.Command("tar", { args }).outputSync().success);
    return archive;
  }

  /** Returns the path of a file in the archive's directory. */
  path(name: string): string {
    return `${this.directory}/${name}`;
  }

  /** The test cases in `expected.json`, by name. */
  get expected(): Readonly<Record<string, ArchiveCase>> {
    return JSON.parse(Deno.readTextFileSync(this.path("expected.json")));
  }

  /** Starts one agent per data directory and joins them into a cluster. */
  async start(
    nodes: readonly string[],
    extraArgs: readonly string[] = [],
  ): Promise<AgentProcess[]> {
    const ports = await Promise.all(nodes.map(freePort));
    const joinArgs = nodes.length === 1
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
          ...joinArgs,
          ...extraArgs,
        ],
      })
    ));
  }

  /** Returns a client of the agents, once one of them responds. */
  async client(agents: readonly AgentProcess[]): Promise<ProglogClient> {
    const configPath = (name: string) => this.#workspace.path(`config/${name}`);
    const client = createClient({
      addrs: agents.map(({ rpcPort }) => `127.0.0.1:${rpcPort}`),
      tls: {
        certFile: configPath("root-client.pem"),
        keyFile: configPath("root-client-key.pem"),
        caFile: configPath("ca.pem"),
      },
      timeoutMs: TIMEOUT_MS,
    });
    await until(
      "an agent responds",
      () => client.servers().then(() => true, () => false),
    );
    return client;
  }
}

/** Reads all logs, records and cursors of a cluster. */
export async function readContents(
  client: ProglogClient,
): Promise<ClusterContents> {
  const logs: Record<string, ClusterContents["logs"][string]> = {};
  for await (const log of client.logs.list()) {
    const { name, lowestOffset, nextOffset, createdBy, labels } = log;
    const { retentionBytes, retentionMs } = log;
    const records = lowestOffset === nextOffset
      ? []
      : await Array.fromAsync(readRecords(client, name));
    logs[name] = {
      ...{ lowestOffset, nextOffset, createdBy, retentionBytes, retentionMs },
      ...{ labels: { ...labels }, records },
    };
  }
  const cursors: Record<string, unknown> = {};
  for await (const item of client.cursors.list()) {
    const { log, cursor, nextOffset, holdBytesMax } = item;
    cursors[`${log} ${cursor}`] = { nextOffset, holdBytesMax };
  }
  return { logs, cursors };
}

async function* readRecords(
  client: ProglogClient,
  log: string,
): AsyncGenerator<ExpectedRecord> {
  const records = client.records({
    log,
    start: "earliest",
    appendTimes: "all",
    consistency: "linearizable",
  });
  for await (const record of records) {
    const { offset, appendTimeMs, timestampMs, key, headers, value } = record;
    const encodedHeaders = headers.map((item) =>
      [item.name, item.value.toBase64()] as const
    );
    yield [
      ...[offset, appendTimeMs, timestampMs] as const,
      ...[key.toBase64(), encodedHeaders, value.toBase64()] as const,
    ];
  }
}

/**
 * Sends an idempotent produce request and returns the offset of its first
 * record.
 */
export async function produce(
  client: ProglogClient,
  { producerId, count, ...request }: Omit<ProducerRequest, "offset">,
): Promise<number> {
  const value = new TextEncoder().encode("once");
  const response = await client.proxyUnary(
    "/log.v1.Log/Produce",
    encodeProduceRequest({
      ...request,
      producerId: BigInt(producerId),
      records: encodeRecords(Array(count).fill({ value })),
    }),
    { isRepeatable: "yes" },
  );
  return decodeProduceResponse(response).offset;
}
