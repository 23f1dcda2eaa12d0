/**
 * Helpers for the test archives. An archive holds data written by one version:
 * the agents' data directories, their ACL policy, and the expected contents in
 * `expected.json`.
 */
import assert from "node:assert/strict";
import { cpSync, existsSync, readdirSync } from "node:fs";
import { encodeRecords } from "../../core/log/record/record.ts";
import { createClient, type ProglogClient } from "../../net/client/mod.ts";
import {
  decodeProduceResponse,
  encodeProduceRequest,
} from "../../net/rpc/log_messages.ts";
import { createTarball } from "../../scripts/release/tarball.ts";
import {
  type AgentProcess,
  program,
  type RunOptions,
  until,
  Workspace,
} from "../e2e/support/process.ts";
import { listFiles } from "../e2e/support/storage.ts";
import { freePort } from "../support/free_port.ts";
import { KafkaClient } from "../support/kafka_client.ts";
import type { ExpectedCall } from "./calls.ts";
import type { ClusterContents } from "./contents.ts";
import type { NodeInvitation } from "./invitations.ts";
import { KafkaApi } from "./kafka_api.ts";
import { extractArchive, getTarballPath } from "./tarballs.ts";
import type { ExpectedKafka } from "./topics.ts";
import type { ExpectedTransactions } from "./transactions.ts";

const TIMEOUT_MS = 30_000;

/** One test case of an archive. */
export interface ArchiveCase extends ClusterContents {
  /**
   * The node names, which are also the names of their data directories. There
   * are none if the cluster is restored from `backup` or from the object store.
   */
  readonly nodes: readonly string[];
  /** A backup file to restore instead of opening data directories. */
  readonly backup?: string;
  /** Additional flags of `backup restore`. */
  readonly restoreOptions?: readonly string[];
  /** The stored pin, which the agents must refuse until a flag overrules it. */
  readonly pin?: number;
  /** The data directory of a second cluster, whose Kafka port commands call @SOURCE@. */
  readonly kafkaSource?: string;
  /** Whether the cluster uses the directory of object_store.ts. */
  readonly hasStore?: boolean;
  /**
   * Whether the cluster needs `repair claim` before it uses the object store.
   * Since 0.6.0, an agent that has used the store detects that its extracted data
   * directory is a copy.
   */
  readonly needsClaim?: boolean;
  /** The time to which the object store is restored. Defaults to its end. */
  readonly restoreTo?: string;
  readonly kafka?: ExpectedKafka;
  readonly transactions?: ExpectedTransactions;
  /** Calls that precede all other checks, such as those of sessions that expire. */
  readonly firstCalls?: readonly ExpectedCall[];
  readonly calls?: readonly ExpectedCall[];
  /** All stored users, credentials and rules. */
  readonly access?: readonly object[];
  /** An invitation that is accepted after all other checks. */
  readonly invitation?: NodeInvitation;
  /** Additional flags of the agents. */
  readonly options?: readonly string[];
  /** Whether the agents also need a plaintext Kafka listener. */
  readonly hasPlaintext?: boolean;
  /**
   * Calls that follow all other checks, and the logs afterwards. An archive with open
   * transactions ends them here, and only then packs its records.
   */
  readonly final?: {
    readonly calls: readonly ExpectedCall[];
    readonly logs: ClusterContents["logs"];
  };
  /** The subjects other than root that make calls. */
  readonly subjects?: readonly string[];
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
  /** Whether `start` adds a plaintext Kafka listener. */
  hasPlaintext = false;
  /** The command line of the agents and of `runInDirectory`. */
  program: readonly string[] = program();
  readonly #kafkaPorts = new Map<AgentProcess, number>();
  readonly #plaintextPorts = new Map<AgentProcess, number>();

  private constructor(workspace: Workspace, version: string) {
    this.#workspace = workspace;
    this.directory = Deno.makeTempDirSync({
      dir: workspace.directory,
      prefix: `${version}-`,
    });
  }

  /** Creates an archive that has only the workspace's ACL policy. */
  static create(workspace: Workspace, version: string): Archive {
    const archive = new Archive(workspace, version);
    Deno.mkdirSync(archive.path("policy"));
    for (const name of ["model.conf", "policy.csv"]) {
      const source = workspace.path(`config/${name}`);
      Deno.copyFileSync(source, archive.path(`policy/${name}`));
    }
    return archive;
  }

  /** Extracts a fresh copy of an archive. */
  static open(workspace: Workspace, version: string): Archive {
    const archive = new Archive(workspace, version);
    extractArchive(version, archive.directory);
    return archive;
  }

  /** Writes the archive's file into this folder. */
  async save(version: string): Promise<void> {
    // The reserve is empty space, which an agent creates again.
    for (const path of listFiles(this.directory, "*/reserve")) {
      Deno.removeSync(path);
    }
    const names = readdirSync(this.directory).sort();
    const bytes = await createTarball(this.directory, names);
    Deno.writeFileSync(getTarballPath(version), bytes);
    console.log(`${getTarballPath(version)}: ${bytes.length} bytes`);
  }

