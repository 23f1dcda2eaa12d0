// Appends records and reads the log with the stock gRPC library for Node,
// without the proglog client. It runs on Node and on Deno.
//
//   npm install @grpc/grpc-js @grpc/proto-loader
//   ADDR=localhost:8400 node examples/grpc_js.mjs hello world
//
// The certificates are read from $CONFIG_DIR, by default ~/.proglog. Use a host
// name in ADDR: grpc-js sends the host as the TLS server name, and Deno rejects an
// IP address there.

import { Buffer } from "node:buffer";
import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import process from "node:process";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import protoLoader from "@grpc/proto-loader";

const protoFile = join(
  import.meta.dirname,
  "../net/rpc/proto/log/v1/log.proto",
);
const definition = protoLoader.loadSync(protoFile, {
  longs: Number,
  defaults: true,
});
const { Log } = grpc.loadPackageDefinition(definition).log.v1;

const configDirectory = process.env.CONFIG_DIR ?? join(homedir(), ".proglog");
const readPem = (name) => readFileSync(join(configDirectory, name));
const credentials = grpc.credentials.createSsl(
  readPem("ca.pem"),
  readPem("root-client-key.pem"),
  readPem("root-client.pem"),
);
const client = new Log(process.env.ADDR ?? "localhost:8400", credentials);

try {
  const produce = promisify(client.produce.bind(client));
  for (const value of process.argv.slice(2)) {
    const { offset } = await produce({ record: { value: Buffer.from(value) } });
    console.log(`appended at offset ${offset}`);
  }

  // Without AT_END_STOP, the stream stays open and waits for new records.
  const stream = client.consumeStream({
    start: "START_EARLIEST",
    atEnd: "AT_END_STOP",
  });
  for await (const { record } of stream) {
    console.log(`${record.offset} ${record.value}`);
  }
} finally {
  client.close();
}
