/** A single-node cluster with TLS in this process, for tests of access. */
import assert from "node:assert/strict";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import {
  agentOptions,
  certificateFiles,
  tlsSecurity,
  withAgent,
} from "../../support/agent_in_process.ts";
import { proglog, type RunOptions } from "./proglog.ts";

/** A running cluster. In a command line, "$D" stands for its config directory. */
export interface SecureCluster {
  readonly directory: string;
  readonly address: string;
  readonly root: ProglogClient;
  run(line: string, options?: RunOptions): ReturnType<typeof proglog>;
  /** Runs a command, checks its exit code and all its output, and returns its stdout. */
  expect(
    line: string,
    output: RegExp,
    options?: RunOptions & { code?: number },
  ): Promise<string>;
}

/** Runs `test` against a new cluster. `files` are appended to those of `certs init`. */
export async function withSecureCluster(
  test: (cluster: SecureCluster) => Promise<void>,
  files: Record<string, string> = {},
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "proglog_cli_" });
  try {
    initSecurityFiles({
      directory,
      hosts: [],
      validityDays: 365,
      existing: "fail",
    });
    for (const [name, text] of Object.entries(files)) {
      Deno.writeTextFileSync(`${directory}/${name}`, text, { append: true });
    }
    const security = {
      ...tlsSecurity(directory),
      tokensFile: files.tokens && `${directory}/tokens`,
    };
    await withAgent({
      ...agentOptions(directory, security),
      fsync: { kind: "never" },
    }, ({ address, client }) => {
      const run: SecureCluster["run"] = (line, options = {}) =>
        proglog(line.replaceAll("$D", directory).split(" "), {
          ...options,
          env: {
            PROGLOG_CONFIG_DIR: directory,
            PROGLOG_ADDR: address,
            ...options.env,
          },
        });
      const expect: SecureCluster["expect"] = async (line, output, options) => {
        const { code, out, err } = await run(line, options);
        assert.equal(code, options?.code ?? 0, `${line}: ${out}${err}`);
        assert.match(out + err, output);
        return out;
      };
      return test({
        directory,
        address,
        run,
        expect,
        root: client(certificateFiles(directory, "root-client")),
      });
    });
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}
