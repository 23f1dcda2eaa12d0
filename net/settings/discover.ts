/**
 * Discovers the cluster for a client that is given no address. It applies the
 * command line's connection settings with the same precedence.
 */
import { homedir } from "node:os";
import process from "node:process";
import { type Endpoint, formatEndpoint } from "../../core/address.ts";
import { ProglogError } from "../../core/errors.ts";
import { findClosestMatch, isTypo } from "../../core/text/closest_match.ts";
import { findShellSyntax } from "../../core/text/shell_syntax.ts";
import type { CertificateFiles } from "../auth/certificate_files.ts";
import { configDirectory } from "../auth/security_files.ts";
import { pathExists } from "../os/files.ts";
import type { ConfigFile, ConfigValues } from "./config_file.ts";
import {
  clientCertificatePaths,
  DEFAULT_ADDRESS,
  findRemoteAddress,
  parseAgentAddress,
  selectCertificate,
} from "./connection.ts";
import {
  findAgentCertificates,
  findLocalTarget,
  type LocalAgent,
} from "./local_agent.ts";
import {
  defaultConfigFile,
  type Environment,
  selectContext,
  toVariableName,
} from "./sources.ts";
import {
  checkNoCredentialIntended,
  selectToken,
  type TokenSetting,
} from "./token.ts";
import {
  checkLiteral,
  configEntries,
  type ParseResult,
  parseSwitch,
  parseTexts,
  readFromFile,
  type Setting,
} from "./setting.ts";

/** The settings whose omission makes a client use another cluster. */
const CLUSTER_SETTINGS: readonly string[] = ["addr", "context", "cluster-id"];

const TLS_FILE_SETTINGS = ["tls-cert-file", "tls-key-file", "tls-ca-file"];
/** The settings that the library reads from a config file. */
const SETTINGS = [...CLUSTER_SETTINGS, ...TLS_FILE_SETTINGS, "as", "insecure"];

/** The cluster that the settings select. */
export interface DiscoveredCluster {
  readonly addrs: readonly string[];
  readonly clusterId: string | undefined;
  /** The TLS files; undefined if `insecure` is set or the caller needs none. */
  readonly tls: CertificateFiles | Pick<CertificateFiles, "caFile"> | undefined;
  /** The token that the settings select instead of a client certificate. */
  readonly bearer?: TokenSetting;
}

/** The arguments of {@link discoverCluster}. */
export interface DiscoverOptions {
  /** Which TLS files the caller needs. */
  readonly needs: "certificate" | "ca" | "none";
  readonly env?: Environment;
  readonly defaultAddress?: Endpoint;
}

/** Looks up a setting by name. */
type SettingLookup = (name: string) => Setting | undefined;

/** Returns the addresses and TLS files to use. Throws a `ProglogError`. */
export async function discoverCluster(
  { needs, env = readProcessVariable, defaultAddress = DEFAULT_ADDRESS }:
    DiscoverOptions,
): Promise<DiscoveredCluster> {
  const { settings, context } = await readSettings(env);
  const configuredAddresses = readAddresses(settings("addr"));
  const local = configuredAddresses === undefined
    ? await findLocalTarget(defaultAddress, env, {
      settingName: toVariableName("addr"),
      scope: "cluster",
    })
    : undefined;
  const endpoints = configuredAddresses ??
    local?.addresses ?? [defaultAddress];
  const cluster = {
    addrs: endpoints.map(formatEndpoint),
    clusterId: getSingleValue(settings("cluster-id")),
  };
  if (needs === "none" || isInsecure(settings("insecure"), endpoints)) {
    return { ...cluster, tls: undefined };
  }
  const bearer = needs === "certificate" &&
    selectToken(getSingleValue(settings("token-file")), { env, context });
  const isRoot = needs === "certificate" && !bearer &&
    (settings("as") ?? settings("tls-cert-file")) === undefined;
  if (isRoot) checkNoCredentialIntended(env);
  const tls = findTlsFiles(settings, {
    needs: bearer ? "ca" : needs,
    env,
    agent: local?.agent,
  });
  return { ...cluster, tls, ...(bearer && { bearer }) };
}

function readProcessVariable(name: string): string | undefined {
  return name === "HOME" ? process.env[name] || homedir() : process.env[name];
}

/**
 * Returns a function that looks up a setting in the environment, then in the
 * selected context (a named group of settings in the config file), then at the
 * top level of that file. It also returns that context.
 */
async function readSettings(
  env: Environment,
): Promise<{ settings: SettingLookup; context: ConfigValues }> {
  const lookUpVariable: SettingLookup = (name) =>
    readVariable(toVariableName(name), env);
  const file = await loadConfigFile(
    getSingleValue(lookUpVariable("config-file")),
    env,
  );
  const contextName = getSingleValue(lookUpVariable("context"));
  const context = selectContext(file, contextName, env);
  if (file === undefined) return { settings: lookUpVariable, context };
  for (const [key] of configEntries(file)) {
    const name = findMisspeltSetting(key);
    if (name === undefined) continue;
    const message = `unknown key ${key} in ${file.path}. Did you mean ${name}?`;
    throw new ProglogError("invalid_argument", message);
  }
  const addr = context.get("addr") ?? file.values.get("addr");
  if (
    addr !== undefined && `${addr}`.trim() === "" && !lookUpVariable("addr")
  ) {
    throw new ProglogError(
      "invalid_argument",
      `the key addr in ${file.path} is empty`,
    );
  }
  return {
    settings: (name) =>
      lookUpVariable(name) ?? readFromFile(name, file, context),
    context,
  };
}

