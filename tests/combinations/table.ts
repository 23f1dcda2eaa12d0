/**
 * The expected outcome of each activity after each event. Rows are the files in
 * `activities`, and columns are the files in `events`. support/types.ts defines
 * outcomes and timings.
 */
import type { Expectation, Outcome } from "./support/types.ts";

const continues: Outcome = { kind: "continues" };
const warns = (warning: RegExp): Outcome => ({ kind: "continues", warning });
const ends = (error: RegExp): Outcome => ({ kind: "ends", error });

/** The expectations, by activity name and then by event name. */
export const TABLE: Record<string, Record<string, Expectation>> = {
  follower: {
    rename: ends(/was renamed to "cells\/follower-moved"/),
    delete: ends(/was deleted/),
    recreate: ends(/was deleted/),
    trim: {
      connected: continues,
      disconnected: ends(/trim or retention deleted 2 unread records/),
    },
    retention: {
      connected: continues,
      disconnected: ends(/trim or retention deleted 2 unread records/),
    },
    cursor_reset: continues,
    cursor_delete: continues,
    restore: ends(/another cluster/),
    leader_change: continues,
    long_outage: continues,
    client_restart: continues,
  },
  follower_command: {
    rename: ends(/was renamed to "cells\/follower-command-moved"/),
    delete: ends(/was deleted/),
    recreate: ends(/was deleted/),
    trim: {
      connected: continues,
      disconnected: ends(/trim or retention deleted 2 unread records/),
    },
    retention: {
      connected: continues,
      disconnected: ends(/trim or retention deleted 2 unread records/),
    },
    cursor_reset: continues,
    cursor_delete: continues,
    restore: ends(/another cluster/),
    leader_change: continues,
    long_outage: warns(/Retrying/),
    client_restart: continues,
  },
  cursor_reader: {
    rename: ends(/was renamed to "cells\/cursor-reader-moved"/),
    delete: ends(/was deleted/),
    recreate: ends(/was deleted/),
    trim: { connected: continues, disconnected: warns(/lostRecords: 2/) },
    retention: { connected: continues, disconnected: warns(/lostRecords: 2/) },
    cursor_reset: {
      connected: ends(/the cursor was reset/),
      disconnected: continues,
    },
    cursor_delete: ends(/no cursor "position"/),
    restore: ends(/another cluster/),
    leader_change: continues,
    long_outage: continues,
    client_restart: continues,
  },
  cursor_command: {
    rename: ends(/was renamed to "cells\/cursor-command-moved"/),
    delete: ends(/was deleted/),
    recreate: ends(/was deleted/),
    trim: { connected: continues, disconnected: warns(/deleted 2 records/) },
    retention: {
      connected: continues,
      disconnected: warns(/deleted 2 records/),
    },
    cursor_reset: continues,
    cursor_delete: ends(
      /cursor "position": the cursor or its log .* was deleted/,
    ),
    restore: ends(/another cluster/),
    leader_change: continues,
    long_outage: warns(/Retrying/),
    client_restart: continues,
  },
  worker: {
    rename: ends(/was renamed/),
    delete: ends(/was deleted/),
    recreate: ends(/was deleted/),
    trim: continues,
    retention: continues,
    cursor_reset: continues,
    cursor_delete: ends(/was deleted/),
    restore: ends(/another cluster/),
    leader_change: continues,
    long_outage: continues,
    client_restart: continues,
  },
  sse_reader: {
    rename: ends(/^404 .*deleted or renamed/),
    delete: ends(/^404 .*deleted or renamed/),
    recreate: ends(/^404 .*deleted or renamed/),
    trim: {
      connected: continues,
      disconnected: ends(/^410 .*trim or retention/),
    },
    retention: {
      connected: continues,
      disconnected: ends(/^410 .*trim or retention/),
    },
    cursor_reset: continues,
    cursor_delete: continues,
    restore: continues,
    leader_change: continues,
    long_outage: continues,
    client_restart: continues,
  },
  followed_file: {
    rename: ends(/was deleted or renamed/),
    delete: ends(/was deleted or renamed/),
    recreate: continues,
    trim: continues,
    retention: continues,
    cursor_reset: continues,
    cursor_delete: continues,
    restore: ends(/another cluster/),
    leader_change: continues,
    long_outage: continues,
    client_restart: continues,
  },
  mirror: {
    rename: ends(/source.*renamed/),
    delete: ends(/source.*deleted/),
    recreate: ends(/source.*deleted/),
    trim: { connected: continues, disconnected: warns(/deleted 2 records/) },
    retention: {
      connected: continues,
      disconnected: warns(/deleted 2 records/),
    },
    cursor_reset: continues,
    cursor_delete: continues,
    restore: ends(/was restored/),
    leader_change: continues,
    long_outage: continues,
    client_restart: continues,
  },
  resumable_answer: {
    rename: ends(/reader: .*renamed.*; writer: .*renamed/),
    delete: ends(/reader: .*deleted.*; writer: .*deleted/),
    recreate: ends(/reader: .*(deleted|superseded).*; writer: .*superseded/),
    trim: continues,
    retention: continues,
    cursor_reset: continues,
    cursor_delete: continues,
    restore: continues,
    leader_change: continues,
    long_outage: ends(/reader: unavailable/),
    client_restart: continues,
  },
};
