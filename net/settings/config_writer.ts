/**
 * Changes the settings of a config file. A change holds a lock, replaces the file
 * atomically, and leaves the text of all other settings as the user wrote it.
 */
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";
import { isProglogError, ProglogError } from "../../core/errors.ts";
import { normalizeLines } from "../../core/text/text_format.ts";
import { type FileLock, tryLock } from "../os/file_lock.ts";
import {
  makePrivateDirectory,
  pathExists,
  readBytes,
  writeAtomically,
} from "../os/files.ts";
import {
  resolveTarget,
  withWriteErrors,
  writeError,
} from "../os/replacement.ts";
import { type ConfigFile, parseConfig, readConfigFile } from "./config_file.ts";
import { editYaml, type YamlEdit } from "./yaml_edit.ts";

const FILE_MODE = 0o600;
const LOCK_WAIT_MS = 5_000;
const LOCK_POLL_MS = 20;

/** The value of a setting to write. */
export type SettingValue = string | boolean | readonly string[];

/** A change to the contexts of a config file, or to the top level of the file. */
export type ContextChange =
  /** Sets a key of a context, and creates the context if necessary. */
  | {
    readonly kind: "set";
    readonly name: string;
    readonly key: string;
    readonly value: SettingValue;
  }
  | { readonly kind: "unset"; readonly name: string; readonly key: string }
  | { readonly kind: "remove"; readonly name: string }
  /** Sets a key outside of the contexts. */
  | {
    readonly kind: "set_top_level";
    readonly key: string;
    readonly value: SettingValue;
  }
  /** Selects the default context, or none. */
  | { readonly kind: "use"; readonly name: string | undefined };

/** Reads a config file like `readConfigFile`. A missing file is empty. */
export function readConfigOrEmpty(path: string): ConfigFile {
  return pathExists(path) ? readConfigFile(path) : parseConfig("", path);
}

/**
 * Applies the changes that `plan` returns for the current contents of a config file,
 * and creates the file if necessary. Either all changes are applied, or none. Reports
 * whether the file has changed.
 */
export async function changeContexts(
  path: string,
  plan: (file: ConfigFile) => readonly ContextChange[],
): Promise<boolean> {
  if (!pathExists(dirname(path))) makePrivateDirectory(dirname(path));
  const lock = await lockConfigFile(path);
  try {
    const changes = plan(readConfigOrEmpty(path));
    const original = pathExists(path) ? readVerbatim(path) : "";
    const text = changes.reduce(
      (text, change) => applyContextChange({ path, text }, change),
      original,
    );
    if (text !== original) writeAtomically({ path, text, mode: FILE_MODE });
    return text !== original;
  } finally {
    lock.release();
  }
}

/**
 * Returns the text of a config file after a change. Throws `invalid_argument` if the
 * edit would have any other effect, as it can through a YAML alias.
 */
export function applyContextChange(
  { path, text }: { readonly path: string; readonly text: string },
  change: ContextChange,
): string {
  const expected = predict(parseConfig(normalizeLines(text), path), change);
  const edited = editYaml(text, toEdit(change));
  try {
    const { values, contexts } = parseConfig(normalizeLines(edited), path);
    if (isDeepStrictEqual({ values, contexts }, expected)) return edited;
  } catch (error) {
    if (!isProglogError(error, "invalid_argument")) throw error;
  }
  throw writeError(
    path,
    "the change would affect other settings, for example through a YAML alias; edit the file by hand",
  );
}

function toEdit(change: ContextChange): YamlEdit {
  if (change.kind === "use") return { keys: ["context"], value: change.name };
  if (change.kind === "set_top_level") {
    return { keys: [change.key], value: change.value };
  }
  return {
    keys: ["contexts", change.name, ..."key" in change ? [change.key] : []],
    value: change.kind === "set" ? change.value : undefined,
  };
}

/** Returns the settings that a file must have after a change. */
function predict(
  file: ConfigFile,
  change: ContextChange,
): Pick<ConfigFile, "values" | "contexts"> {
  const values = new Map(file.values);
  const contexts = new Map(file.contexts);
  if (change.kind === "use") {
    if (change.name === undefined) values.delete("context");
    else values.set("context", change.name);
  } else if (change.kind === "set_top_level") {
    values.set(change.key, change.value);
  } else if (change.kind === "remove") {
    contexts.delete(change.name);
  } else {
    const settings = new Map(contexts.get(change.name));
    if (change.kind === "set") settings.set(change.key, change.value);
    else settings.delete(change.key);
    contexts.set(change.name, settings);
  }
  return { values, contexts };
}

/** Reads a file with its byte order mark and its line endings. */
function readVerbatim(path: string): string {
  const bytes = readBytes(path, { noun: "config file", kind: "config" });
  return new TextDecoder("utf-8", { ignoreBOM: true }).decode(bytes);
}

async function lockConfigFile(path: string): Promise<FileLock> {
  const lockPath = `${resolveTarget(path).path}.lock`;
  for (let waitedMs = 0; waitedMs < LOCK_WAIT_MS; waitedMs += LOCK_POLL_MS) {
    const lock = withWriteErrors(path, () => tryLock(lockPath, FILE_MODE));
    if (lock !== undefined) return lock;
    await sleep(LOCK_POLL_MS);
  }
  throw new ProglogError(
    "conflict",
    `Cannot write ${path}: another process holds the lock ${lockPath}`,
  );
}
