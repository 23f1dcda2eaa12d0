/**
 * An operator who backs up a topic, and restores it with the code of `backup restore
 * --topic`. A run of the restore can be interrupted at any call of its client.
 */
import { planLedgers } from "../../../../cli/commands/backup/check_ledgers.ts";
import { inspectBackup } from "../../../../cli/commands/backup/read_backup.ts";
import {
  addJobs,
  addPartitions,
  checkTargetNames,
  restoreLogs,
} from "../../../../cli/commands/backup/restore_logs.ts";
import { takeBackup } from "../../../../cli/commands/backup/take_backup.ts";
import { Throttle } from "../../../../cli/commands/backup/throttle.ts";
import { LOG_SETTINGS } from "../../../../core/cluster/logs/setting_table.ts";
import { MemoryDisk } from "../../../support/memory_disk.ts";
import { createScheduler } from "../../world/host.ts";
import type { ClientMachine } from "../client_machine.ts";
import { TOPIC } from "./model.ts";

/** The properties of a client that group further calls. */
const CALL_GROUPS = [
  "logs",
  "topics",
  "groups",
  "cursors",
  "queues",
  "backups",
];

/** A call that a restore is about to make. */
export interface RestoreCall {
  /** The name of the method, such as "logs.alter". */
  readonly method: string;
  readonly args: readonly unknown[];
  /** Closes the connections of the restore, as the end of its process would. */
  interrupt(): void;
}

/** Returns the log that a call opens to clients by removing its position label, if any. */
export function findOpenedLog(
  { method, args }: RestoreCall,
): string | undefined {
  if (method !== "logs.alter") return undefined;
  const [name, { labels }] = args;
  const opens = Object.entries(labels).some(([label, value]) =>
    label.startsWith(LOG_SETTINGS.copyPositions.label) && value === ""
  );
  return opens ? name : undefined;
}

/** Takes a backup of the whole cluster. */
export async function takeClusterBackup(machine: ClientMachine) {
  const file = { disk: new MemoryDisk(), path: "/backup" };
  await takeBackup({
    ...file,
    client: machine.client,
    nowMs: Date.now(),
    patterns: ["*"],
    throttle: new Throttle({
      clock: { monotonicMs: () => machine.nowMs },
      scheduler: createScheduler(machine.world.events),
      bytesPerSecond: Infinity,
    }),
    // zstd runs on another thread, whose timing no seed determines.
    compress: (bytes) => Promise.resolve(bytes),
    onBegin: () => {},
    onRecords: () => {},
  });
  return { ...file, contents: await inspectBackup(file.disk, file.path) };
}

/** Runs the restore once with a new client, and passes each of its calls to `onCall`. */
export async function runRestore(
  machine: ClientMachine,
  backup: Awaited<ReturnType<typeof takeClusterBackup>>,
  onCall: (call: RestoreCall) => void,
): Promise<void> {
  await using connection = machine.createClient("root");
  const interrupt = () => void connection.close();
  const client = observeCalls(connection, (method, args) => {
    machine.addTrace(`calls ${method}`);
    onCall({ method, args, interrupt });
  });
  const { contents } = backup;
  const context = { ...backup, client, status: await client.status() };
  const log = contents.logs.find(({ name }) => name === TOPIC);
  const { selections, stored } = await addJobs(
    context,
    addPartitions(contents, [{ log, name: TOPIC }]),
  );
  const { ledgers } = await planLedgers(context, selections, {
    requiresLedgers: true,
  });
  await checkTargetNames(context, selections);
  await restoreLogs({
    ...context,
    selections,
    stored,
    ledgers,
    onRecords() {},
  });
}

/** Returns a proxy of a client that calls `onCall` before each method. */
function observeCalls<T extends object>(
  client: T,
  onCall: (method: string, args: unknown[]) => void,
): T {
  return new Proxy(client, {
    get(target, name: string) {
      const value = target[name];
      if (CALL_GROUPS.includes(name)) {
        return observeCalls(
          value,
          (method, args) => onCall(`${name}.${method}`, args),
        );
      }
      if (typeof value !== "function") return value;
      return (...args: unknown[]) => {
        onCall(name, args);
        return value.apply(target, args);
      };
    },
  });
}
