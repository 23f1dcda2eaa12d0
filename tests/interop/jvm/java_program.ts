/** Compiles Java programs, and runs them as clients of a cluster with TLS. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { delimiter } from "node:path";
import { fileURLToPath } from "node:url";
import type { ClientSettings } from "../kafka/cluster.ts";
import { cacheDirectory } from "../programs.ts";
import { type Jars, javaArguments } from "./maven.ts";

/** The source of `Harness`, which is compiled with every program. */
const HARNESS = new URL("Harness.java", import.meta.url);

/** Compiled Java classes and their dependencies. */
export class JavaProgram {
  readonly classPath: string;

  /** Compiles source files, unless the cache already holds their classes. */
  static async compile(jars: Jars, ...sources: URL[]): Promise<JavaProgram> {
    const paths = [HARNESS, ...sources].map((url) => fileURLToPath(url));
    const hash = createHash("sha256").update(jars.classPath);
    for (const path of paths) hash.update(await Deno.readFile(path));
    const classes = cacheDirectory(
      `classes-${hash.digest("hex").slice(0, 12)}`,
    );
    if (!existsSync(classes)) await compileInto(classes, jars, paths);
    return new JavaProgram(classes + delimiter + jars.classPath);
  }

  private constructor(classPath: string) {
    this.classPath = classPath;
  }

  /**
   * Returns the command line that runs a main class, starting with `java`. The
   * program reads `settings` with `Harness.settings()`.
   */
  commandLine(
    mainClass: string,
    settings: ClientSettings,
    ...args: string[]
  ): string[] {
    const properties = Object.entries(settings)
      .map(([key, value]) => `-Dclient.${key}=${value}`);
    const java = javaArguments(this.classPath);
    return ["java", ...properties, ...java, mainClass, ...args];
  }
}

/** Creates `directory` atomically, because tests may compile concurrently. */
async function compileInto(
  directory: string,
  { classPath }: Jars,
  paths: readonly string[],
): Promise<void> {
  const staging = `${directory}-${crypto.randomUUID()}`;
  const quickStart = ["-J-XX:TieredStopAtLevel=1", "-J-XX:+UseSerialGC"];
  try {
    const { success, stderr } = await new Deno.Command("javac", {
      args: [...quickStart, "-proc:none", "-cp", classPath, "-d", staging]
        .concat(paths),
    }).output();
    assert.ok(success, new TextDecoder().decode(stderr));
    await Deno.rename(staging, directory);
  } catch (error) {
    if (existsSync(staging)) await Deno.remove(staging, { recursive: true });
    if (!existsSync(directory)) throw error;
  }
}
