/** Runs the restart scenario with the Go clients, whose build is too slow for CI. */
import { isolatedNetwork, Network } from "../e2e/support/network.ts";
import { Workspace } from "../e2e/support/process.ts";
import { goLibrary } from "../interop/restarts/libraries.ts";
import { assertRecovered, runRestarts } from "../interop/restarts/scenario.ts";
import { allOf, testWith } from "../support/requirements.ts";

const libraries = [goLibrary("franz-go"), goLibrary("sarama")];

testWith(
  allOf(isolatedNetwork(), libraries[0].requirement),
  "the producers of franz-go and Sarama find the leader, whatever happens to the former one",
  () =>
    Network.use(
      ["node-1", "node-2", "node-3"],
      (network) =>
        Workspace.use((workspace) =>
          runRestarts(workspace, {
            libraries,
            network,
            transferCount: 3,
            intervalMs: 50,
            onResult: assertRecovered,
          })
        ),
    ),
);
