/**
 * Identifies the page cache that holds the unsynced writes of a file, on Linux.
 *
 * A forced detach without a reboot is detected only on ext4 and XFS.
 */
import * as fs from "node:fs";
import { basename } from "node:path";

const BOOT_ID_PATH = "/proc/sys/kernel/random/boot_id";
/** The file systems that create a directory in sysfs when they mount a device. */
const SYSFS_FILE_SYSTEMS = ["ext4", "xfs"];

/** Implements `Disk.cacheId`. Returns undefined if the system has no boot ID. */
export function readCacheId(path: string): string | undefined {
  try {
    const bootId = fs.readFileSync(BOOT_ID_PATH, "utf8").trim();
    const { dev, ino, birthtimeMs } = fs.statSync(path);
    return [bootId, dev, ino, birthtimeMs, ...readMountIds(dev)].join(" ");
  } catch {
    // Without an ID, the caller assumes that unsynced writes were lost.
    return undefined;
  }
}

/**
 * Returns numbers that change when a device is mounted again, as after a forced
 * detach. Unlike the kernel's mount IDs, they survive the restart of a container.
 */
function readMountIds(device: number): number[] {
  const major = (device >>> 8) & 0xfff;
  const minor = (device & 0xff) | ((device >>> 12) & 0xfff00);
  const link = `/sys/dev/block/${major}:${minor}`;
  if (!fs.existsSync(link)) return [];
  const name = basename(fs.readlinkSync(link));
  return SYSFS_FILE_SYSTEMS.map((type) => `/sys/fs/${type}/${name}`)
    .filter((path) => fs.existsSync(path)).map((path) => fs.statSync(path).ino);
}
