/** Runs the restart scenario with the Go clients, whose build is too slow for CI. */
import { Workspace } from "../e2e/support/process.ts";
import { goLibrary } from "../interop/restarts/libraries.ts";
import { assertNoErrors, runRestarts } from "../interop/restarts/scenario.ts";
import { testWith } from "../support/requirements.ts";

const libraries = [goLibrary("franz-go"), goLibrary("sarama")];

testWith(
  libraries[0].requirement,
  "franz-go and Sarama commit through transfers and restarts, and resume after a kill",
  () =>
    Workspace.use((workspace) =>
      runRestarts(workspace, {
        libraries,
        transferCount: 3,
        intervalMs: 50,
        onResult: assertNoErrors,
      })
    ),
);
