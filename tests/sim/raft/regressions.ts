// Seeds of the Raft simulator that found a bug in the past. Changes to the
// simulator alter a seed's history, so each bug also has a scenario or unit
// test.

/** The seeds, each with a description of its bug. */
export const REGRESSIONS: readonly { seed: number; bug: string }[] = [
  {
    seed: 1,
    bug:
      "a leader that removed itself and then lost contact could not be reelected",
  },
  {
    seed: 93,
    bug:
      "replication stalled when a full window of appends was lost and the log was trimmed",
  },
  {
    seed: 1873,
    bug:
      "the checker attributed a response to an earlier pre-vote to a later one",
  },
];
