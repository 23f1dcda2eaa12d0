/**
 * Validates the Helm chart with Helm and a real Kubernetes API server, and
 * checks that agents work with the certificates and arguments that it
 * specifies. tests/e2e/kubernetes_test.ts tests that its pods form a cluster.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { parse } from "yaml";
import { createCertificate } from "../../certs/x509.ts";
import { parseKafkaAddresses } from "../../cli/options/kafka_addresses.ts";
import { formatEndpoint } from "../../core/address.ts";
import { resolveKafkaListeners } from "../../net/agent/kafka_listeners.ts";
import { VERSION } from "../../net/version.ts";
import { program, until, Workspace } from "../e2e/support/process.ts";
import {
  CHART,
  helm,
  type KubernetesObject,
  RELEASE,
  render,
  type Values,
} from "../support/kubernetes/chart.ts";
import { ControlPlane } from "../support/kubernetes/control_plane.ts";
import { allOf, testWith } from "../support/requirements.ts";
import { scale } from "../support/scale.ts";
import {
  curl,
  DEBIAN_PYTHON,
  etcd,
  helmProgram,
  INTEROP_DIRECTORY,
  kubernetes,
  namespaces,
  pythonSeccomp,
} from "./programs.ts";

const DAY_MS = 86_400_000;

const CERT_MANAGER = {
  tls: {
    certManager: { enabled: true, issuerRef: { name: "ours" } },
    dnsNames: ["log.example.net"],
  },
};

/** Sets of values that together render every part of the chart. */
const VARIANTS: readonly Values[] = [
  {},
  {
    ...CERT_MANAGER,
    console: {
      enabled: true,
      replicas: 2,
      readOnly: true,
      tls: { dnsNames: ["console.example.net"] },
      service: { type: "LoadBalancer", annotations: { a: "b" } },
      schemaRegistry: {
        url: "https://registry:8081",
        loginSecretName: "login",
        caSecretName: "registry-ca",
      },
      podAnnotations: { a: "b" },
      podLabels: { a: "b" },
      nodeSelector: { pool: "tools" },
      tolerations: [{ key: "tools", operator: "Exists" }],
    },
    replicas: 5,
    imagePullSecrets: [{ name: "pull" }],
    storageClassName: "gp3",
    featureLevelPin: 5,
    config: { "retention-age": "7d" },
    extraArgs: ["--log-format=json"],
    extraEnv: [{ name: "TZ", value: "UTC" }],
    extraVolumes: [{ name: "audit", emptyDir: {} }],
    extraVolumeMounts: [{ name: "audit", mountPath: "/var/log/proglog" }],
    service: { lb: true, annotations: { a: "b" } },
    archive: { credentialsSecretName: "s3" },
    kafka: {
      enabled: true,
      external: {
        enabled: true,
        host: "$(POD_NAME).example.net",
        annotations: { name: "$(POD_NAME).example.net" },
        loadBalancerSourceRanges: ["192.0.2.0/24"],
      },
    },
    serviceAccount: { annotations: { a: "b" } },
    networkPolicy: {
      egress: [{ ports: [{ port: 443 }] }],
      clients: [{ podSelector: { matchLabels: { app: "shop" } } }],
      consoleClients: [{ namespaceSelector: {} }],
      scrapers: [{ namespaceSelector: {} }],
      externalClients: [{ ipBlock: { cidr: "192.0.2.0/24" } }],
    },
    podAnnotations: { a: "b" },
    podLabels: { a: "b" },
    nodeSelector: { disk: "nvme" },
    tolerations: [{ key: "logs", operator: "Exists" }],
    affinity: { nodeAffinity: {} },
    priorityClassName: "system-cluster-critical",
    metrics: { serviceMonitor: { enabled: true, labels: { a: "b" } } },
    topologySpreadConstraints: [{
      maxSkew: 1,
      topologyKey: "zone",
      whenUnsatisfiable: "DoNotSchedule",
    }],
  },
  {
    ...CERT_MANAGER,
    console: { enabled: true, behindProxy: "https://example.net/proglog/" },
    kafka: {
      enabled: true,
      protocol: "plaintext",
      external: { enabled: true, type: "NodePort", host: "192.0.2.1" },
    },
  },
];

const DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions";

/**
 * The third-party resource kinds that the chart uses. Their stub definitions
 * accept any fields.
 */
