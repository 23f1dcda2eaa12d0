/** Runs the restart scenario. `deno task bench:kafka restarts` measures its pauses. */
import { isolatedNetwork, Network } from "../e2e/support/network.ts";
import { Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { IS_FULL_SIZE, scale } from "../support/scale.ts";
import {
  javaLibrary,
  kafkaJsLibrary,
  librdkafkaLibrary,
} from "./restarts/libraries.ts";
import { assertRecovered, runRestarts } from "./restarts/scenario.ts";

const libraries = [
  ...IS_FULL_SIZE ? [javaLibrary()] : [],
  librdkafkaLibrary(),
  // On a loaded machine, a TLS handshake can exceed the default of one second.
  kafkaJsLibrary({ "socket.connection.setup.timeout.ms": "30000" }),
];

testWith(
  allOf(isolatedNetwork(), ...libraries.map(({ requirement }) => requirement)),
  "the producers of each Kafka library find the leader, whatever happens to the former one",
  () =>
    Network.use(
      ["node-1", "node-2", "node-3"],
      (network) =>
        Workspace.use((workspace) =>
          runRestarts(workspace, {
            libraries,
            network,
            transferCount: 2,
            intervalMs: scale({ small: 400, full: 150 }),
            onResult: assertRecovered,
          })
        ),
    ),
);
