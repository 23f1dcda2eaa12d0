/** Tests which changes of a directory make it a suspected copy. */
import assert from "node:assert/strict";
import { sealEnvelope } from "../../../core/envelope.ts";
import {
  Origin,
  type OriginParts,
} from "../../../core/replica/archive/origin.ts";
import { MemoryDisk } from "../../support/memory_disk.ts";

const DIRECTORY = "/data";
const PREFIX = "prefix";

const EVENTS = {
  restart: () => {},
  remount: (disk: MemoryDisk) => disk.attributes.inode += 1,
  chown: (disk: MemoryDisk) => disk.attributes.changedMs += 60_000,
  rename: (disk: MemoryDisk) => disk.attributes.mountPoint += "/moved",
  copy: (disk: MemoryDisk) => disk.filesCreatedMs += 60_000,
  "gain of creation times": (disk: MemoryDisk) => disk.hasCreationTimes = true,
  "loss of creation times": (disk: MemoryDisk) => disk.hasCreationTimes = false,
};

type Event = keyof typeof EVENTS;

/** Starts a node on a disk, and reports whether it is suspected. */
async function start(disk: MemoryDisk) {
  const options = { disk, directory: DIRECTORY, clock: { wallMs: () => 1 } };
  const parts = { options, log: { lastIndex: 1 } };
  const origin = new Origin(parts as unknown as OriginParts);
  await origin.load(PREFIX);
  return origin.isSuspected(PREFIX);
}

/** Writes the file of version 0.7.0, which has no marks. */
function putReleasedFile(disk: MemoryDisk) {
  const bytes = sealEnvelope(0x706c7701, (writer) => {
    writer.varint(disk.createdMs(DIRECTORY) ?? 0);
    writer.text("");
    for (const number of [0, 0, 1]) writer.varint(number);
  });
  disk.put(`${DIRECTORY}/origin`, bytes);
}

const CASES: {
  hasCreationTimes: boolean;
  isUpgrade?: boolean;
  /** The events before each start. */
  starts: Event[][];
  isSuspected: boolean;
}[] = [
  ...[true, false].flatMap((hasCreationTimes) => {
    const toggle: Event = hasCreationTimes
      ? "loss of creation times"
      : "gain of creation times";
    const ordinary: Event[][] = [["remount"], ["chown"], ["rename"]];
    return [
      { starts: [["restart"], ...ordinary, ...ordinary], isSuspected: false },
      { starts: [[toggle], ...ordinary], isSuspected: false },
      { starts: [["copy"]], isSuspected: true },
      { starts: [["copy"], ["restart"]], isSuspected: true },
      { starts: [["copy", toggle]], isSuspected: true },
      {
        isUpgrade: true,
        starts: [["remount"], ...ordinary],
        isSuspected: false,
      },
      { isUpgrade: true, starts: [["copy"]], isSuspected: true },
      { isUpgrade: true, starts: [["copy", toggle]], isSuspected: true },
      { isUpgrade: true, starts: [["restart"], ["copy"]], isSuspected: true },
    ].map((row) => ({
      ...row,
      starts: row.starts as Event[][],
      hasCreationTimes,
    }));
  }),
  {
    hasCreationTimes: true,
    starts: [["remount", "chown", "rename"]],
    isSuspected: false,
  },
  // A copy on a file system that reports the modification time as the change time.
  {
    hasCreationTimes: false,
    starts: [["remount", "rename"]],
    isSuspected: true,
  },
];

for (const { hasCreationTimes, isUpgrade, starts, isSuspected } of CASES) {
  const verb = isSuspected ? "suspects" : "trusts";
  const version = isUpgrade ? " of 0.7.0" : "";
  const kind = hasCreationTimes ? "with" : "without";
  const events = starts.map((each) => each.join(" and ")).join(", ");

  Deno.test(`Origin ${verb} a directory${version} ${kind} creation times after: ${events}`, async () => {
    const disk = new MemoryDisk();
    disk.hasCreationTimes = hasCreationTimes;
    disk.makeDirectory(DIRECTORY);
    if (isUpgrade) putReleasedFile(disk);
    else assert.equal(await start(disk), false);
    let result;
    for (const events of starts) {
      for (const event of events) EVENTS[event](disk);
      result = await start(disk);
    }
    assert.equal(result, isSuspected);
  });
}