const THIRD_PARTY_KINDS: readonly KubernetesObject[] = [
  { group: "cert-manager.io", kind: "Certificate" },
  { group: "monitoring.coreos.com", kind: "ServiceMonitor" },
];

testWith(
  helmProgram(),
  "the chart passes helm lint --strict",
  async () => {
    for (const values of VARIANTS) {
      await helm(["lint", "--strict", "--quiet", CHART], { values });
    }
  },
);

testWith(
  helmProgram(),
  "the chart passes the archive's credentials, and restricts egress only on request",
  async () => {
    const find = async (values: Values) => {
      const objects = await render(values);
      const getSpec = (kind: string) =>
        objects.find((it) => it.kind === kind && it.metadata.name === "proglog")
          ?.["spec"];
      const [{ envFrom }] = getSpec("StatefulSet").template.spec.containers;
      return { envFrom, ...getSpec("NetworkPolicy") };
    };
    const plain = await find({ archive: null });
    assert.equal(plain.envFrom, undefined);
    assert.deepEqual(plain.policyTypes, ["Ingress"]);
    const { envFrom, policyTypes, egress } = await find(VARIANTS[1]!);
    assert.deepEqual(envFrom, [{ secretRef: { name: "s3" } }]);
    assert.deepEqual(policyTypes, ["Ingress", "Egress"]);
    assert.deepEqual(egress.slice(1), [
      { ports: [{ port: 53 }, { port: 53, protocol: "UDP" }] },
      { ports: [{ port: 443 }] },
    ]);
  },
);

testWith(
  helmProgram(),
  "the chart pins the feature level only on request",
  async () => {
    const findPin = async (values: Values) => {
      const { spec } = (await render(values)).find(({ kind }) =>
        kind === "StatefulSet"
      )!;
      return spec.template.spec.containers[0].env
        .find(({ name }) => name === "PROGLOG_FEATURE_LEVEL_PIN")?.value;
    };
    assert.equal(await findPin({}), undefined);
    assert.equal(await findPin({ featureLevelPin: 2 }), "2");
  },
);

testWith(
  helmProgram(),
  "the chart opens the Kafka port only on request, and advertises each pod",
  async () => {
    assert.doesNotMatch(JSON.stringify(await render({ kafka: null })), /kafka/);
    const getFlags = async (kafka: Values) => {
      const objects = await render({ kafka: { enabled: true, ...kafka } });
      for (const { kind, spec } of objects) {
        if (kind !== "Service" && kind !== "NetworkPolicy") continue;
        assert.match(JSON.stringify(spec), /"kafka"/, kind);
      }
      const { spec } = objects.find(({ kind }) => kind === "StatefulSet")!;
      const args: string[] = spec.template.spec.containers[0].args;
      return args.filter((arg) => arg.includes("kafka")).join(" ");
    };
    assert.match(
      await getFlags({}),
      /^--kafka-addr=\[::\]:9092 --advertise-kafka-addr=\$\(POD_NAME\)\.\S+-headless\.\S+:9092$/,
    );
    assert.equal(
      await getFlags({ port: 9093, advertiseAddress: "$(POD_NAME).test:443" }),
      "--kafka-addr=[::]:9093 --advertise-kafka-addr=$(POD_NAME).test:443",
    );
  },
);

