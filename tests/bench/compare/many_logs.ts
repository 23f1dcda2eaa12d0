/**
 * Fills the data directory of a stopped single-node agent through the replica,
 * which is several times faster than through the network.
 */
import { ByteReader } from "../../../core/bytes/byte_codec.ts";
import { encodeLogCommand } from "../../../core/cluster/logs/log_commands.ts";
import type { LogId } from "../../../core/ids.ts";
import { encodeRecords } from "../../../core/log/record/record.ts";
import { GROUP_ZERO } from "../../../core/node/group_set.ts";
import { readIdentity } from "../../../core/node/node_file.ts";
import { Replica } from "../../../core/replica/replica.ts";
import { createClock, createScheduler } from "../../../net/os/clock.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { createRandom } from "../../../net/os/random.ts";
import { until } from "../../e2e/support/process.ts";
import { LOGS } from "../../../core/cluster/section_tags.ts";
import { TimeSlicer } from "../../../core/timing/time_slicer.ts";

/** The agent's default. */
const SEGMENT_BYTES_MAX = 256 * 1024 ** 2;
const RECORD_BYTES = 128;
const IN_FLIGHT = 2_000;

/**
 * Creates the logs PREFIX0, PREFIX1 and so on, and appends to them in turn, one
 * record per proposal.
 */
export async function fillManyLogs(
  directory: string,
  { prefix, logs, recordsPerLog }: {
    readonly prefix: string;
    readonly logs: number;
    readonly recordsPerLog: number;
  },
): Promise<void> {
  const replica = await openReplica(directory);
  try {
    await until("the replica leads", () => replica.status().role === "leader");
    const ids: LogId[] = [];
    await inWaves(logs, async (n) => {
      ids[n] = await createLog(replica, `${prefix}${n}`);
    });
    const records = encodeRecords([{ value: createPayload() }]);
    await inWaves(
      logs * recordsPerLog,
      (n) => replica.propose({ records, count: 1 }, ids[n % logs]),
    );
  } finally {
    await replica.stop();
  }
}

/**
 * Reads the files of the log. A kernel may evict idle pages, which would penalize
 * the system that was filled first.
 */
export function fillPageCache(directory: string): void {
  const path = `${directory}/groups/${GROUP_ZERO}/log`;
  const buffer = new Uint8Array(1024 ** 2);
  for (const { name, isFile } of Deno.readDirSync(path)) {
    if (!isFile) continue;
    using file = Deno.openSync(`${path}/${name}`);
    while (file.readSync(buffer) !== null);
  }
}

function openReplica(directory: string): Promise<Replica> {
  const disk = createDisk();
  return Replica.open({
    timeSlicer: new TimeSlicer({
      clock: createClock(),
      scheduler: createScheduler(),
    }),
    disk,
    clock: createClock(),
    scheduler: createScheduler(),
    random: createRandom(),
    directory: `${directory}/groups/${GROUP_ZERO}`,
    group: GROUP_ZERO,
    nodeId: readIdentity({ disk, directory })!.nodeId,
    config: { segmentBytesMax: SEGMENT_BYTES_MAX, segmentAgeMaxMs: Infinity },
    retention: { bytesMax: undefined, ageMaxMs: undefined },
    fsync: { kind: "never" },
    raft: { diskStallMaxMs: 60_000 },
    network: { send: () => {}, sendRepair: () => {} },
    // A failure also rejects the pending proposals.
    watcher: { event: () => {}, failed: () => {} },
  });
}

async function createLog(replica: Replica, name: string): Promise<LogId> {
  const command = { kind: "create", name, createdBy: "", change: {} } as const;
  const bytes = encodeLogCommand(command);
  const result = await replica.execute({ section: LOGS, bytes });
  if (!result.ok) throw new Error(result.message);
  return new ByteReader(result.response, "a log ID").varint() as LogId;
}

/** Calls `start` with 0 to `count` - 1, and waits after each `IN_FLIGHT` calls. */
async function inWaves(
  count: number,
  start: (n: number) => Promise<unknown>,
): Promise<void> {
  for (let first = 0; first < count; first += IN_FLIGHT) {
    const length = Math.min(IN_FLIGHT, count - first);
    await Promise.all(Array.from({ length }, (_, n) => start(first + n)));
  }
}

/** Returns the record that the Go client expects; see client/records.go. */
function createPayload(): Uint8Array {
  let state = 2463534242;
  return Uint8Array.from({ length: RECORD_BYTES }, () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return 0x61 + (state >>> 0) % 26;
  });
}
