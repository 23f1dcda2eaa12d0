/**
 * Builds and runs the last stage of deploy/docker/Dockerfile without a
 * container runtime, using the host's /usr in place of the base image. Each
 * container has its own root directory, volumes, user and environment. Requires
 * root.
 */
import { join } from "node:path";
import { installProgram } from "../install_program.ts";

const DOCKERFILE = join(
  import.meta.dirname ?? ".",
  "../../../../deploy/docker/Dockerfile",
);
const PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/** The files that a container runtime mounts into every container. */
const MOUNTED_FILES = ["/etc/resolv.conf", "/etc/hosts"];

/**
 * A shell script that enters a container. Its arguments are the root directory,
 * "ro" or "rw", the user, the volumes as "from:to", "--", and the command.
 */
const ENTER = `set -e
root=$1 mode=$2 user=$3
shift 3
mount --bind "$root" "$root"
mount --bind /usr "$root/usr"
mount -o remount,bind,ro "$root/usr"
mount --bind "$root/.local" "$root/usr/local/bin"
mount --bind /proc "$root/proc"
mount --rbind /dev "$root/dev"
while [ "$1" != -- ]; do
  mount --bind "\${1%%:*}" "$root/\${1#*:}"
  shift
done
shift
rights=
if [ "$mode" = ro ]; then
  mount -o remount,bind,ro "$root"
  rights="--no-new-privs --bounding-set=-all --inh-caps=-all"
fi
exec chroot "$root" setpriv --reuid "$user" --regid "$user" --groups "$user" \\
  $rights env -i "$@"
`;

/** A bind mount from the host into a container. */
export interface Volume {
  /** The path on the host. */
  readonly from: string;
  /** The path in the container. */
  readonly to: string;
}

/** Options for `Image.start()`. */
export interface ContainerOptions {
  /** The network namespace to run in. */
  readonly namespace: string;
  /** Replaces the image's entry point. */
  readonly entrypoint?: readonly string[];
  readonly args: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
  readonly volumes?: readonly Volume[];
  readonly user?: number;
  readonly stdin?: "piped" | "null";
}

/** A container image, stored as a root directory on the host. */
export class Image {
  readonly #root: string;
  #env: Record<string, string> = { PATH };
  #user = "0";
  #entrypoint: string[] = [];
  /** The command of the HEALTHCHECK instruction. */
  healthCheck: string[] = [];

  private constructor(root: string) {
    this.#root = root;
  }

  /**
   * Builds the image in `directory` by applying the instructions of the
   * Dockerfile.
   */
  static async build(directory: string): Promise<Image> {
    const image = new Image(directory);
    for (const path of ["usr", "proc", "dev", "tmp", "etc", ".local"]) {
      await Deno.mkdir(join(directory, path), { recursive: true });
    }
    for (const path of ["bin", "sbin", "lib", "lib64"]) {
      await Deno.symlink(`usr/${path}`, join(directory, path));
    }
    for (const path of MOUNTED_FILES) {
      await Deno.writeTextFile(join(directory, path), "");
    }
    for (const line of await readLastStage()) {
      await image.#applyInstruction(line);
    }
    return image;
  }

  async #applyInstruction(line: string): Promise<void> {
    const [instruction = ""] = line.split(" ");
    const rest = line.slice(instruction.length).trim();
    switch (instruction) {
      case "COPY":
        if (!rest.endsWith(" /usr/local/bin/proglog")) break;
        return await installProgram(join(this.#root, ".local"));
      case "RUN":
        return await this.#run(["sh", "-c", rest]);
      case "ENV":
        for (const pair of rest.split(/\s+/)) {
          const [name = "", value = ""] = pair.split("=");
          this.#env[name] = value;
        }
        return;
      case "USER":
        this.#user = rest.split(":")[0] ?? "";
        return;
      case "HEALTHCHECK":
        this.healthCheck = JSON.parse(rest.slice(rest.indexOf("[")));
        return;
      case "ENTRYPOINT":
        this.#entrypoint = JSON.parse(rest);
        return;
      case "CMD":
      case "EXPOSE":
      case "VOLUME":
        return;
    }
    throw new Error(`${DOCKERFILE}: unsupported instruction "${line}"`);
  }

  async #run(command: readonly string[]): Promise<void> {
    const enter = this.#enter({ mode: "rw", volumes: [], user: this.#user });
    const { success, stderr } = await new Deno.Command("unshare", {
      args: ["--mount", ...enter, ...formatEnv(this.#env), ...command],
    }).output();
    const reason = new TextDecoder().decode(stderr);
    if (!success) throw new Error(`${command.join(" ")}: ${reason}`);
  }

  /** Runs the entry point in a container with a read-only root directory. */
  start(options: ContainerOptions): Deno.ChildProcess {
    const { namespace, args, env = {}, volumes = [] } = options;
    for (const { to } of volumes) this.#makeMountPoint(to);
    const user = `${options.user ?? this.#user}`;
    return new Deno.Command("ip", {
      args: [
        ...["netns", "exec", namespace],
        ...this.#enter({ mode: "ro", volumes, user }),
        ...formatEnv({ ...this.#env, ...env }),
        ...options.entrypoint ?? this.#entrypoint,
        ...args,
      ],
      stdin: options.stdin ?? "null",
      stdout: "piped",
      stderr: "piped",
    }).spawn();
  }

  #makeMountPoint(path: string): void {
    if (MOUNTED_FILES.includes(path)) return;
    Deno.mkdirSync(join(this.#root, path), { recursive: true });
  }

  #enter(
    { mode, volumes, user }: {
      mode: "ro" | "rw";
      volumes: readonly Volume[];
      user: string;
    },
  ): string[] {
    const mounts = volumes.map(({ from, to }) => `${from}:${to}`);
    const args = [this.#root, mode, user, ...mounts, "--"];
    return ["sh", "-c", ENTER, "enter", ...args];
  }
}

/**
 * Returns the instructions of the Dockerfile's last stage, with comments
 * removed and continuation lines joined.
 */
async function readLastStage(): Promise<string[]> {
  const text = await Deno.readTextFile(DOCKERFILE);
  const [last = ""] = text.split(/^FROM .*$/m).slice(-1);
  return last.replaceAll(/^#.*$/gm, "").replaceAll(/\\\n\s*/g, "").split("\n")
    .filter((line) => line !== "");
}

function formatEnv(env: Readonly<Record<string, string>>): string[] {
  return Object.entries(env).map(([name, value]) => `${name}=${value}`);
}
