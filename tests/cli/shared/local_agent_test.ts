/**
 * Tests of how a command finds the local agent when no address is configured.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import type { Command } from "commander";
import { type Endpoint, formatEndpoint } from "../../../core/address.ts";
import { useLocalAgent } from "../../../cli/shared/local_agent.ts";
import { discoverCluster } from "../../../net/settings/discover.ts";
import { writeAgentRecord } from "../../../net/settings/local_agent.ts";
import {
  addClientOptions,
  defineCommand,
  readClientOptions,
} from "../../../cli/options/options.ts";
import { errorWith } from "../../support/errors.ts";

/** A simulated machine with its own directories and listening addresses. */
class Machine {
  readonly directory = Deno.makeTempDirSync({ prefix: "proglog_local_" });
  readonly #listeners: Deno.Listener[] = [];
  /** Stands in for the default address, 127.0.0.1:8400, which may be in use. */
  readonly defaultAddress: Endpoint;

  constructor(
    { defaultAddress }: { readonly defaultAddress: "listens" | "silent" },
  ) {
    this.defaultAddress = this.listen("127.0.0.1");
    if (defaultAddress === "silent") this.#listeners.pop()?.close();
  }

  listen(hostname: string): Endpoint {
    const listener = Deno.listen({ hostname, port: 0 });
    this.#listeners.push(listener);
    return { host: hostname, port: listener.addr.port };
  }

  env(config: string): (name: string) => string | undefined {
    const variables: Record<string, string> = {
      CONFIG_DIR: join(this.directory, config),
      PROGLOG_RUNTIME_DIR: join(this.directory, "run"),
    };
    return (name) => variables[name];
  }

  /** Writes fake certificate files whose content is the name of their CA. */
  writeCertificates(config: string, ca: string): void {
    const directory = join(this.directory, config);
    Deno.mkdirSync(directory);
    for (const name of ["root-client.pem", "root-client-key.pem", "ca.pem"]) {
      Deno.writeTextFileSync(join(directory, name), ca);
    }
  }

  registerAgent(name: string, endpoint: Endpoint, clusterId = ""): () => void {
    const address = {
      listenAddress: endpoint,
      address: endpoint,
      dataDirectory: name,
      clusterId,
    };
    return writeAgentRecord({ name, ...address }, this.env("agents"));
  }

  /** Returns the address and the certificate that a command would use. */
  async resolveOptions(): Promise<{ addr: Endpoint[]; tlsCertFile: string }> {
    return (await this.command()).opts();
  }

  async command(name = "ask"): Promise<Command> {
    const command = addClientOptions(
      defineCommand(name, { summary: "", examples: [] }),
    )
      .exitOverride().configureOutput({ writeErr: () => undefined });
    command.setOptionValueWithSource("addr", [this.defaultAddress], "default");
    await useLocalAgent(command, this.env("own"));
    return command;
  }

