/** The time limit of the searches that `proglog doctor` runs in jobs and readers. */
import { formatDuration } from "../../../core/text/units.ts";
import type { ProglogClient } from "../../../net/client/mod.ts";
import type { Diagnosis } from "./diagnoses.ts";

/** Maximum duration of the searches of one check. */
const SEARCH_MAX_MS = 2_000;

/** The command that shows what an unfinished search has omitted. */
const LISTINGS = { jobs: "queues jobs", readers: "groups" } as const;

/** The kind of item that a search examines. */
type Subject = keyof typeof LISTINGS;

/** The time limit of the searches of one run of `doctor`. It records those that reach it. */
export class SearchLimit {
  readonly #unfinished = new Set<Subject>();

  /**
   * Runs a search, and closes the client when the time is up, which fails its requests.
   * `isExpired` reports whether that has happened.
   */
  async run<Result>(
    subject: Subject,
    client: ProglogClient,
    search: (isExpired: () => boolean) => Promise<Result>,
  ): Promise<Result> {
    let closing: Promise<void> | undefined;
    const timer = setTimeout(() => {
      this.#unfinished.add(subject);
      closing = client.close();
    }, SEARCH_MAX_MS);
    try {
      return await search(() => closing !== undefined);
    } finally {
      clearTimeout(timer);
      await closing;
    }
  }

  /** Returns a notice for each subject whose search has reached the limit. */
  listNotices(): Diagnosis[] {
    const limit = formatDuration(SEARCH_MAX_MS);
    return [...this.#unfinished].map((subject) => ({
      observation:
        `the search of the ${subject} ran out of time after ${limit}, so findings about them may be missing`,
      remedy: `Repeat the check, or list them with \`proglog ${
        LISTINGS[subject]
      }\``,
      isNotice: true,
    }));
  }
}
