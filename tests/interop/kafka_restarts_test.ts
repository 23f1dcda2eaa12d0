/** Runs the restart scenario. `deno task bench:kafka restarts` measures its pauses. */
import { Workspace } from "../e2e/support/process.ts";
import { allOf, testWith } from "../support/requirements.ts";
import {
  javaLibrary,
  kafkaJsLibrary,
  librdkafkaLibrary,
} from "./restarts/libraries.ts";
import { assertNoErrors, runRestarts } from "./restarts/scenario.ts";

const libraries = [
  javaLibrary(),
  librdkafkaLibrary(),
  // On a loaded machine, a TLS handshake can exceed the default of one second.
  kafkaJsLibrary({ "socket.connection.setup.timeout.ms": "30000" }),
];

testWith(
  allOf(...libraries.map(({ requirement }) => requirement)),
  "Java, librdkafka and KafkaJS commit through transfers and restarts, and resume after a kill",
  () =>
    Workspace.use((workspace) =>
      runRestarts(workspace, {
        libraries,
        transferCount: 2,
        intervalMs: 150,
        onResult: assertNoErrors,
      })
    ),
);
