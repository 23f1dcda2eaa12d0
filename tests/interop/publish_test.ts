/**
 * Publishes a release to registries on loopback with the tasks of the release workflow,
 * and installs each part from there.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { VERSION } from "../../net/version.ts";
import { readCodeBlocks } from "../support/code_blocks.ts";
import { allOf, type Requirement, testWith } from "../support/requirements.ts";
import {
  helmProgram,
  namespaces,
  releaseTools,
  verdaccio,
} from "./programs.ts";
import {
  installFakeGh,
  pushBaseImage,
  startNpmRegistry,
  startOciRegistry,
} from "./publish/registries.ts";
import { Shell } from "./publish/shell.ts";

const ROOT = join(import.meta.dirname ?? ".", "..", "..");
const REPOSITORY = "https://github.invalid/Owner/proglog";
const TASK = `"${Deno.execPath()}" task --quiet --config "${ROOT}/deno.json"`;
/** GitHub allows capitals in an owner's name, and registries do not. */
const NAMES = `--image $OCI/Owner/proglog --repository ${REPOSITORY}`;
const PUBLISH = `${TASK} release:publish "$PWD/release" ${NAMES} \\
  --charts $OCI/Owner/charts --npm-registry $NPM \\
  --public-key "$PWD/minisign.pub" --outputs "$PWD/outputs"`;
const IMAGE = `$OCI/owner/proglog:${VERSION}`;

const AMD64: Requirement = {
  name: "an amd64 machine",
  isMet: Deno.build.arch === "x86_64",
  remedy: "run the test on amd64",
};

/** The steps of the test, in order. Each depends on the earlier ones. */
const STEPS: Readonly<Record<string, (shell: Shell) => Promise<void>>> = {
  "a wrong key, a damaged file or another image stops the task": refuseBadInput,
  "repeated runs complete a release that failed halfway": publishAfterFailures,
  "different content under the published version is refused":
    refuseOtherContent,
  "the manual's commands verify the files, and detect tampering":
    verifyDownloads,
  "the index has both platforms, each with the licence notices": inspectImage,
  "the amd64 image serves records": runImage,
  "the arm64 image serves records under emulation": emulateImage,
  "the arm64 executable has the same runtime and program":
    compareArm64Executable,
  "npm installs the program and the client": installPackages,
  "the chart uses the published image": renderChart,
};

testWith(
  allOf(AMD64, namespaces(), releaseTools(), helmProgram(), verdaccio()),
  "deno task release:publish publishes a release that can be installed",
  async (context) => {
    await using stack = new AsyncDisposableStack();
    const shell = new Shell(
      Deno.makeTempDirSync({ prefix: "proglog_publish_" }),
    );
    stack.defer(() => Deno.remove(shell.directory, { recursive: true }));
    installFakeGh(shell);
    await startOciRegistry(shell, stack);
    await startNpmRegistry(shell, stack);
    await pushBaseImage(shell);
    shell.env.MINISIGN_SECRET_KEY = await shell.run(
      "minisign -G -W -p minisign.pub -s minisign.key >&2 && cat minisign.key",
    );
    await shell.run(`${TASK} release "$PWD/release" ${NAMES}`);
    for (const [name, step] of Object.entries(STEPS)) {
      await context.step(name, () => step(shell));
    }
  },
);

/** Runs a script that must fail with a message, and returns its output. */
async function assertFails(
  shell: Shell,
  script: string,
  message: RegExp,
): Promise<string> {
  const { code, stdout, stderr } = await shell.attempt(script);
  assert.notEqual(code, 0, stdout);
  assert.match(stdout + stderr, message);
  return stdout;
}

/** Returns the number of parts that a run has published, and the number that it has skipped. */
function countParts(output: string): { published: number; skipped: number } {
  return {
    published: output.match(/^Published: /gm)?.length ?? 0,
    skipped: output.match(/^Already published: /gm)?.length ?? 0,
  };
}

async function refuseBadInput(shell: Shell): Promise<void> {
  await shell.run("minisign -G -W -p other.pub -s other.key");
  await assertFails(
    shell,
    `MINISIGN_SECRET_KEY=$(cat other.key) ${PUBLISH}`,
    /the secret key must belong to \S+minisign\.pub/,
  );
  await assertFails(
    shell,
    `mkdir damaged && cp -r release damaged && cd damaged && echo >>release/LICENSE && ${PUBLISH}`,
    /LICENSE does not match SHA256SUMS/,
  );
  await assertFails(
    shell,
    `${PUBLISH} --image $OCI/other/proglog`,
    /its chart uses the image \S+\/owner\/proglog\./,
  );
  // A failed look-up must not count as a version that is not yet published.
  await assertFails(
    shell,
    `DOCKER_CONFIG=$PWD/none ${PUBLISH}`,
    /skopeo inspect.*unauthorized/s,
  );
  assert.equal(
    await shell.run("ls registry/docker/registry/v2/repositories"),
    "library",
  );
}

