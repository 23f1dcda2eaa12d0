/** Mutants of the directory store and the S3 store. */
import type { Mutant, TestKiller } from "./mutant.ts";

const DIRECTORY: TestKiller = {
  kind: "test",
  file: "tests/net/store/directory_store_test.ts",
};
const S3: TestKiller = {
  kind: "test",
  file: "tests/net/store/s3_store_test.ts",
};

export const STORE_MUTANTS: readonly Mutant[] = [
  {
    name: "report_unmounted_share_as_not_found",
    edits: [{
      file: "net/store/directory_store.ts",
      find: "await this.#checkRoot();\n          throw new ProglogError(",
      replace: "throw new ProglogError(",
    }],
    killers: [DIRECTORY],
  },
  {
    name: "report_any_404_as_not_found",
    edits: [{
      file: "net/store/s3/failures.ts",
      find: "  if (status === 416) {",
      replace:
        '  if (status === 404) return ["not_found", ""];\n  if (status === 416) {',
    }],
    killers: [S3],
  },
  {
    name: "accept_short_range_from_s3",
    edits: [{
      file: "net/store/s3/s3_store.ts",
      find: "body.length === range.length",
      replace: "body.length <= range.length",
    }],
    killers: [S3],
  },
  {
    name: "end_listing_without_continuation_token",
    edits: [{
      file: "net/store/s3/s3_store.ts",
      find: 'isTruncated === "true" && nextToken === undefined',
      replace: "false",
    }],
    killers: [S3],
  },
];
