/**
 * A fixture for `produce --follow`: real files, a follower on a virtual clock,
 * and an in-memory log.
 */
import { Buffer } from "node:buffer";
import * as fs from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import {
  followFile,
  type FollowOptions,
} from "../../../cli/commands/records/follow/produce_follow.ts";
import { ProglogError } from "../../../core/errors.ts";
import { decodeRecords } from "../../../net/client/mod.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import { SeededRandom } from "../../sim/world/random.ts";
import { VirtualTime } from "../../support/virtual_time.ts";

/** The options of `produce --follow` without flags. */
export const DEFAULT_FOLLOW_OPTIONS = {
  log: "default",
  common: undefined,
  keySeparator: undefined,
  json: undefined,
  delimiter: undefined,
  batchCountMax: 1000,
  timeoutMs: 10_000,
  report: () => {},
  reportOutage: () => {},
};

/**
 * Manipulates the followed files, runs the follower, and collects its records
 * and warnings.
 */
export class FollowFixture {
  readonly root = fs.realpathSync(
    Deno.makeTempDirSync({ prefix: "proglog_follow_" }),
  );
  readonly time = new VirtualTime();
  /** The values in the log, in Latin-1. */
  readonly records: string[] = [];
  /** The warnings, with paths relative to the directory. */
  readonly warnings: string[] = [];
  /** "lossy" appends a batch but loses the response. */
  network: "up" | "down" | "lossy" = "up";
  readonly #epochs = new Map<bigint, number>();
  #running: { stop: AbortController; done: Promise<void> } | undefined;
  #failure: unknown;
  #writeCount = 0;

  constructor(readonly name = "app.log") {
    fs.mkdirSync(this.path("."));
  }

  get isRunning() {
    return this.#running !== undefined;
  }

  path(name = this.name) {
    return join(this.root, "logs", name);
  }

  /** Returns the path of the only position file. */
  positionFile() {
    const directory = join(this.root, "proglog-follow");
    const name = fs.readdirSync(directory).find((entry) =>
      entry.endsWith(".json")
    );
    return join(directory, name!);
  }

  exists(name: string) {
    return fs.existsSync(this.path(name));
  }

  write(text: string | Uint8Array, name = this.name) {
    fs.appendFileSync(this.path(name), text, "latin1");
    this.touch(name);
  }

  /** Sets the modification time to the virtual time. Each call gets a later time. */
  touch(name = this.name) {
    const seconds = (this.time.wallMs() + ++this.#writeCount * 2) / 1000;
    fs.utimesSync(this.path(name), seconds, seconds);
  }

  rename(to: string, from = this.name) {
    fs.renameSync(this.path(from), this.path(to));
  }

  remove(name = this.name) {
    fs.rmSync(this.path(name));
  }

  copy(to: string) {
    fs.copyFileSync(this.path(), this.path(to));
    this.touch(to);
  }

  truncate() {
    fs.truncateSync(this.path());
    this.touch();
  }

  copyAndTruncate(to: string) {
    this.copy(to);
    this.truncate();
  }

  /** Replaces a file with NAME.gz. Like gzip, it keeps the modification time. */
  compress(name: string) {
    const [from, to] = [this.path(name), this.path(`${name}.gz`)];
    const seconds = fs.statSync(from).mtimeMs / 1000;
    fs.writeFileSync(to, gzipSync(fs.readFileSync(from)));
    fs.utimesSync(to, seconds, seconds);
    fs.rmSync(from);
  }

  /** Starts the follower and lets it read the existing data. */
  async start(options: Partial<FollowOptions> = {}) {
    const stop = new AbortController();
    const done = followFile(this.#client(), {
      ...DEFAULT_FOLLOW_OPTIONS,
      file: this.path(),
      signal: stop.signal,
      ...options,
    }, {
      clock: this.time,
      scheduler: this.time,
      random: new SeededRandom(1),
      stateDirectory: this.root,
      warn: (text) =>
        this.warnings.push(text.replaceAll(`${this.path(".")}/`, "")),
    }).catch((error) => void (this.#failure = error));
    this.#running = { stop, done };
    await this.run(0);
  }

  /** Advances the virtual clock. Throws if the follower has failed. */
  async run(forMs = 500) {
    await this.time.run(forMs);
    const failure = this.#failure;
    this.#failure = undefined;
    if (failure !== undefined) throw failure;
  }

  async stop() {
    const running = this.#running;
    this.#running = undefined;
    running?.stop.abort();
    if (running !== undefined) await this.time.settled(running.done);
    await this.run(0);
  }

  /** Starts the follower, lets it read everything, and stops it. */
  async runOnce(options: Partial<FollowOptions> = {}) {
    await this.start(options);
    await this.run(3_000);
    await this.stop();
  }

  async [Symbol.asyncDispose]() {
    try {
      await this.stop();
    } finally {
      fs.rmSync(this.root, { recursive: true });
    }
  }

  #client() {
    return {
      clusterId: "cluster",
      servers: () => Promise.resolve([]),
      producer: ({ identity }) => ({
        send: (batch) => Promise.try(() => this.#append(identity, batch)),
        close: () => Promise.resolve(),
      }),
    } as unknown as ProglogClient;
  }

  #append({ id, epoch }, { records, count }) {
    const unavailable = new ProglogError("unavailable", "No agent responds");
    if (this.network === "down") throw unavailable;
    const last = this.#epochs.get(id) ?? 0;
    if (epoch < last) {
      throw new ProglogError("fenced", "The producer epoch is stale");
    }
    this.#epochs.set(id, epoch);
    for (const { value } of epoch > last ? decodeRecords(records) : []) {
      this.records.push(Buffer.from(value).toString("latin1"));
    }
    if (this.network === "lossy") throw unavailable;
    return { offset: this.records.length - count, count };
  }
}
