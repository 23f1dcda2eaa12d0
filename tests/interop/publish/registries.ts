/**
 * Starts the registries of a release on loopback. Each requires a login, and each function
 * configures the shell's programs to use only files in the shell's directory.
 */
import { join } from "node:path";
import { freePort } from "../../support/free_port.ts";
import { until } from "../../support/serf_agent.ts";
import { cacheDirectory, verdaccio } from "../programs.ts";
import type { Shell } from "./shell.ts";

const USER = "owner";
const PASSWORD = "test-password";
const START_TIMEOUT_MS = 120_000;

/**
 * Starts an OCI registry, and sets OCI to its address. The login is stored where
 * `docker login` stores it, and the registry also stands in for Docker Hub.
 */
export async function startOciRegistry(
  shell: Shell,
  stack: AsyncDisposableStack,
): Promise<void> {
  const address = `127.0.0.1:${await freePort()}`;
  const path = (name: string) => join(shell.directory, name);
  const hash = await shell.run(
    `perl -e 'print crypt("${PASSWORD}", q($2b$04$) . "." x 22)'`,
  );
  Deno.writeTextFileSync(path("htpasswd"), `${USER}:${hash}\n`);
  Deno.writeTextFileSync(
    path("registry.yaml"),
    JSON.stringify({
      version: "0.1",
      http: { addr: address },
      storage: { filesystem: { rootdirectory: path("registry") } },
      auth: { htpasswd: { realm: "test", path: path("htpasswd") } },
    }),
  );
  Deno.mkdirSync(path("docker"));
  Deno.writeTextFileSync(
    path("docker/config.json"),
    JSON.stringify({
      auths: { [address]: { auth: btoa(`${USER}:${PASSWORD}`) } },
    }),
  );
  Deno.writeTextFileSync(
    path("registries.conf"),
    `[[registry]]\nprefix = "docker.io"\nlocation = "${address}"\ninsecure = true\n`,
  );
  // Unlike overlay, the driver vfs works on every file system.
  Deno.writeTextFileSync(
    path("storage.conf"),
    `[storage]\ndriver = "vfs"\ngraphroot = "${path("images")}"\nrunroot = "${
      path("run")
    }"\n`,
  );
  Object.assign(shell.env, {
    OCI: address,
    BUILDAH_ISOLATION: "chroot",
    CONTAINERS_REGISTRIES_CONF: path("registries.conf"),
    CONTAINERS_STORAGE_CONF: path("storage.conf"),
    DOCKER_CONFIG: path("docker"),
    HELM_CACHE_HOME: path("helm"),
    HELM_CONFIG_HOME: path("helm"),
  });
  stack.use(shell.start("docker-registry serve registry.yaml", "registry.log"));
  await untilListening(shell, address);
}

/** Builds a minimal Debian for both architectures, and stores it as the Dockerfile's base. */
export async function pushBaseImage(shell: Shell): Promise<void> {
  // The variant "extract" runs no program of the new system, so it needs no emulator.
  await shell.run(`
    cache="${cacheDirectory("debian_12")}" && mkdir -p "$cache"
    bootstrap() {
      [ ! -e "$cache/$1.tar" ] || return 0
      mmdebstrap --quiet --arch=$1 "\${@:2}" bookworm $1.tar
      mv $1.tar "$cache/$$.tar" && mv "$cache/$$.tar" "$cache/$1.tar"
    }
    bootstrap amd64 --variant=apt
    bootstrap arm64 --variant=extract --include='?essential' \\
      --hook-dir=/usr/share/mmdebstrap/hooks/merged-usr
    buildah manifest create base
    for arch in amd64 arm64; do
      container=$(buildah from --arch $arch scratch)
      buildah add --quiet $container "$cache/$arch.tar" /
      buildah config --arch $arch --env PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin $container
      buildah commit --quiet --rm --manifest base $container
    done
    buildah manifest push --quiet --all --rm --tls-verify=false base docker://$OCI/library/debian:12-slim
    buildah rmi --all`);
}

/**
 * Starts an npm registry, and sets NPM to its URL and NPM_TOKEN to a valid token. The
 * registry reads other packages than proglog's from the machine's registry.
 */
export async function startNpmRegistry(
  shell: Shell,
  stack: AsyncDisposableStack,
): Promise<void> {
  const address = `127.0.0.1:${await freePort()}`;
  const path = (name: string) => join(shell.directory, name);
  const own = { access: "$all", publish: "$authenticated" };
  Deno.writeTextFileSync(
    path("verdaccio.yaml"),
    JSON.stringify({
      storage: path("packages"),
      auth: { htpasswd: { file: path("npm_users") } },
      uplinks: {
        upstream: { url: await shell.run("npm config get registry") },
      },
      packages: {
        "proglog": own,
        "@proglog/*": own,
        "**": { access: "$all", proxy: "upstream" },
      },
      web: { enable: false },
    }),
  );
  stack.use(
    shell.start(
      `${verdaccio().path} --config verdaccio.yaml --listen ${address}`,
      "verdaccio.log",
    ),
  );
  await untilListening(shell, address);
  const response = await fetch(
    `http://${address}/-/user/org.couchdb.user:${USER}`,
    {
      method: "PUT",
      headers: { "content-type": "application/json" },
      body: JSON.stringify({ name: USER, password: PASSWORD }),
    },
  );
  Deno.writeTextFileSync(
    path("npmrc"),
    `//${address}/:_authToken=\${NPM_TOKEN}\n`,
  );
  Object.assign(shell.env, {
    NPM: `http://${address}`,
    NPM_TOKEN: (await response.json()).token,
    // npx exports these names in lower case, and those would override upper-case ones.
    npm_config_cache: path("npm_cache"),
    npm_config_registry: `http://${address}`,
    npm_config_userconfig: path("npmrc"),
  });
}

/**
 * Puts a fake `gh` on the path, because GitHub's server cannot run here. It keeps the files
 * of one release in the folder "github".
 */
export function installFakeGh(shell: Shell): void {
  shell.env.PATH = `${join(import.meta.dirname!, "bin")}:${
    Deno.env.get("PATH")
  }`;
  shell.env.FAKE_GH_RELEASE = join(shell.directory, "github");
}

async function untilListening(shell: Shell, address: string): Promise<void> {
  const isListening = async () =>
    (await shell.attempt(`: </dev/tcp/${address.replace(":", "/")}`)).code ===
    0;
  await until(`${address} listens`, isListening, START_TIMEOUT_MS);
}
