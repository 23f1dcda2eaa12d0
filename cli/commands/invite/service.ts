/** The files of the systemd service, as deploy/systemd/proglog.service lays them out. */
import { join, resolve } from "node:path";
import process from "node:process";
import {
  BUNDLE_FILES,
  configDirectory,
  SECURITY_FILES,
} from "../../../net/auth/security_files.ts";
import { grantGroupRead, pathExists, readText } from "../../../net/os/files.ts";
import type { Environment } from "../../../net/settings/sources.ts";
import { acceptError } from "./certificates.ts";

/** The paths that the service's agent uses. */
export const SERVICE_PATHS = {
  configDirectory: "/etc/proglog",
  configFile: "/etc/proglog/agent.yaml",
  dataDirectory: "/var/lib/proglog/data",
} as const;
/** The command that starts the service, now and at boot. */
export const START_SERVICE = "systemctl enable --now proglog";
/** The command that restarts the service, and waits until its agent serves again. */
export const RESTART_SERVICE =
  "systemctl restart proglog && proglog status --wait --timeout 60s";

const UNIT_DIRECTORIES = ["/etc/systemd/system", "/usr/lib/systemd/system"];

/**
 * Reports whether a node's invitation is for the service. That is the case if the unit
 * is installed, unless the user has chosen another config directory, or has a node in
 * the default one while the service has never been set up.
 */
export function isForService(env: Environment): boolean {
  const hasUnit = UNIT_DIRECTORIES.some((directory) =>
    pathExists(join(directory, "proglog.service"))
  );
  if (!hasUnit) return false;
  const directory = configDirectory(env);
  if (env("PROGLOG_CONFIG_DIR") || env("CONFIG_DIR")) {
    return resolve(directory) === SERVICE_PATHS.configDirectory;
  }
  return pathExists(SERVICE_PATHS.configDirectory) ||
    !pathExists(join(directory, SECURITY_FILES.server.certificate));
}

/** Calls `install`, and lets the service read the files. Throws first if it cannot. */
export async function installForService<T>(
  install: () => Promise<T>,
): Promise<T> {
  if (process.getuid?.() !== 0) {
    throw acceptError(
      "this machine runs proglog as a systemd service. Run this command as root, or choose a directory for another agent with PROGLOG_CONFIG_DIR",
    );
  }
  const groups = readText("/etc/group", { noun: "file", kind: "input_file" });
  const groupId = /^proglog:[^:]*:(\d+):/m.exec(groups)?.[1];
  if (groupId === undefined) {
    throw acceptError(
      "the service's group proglog does not exist. Install proglog.sysusers.conf, and run `systemd-sysusers`",
    );
  }
  const result = await install();
  const { configDirectory: directory, configFile } = SERVICE_PATHS;
  const files = BUNDLE_FILES.map(({ name }) => join(directory, name));
  for (const path of [...files, configFile, directory].filter(pathExists)) {
    grantGroupRead(path, Number(groupId));
  }
  return result;
}