async function publishAfterFailures(shell: Shell): Promise<void> {
  const first = await assertFails(
    shell,
    `NPM_TOKEN=expired ${PUBLISH}`,
    /npm publish.*E401/s,
  );
  assert.deepEqual(countParts(first), { published: 2, skipped: 0 });
  const digest = await shell.run(
    `skopeo inspect --tls-verify=false --format '{{.Digest}}' docker://${IMAGE}`,
  );
  const second = await assertFails(
    shell,
    `FAKE_GH_FAILS=LICENSE ${PUBLISH}`,
    /HTTP 502/,
  );
  assert.deepEqual(countParts(second), { published: 2, skipped: 2 });
  assert.equal(await shell.run("cat github.draft"), "true");

  // A repeated workflow starts on a new machine, and builds the release again.
  await shell.run(`rm -r release && ${TASK} release "$PWD/release" ${NAMES}`);
  assert.deepEqual(countParts(await shell.run(PUBLISH)), {
    published: 1,
    skipped: 4,
  });
  assert.equal(
    await shell.run("diff -r release github && cat github.draft"),
    "false",
  );
  assert.deepEqual(countParts(await shell.run(`rm outputs && ${PUBLISH}`)), {
    published: 0,
    skipped: 5,
  });
  assert.equal(
    await shell.run("cat outputs"),
    `image=${shell.env.OCI}/owner/proglog\ndigest=${digest}\n` +
      `sbom=${shell.directory}/release/proglog-${VERSION}.cdx.json`,
  );
}

async function refuseOtherContent(shell: Shell): Promise<void> {
  const { code, stdout, stderr } = await shell.attempt(`
    mkdir changed && cp -r release minisign.pub changed && cd changed/release
    for archive in *.tgz; do
      mkdir files && tar -xzf $archive -C files && echo changed >>$(echo files/*)/README.md
      tar -czf $archive -C files $(ls files) && rm -r files
    done
    rm SHA256SUMS* && sha256sum * >../sums && mv ../sums SHA256SUMS && cd ..
    ${PUBLISH}`);
  assert.deepEqual({ code, stdout }, { code: 1, stdout: "" });
  assert.match(stderr, /already published with different content/);
  assert.deepEqual(stderr.match(/(?<=^ {2})\S+(?= has )/gm), [
    `${shell.env.OCI}/owner/proglog:${VERSION}`,
    `${shell.env.OCI}/owner/charts/proglog:${VERSION}`,
    `@proglog/client@${VERSION}`,
    `proglog@${VERSION}`,
    `${REPOSITORY}/releases/tag/v${VERSION}`,
  ]);
  await shell.run("diff -r release github");
}

async function verifyDownloads(shell: Shell): Promise<void> {
  const blocks = await readCodeBlocks("docs/reference/installation.md");
  const { code } = blocks.find(({ name }) => name === "verify-release")!;
  const executable = `proglog-${VERSION}-linux-amd64`;
  // The commands run without -e, as in a user's shell.
  const verifyAfter = (
    change: string,
  ) => `cd $(mktemp -d -p .) && cp ../github/{SHA256SUMS*,${executable}} ../minisign.pub .
    ${change}
    set +e
    ${code}`;
  assert.match(
    await shell.run(verifyAfter("")),
    new RegExp(`^${executable}: OK$`, "m"),
  );
  const tamper = `echo >>${executable}`;
  await assertFails(shell, verifyAfter(tamper), /linux-amd64: FAILED/);
  await assertFails(
    shell,
    verifyAfter(`${tamper} && sha256sum ${executable} >SHA256SUMS`),
    /Signature verification failed/,
  );
  await assertFails(
    shell,
    verifyAfter(`rm ${executable}`),
    /no file was verified/,
  );
}

/** Pulls the image of each platform into a container that is named after its architecture. */
async function inspectImage(shell: Shell): Promise<void> {
  const inspect = async (flags: string) =>
    JSON.parse(
      await shell.run(
        `skopeo inspect --tls-verify=false ${flags} docker://${IMAGE}`,
      ),
    );
  const { manifests } = await inspect("--raw");
  assert.deepEqual(
    manifests.map(({ platform }) => `${platform.os}/${platform.architecture}`),
    ["linux/amd64", "linux/arm64"],
  );
  const { config } = await inspect("--raw --config");
  assert.equal(config.Labels["org.opencontainers.image.source"], REPOSITORY);
  assert.deepEqual(config.Healthcheck.Test, [
    "CMD",
    "proglog",
    "status",
    "--check",
    "--live",
  ]);
  await shell.run("buildah rmi --all --force");
  for (const arch of ["amd64", "arm64"]) {
    await shell.run(`
      buildah from --quiet --pull-always --tls-verify=false --arch ${arch} --name ${arch} ${IMAGE}
      root=$(buildah mount ${arch})
      cmp release/THIRD_PARTY_NOTICES $root/usr/local/lib/proglog/THIRD_PARTY_NOTICES
      cmp release/LICENSE $root/usr/local/lib/proglog/LICENSE
      test -s $root/usr/share/doc/netcat-openbsd/copyright`);
  }
}

