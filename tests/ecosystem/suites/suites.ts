/** Installs and runs the test suites that ship with three Kafka clients. */
import { join } from "node:path";
import { KAFKA_VERSION } from "../../interop/jvm/maven.ts";
import {
  type Installation,
  installed,
  pipInstall,
} from "../support/packages.ts";

/** The port of the broker. The tests of kafka-go accept no other. */
export const PORT = 9092;
const BROKER = `localhost:${PORT}`;
/** The number of Go tests that run at a time. Most of them wait for timeouts. */
const GO_JOBS = 6;

/** The result of one test or subtest. */
export interface Result {
  readonly name: string;
  readonly verdict: "PASS" | "FAIL" | "SKIP";
  readonly output: string;
}

/** The test suite of a client. */
export interface Suite {
  install(): Installation;
  /** Runs at least the named tests, or all. */
  run(directory: string, names?: readonly string[]): Promise<Result[]>;
}

/** The suites, by the name of their client. */
export const SUITES: Readonly<Record<string, Suite>> = {
  "franz-go": goSuite("github.com/twmb/franz-go/pkg/kgo", "v1.22.3", {
    KGO_SEEDS: BROKER,
    KGO_TEST_RF: "1",
    KGO_TEST_RECORDS: "2000",
    KGO_TEST_MAX_TOPIC_PARTS: "7",
  }),
  "kafka-go": goSuite("github.com/segmentio/kafka-go", "v0.4.51", {
    KAFKA_VERSION,
    KAFKA_SKIP_NETTEST: "1",
  }),
  "kafka-python": pythonSuite("3.0.12"),
};

function goSuite(
  path: string,
  version: string,
  env: Record<string, string>,
): Suite {
  return {
    install: () =>
      installed(`suite-${path.split("/")[2]}-${version}`, [
        "go mod init suite",
        `go get ${path}@${version}`,
        `go test -mod=mod -vet=off -c -o suite ${path}`,
        `ln -s "$(go list -f '{{.Dir}}' ${path})" source`,
      ]),
    async run(directory, names) {
      const run = (...args: string[]) =>
        capture(join(directory, "suite"), {
          args,
          env,
          cwd: join(directory, "source"),
        });
      const selected = names?.map((name) => name.split("/")[0]) ??
        (await run("-test.list", "^Test")).match(/^Test\w+$/gm);
      const pending = new Set(selected).values();
      const results: Result[] = [];
      // Each test has its own process, because a panic or a timeout ends it.
      await Promise.all(Array.from({ length: GO_JOBS }, async () => {
        for (const name of pending) {
          const output = await run(
            "-test.v",
            "-test.timeout=150s",
            "-test.parallel=8",
            `-test.run=^${name}$`,
          );
          results.push(...parseGoOutput(name, output));
        }
      }));
      return results;
    },
  };
}

/** Returns the results of a Go test, without parents that fail because of a subtest. */
function parseGoOutput(test: string, output: string): Result[] {
  const verdicts = new Map([[test, "FAIL"]]);
  for (
    const [, verdict, name] of output.matchAll(/--- (PASS|FAIL|SKIP): (\S+)/g)
  ) {
    verdicts.set(name, verdict);
  }
  const results = [...verdicts].map(([name, verdict]) => ({
    name,
    verdict,
    output,
  }));
  return results.filter((parent) =>
    !results.some(({ name, verdict }) =>
      verdict === "FAIL" && name.startsWith(`${parent.name}/`)
    )
  );
}

function pythonSuite(version: string): Suite {
  return {
    install: () =>
      installed(`suite-kafka-python-${version}`, [
        ...pipInstall(
          "pytest==8.3.5",
          "pytest-timeout==2.4.0",
          "py==1.11.0",
          "lz4==4.4.4",
          "python-snappy==0.7.3",
          "zstandard==0.23.0",
        ),
        `bin/pip download -q --no-deps --no-binary kafka-python kafka-python==${version}`,
        "tar -xf kafka_python-*.tar.gz --strip-components 1",
        // The archive lacks these files. The services only manage a broker's process.
        "touch test/__init__.py",
        "echo 'from unittest.mock import Mock; ExternalService = SpawnedService = Mock()' > test/service.py",
      ]),
    async run(directory, names = [""]) {
      const output = await capture(join(directory, "bin/python"), {
        args: [
          "-m",
          "pytest",
          "-v",
          "--tb=short",
          "--show-capture=no",
          "--color=no",
          "--timeout=90",
          "--timeout-method=signal",
          ...names.map((name) => `test/integration/${name}`),
        ],
        env: {
          KAFKA_VERSION,
          KAFKA_ROOT: directory,
          KAFKA_URI: `plaintext://${BROKER}`,
        },
        cwd: directory,
      });
      return [
        ...output.matchAll(
          /^test\/integration\/(\S+) (PASS|FAIL|SKIP|ERROR)/gm,
        ),
      ]
        .map(([, name, verdict]) => ({
          name,
          verdict: verdict.replace("ERROR", "FAIL"),
          output,
        }));
    },
  };
}

async function capture(
  program: string,
  options: Deno.CommandOptions,
): Promise<string> {
  const { stdout, stderr } = await new Deno.Command(program, options).output();
  return [stdout, stderr].map((bytes) => new TextDecoder().decode(bytes)).join(
    "",
  );
}
