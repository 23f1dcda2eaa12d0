/**
 * Tests the project's gRPC server with a grpc-js client on Node, over mutual
 * TLS.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { testWith } from "../support/requirements.ts";
import { scale } from "../support/scale.ts";
import { makeTestCertificates } from "../support/test_certificates.ts";
import { startInteropServer } from "./interop_server.ts";
import {
  grpcJsEnvironment,
  INTEROP_DIRECTORY,
  nodeGrpcJs,
  runChecks,
} from "./programs.ts";

for (
  const responseCompression of scale({
    small: ["gzip"],
    full: ["identity", "gzip"],
  })
) {
  testWith(
    nodeGrpcJs(),
    `grpc-js calls every kind of method with ${responseCompression} responses`,
    async (context) => {
      const certificates = makeTestCertificates();
      const server = await startInteropServer({
        tls: certificates.server,
        responseCompression,
      });
      await runChecks(context, "node", {
        args: [
          join(INTEROP_DIRECTORY, "grpc_js/client.cjs"),
          String(server.port),
          certificates.directory,
          join(INTEROP_DIRECTORY, "../../net/rpc/proto"),
        ],
        env: grpcJsEnvironment(),
      });
      assert.equal(server.server.callCount, 0, "calls were leaked");
      await server.stop();
      certificates.remove();
    },
  );
}
