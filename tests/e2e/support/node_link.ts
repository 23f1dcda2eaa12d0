/**
 * Connects the test process directly to one agent. This is faster than running
 * a CLI command, and it never fails over to another server.
 */
import { ProglogError } from "../../../core/errors.ts";
import { readCertificateFiles } from "../../../net/auth/certificate_files.ts";
import type { GrpcClient } from "../../../net/protocol/grpc/grpc_client.ts";
import { dialGrpc } from "../../../net/protocol/grpc/dial.ts";
import { StatusError } from "../../../net/protocol/grpc/status.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";

const CONNECT_TIMEOUT_MS = 2_000;

/** The RPC address of an agent and the credentials for connecting to it. */
export interface NodeAddress {
  readonly host: string;
  readonly port: number;
  /** The directory that contains the `root` client certificate. */
  readonly configDirectory: string;
}

/**
 * Opens a connection, passes its client to a callback, and returns the result.
 * Returns undefined if the node is unreachable or the call fails.
 */
export async function callNode<T>(
  { host, port, configDirectory }: NodeAddress,
  call: (client: GrpcClient) => Promise<T>,
): Promise<T | undefined> {
  const path = (file: string) => `${configDirectory}/${file}.pem`;
  try {
    const link = await dialGrpc({
      host,
      port,
      tls: readCertificateFiles({
        certFile: path("root-client"),
        keyFile: path("root-client-key"),
        caFile: path("ca"),
      }),
      clock: createClock(),
      scheduler: createScheduler(),
      connectTimeoutMs: CONNECT_TIMEOUT_MS,
    });
    try {
      return await call(link.client);
    } finally {
      link.close();
    }
  } catch (error) {
    if (error instanceof StatusError || error instanceof ProglogError) {
      return undefined;
    }
    throw error;
  }
}
