/** `proglog repair reset-backup`: frees a full archive by starting its backup again. */
import { formatSize } from "../../../core/text/units.ts";
import type { ResetBackup } from "../../../net/client/mod.ts";
import type { AnyCommand } from "../../options/commander.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../options/options.ts";
import { withClient } from "../../shared/connection.ts";
import { addPlanOptions, confirmChange } from "../../shared/plan.ts";
import { printJson, printLine, toPlainJson } from "../../terminal/output.ts";
import { withArchiveTimeout } from "./archive_timeout.ts";

/** Creates the `proglog repair reset-backup` command. */
export function resetBackupCommand(): AnyCommand {
  const command = defineCommand("reset-backup", {
    summary:
      "delete the continuous backup from a full archive, and upload the current state again",
    examples: [
      "proglog repair reset-backup --dry-run",
      "proglog repair reset-backup",
    ],
  });
  return addPlanOptions(addClientOptions(command)).action(async (_, cmd) => {
    const options = withArchiveTimeout(cmd, readClientOptions(cmd));
    const { dryRun } = cmd.opts();
    await confirmChange(cmd, async (client) => [
      `would delete ${
        describe(await client.storage.resetBackup({ dryRun: true }))
      }`,
      "Nothing can be restored until the upload is complete. Reset the backup?",
    ]);
    const reset = await withClient(
      options,
      (client) => client.storage.resetBackup({ dryRun }),
    );
    if (options.json) {
      return printJson(toPlainJson({ ...reset, done: !dryRun }));
    }
    if (dryRun) return printLine(`would delete ${describe(reset)}`);
    printLine(`deleted ${describe(reset)}`);
    printLine(
      "nothing can be restored until `proglog backup status` shows a new backup",
    );
  });
}

function describe({ objectCount, sizeBytes }: ResetBackup): string {
  return `${objectCount} objects of the backup, ${
    formatSize(sizeBytes)
  }; the packs stay`;
}
