/**
 * Recognizes files that desktops, file systems and editors create
 * automatically. Code that lists a proglog directory ignores them.
 */

const SYSTEM_NAMES: ReadonlySet<string> = new Set([
  "lost+found",
  "Thumbs.db",
  "desktop.ini",
  "System Volume Information",
  "$RECYCLE.BIN",
  "@eaDir",
  "__MACOSX",
]);

/**
 * Reports whether `name` is a well-known system file, a hidden file, or an
 * editor backup such as "notes~" or "#notes#".
 */
export function isSystemName(name: string): boolean {
  return name.startsWith(".") || name.endsWith("~") || /^#.+#$/.test(name) ||
    SYSTEM_NAMES.has(name);
}
