/**
 * Tests the project's gRPC server with Python's grpcio, which wraps the gRPC C
 * core, over mutual TLS.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { testWith } from "../support/requirements.ts";
import { scale } from "../support/scale.ts";
import { makeTestCertificates } from "../support/test_certificates.ts";
import { startInteropServer } from "./interop_server.ts";
import {
  INTEROP_DIRECTORY,
  PYTHON,
  pythonGrpc,
  runChecks,
} from "./programs.ts";

for (
  const responseCompression of scale({
    small: ["identity"],
    full: ["identity", "gzip"],
  })
) {
  testWith(
    pythonGrpc(),
    `grpcio calls every kind of method with ${responseCompression} responses`,
    async (context) => {
      const certificates = makeTestCertificates();
      const server = await startInteropServer({
        tls: certificates.server,
        responseCompression,
      });
      await runChecks(context, PYTHON, {
        args: [
          join(INTEROP_DIRECTORY, "python/client.py"),
          String(server.port),
          certificates.directory,
        ],
      });
      assert.equal(server.server.callCount, 0, "calls were leaked");
      await server.stop();
      certificates.remove();
    },
  );
}
