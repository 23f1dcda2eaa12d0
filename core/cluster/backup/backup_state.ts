/**
 * Converts between the replicated state of a cluster and that of a backup file. A backup
 * has the feature level of its cluster, so the release that ran the cluster can restore it.
 */
import { DEFAULT_LOG_ID, type LogId } from "../../ids.ts";
import {
  type Attachment,
  decodeAttachment,
  getLastSavedTag,
} from "../../migration/backup_attachment.ts";
import { joinSections, splitSections } from "../section_codec.ts";
import { Sections } from "../sections.ts";

/**
 * Decodes the state in a backup file of any release. Throws `corrupt`, or
 * `invalid_argument` if the state needs a later release.
 */
export function decodeBackupState(state: Uint8Array): Sections {
  const sections = new Sections({});
  sections.reset(state);
  const { attachment } = sections.restored;
  if (attachment.length > 0) {
    sections.restored.removeAttachment();
    addAttachedSections(sections, decodeAttachment(attachment));
  }
  sections.retainLogs(() => true);
  return sections;
}

/** Adds the sections that only the attachment has, reduced to the logs of the backup. */
function addAttachedSections(sections: Sections, attachment: Attachment): void {
  const attached = sections.createEmpty();
  attached.reset(attachment.state);
  const lastSavedTag = getLastSavedTag(attachment, {
    hasAccessSetting: attached.access.isGrantsOnly,
  });
  attached.retainLogs(createSelection({ selected: sections, attached }));
  const saved = splitSections(sections.encode(), (tag) => tag <= lastSavedTag);
  const later = [...splitSections(attached.encode())].filter(([tag]) =>
    tag > lastSavedTag
  );
  sections.reset(joinSections([...saved, ...later]));
}

/** Returns a function that reports whether the client has selected a log. */
function createSelection(
  { selected, attached }: {
    readonly selected: Sections;
    readonly attached: Sections;
  },
): (logId: LogId) => boolean {
  // The default log always exists, but loses its cursors if it is not selected.
  const hasDefaultCursor = ({ cursors }: Sections): boolean =>
    [...cursors.values()].some(({ logId }) => logId === DEFAULT_LOG_ID);
  const hasDefaultLog = hasDefaultCursor(selected) ||
    !hasDefaultCursor(attached);
  return (logId) =>
    logId === DEFAULT_LOG_ID
      ? hasDefaultLog
      : selected.logs.name(logId) !== undefined;
}