testWith(
  helmProgram(),
  "the chart gives each pod an external Kafka address that its certificate covers",
  async () => {
    const describe = async (values: Values) => {
      const objects = await render(values);
      const find = (kind: string, suffix = "") =>
        objects.filter((it) =>
          it.kind === kind && it.metadata.name.endsWith(suffix)
        );
      const [container] = find("StatefulSet")[0].spec.template.spec.containers;
      const { dnsNames, ipAddresses } = find("Certificate", "server")[0].spec;
      return {
        container,
        hosts: [...dnsNames, ...ipAddresses],
        services: find("Service", "external"),
        rule: find("NetworkPolicy", "proglog")[0].spec.ingress.at(-2),
      };
    };
    const balanced = await describe(VARIANTS[1]!);
    assert.equal(balanced.services.length, 5);
    for (const [index, { metadata, spec }] of balanced.services.entries()) {
      const pod = `proglog-${index}`;
      assert.equal(spec.selector["statefulset.kubernetes.io/pod-name"], pod);
      assert.equal(metadata.annotations.name, `${pod}.example.net`);
      assert.ok(balanced.hosts.includes(`${pod}.example.net`));
    }
    assert.deepEqual(balanced.rule, {
      ports: [{ port: "kafka-external" }],
      from: [{ ipBlock: { cidr: "192.0.2.0/24" } }],
    });
    const direct = await describe(VARIANTS[2]!);
    assert.ok(direct.hosts.includes("192.0.2.1"));
    assert.equal(direct.services[2].spec.ports[0].nodePort, 30092);
    assert.ok(direct.container.env.some(({ name }) => name === "POD_INDEX"));

    const inner = "proglog-2.proglog-headless.default.svc.cluster.local:9092";
    for (
      const [{ container }, ...expected] of [
        [balanced, `ssl ${inner}`, "ssl proglog-2.example.net:9094"],
        [direct, `plaintext ${inner}`, "ssl 192.0.2.1:30092"],
      ]
    ) {
      const [kafkaAddress, advertiseKafkaAddress] = substitute(container.args, {
        "$(POD_NAME)": "proglog-2",
        "$(POD_INDEX)": "2",
      }).flatMap((arg) => /kafka-addr=(.*)/.exec(arg)?.[1] ?? [])
        .map((text) => parseKafkaAddresses(text).value);
      const listeners = resolveKafkaListeners(
        { rpcAddress: { host: "::" }, kafkaAddress, advertiseKafkaAddress },
        "ssl",
      );
      assert.deepEqual(
        listeners.map((it) => `${it.protocol} ${formatEndpoint(it.address)}`),
        expected,
      );
      assert.deepEqual(
        listeners.map(({ bound }) => bound.port),
        container.ports.slice(-2).map(({ containerPort }) => containerPort),
      );
    }
  },
);

testWith(
  helmProgram(),
  "the chart rejects Kafka settings that would be unreachable or exposed",
  async () => {
    const external = (fields: Values) => ({
      kafka: { enabled: true, external: { enabled: true, ...fields } },
    });
    for (
      const [values, message] of [
        [external({}), /host must be the host/],
        [external({ host: "a.test" }), /must contain \$\(POD_NAME\)/],
        [
          external({ host: "a.test", type: "NodePort", firstNodePort: 30092 }),
          /must end in 0/,
        ],
        [{
          kafka: { enabled: true, protocol: "plaintext" },
          service: { lb: true },
        }, /would expose/],
      ]
    ) await assert.rejects(render(values), message);
  },
);

testWith(
  allOf(helmProgram(), kubernetes(), etcd()),
  "Kubernetes accepts every field of the chart without warnings",
  async () => {
    await ControlPlane.use(async (control) => {
      for (const crd of THIRD_PARTY_KINDS.map(stubDefinition)) {
        await control.api.create(DEFINITIONS, crd);
      }
      // The last variant has fixed node ports, which Kubernetes may assign to an earlier one.
      for (const [n, values] of [...VARIANTS.entries()].reverse()) {
        await control.helm(["install", `release-${n}`, CHART], values);
      }
      await checkGossipKey(control);
    });
  },
);

testWith(
  helmProgram(),
  "agents work with the certificates that the chart requests from cert-manager",
  async () => {
    const objects = await render(CERT_MANAGER);
    await Workspace.use(async (workspace) => {
      const directory = workspace.path("config");
      await Deno.remove(directory, { recursive: true });
      await Deno.mkdir(directory);
      await mountConfig(objects, directory);
      const agent = await workspace.agent({ args: ["--bootstrap"] });
      const address = ["--addr", `localhost:${agent.rpcPort}`];
      const { stdout, stderr } = await workspace.run([
        "produce",
        "hello",
        ...address,
      ]);
      assert.equal(stdout, "0\n", stderr);
    });
  },
);

/**
 * The pod networks to test. Most IPv4 containers have IPv6 disabled, and some
 * kernels lack it entirely.
 */
const POD_NETWORKS = [
  { family: "IPv4", address: "10.0.0.5", command: [] },
  { family: "IPv6", address: "fd00::5", command: [] },
  {
    family: "IPv4 on a kernel without IPv6",
    address: "10.0.0.5",
    command: [DEBIAN_PYTHON, join(INTEROP_DIRECTORY, "without_ipv6.py")],
  },
];
const START_TIMEOUT_MS = 60_000;

