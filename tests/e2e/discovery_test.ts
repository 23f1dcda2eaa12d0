/**
 * Tests discovery through DNS and load balancers. Agents find each other
 * through the SRV records of a real DNS server. Clients know only the address
 * of a load balancer, which checks the agents' readiness over HTTP and through
 * the gRPC health service.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { dnsmasq, haproxy, nginx } from "../interop/programs.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { Cluster } from "./support/cluster.ts";
import { NameServer } from "./support/name_server.ts";
import { isolatedNetwork, Network } from "./support/network.ts";
import { until, Workspace } from "./support/process.ts";

const DEPLOY = join(import.meta.dirname ?? ".", "../../deploy");
const ZONE = "logs.example";
const SERVICE = `_serf-tcp._tcp.${ZONE}`;
const DNS = "dns";
const BALANCER = "balancer";
/** The nodes that the HAProxy configuration calls log1, log2 and log3. */
const NODES = ["node-1", "node-2", "node-3"];
const HTTP_PORT = 8402;
/** The HAProxy port for each kind of health check. */
const PORTS = { http: 8400, grpc: 8500 } as const;
const NGINX_PORT = 8600;

testWith(
  allOf(isolatedNetwork(), dnsmasq(), haproxy(), nginx()),
  "agents discover each other through SRV records, and clients reach ready agents through HAProxy and nginx",
  async () => {
    await Network.use([DNS, BALANCER, ...NODES], async (network) => {
      await Workspace.use(async (workspace) => {
        await renewCertificates(workspace, network);
        const cluster = await Cluster.prepare(workspace, {
          location: (name) => network.location(name),
          args: (name) => [
            ...["--join", `srv:${SERVICE}`, "--bootstrap-expect", "3"],
            ...["--http-addr", `0.0.0.0:${HTTP_PORT}`],
            // This name resolves only inside the agents' network.
            ...["--advertise-rpc-addr", `${name}.${ZONE}:0`],
          ],
        });
        const dns = await startDns(cluster, network);
        try {
          await Promise.all(NODES.map((name) => cluster.launch(name)));
          await cluster.untilVoters(NODES);
          await checkLoadBalancers(cluster, network);
        } finally {
          await dns.stop();
        }
      });
    });
  },
);

async function renewCertificates(
  workspace: Workspace,
  network: Network,
): Promise<void> {
  const hosts = [`*.${ZONE}`, ...network.hosts]
    .flatMap((host) => ["--host", host]);
  const renewed = await workspace.run(["certs", "renew", ...hosts]);
  assert.equal(renewed.code, 0, renewed.stderr);
}

async function startDns(
  cluster: Cluster,
  network: Network,
): Promise<NameServer> {
  const { host, namespace = "" } = network.location(DNS);
  const dns = await NameServer.start({
    host,
    namespace,
    directory: cluster.workspace.directory,
    services: NODES.map((name) => {
      const port = cluster.seed(name).split(":")[1];
      return `${SERVICE},${name}.${ZONE},${port}`;
    }),
  });
  await dns.publish({
    hosts: NODES.map((
      name,
    ) => [`${name}.${ZONE}`, network.location(name).host]),
  });
  network.setNameServer(host);
  return dns;
}

/**
 * Starts both load balancers, and produces through them before and after a node
 * is killed.
 */
async function checkLoadBalancers(
  cluster: Cluster,
  network: Network,
): Promise<void> {
  const { workspace } = cluster;
  const { host, namespace = "" } = network.location(BALANCER);
  const file = workspace.path("haproxy.cfg");
  await Deno.writeTextFile(file, await haproxyConfig(cluster));
  const inside = ["netns", "exec", namespace];
  const child = new Deno.Command("ip", {
    args: [...inside, "haproxy", "-db", "-f", file],
    stdout: "null",
    stderr: "piped",
  }).spawn();
  const other = new Deno.Command("ip", {
    args: [...inside, "nginx", ...await nginxArguments(cluster)],
    stdout: "null",
    stderr: "inherit",
  }).spawn();
  let log = "";
  const reading = child.stderr.pipeThrough(new TextDecoderStream())
    .pipeTo(new WritableStream({ write: (text) => void (log += text) }));
  const untilLogged = (pattern: RegExp) =>
    until(`HAProxy logs ${pattern}`, () => pattern.test(log), 60_000);
  const produce = async () => {
    for (const port of [...Object.values(PORTS), NGINX_PORT]) {
      const address = ["--addr", `${host}:${port}`, "--timeout", "30s"];
      const { code, stderr } = await workspace.run(
        ["produce", "x", ...address],
      );
      assert.equal(code, 0, stderr);
    }
  };
  try {
    for (const kind of Object.keys(PORTS)) {
      for (const name of ["log1", "log2", "log3"]) {
        await untilLogged(new RegExp(`${kind}/${name} succeeded`));
      }
    }
    await produce();
    await cluster.agent(NODES[0] ?? "").stop("SIGKILL");
    for (const kind of Object.keys(PORTS)) {
      await untilLogged(new RegExp(`${kind}/log1 is DOWN`));
    }
    await produce();
  } catch (error) {
    console.error(log);
    throw error;
  } finally {
    for (const balancer of [child, other]) balancer.kill("SIGTERM");
    await Promise.all([child.status, other.status, reading]);
  }
}

/**
 * Writes the configuration of deploy/nginx with the test's addresses, and
 * returns the arguments for nginx.
 */
async function nginxArguments(cluster: Cluster): Promise<string[]> {
  const { workspace } = cluster;
  const file = workspace.path("nginx.conf");
  const text = await Deno.readTextFile(join(DEPLOY, "nginx/nginx.conf"));
  const adapted = text.replace("listen 8400", `listen ${NGINX_PORT}`);
  await Deno.writeTextFile(file, withAddresses(cluster, adapted));
  const settings = [
    "daemon off",
    "error_log stderr",
    `pid ${workspace.path("nginx.pid")}`,
  ];
  return ["-c", file, "-g", `${settings.join("; ")};`];
}

/**
 * Returns the configuration of deploy/haproxy with the test's addresses and
 * certificate files.
 */
async function haproxyConfig(cluster: Cluster): Promise<string> {
  const { workspace } = cluster;
  const config = (name: string) => workspace.path(`config/${name}`);
  const pair = ["root-client.pem", "root-client-key.pem"]
    .map((name) => Deno.readTextFileSync(config(name)));
  await Deno.writeTextFile(workspace.path("client.pem"), pair.join(""));
  const text = await Deno.readTextFile(join(DEPLOY, "haproxy/haproxy.cfg"));
  return withAddresses(
    cluster,
    text.replaceAll("/etc/haproxy/client.pem", workspace.path("client.pem"))
      .replaceAll("/etc/haproxy/ca.pem", config("ca.pem")),
  );
}

function withAddresses(cluster: Cluster, text: string): string {
  return NODES.reduce(
    (text, name, n) =>
      text.replaceAll(
        `log${n + 1}.example.net:8400`,
        rpcAddress(cluster, name),
      ),
    text,
  );
}

function rpcAddress(cluster: Cluster, name: string): string {
  const { host, rpcPort } = cluster.agent(name);
  return `${host}:${rpcPort}`;
}
