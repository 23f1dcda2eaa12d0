/**
 * The only way to skip a test. A test declares what it needs from the machine. If
 * that is missing, the test is skipped with the reason in its name, or fails if
 * `TEST_NO_SKIP` is set, as it is in CI.
 */

/** Something that a test needs and a machine may lack: a program or a privilege. */
export interface Requirement {
  readonly name: string;
  readonly isMet: boolean;
  /** How to meet the requirement, such as "apt-get install curl". */
  readonly remedy: string;
}

type TestFunction = (context: Deno.TestContext) => void | Promise<void>;

/** Declares a test that runs only if the requirement is met. */
export function testWith(
  requirement: Requirement,
  name: string,
  fn: TestFunction,
): void {
  Deno.test(define(requirement, name, fn));
}

/** Runs a step of a test only if the requirement is met. */
export function stepWith(
  context: Deno.TestContext,
  requirement: Requirement,
  name: string,
  fn: TestFunction,
): Promise<boolean> {
  return context.step(define(requirement, name, fn));
}

function define(requirement: Requirement, name: string, fn: TestFunction) {
  if (requirement.isMet) return { name, fn };
  const reason = `needs ${requirement.name}: ${requirement.remedy}`;
  if (!Deno.env.get("TEST_NO_SKIP")) {
    return { name: `${name} [${reason}]`, ignore: true, fn };
  }
  return {
    name,
    fn() {
      throw new Error(`TEST_NO_SKIP is set, and this test ${reason}`);
    },
  };
}

/** Combines requirements. The result names only those that are not met. */
export function allOf(...requirements: readonly Requirement[]): Requirement {
  const unmet = requirements.filter(({ isMet }) => !isMet);
  return {
    name: unmet.map(({ name }) => name).join(", "),
    isMet: unmet.length === 0,
    remedy: unmet.map(({ remedy }) => remedy).join("; "),
  };
}

/** Reports whether a command exists and exits with status 0. */
export function succeeds(command: string, args: string[]): boolean {
  try {
    return new Deno.Command(command, { args, stdout: "null", stderr: "null" })
      .outputSync().success;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return false;
    throw error;
  }
}

/** Requires that the test runs on Linux. */
export const LINUX: Requirement = {
  name: "Linux",
  isMet: Deno.build.os === "linux",
  remedy: "run the test on Linux",
};

/** Requires that the test runs as root. */
export const ROOT_USER: Requirement = {
  name: "root",
  isMet: Deno.uid() === 0,
  remedy: "run the test as root",
};

/**
 * Returns the requirement that a tmpfs can be mounted, which some containers
 * deny even to root.
 */
export function tmpfsMounts(): Requirement {
  const mount = ["mount", "-t", "tmpfs", "tmpfs", "/tmp"];
  return {
    name: "permission to mount a tmpfs",
    isMet: LINUX.isMet && succeeds("unshare", ["--mount", ...mount]),
    remedy: "run the test as root on Linux",
  };
}