for (
  const { family, address, command } of scale({
    small: POD_NETWORKS.slice(0, 1),
    full: POD_NETWORKS,
  })
) {
  testWith(
    allOf(helmProgram(), namespaces(), pythonSeccomp(), curl()),
    `a pod with ${family} passes its readiness probe and supports kubectl exec`,
    async () => {
      const objects = await render({ ...CERT_MANAGER, replicas: 1 });
      await Workspace.use(async (workspace) => {
        const directory = workspace.path("config");
        await Deno.remove(directory, { recursive: true });
        await Deno.mkdir(directory);
        await mountConfig(objects, directory);
        const set = objects.find(({ kind }) => kind === "StatefulSet");
        const [container] = set?.["spec"].template.spec.containers;
        const args = substitute(container.args, {
          "$(POD_NAME)": "proglog-0",
          "$(POD_IP)": address,
          // This test has no DNS server and no other nodes.
          "dns:proglog-headless.default.svc.cluster.local": "dns:localhost",
          "/etc/proglog": directory,
          "/var/lib/proglog": workspace.path("volume"),
        });
        const env = { CONFIG_DIR: directory };
        const agent = [...command, ...program(), ...args];
        const pod = new Deno.Command("unshare", {
          args: ["--net", "sh", "-c", POD_NETWORK, address, ...agent],
          env,
          stdout: "null",
          stderr: "piped",
        }).spawn();
        const log = new Response(pod.stderr).text();
        const inside = (...command: string[]) =>
          new Deno.Command("nsenter", {
            args: [`--net=/proc/${pod.pid}/ns/net`, ...command],
            env,
          }).output();
        try {
          const host = address.includes(":") ? `[${address}]` : address;
          const url = `http://${host}:8402/readyz`;
          await until(
            "the pod is ready",
            async () => (await inside("curl", "-sf", url)).success,
            START_TIMEOUT_MS,
          );
          const { stdout } = await inside(...program(), "status");
          const text = new TextDecoder().decode(stdout);
          assert.match(text, /led by proglog-0/);
          pod.kill("SIGTERM");
          assert.equal((await pod.status).code, 0);
        } catch (cause) {
          pod.kill("SIGTERM");
          throw new Error(await log, { cause });
        }
      });
    },
  );
}

const POD_NETWORK = `
case $0 in
  *:*) ;;
  *) echo 1 > /proc/sys/net/ipv6/conf/all/disable_ipv6 ;;
esac
ip link set lo up && ip addr add "$0" dev lo && exec "$@"`;

function substitute(
  args: readonly string[],
  replacements: Readonly<Record<string, string>>,
): string[] {
  return args.map((arg) =>
    Object.entries(replacements).reduce(
      (text, [placeholder, value]) => text.replaceAll(placeholder, value),
      arg,
    )
  );
}

Deno.test("the chart has proglog's version and the ACL model of certs/", async () => {
  const read = (path: string) => Deno.readTextFile(join(CHART, path));
  const { version, appVersion } = parse(await read("Chart.yaml"));
  assert.deepEqual([version, appVersion], [VERSION, VERSION]);
  const model = await read("../../../certs/model.conf");
  assert.equal(await read("model.conf"), model);
});

/**
 * Checks that the gossip key survives upgrades and reinstallation. Nodes with
 * different keys could not communicate.
 */
async function checkGossipKey(control: ControlPlane): Promise<void> {
  const { name, namespace } = RELEASE;
  const path = `/api/v1/namespaces/${namespace}/secrets/${name}-gossip`;
  const keys = new Set<string>();
  const install = ["upgrade", "--install", name, CHART];
  for (const args of [install, install, ["uninstall", name], install]) {
    await control.helm(args, args === install ? CERT_MANAGER : undefined);
    keys.add((await control.api.get(path))["data"]["gossip.key"]);
  }
  assert.equal(keys.size, 1);
}

function stubDefinition({ group, kind }: KubernetesObject): KubernetesObject {
  const plural = `${kind.toLowerCase()}s`;
  const schema = {
    type: "object",
    "x-kubernetes-preserve-unknown-fields": true,
  };
  return {
    apiVersion: "apiextensions.k8s.io/v1",
    kind: "CustomResourceDefinition",
    metadata: { name: `${plural}.${group}` },
    spec: {
      group,
      scope: "Namespaced",
      names: { kind, plural },
      versions: [{
        name: "v1",
        served: true,
        storage: true,
        schema: { openAPIV3Schema: schema },
      }],
    },
  };
}

