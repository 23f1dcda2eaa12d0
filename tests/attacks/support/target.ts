/**
 * Runs an agent inside the test process, for security tests that check what is
 * rejected and do not measure memory. The CA key is available, so that tests
 * can issue their own certificates.
 */
import { join } from "node:path";
import { fromBinary } from "@bufbuild/protobuf";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import {
  type CertificateRequest,
  createCertificate,
  type Issuer,
} from "../../../certs/x509.ts";
import { dialGrpc, type GrpcLink } from "../../../net/protocol/grpc/dial.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { GetStatusResponseSchema } from "../../../net/rpc/gen/proglog/v1/admin_pb.ts";
import type { TlsMaterial } from "../../../net/transport/types.ts";
import {
  agentOptions,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import {
  readTestCertificates,
  type TestCertificates,
} from "../../support/test_certificates.ts";

const HOUR_MS = 3_600_000;

/** A running in-process agent and its credentials. */
export interface Target {
  readonly port: number;
  readonly certificates: Omit<TestCertificates, "remove">;
  /** The CA that the agent trusts. */
  readonly ca: Issuer;
  /** The agent's log lines so far. */
  readonly lines: readonly string[];
  /** Opens a gRPC connection with the given credentials. */
  dial(tls: TlsMaterial): Promise<GrpcLink>;
  /**
   * Issues a client certificate, signed by the agent's CA unless `issuer` is
   * given.
   */
  sign(request: Partial<CertificateRequest>, issuer?: Issuer): TlsMaterial;
  /** Fetches the agent's status with the root certificate. */
  status(): Promise<{ nodeId: string; nextOffset: number; term: number }>;
}

/**
 * Runs `test` against a new agent. `policy` replaces the default ACL policy.
 */
export async function withTarget(
  test: (target: Target) => Promise<void>,
  policy?: string,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_target_" });
  try {
    initSecurityFiles({ directory });
    if (policy !== undefined) {
      Deno.writeTextFileSync(join(directory, "policy.csv"), policy);
    }
    const options = agentOptions(directory, tlsSecurity(directory));
    await withAgent(options, async ({ agent, lines }) => {
      await test(createTarget(directory, agent.rpcPort, lines));
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

function createTarget(
  directory: string,
  port: number,
  lines: readonly string[],
): Target {
  const certificates = readTestCertificates(directory);
  const authority = {
    certificatePem: Deno.readTextFileSync(join(directory, "ca.pem")),
    keyPem: Deno.readTextFileSync(join(directory, "ca-key.pem")),
  };
  const dial = (tls: TlsMaterial) =>
    dialGrpc({
      host: "127.0.0.1",
      port,
      tls,
      clock: createClock(),
      scheduler: createScheduler(),
      connectTimeoutMs: 5_000,
    });
  return {
    port,
    certificates,
    ca: authority,
    lines,
    dial,
    sign: (request, issuer = authority) => {
      const issued = createCertificate({
        commonName: "root",
        use: { kind: "leaf", server: false, client: true },
        hosts: [],
        uris: [],
        notBeforeMs: Date.now() - HOUR_MS,
        notAfterMs: Date.now() + HOUR_MS,
        ...request,
      }, issuer);
      const { ca } = certificates.server;
      return { cert: issued.certificatePem, key: issued.keyPem, ca };
    },
    status: async () => {
      const link = await dial(certificates.root);
      const path = "/proglog.v1.Admin/GetStatus";
      const response = await link.client.unary(path, new Uint8Array(0));
      link.close();
      const { nodeId, logs } = fromBinary(GetStatusResponseSchema, response);
      return {
        nodeId,
        nextOffset: Number(logs[0]?.nextOffset),
        term: Number(logs[0]?.raft?.term),
      };
    },
  };
}
