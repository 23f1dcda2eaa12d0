/** Defines `proglog console`, which serves a web UI for the cluster. */
import type { AnyCommand, OptionsOf } from "../options/commander.ts";
import { startConsole, type Visitors } from "./console.ts";
import { join } from "node:path";
import {
  configDirectory,
  SECURITY_FILES,
} from "../../net/auth/security_files.ts";
import {
  addRegistryOptions,
  readRegistryOptions,
} from "../options/registry_options.ts";
import { getEnv, onSignal } from "../../net/os/process.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
  valueOption,
} from "../options/options.ts";
import { printLine } from "../terminal/output.ts";
import { type Parsed, parseWholeNumber } from "../text/units.ts";

const PROXY_HOPS_MAX = 10;

/**
 * Returns the `console` command. It serves until it receives SIGINT or SIGTERM.
 */
export function consoleCommand(): AnyCommand {
  return declareConsoleCommand().action(async (values, cmd) => {
    const server = await startConsole({
      visitors: selectVisitors(values),
      connection: readClientOptions(cmd, values.login ? "none" : "own"),
      host: values.listen,
      port: values.port,
      isReadOnly: values.readOnly,
      registry: readRegistryOptions(cmd),
    });
    printLine(`Open ${server.url}`);
    await new Promise<void>((resolve) => {
      onSignal(["SIGINT", "SIGTERM"], () => resolve());
    });
    await server.close();
  });
}

function declareConsoleCommand() {
  const { certificate, key } = SECURITY_FILES.server;
  const command = defineCommand("console", {
    summary: "browse the cluster and its records",
    examples: [
      "proglog console",
      "proglog console --addr 10.0.0.7:8400",
      "proglog console --listen 0.0.0.0 --port 8500 --read-only",
      "proglog console --login --listen 0.0.0.0 --port 8500",
      "proglog console --login --port 8500 --behind-proxy https://tools.example.net/proglog/",
    ],
  });
  return addRegistryOptions(addClientOptions(command))
    .addOption(
      valueOption(
        "--port <port>",
        "port to serve the console on",
        (text) => parseWholeNumber(text, { min: 0, max: 65_535 }),
      )
        .default(0, "any free port"),
    )
    .option(
      "--listen <addr>",
      "address to listen on; a non-loopback address requires --login or --read-only",
      "127.0.0.1",
    )
    .option(
      "--read-only",
      "reject all changes; the link can then be used more than once",
      false,
    )
    .option(
      "--login",
      "serve a team over TLS: each person logs in with a password or token, and acts as that user",
      false,
    )
    .option(
      "--server-tls-cert-file <path>",
      "with --login: certificate presented to browsers",
      join(configDirectory(getEnv), certificate),
    )
    .option(
      "--server-tls-key-file <path>",
      "with --login: private key of that certificate",
      join(configDirectory(getEnv), key),
    )
    .addOption(
      valueOption(
        "--behind-proxy <url>",
        "with --login: serve plain HTTP to a proxy that ends TLS at this URL, which may have a path",
        parseProxyUrl,
      ).conflicts(["serverTlsCertFile", "serverTlsKeyFile"]),
    )
    .addOption(
      valueOption(
        "--proxy-hops <count>",
        "with --behind-proxy: number of addresses that the proxies append to X-Forwarded-For",
        (text) => parseWholeNumber(text, { min: 1, max: PROXY_HOPS_MAX }),
      ).default(1),
    );
}

function selectVisitors(
  values: OptionsOf<typeof declareConsoleCommand>,
): Visitors {
  if (!values.login) return { kind: "link" };
  const {
    behindProxy,
    proxyHops,
    serverTlsCertFile: certFile,
    serverTlsKeyFile: keyFile,
  } = values;
  const tls = behindProxy === undefined
    ? { certFile, keyFile }
    : { url: new URL(behindProxy), hopCount: proxyHops };
  return { kind: "login", tls };
}

/** Parses the public address of the console, and ends its path with a slash. */
function parseProxyUrl(text: string): Parsed<string> {
  const url = URL.parse(text.trim().replace(/\/*$/, "/"));
  // The path appears in a cookie and in the page, so it has no special characters.
  const isValid = url?.protocol === "https:" &&
    url.href === url.origin + url.pathname &&
    /^(\/[\w.~-]+)*\/$/.test(url.pathname);
  if (isValid) return { ok: true, value: url.href };
  const message =
    `Invalid URL "${text}": use the https address that browsers open, such as https://tools.example.net/proglog/`;
  return { ok: false, message };
}