/**
 * Populates the /etc/proglog volume as a kubelet would once cert-manager has
 * issued the certificates.
 */
async function mountConfig(
  objects: readonly KubernetesObject[],
  directory: string,
): Promise<void> {
  const set = objects.find(({ kind }) => kind === "StatefulSet");
  const volume = set?.["spec"].template.spec.volumes
    .find(({ name }: { name: string }) => name === "config");
  const secrets = createSecrets(objects);
  for (const { configMap, secret } of volume.projected.sources) {
    const source = configMap === undefined
      ? secrets.get(secret.name)
      : objects.find(({ kind }) => kind === "ConfigMap")?.["data"];
    assert.ok(source, JSON.stringify({ configMap, secret }));
    const items: { key: string; path: string }[] = secret?.items ??
      Object.keys(source).map((key) => ({ key, path: key }));
    for (const { key, path } of items) {
      assert.equal(typeof source[key], "string", `${secret?.name} ${key}`);
      await Deno.writeTextFile(join(directory, path), source[key]);
    }
  }
}

/**
 * Returns the rendered secrets and those that cert-manager would create, by
 * name.
 */
function createSecrets(
  objects: readonly KubernetesObject[],
): Map<string, Record<string, string>> {
  const found = new Map<string, Record<string, string>>();
  const span = {
    notBeforeMs: Date.now() - DAY_MS,
    notAfterMs: Date.now() + DAY_MS,
    uris: [],
    hosts: [],
  };
  const ca = createCertificate({
    ...span,
    commonName: "issuer",
    use: { kind: "ca" },
  });
  for (const { kind, metadata, data, spec } of objects) {
    if (kind === "Secret") {
      const texts = Object.entries(data).map((
        [key, value],
      ) => [key, atob(`${value}`)]);
      found.set(metadata.name, Object.fromEntries(texts));
    }
    if (kind !== "Certificate") continue;
    const pair = createCertificate({
      ...span,
      commonName: spec.commonName,
      uris: spec.uris ?? [],
      hosts: [...spec.dnsNames ?? [], ...spec.ipAddresses ?? []],
      use: {
        kind: "leaf",
        server: spec.usages.includes("server auth"),
        client: spec.usages.includes("client auth"),
      },
    }, ca);
    found.set(spec.secretName, {
      "tls.crt": pair.certificatePem,
      "tls.key": pair.keyPem,
      "ca.crt": ca.certificatePem,
    });
  }
  return found;
}

testWith(
  helmProgram(),
  "the chart takes the Kafka rack from a label of the pod",
  async () => {
    const objects = await render({
      kafka: { enabled: true, rackLabel: "example.test/zone" },
    });
    const { spec } = objects.find(({ kind }) => kind === "StatefulSet")!;
    const { valueFrom } = spec.template.spec.containers[0].env.find((
      { name },
    ) => name === "PROGLOG_KAFKA_RACK");
    assert.equal(
      valueFrom.fieldRef.fieldPath,
      "metadata.labels['example.test/zone']",
    );
  },
);

testWith(
  helmProgram(),
  "the chart sets --kafka-defaults only on request",
  async () => {
    for (const defaults of [undefined, true]) {
      const objects = await render({ kafka: { enabled: true, defaults } });
      const { spec } = objects.find(({ kind }) => kind === "StatefulSet")!;
      const { args } = spec.template.spec.containers[0];
      assert.equal(args.includes("--kafka-defaults"), defaults === true);
    }
  },
);

testWith(
  helmProgram(),
  "the chart keeps names and tags that look like numbers or booleans",
  async () => {
    const values = {
      image: { tag: "20270109" },
      tls: { secretName: "2027" },
      console: { enabled: true },
    };
    const text = await helm(["template", "on", CHART], { values });
    const find = (field: string) => [
      ...new Set(text.match(new RegExp(`(?<=${field}: ).*`, "g"))),
    ];
    assert.deepEqual(find(" image"), ['"proglog:20270109"']);
    assert.deepEqual(find("/instance"), ['"on"']);
    assert.doesNotMatch(text, /name: 2027$/im);
    const dotted = await helm(["template", "log.prod", CHART]);
    assert.match(dotted, /^ {2}serviceName: log-prod-proglog-headless$/m);
  },
);