/** Returns a command that runs a script in a new network namespace, and ends its processes. */
function isolate(shell: Shell, script: string): string {
  const file = Deno.makeTempFileSync({ dir: shell.directory });
  Deno.writeTextFileSync(file, `ip link set lo up\n${script}`);
  return `timeout --signal=KILL 30m unshare --net --pid --kill-child --mount-proc bash -eu ${file}`;
}

async function runImage(shell: Shell): Promise<void> {
  const output = await shell.run(isolate(
    shell,
    `buildah run amd64 -- bash -euc '
      id -u
      stat -c "%a %u" /tmp /var/lib/kafka/data /etc/kafka
      proglog-entrypoint agent --kafka-env >&2 &
      until nc -z localhost 9092; do kill -0 $!; sleep 0.2; done
      kafka-topics.sh --bootstrap-server localhost:9092 --create --topic events >&2
      proglog status --check --live >&2
      proglog produce --topic events one >&2
      proglog consume --topic events
      kill $! && wait $!'`,
  ));
  assert.equal(output, "65532\n1777 0\n1777 0\n775 65532\none");
}

async function emulateImage(shell: Shell): Promise<void> {
  // The kernel cannot start arm64 programs, so the emulator replaces the launcher script.
  const output = await shell.run(isolate(
    shell,
    `root=$(buildah mount arm64)
    package=$root/usr/local/lib/proglog
    emulate() { qemu-aarch64-static -L $root "$@"; }
    proglog() {
      emulate $package/node_modules/@deno/linux-arm64-glibc/deno run -A --no-config \\
        $package/proglog.mjs "$@"
    }
    mkdir arm64 && export HOME=$PWD/arm64 && unset CONFIG_DIR DENO_DIR
    emulate $root/usr/bin/uname -m
    proglog certs init >&2
    proglog agent >&2 &
    until emulate $root/usr/bin/nc -z 127.0.0.1 8400; do kill -0 $!; sleep 2; done
    proglog produce --timeout 2m zero one two
    proglog consume --timeout 2m --offset 1`,
  ));
  assert.equal(output, "aarch64\n0..2\none\ntwo");
}

async function compareArm64Executable(shell: Shell): Promise<void> {
  // The script's header gives the offset of the gzip members, which continue to the end.
  await shell.run(`
    package=$(buildah mount arm64)/usr/local/lib/proglog
    executable=github/proglog-${VERSION}-linux-arm64
    offset=$(grep -a -m1 -Po '^runtime_from=\\K\\d+' $executable)
    tail -c +$offset $executable | gzip -d |
      cmp - <(cat $package/node_modules/@deno/linux-arm64-glibc/deno $package/proglog.mjs)`);
}

async function installPackages(shell: Shell): Promise<void> {
  await shell.run(`
    mkdir project && cd project && echo {} >package.json
    npm install --registry $NPM --no-audit proglog @proglog/client`);
  for (const name of ["proglog", "@proglog/client"]) {
    const url = await shell.run(
      `npm view --registry $NPM ${name} repository.url`,
    );
    assert.equal(url, `git+${REPOSITORY}.git`);
  }
  const { code } = (await readCodeBlocks("README.md")).find(({ name }) =>
    name === "jobs.mjs"
  )!;
  Deno.writeTextFileSync(join(shell.directory, "project/jobs.mjs"), code);
  const output = await shell.run(isolate(
    shell,
    `cd project && export HOME=$PWD PATH=$PWD/node_modules/.bin:$PATH && unset CONFIG_DIR
    proglog certs init >&2
    proglog agent >&2 &
    until proglog status --check >&2; do kill -0 $!; sleep 0.2; done
    node jobs.mjs`,
  ));
  assert.equal(output, "sent to ada@example.com");
}

async function renderChart(shell: Shell): Promise<void> {
  const manifests = await shell.run(`
    helm pull --plain-http oci://$OCI/owner/charts/proglog --version ${VERSION} >&2
    helm template proglog proglog-${VERSION}.tgz --set console.enabled=true`);
  const images = new Set(manifests.match(/(?<=^ +image: "?)[^"\s]+/gm));
  assert.deepEqual([...images], [`${shell.env.OCI}/owner/proglog:${VERSION}`]);
}
