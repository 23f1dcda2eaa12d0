/**
 * The floor program: the least work that a Deno server must do in a row of the
 * comparisons. It parses, checksums, writes, syncs and replies. It has no
 * replication, authorization, limits or recovery, and runs only on Linux.
 *
 *     main.ts --port N --file PATH [--skip-syncs] --certificates DIRECTORY
 *     main.ts --port N --file PATH [--skip-syncs] --broker-port N
 *
 * The first form serves gRPC with mutual TLS, and the second Kafka's protocol.
 */
import { parseArgs } from "node:util";
import { serveGrpc } from "./grpc.ts";
import { serveKafka } from "./kafka.ts";
import { Log } from "./log.ts";

const { values } = parseArgs({
  options: {
    "port": { type: "string" },
    "file": { type: "string" },
    "skip-syncs": { type: "boolean", default: false },
    "certificates": { type: "string" },
    "broker-port": { type: "string" },
  },
});
const log = new Log(values.file!, { skipsSyncs: values["skip-syncs"] });
const port = Number(values.port);
if (values.certificates === undefined) {
  serveKafka(log, { port, brokerPort: Number(values["broker-port"]) });
} else serveGrpc(log, { port, certificates: values.certificates });