testWith(
  helmProgram(),
  "the chart renders values of another type as it renders those of the right type",
  async () => {
    const fill = (convert: (value: unknown) => unknown) => {
      const map = { on: convert(true) };
      const pod = { podLabels: map, podAnnotations: map, nodeSelector: map };
      const annotated = { annotations: map };
      const external = { enabled: true, host: "$(POD_NAME).example.net" };
      return {
        ...pod,
        extraArgs: ["--kafka-rack", convert(true)],
        extraEnv: [{ name: "A", value: convert(false) }],
        service: annotated,
        serviceAccount: annotated,
        kafka: { enabled: true, external: { ...external, ...annotated } },
        console: { enabled: true, ...pod, service: annotated },
        metrics: { serviceMonitor: { enabled: true, labels: map } },
      };
    };
    assert.deepEqual(
      await render(fill((it) => it)),
      await render(fill(String)),
    );

    const { paths } = readDefaults();
    const switches = paths.filter(([, value]) => typeof value === "boolean");
    assert.ok(switches.length >= 9, `${switches.length} switches`);
    for (const [path] of switches) {
      const template = (flag: string) =>
        helm([
          ...["template", RELEASE.name, CHART],
          ...["--set", "kafka.enabled=true,console.enabled=true"],
          ...[flag, `${path}=false`],
        ]);
      assert.equal(
        await template("--set-string"),
        await template("--set"),
        path,
      );
    }
    await assert.rejects(
      render({ kafka: { enabled: "nope" } }),
      /kafka.enabled must be true or false/,
    );
    assert.deepEqual(await render({ config: null }), await render());
    await assert.rejects(render({ policy: null }), /policy is empty/);
  },
);

testWith(
  helmProgram(),
  "the chart's selectors win over the labels of pods",
  async () => {
    const podLabels = { "app.kubernetes.io/name": "events", team: "a" };
    const values = { podLabels, console: { enabled: true, podLabels } };
    const specs = (await render(values)).map(({ spec }) => spec)
      .filter((spec) => spec?.template);
    assert.equal(specs.length, 2);
    for (const { selector, template } of specs) {
      const expected = { ...selector.matchLabels, team: "a" };
      assert.partialDeepStrictEqual(template.metadata.labels, expected);
    }
  },
);

testWith(
  helmProgram(),
  "the chart refuses values that it would not apply",
  async () => {
    const accepted = { global: { a: 1 }, enabled: true, "x-anchors": { a: 1 } };
    assert.deepEqual(await render(accepted), await render());
    for (const section of readDefaults().sections) {
      const values = section.reduceRight(
        (inner, key) => ({ [key]: inner }),
        { typo: 1 },
      );
      const path = [...section, "typo"].join(".");
      await assert.rejects(render(values), new RegExp(` ${path} is not a`));
    }
    const cases: [Values, RegExp][] = [
      [{ image: { tag: 1.1 } }, /image.tag has the number 1.1/],
      [{ podLabels: { version: 1 } }, /podLabels.version has the number 1/],
      [{ extraEnv: [{ name: "A", value: 83 }] }, /A in extraEnv has the/],
      [{ image: "proglog:1.0" }, /image must be a map/],
      [
        { storage: { size: "50Gi" } },
        /storage must be a single value, not a map/,
      ],
      [
        { kafka: { port: [9092] } },
        /kafka.port must be a single value, not a list/,
      ],
      [
        { extraArgs: "--fsync=never" },
        /extraArgs must be a list, not a single/,
      ],
      [{ console: { resources: "1Gi" } }, /console.resources must be a map/],
      [{ enabled: false }, /enabled=false has no effect/],
      [{ config: { "rpc-port": 1 } }, /config.rpc-port has no effect/],
      [{ extraEnv: [{ name: "PROGLOG_JOIN", value: "a" }] }, /passes --join/],
      [{ tls: { dnsNames: ["a"] } }, /tls.dnsNames has no effect/],
      [{ gossip: { secretName: "a" } }, /gossip.secretName has no effect/],
      [
        { console: { enabled: true, tls: { dnsNames: ["a"] } } },
        /console.tls.dnsNames has no effect/,
      ],
    ];
    for (const [values, message] of cases) {
      await assert.rejects(render(values), message);
    }
  },
);