/**
 * Returns the setting of the library that a key misspells, if any. Any other key may be
 * an option of a command.
 */
export function findMisspeltSetting(key: string): string | undefined {
  if (SETTINGS.includes(key)) return undefined;
  const word = key.toLowerCase().replace(/^address(es)?$/, "addr");
  return findClosestMatch(word, CLUSTER_SETTINGS) ??
    SETTINGS.find((name) => isTypo(key, name) || isTypo(`${key}-file`, name));
}

function readVariable(name: string, env: Environment): Setting | undefined {
  const text = env(name) ?? "";
  if (text === "") return undefined;
  const setting: Setting = {
    texts: [text],
    source: "env",
    origin: `environment variable ${name}`,
  };
  const shellSyntax = findShellSyntax(text, { env, comments: "possible" });
  if (shellSyntax === undefined || pathExists(text)) return setting;
  throw settingError(setting, shellSyntax.problem);
}

async function loadConfigFile(
  configuredPath: string | undefined,
  env: Environment,
): Promise<ConfigFile | undefined> {
  const path = configuredPath ?? defaultConfigFile(env);
  if (configuredPath === undefined && !pathExists(path)) return undefined;
  // Import lazily, so that programs without a config file do not load the YAML
  // parser.
  const { readConfigFile } = await import("./config_file.ts");
  return readConfigFile(path);
}

function readAddresses(setting: Setting | undefined): Endpoint[] | undefined {
  return setting && parseSetting(setting, "list", parseAddresses).flat();
}

function parseAddresses(list: string): ParseResult<Endpoint[]> {
  const value: Endpoint[] = [];
  for (const text of list.split(",")) {
    const address = parseAgentAddress(text.trim());
    if (address === undefined) {
      return {
        ok: false,
        problem: `has "${text}", which is not a valid address`,
      };
    }
    value.push(address);
  }
  return { ok: true, value };
}

/**
 * Reports whether TLS is disabled. Throws if it is disabled for an address that
 * is not loopback.
 */
function isInsecure(
  setting: Setting | undefined,
  addrs: readonly Endpoint[],
): boolean {
  if (setting === undefined) return false;
  const [isTlsDisabled = false] = parseSetting(setting, "single", parseSwitch);
  const remote = isTlsDisabled ? findRemoteAddress(addrs) : undefined;
  if (remote === undefined) return isTlsDisabled;
  throw settingError(
    setting,
    `is for loopback addresses only, not ${remote.host}`,
  );
}

/**
 * Returns the TLS files from the settings, the local agent or the config
 * directory, in that order of precedence.
 */
function findTlsFiles(
  settings: SettingLookup,
  { needs, env, agent }: {
    readonly needs: DiscoverOptions["needs"];
    readonly env: Environment;
    readonly agent: LocalAgent | undefined;
  },
): DiscoveredCluster["tls"] {
  const name = getSingleValue(settings("as"));
  const [certFile, keyFile, caFile] = TLS_FILE_SETTINGS.map((key) =>
    // With a token, the client does not read the certificate or the key.
    getSingleValue(
      settings(key),
      (path) =>
        needs === "ca" && key !== "tls-ca-file"
          ? undefined
          : checkLiteral(path, "path", env),
    )
  );
  const hasExplicitPath = (certFile ?? keyFile ?? caFile) !== undefined;
  const agentFiles = hasExplicitPath
    ? undefined
    : agent && findAgentCertificates(agent, name, env);
  const directory = configDirectory(env);
  const defaults = agentFiles?.files ?? clientCertificatePaths(directory);
  const files = {
    certFile: certFile ?? defaults.certFile,
    keyFile: keyFile ?? defaults.keyFile,
    caFile: caFile ?? defaults.caFile,
  };
  if (needs === "ca") return { caFile: files.caFile };
  const isDefault = certFile === undefined && !agentFiles?.isComplete;
  return selectCertificate({
    files,
    isDefault,
    name,
    configDirectory: directory,
  });
}

function getSingleValue(
  setting: Setting | undefined,
  findProblem?: (text: string) => string | undefined,
): string | undefined {
  return setting &&
    parseSetting(setting, "single", (value): ParseResult<string> => {
      const problem = findProblem?.(value);
      return problem === undefined
        ? { ok: true, value }
        : { ok: false, problem };
    })[0];
}

function parseSetting<T>(
  setting: Setting,
  arity: "single" | "list",
  parse: (text: string) => ParseResult<T>,
): T[] {
  const result = parseTexts(setting.texts, arity, parse);
  if (result.ok) return result.value;
  throw settingError(setting, setting.problem ?? result.problem);
}

function settingError({ origin }: Setting, problem: string): ProglogError {
  return new ProglogError("invalid_argument", `The ${origin} ${problem}`);
}
