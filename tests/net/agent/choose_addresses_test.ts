/**
 * Tests how an agent chooses its addresses and logs its progress while joining.
 */
import assert from "node:assert/strict";
import { isIP } from "node:net";
import { chooseAddresses } from "../../../net/agent/addresses/choose_addresses.ts";
import { JoinProgress } from "../../../net/agent/addresses/join_progress.ts";
import { initSecurityFiles } from "../../../net/auth/pki.ts";
import { createDisk } from "../../../net/os/disk.ts";
import { createLogger } from "../../../net/telemetry/logger.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { agentOptions, tlsSecurity } from "../../support/agent_in_process.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

const NAMES = {
  own: ["127.0.1.1"],
  dual: ["fd00::1", "10.0.0.1"],
  balancer: ["10.1.0.2", "10.1.0.3"],
  "log2.example.net": ["10.1.0.2"],
};
/**
 * Returns the fake machine's source address, which ends in 2 on each of its
 * networks.
 */
const sourceAddress = (host) =>
  /^(10\.|fd00|fe80)/.test(host) ? host.replace(/\d+$/, "2") : undefined;

function makeHost() {
  const time = new VirtualTime();
  const lines = [];
  const logger = createLogger({
    level: "info",
    format: "text",
    write: (line) => lines.push(line),
  });
  const host = {
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    disk: createDisk(),
    logger,
  };
  return { host, time, lines };
}

/** Returns the bind host and the advertised RPC host, or the error message. */
async function choose(
  directory,
  { seeds, up = [], isBindDefault = true, ...overrides },
) {
  const { host, time } = makeHost();
  const addresses = (name) => {
    const found = isIP(name) ? [name] : NAMES[name];
    return found
      ? Promise.resolve(found)
      : Promise.reject(new Error("no such host"));
  };
  const options = {
    ...agentOptions(directory, tlsSecurity(directory)),
    joinSeeds: seeds.map((seed) => `${seed}:8401`),
    joinTimeoutMs: 60_000,
    ...overrides,
  };
  const choosing = chooseAddresses(options, {
    host,
    network: {
      resolver: { addresses },
      sourceAddress,
      acceptsConnection: ({ host }) => Promise.resolve(up.includes(host)),
    },
    isDefault: { bind: isBindDefault, rpc: true },
  });
  return await time.settled(choosing, 61_000).then(
    (chosen) =>
      `${chosen.bindAddress.host} ${
        (chosen.advertiseRpcAddress ?? chosen.rpcAddress).host
      }`,
    (error) => error.message,
  );
}

const INSECURE = { security: { kind: "insecure" } };
const LOOPBACK = /^127.0.0.1 127.0.0.1$/;
const ROUTED = /^10.0.0.2 10.0.0.2$/;
const ROWS = [
  ["no seed", { seeds: [] }, LOOPBACK],
  ["a seed on loopback", { seeds: ["127.0.0.1"] }, LOOPBACK],
  ["a seed on loopback and an unknown name", {
    seeds: ["127.0.0.1", "unknown"],
  }, LOOPBACK],
  ["a seed on the network", { seeds: ["10.0.0.1"] }, ROUTED],
  ["this machine as the only seed", { seeds: ["10.0.0.2"] }, ROUTED],
  ["unusable seeds first", {
    seeds: [
      "own",
      "127.0.0.1",
      "unknown",
      "192.168.0.1",
      "[fe80::1]",
      "10.0.0.1",
    ],
  }, ROUTED],
  [
    "two networks",
    { seeds: ["10.9.0.1", "10.0.0.1"], up: ["10.0.0.1"] },
    ROUTED,
  ],
  ["a dual-stack seed that is down", { seeds: ["dual"] }, ROUTED],
  [
    "a dual-stack seed on IPv6",
    { seeds: ["dual"], up: ["fd00::1"] },
    /^fd00::2 fd00::2$/,
  ],
  [
    "a certificate with names only",
    { seeds: ["10.1.0.1"] },
    /^10.1.0.2 log2.example.net$/,
  ],
  [
    "this machine's name and an unknown one",
    { seeds: ["own", "unknown"] },
    /route in 60000 ms \(unknown:8401: no such host\)/,
  ],
  ["an explicit loopback address", {
    seeds: ["10.0.0.1"],
    isBindDefault: false,
  }, /127.0.0.1 .*loopback.* --bind-addr 10.0.0.2:/],
  ["an advertised loopback address", {
    seeds: ["10.0.0.1"],
    advertiseRpcAddress: { host: "own", port: 8400 },
  }, /Use --advertise-rpc-addr 10.0.0.2:8400/],
  [
    "--insecure with another machine",
    { seeds: ["10.0.0.1"], ...INSECURE },
    /--insecure is for one machine only/,
  ],
  ["--insecure with this machine", {
    seeds: ["10.0.0.2", "unknown"],
    ...INSECURE,
  }, LOOPBACK],
];

Deno.test("chooseAddresses() never leaves an agent on loopback when its seeds are elsewhere", async () => {
  const directory = Deno.makeTempDirSync();
  try {
    initSecurityFiles({
      directory,
      hosts: ["10.0.0.2", "balancer", "log2.example.net"],
    });
    for (const [name, given, expected] of ROWS) {
      assert.match(await choose(directory, given), expected, name);
    }
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("JoinProgress logs joined once, after a seed has responded and a peer has connected", () => {
  const { host, time, lines } = makeHost();
  const progress = new JoinProgress(host);
  progress.recordSeedRound({
    answered: [{ host: "10.0.0.1", port: 8401 }],
    failures: [],
  });
  progress.checkReachable("10.0.0.2:8400");
  assert.deepEqual(lines, []);
  time.advance(10_000);
  for (let i = 0; i < 2; i++) progress.checkReachable("10.0.0.2:8400");
  for (let i = 0; i < 2; i++) progress.recordPeerConnection();
  assert.equal(lines.length, 2);
  assert.match(
    lines[0],
    /no other node has connected.*advertised=10.0.0.2:8400/,
  );
  assert.match(lines[1], /joined seeds=10.0.0.1:8401/);
});

Deno.test("JoinProgress names the likely cause of a failure", () => {
  const rows = {
    "connect ECONNREFUSED 10.0.0.1:8401":
      /start the agent .* --bind-addr 10.0.0.1:8401/,
    "timed out": /open the port/,
    "closed": /8401 by default, not 8400/,
    "no key opens the message": /the same gossip.key/,
    "no address": /IP version/,
  };
  for (const [reason, advice] of Object.entries(rows)) {
    const progress = new JoinProgress(makeHost().host);
    progress.recordSeedRound({
      answered: [],
      failures: [`10.0.0.1:8401: ${reason}`],
    });
    assert.match(progress.advice, advice);
  }
});