testWith(
  helmProgram(),
  "a flag in extraArgs replaces the chart's own",
  async () => {
    const objects = await render({ extraArgs: ["--data-dir=/tmp/unused"] });
    const { spec } = objects.find(({ kind }) => kind === "StatefulSet");
    const { args } = spec.template.spec.containers[0];
    assert.deepEqual(
      args.filter((word: string) => word.startsWith("--data-dir")),
      ["--data-dir=/tmp/unused"],
    );
  },
);

/** Returns the leaves of values.yaml by their paths, and its maps with fixed keys. */
function readDefaults() {
  const [paths, sections] = [[], []];
  const visit = (value, keys: string[]) => {
    const isSection = value?.constructor === Object &&
      Object.keys(value).length > 0 &&
      !["resources", "issuerRef"].includes(keys.at(-1));
    if (!isSection) return paths.push([keys.join("."), value]);
    sections.push(keys);
    for (const key in value) visit(value[key], [...keys, key]);
  };
  visit(parse(Deno.readTextFileSync(join(CHART, "values.yaml"))), []);
  return { paths, sections };
}

testWith(
  helmProgram(),
  "the chart gives the console only the cluster's CA and a server's key",
  async () => {
    const listFiles = async (console: Values, values: Values = {}) => {
      const objects = await render({
        ...values,
        console: { enabled: true, ...console },
      });
      const { spec } = objects.find(({ kind }) => kind === "Deployment")!;
      const { sources } = spec.template.spec.volumes.at(-1).projected;
      return sources.flatMap(({ secret: { name, items } }) =>
        items.map(({ key, path }) => `${path}=${name}/${key}`)
      ).join(" ");
    };
    const ca = "ca.pem=proglog-tls/ca.pem";
    assert.equal(
      await listFiles({}),
      `${ca} server.pem=proglog-tls/server.pem server-key.pem=proglog-tls/server-key.pem`,
    );
    assert.equal(
      await listFiles({ tls: { secretName: "own" } }),
      `${ca} server.pem=own/tls.crt server-key.pem=own/tls.key`,
    );
    assert.equal(
      await listFiles({}, CERT_MANAGER),
      "ca.pem=proglog-server/ca.crt server.pem=proglog-console/tls.crt server-key.pem=proglog-console/tls.key",
    );
    assert.equal(await listFiles({ behindProxy: "https://a.test/" }), ca);
    for (
      const [console, message] of [
        [{ behindProxy: "http://a.test/" }, /must be the https:\/\/ URL/],
        [
          { behindProxy: "https://a.test/", tls: { secretName: "own" } },
          /has no effect with console.behindProxy/,
        ],
        [{ schemaRegistry: { loginSecretName: "a" } }, /url must name/],
      ]
    ) await assert.rejects(listFiles(console), message);
  },
);

testWith(
  helmProgram(),
  "the chart keeps the console's pods apart from the nodes, and lets them reach the nodes",
  async () => {
    for (const console of [null, {}]) {
      assert.doesNotMatch(JSON.stringify(await render({ console })), /console/);
    }
    const objects = await render(VARIANTS[1]!);
    const find = (kind: string, name: string) =>
      objects.find((it) => it.kind === kind && it.metadata.name === name)!.spec;
    const { labels } = find("Deployment", "proglog-console").template.metadata;
    const selectsConsole = (selector: Values) =>
      Object.entries(selector).every(([key, value]) => labels[key] === value);
    const selecting = objects.filter(({ spec }) => {
      const selector = spec?.selector ?? spec?.podSelector;
      return selector && selectsConsole(selector.matchLabels ?? selector);
    });
    assert.deepEqual(
      selecting.map(({ kind, metadata }) => `${kind} ${metadata.name}`).sort(),
      ["Deployment", "NetworkPolicy", "Service"]
        .map((kind) => `${kind} proglog-console`),
    );
    const rules = find("NetworkPolicy", "proglog").ingress.filter((
      { from: [{ podSelector }] },
    ) => podSelector && selectsConsole(podSelector.matchLabels));
    assert.deepEqual(rules.map(({ ports }) => ports), [[{ port: "rpc" }]]);
    const { dnsNames, usages } = find("Certificate", "proglog-console");
    assert.ok(dnsNames.includes("console.example.net"));
    assert.ok(!usages.includes("client auth"));
  },
);