  [Symbol.dispose](): void {
    for (const listener of this.#listeners) listener.close();
    Deno.removeSync(this.directory, { recursive: true });
  }
}

Deno.test("useLocalAgent() selects the only local agent and its certificates", async () => {
  using machine = new Machine({ defaultAddress: "silent" });
  machine.writeCertificates("agents", "A");
  const address = machine.listen("127.0.0.2");
  const unregister = machine.registerAgent("log1", address);
  const found = await machine.resolveOptions();
  assert.deepEqual(found.addr, [address]);
  assert.equal(
    found.tlsCertFile,
    join(machine.directory, "agents", "root-client.pem"),
  );
  unregister();
  assert.deepEqual((await machine.resolveOptions()).addr, [
    machine.defaultAddress,
  ]);
});

Deno.test("useLocalAgent() keeps the user's certificates if they are from the agent's CA", async () => {
  using machine = new Machine({ defaultAddress: "silent" });
  machine.writeCertificates("agents", "A");
  machine.writeCertificates("own", "A");
  machine.registerAgent("log1", machine.listen("127.0.0.2"));
  const { tlsCertFile } = await machine.resolveOptions();
  assert.ok(!tlsCertFile.startsWith(machine.directory), tlsCertFile);
});

Deno.test("useLocalAgent() reports the agent's directory if there is no client certificate", async () => {
  using machine = new Machine({ defaultAddress: "silent" });
  machine.writeCertificates("agents", "A");
  Deno.removeSync(join(machine.directory, "agents", "root-client.pem"));
  machine.registerAgent("log4", machine.listen("127.0.0.2"));
  const command = await machine.command();
  assert.throws(
    () => readClientOptions(command),
    errorWith({
      code: "not_found",
      details: { kind: "client_certificate" },
      message: /agents has .* no root-client.pem/,
    }),
  );
});

Deno.test("useLocalAgent() keeps the default address if something listens on it", async () => {
  using machine = new Machine({ defaultAddress: "listens" });
  machine.registerAgent("log1", machine.listen("127.0.0.2"));
  assert.deepEqual((await machine.resolveOptions()).addr, [
    machine.defaultAddress,
  ]);
});

Deno.test("useLocalAgent() ignores killed agents and addresses of other machines", async () => {
  using machine = new Machine({ defaultAddress: "silent" });
  machine.registerAgent("killed", machine.defaultAddress);
  machine.registerAgent("other", { host: "192.0.2.1", port: 8400 });
  assert.deepEqual((await machine.resolveOptions()).addr, [
    machine.defaultAddress,
  ]);
});

Deno.test("useLocalAgent() fails unless all local agents are known to be of one cluster", async () => {
  for (const [first, second] of [["", ""], ["c1", ""], ["c1", "c2"]]) {
    using machine = new Machine({ defaultAddress: "silent" });
    machine.registerAgent("log1", machine.listen("127.0.0.2"), first);
    machine.registerAgent("log2", machine.listen("127.0.0.3"), second);
    await assert.rejects(
      machine.resolveOptions(),
      /2 agents .* --addr /,
    );
  }
});

Deno.test("useLocalAgent() and discoverCluster() use all running agents of one cluster", async () => {
  using machine = new Machine({ defaultAddress: "silent" });
  const { defaultAddress } = machine;
  const running = [machine.listen("127.0.0.2"), machine.listen("127.0.0.3")];
  machine.registerAgent("log1", defaultAddress, "c1");
  machine.registerAgent("log2", running[0], "c1");
  machine.registerAgent("log3", running[1], "c1");
  assert.deepEqual((await machine.resolveOptions()).addr, running);
  const env = machine.env("own");
  const { addrs } = await discoverCluster({
    needs: "none",
    env,
    defaultAddress,
  });
  assert.deepEqual(addrs, running.map(formatEndpoint));
  for (const name of ["drain", "leave", "log-level"]) {
    await assert.rejects(machine.command(name), /2 agents are running/);
  }
});

Deno.test("useLocalAgent() adds only the agents of the cluster at the default address", async () => {
  using machine = new Machine({ defaultAddress: "listens" });
  const { defaultAddress } = machine;
  const peer = machine.listen("127.0.0.2");
  machine.registerAgent("log1", defaultAddress, "c1");
  machine.registerAgent("log2", peer, "c1");
  machine.registerAgent("other", machine.listen("127.0.0.3"), "c2");
  assert.deepEqual((await machine.resolveOptions()).addr, [
    defaultAddress,
    peer,
  ]);
  assert.deepEqual((await machine.command("leave")).opts().addr, [
    defaultAddress,
  ]);
});

Deno.test("useLocalAgent() ignores the stale record of another cluster's agent", async () => {
  using machine = new Machine({ defaultAddress: "silent" });
  const running = [machine.listen("127.0.0.2"), machine.listen("127.0.0.3")];
  for (const name of ["a", "b", "c"]) {
    machine.registerAgent(name, running[0], "c0");
  }
  const staleMs = Date.now();
  while (Date.now() === staleMs) await Promise.resolve();
  machine.registerAgent("log1", running[0], "c1");
  machine.registerAgent("log2", running[1], "c1");
  assert.deepEqual((await machine.resolveOptions()).addr, running);
});

Deno.test("readClientOptions() reports a config directory that has no client certificate", () => {
  using machine = new Machine({ defaultAddress: "silent" });
  machine.writeCertificates("own", "A");
  const path = join(machine.directory, "own", "root-client.pem");
  Deno.removeSync(path);
  const command = addClientOptions(
    defineCommand("ask", { summary: "", examples: [] }),
  );
  command.setOptionValueWithSource("tlsCertFile", path, "default");
  assert.throws(
    () => readClientOptions(command),
    errorWith({
      code: "not_found",
      details: { kind: "client_certificate", path },
      message: /CA certificate, but no root-client.pem/,
    }),
  );
});
