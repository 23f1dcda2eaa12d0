/**
 * Distinguishes a directory from a copy of its files. The creation time decides, if
 * the file system records one. Otherwise three marks do, of which a copy changes at
 * least two, and an ordinary event at most one:
 *
 *   mark                       a copy          also changed by
 *   inode numbers              changes them    a remount of some FUSE and SMB shares
 *   change time of "anchor"    changes it      chown, chmod and SELinux relabeling
 *   real path                  may change it   a rename or another mount point
 *
 * "anchor" is an empty file that is never written again. It is created only on a file
 * system without creation times.
 */
import { EMPTY_BYTES } from "../../bytes/bytes.ts";
import { crc32 } from "../../bytes/crc32.ts";
import { type Layout, struct, varint } from "../../bytes/layout.ts";
import { replaceFileDurably } from "../../disk/directories.ts";
import type { Disk, FileAttributes } from "../../env.ts";

const ANCHOR_NAME = "anchor";
/** The longest time that is expected between the write of a file and its rename. */
const RENAME_DELAY_MAX_MS = 5_000;

/** The checksums of a directory's attributes. Those of a missing anchor are 0. */
interface Marks {
  readonly path: number;
  readonly inode: number;
  readonly anchorInode: number;
  readonly anchorChangeTime: number;
}

/** The properties of a directory that a copy of its files does not preserve. */
export interface DirectoryIdentity {
  /** The creation time, or 0 if the file system does not record one. */
  readonly createdMs: number;
  /** The evidence besides the creation time; undefined in a file of 0.7.0 or earlier. */
  readonly marks: Marks | undefined;
}

/** The stored form of the marks. The layout is permanent. */
export const MARKS: Layout<Marks> = struct({
  path: varint,
  inode: varint,
  anchorInode: varint,
  anchorChangeTime: varint,
});

/** Creates the anchor of a directory that needs one and has none. */
export async function createAnchor(
  disk: Disk,
  directory: string,
): Promise<void> {
  const path = `${directory}/${ANCHOR_NAME}`;
  if (disk.createdMs?.(directory) !== undefined || disk.exists(path)) return;
  await replaceFileDurably(disk, path, EMPTY_BYTES);
}

/** Returns the current identity of a directory. */
export function readIdentity(disk: Disk, directory: string): DirectoryIdentity {
  const createdMs = disk.createdMs?.(directory) ?? 0;
  if (disk.stat === undefined) return { createdMs, marks: undefined };
  const { realPath, inode } = disk.stat(directory);
  const anchorPath = `${directory}/${ANCHOR_NAME}`;
  const anchor = disk.exists(anchorPath) ? disk.stat(anchorPath) : undefined;
  const marks = {
    path: crc32(realPath),
    inode: crc32(`${inode}`),
    anchorInode: anchor ? crc32(`${anchor.inode}`) : 0,
    anchorChangeTime: anchor ? crc32(`${anchor.changedMs}`) : 0,
  };
  return { createdMs, marks };
}

/**
 * Reports whether a directory is a copy of the one whose identity it holds. `file`
 * describes the file from which `recorded` was read.
 */
export function isCopy(
  current: DirectoryIdentity,
  { recorded, file }: {
    readonly recorded: DirectoryIdentity;
    readonly file: FileAttributes | undefined;
  },
): boolean {
  if (recorded.createdMs !== 0 && current.createdMs !== 0) {
    return recorded.createdMs !== current.createdMs;
  }
  if (recorded.marks !== undefined && current.marks !== undefined) {
    return countChanges(recorded.marks, current.marks) > 1;
  }
  // Without marks, the evidence is another kind of file system, or a file whose
  // modification time was set after it had been written, as `cp -a` does.
  return recorded.createdMs !== current.createdMs ||
    (file !== undefined &&
      file.changedMs - file.modifiedMs > RENAME_DELAY_MAX_MS);
}

/** Reports whether two identities are equal in every respect. */
export function equalIdentities(
  a: DirectoryIdentity,
  b: DirectoryIdentity,
): boolean {
  return a.createdMs === b.createdMs && a.marks?.path === b.marks?.path &&
    a.marks?.inode === b.marks?.inode &&
    a.marks?.anchorInode === b.marks?.anchorInode &&
    a.marks?.anchorChangeTime === b.marks?.anchorChangeTime;
}

/** Returns how many of the three marks have changed. A missing anchor counts as one. */
function countChanges(recorded: Marks, current: Marks): number {
  const hadAnchor = recorded.anchorInode !== 0;
  const changes = [
    recorded.inode !== current.inode ||
    (hadAnchor && recorded.anchorInode !== current.anchorInode),
    !hadAnchor || recorded.anchorChangeTime !== current.anchorChangeTime,
    recorded.path !== current.path,
  ];
  return changes.filter((hasChanged) => hasChanged).length;
}