  /** Returns the path of a file in the archive's directory. */
  path(name: string): string {
    return `${this.directory}/${name}`;
  }

  /**
   * Replaces the workspace's certificates if the archive has its own. They are valid
   * until 2036, and the stored revocations and the invitations depend on them.
   */
  installCredentials(): void {
    if (!existsSync(this.path("config"))) return;
    Deno.removeSync(this.#workspace.path("config"), { recursive: true });
    cpSync(this.path("config"), this.#workspace.path("config"), {
      recursive: true,
    });
  }

  /** Starts one agent per data directory and joins them into a cluster. */
  async start(
    nodes: readonly string[],
    extraArgs: readonly string[] = [],
    env: Record<string, string> = {},
  ): Promise<AgentProcess[]> {
    const ports = await Promise.all(nodes.map(freePort));
    const joinArgs = nodes.length === 1
      ? []
      : ["--join", ports.map((port) => `127.0.0.1:${port}`).join()];
    return await Promise.all(nodes.map(async (name, n) => {
      const kafkaPort = await freePort();
      const listeners = [`127.0.0.1:${kafkaPort}`];
      const plaintextPort = await freePort();
      if (this.hasPlaintext) {
        listeners.push(`plaintext://127.0.0.1:${plaintextPort}`);
      }
      const agent = await this.#workspace.agent({
        name,
        env,
        program: this.#programInDirectory,
        gossipPort: ports[n]!,
        dataDirectory: this.path(name),
        args: [
          ...["--acl-model-file", this.path("policy/model.conf")],
          ...["--acl-policy-file", this.path("policy/policy.csv")],
          ...["--segment-bytes-max", "64KiB"],
          ...["--kafka-addr", listeners.join()],
          ...joinArgs,
          ...extraArgs,
        ],
      });
      this.#kafkaPorts.set(agent, kafkaPort);
      this.#plaintextPorts.set(agent, plaintextPort);
      return agent;
    }));
  }

  /** Runs a command, asserts that it succeeds, and returns its stdout. */
  run(args: readonly string[]): Promise<string> {
    return this.#run(args, {});
  }

  /** Like `run`, in a process whose working directory is that of the archive. */
  runInDirectory(args: readonly string[]): Promise<string> {
    return this.#run(args, { program: this.#programInDirectory });
  }

  /**
   * Like `runInDirectory`, with a config directory of the archive. If that has a template, it
   * is created from it, with the archive's directory in place of "@WORK@".
   */
  runWithConfig(config: string, args: string[]): Promise<string> {
    const directory = this.path(config);
    if (existsSync(`${directory}.template`)) {
      Deno.renameSync(`${directory}.template`, directory);
      const file = `${directory}/config.yaml`;
      const text = Deno.readTextFileSync(file);
      Deno.writeTextFileSync(file, text.replaceAll("@WORK@", this.directory));
    }
    const env = { CONFIG_DIR: directory };
    return this.#run(args, { program: this.#programInDirectory, env });
  }

  /** Like `run`, for a command that calls an agent. */
  call(agent: AgentProcess, args: readonly string[]): Promise<string> {
    return this.run([...args, ...agent.address]);
  }

  async #run(args: readonly string[], options: RunOptions): Promise<string> {
    const { code, stdout, stderr } = await this.#workspace.run([...args], {
      ...options,
      env: { ...options.env, PROGLOG_TIMEOUT: `${TIMEOUT_MS}ms` },
    });
    assert.equal(code, 0, `${args.join(" ")}: ${stdout}${stderr}`);
    return stdout;
  }

  /** The command line that runs the program in the archive's directory. */
  get #programInDirectory(): string[] {
    return [
      "sh",
      "-c",
      'cd "$0" && exec "$@"',
      this.directory,
      ...this.program,
    ];
  }

  /** Returns the port of an agent's Kafka listener with TLS. */
  getKafkaPort(agent: AgentProcess): number {
    return this.#kafkaPorts.get(agent)!;
  }

  /** Connects to the Kafka port of the leader of an agent's cluster. */
  connectKafka(agent: AgentProcess, subject?: string): Promise<KafkaApi> {
    return KafkaApi.connect(
      this.#workspace,
      this.getKafkaPort(agent),
      subject,
    );
  }

  /** Connects to an agent's Kafka port without a certificate. */
  connectAnonymously(agent: AgentProcess): Promise<KafkaClient> {
    const { ca } = this.#workspace.readCredentials();
    return KafkaClient.connect(this.#kafkaPorts.get(agent), { tls: { ca } });
  }

  /** Connects to an agent's plaintext Kafka listener, as the subject `*anonymous`. */
  connectInPlaintext(agent: AgentProcess): Promise<KafkaClient> {
    return KafkaClient.connect(this.#plaintextPorts.get(agent));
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
