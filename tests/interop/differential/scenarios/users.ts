/** Scenarios for the SCRAM credentials and the quotas of users. */
import type { Message } from "../codec.ts";
import type { Scenario } from "../session.ts";

const CREDENTIAL = {
  name: "$u",
  mechanism: 1,
  iterations: 8192,
  salt: "salt",
  saltedPassword: "p".repeat(32),
};
const SHA_512 = {
  mechanism: 2,
  iterations: 4096,
  saltedPassword: "p".repeat(64),
};
const upsert = (...changes: Message[]) => ({
  upsertions: changes.map((change) => ({ ...CREDENTIAL, ...change })),
});
const deletion = (mechanism: number) => ({
  deletions: { name: "$u", mechanism },
});

/** Changes of credentials, in order. */
const CREDENTIAL_CHANGES: Record<string, Message> = {
  "deletion for an unknown user": deletion(1),
  "empty name": upsert({ name: "" }),
  "unknown mechanism": upsert({ mechanism: 3 }),
  "deletion of an unknown mechanism": deletion(0),
  "too few iterations": upsert({ iterations: 4095 }),
  "too many iterations": upsert({ iterations: 16385 }),
  "salted password of the wrong size": upsert({
    name: "$short",
    saltedPassword: "p",
  }),
  "same mechanism twice": upsert({}, {}),
  "both mechanisms": upsert({ name: "$both" }, { name: "$both", ...SHA_512 }),
  "valid and invalid user": upsert({}, { name: "$v", iterations: 1 }),
  "deletion and update": { ...deletion(1), ...upsert({}) },
  "deletion of a missing mechanism": deletion(2),
  "update": upsert({ iterations: 16384 }),
  "second mechanism": upsert(SHA_512),
  "deletion": deletion(1),
  "last deletion": deletion(2),
};

const USER = { entityType: "user", entityName: "$u" };
const RATE = { key: "producer_byte_rate", value: 1000 };
const quota = (...ops: Message[]) => ({
  entries: { entity: USER, ops: ops.map((op) => ({ ...RATE, ...op })) },
});
const validate = (...entity: Message[]) => ({
  validateOnly: true,
  entries: { entity, ops: RATE },
});

/** Changes of quotas, in order. */
const QUOTA_CHANGES: Record<string, Message> = {
  "validation": validate(USER),
  "default user": validate({ ...USER, entityName: null }),
  "empty name": validate({ ...USER, entityName: "" }),
  "no entity": validate(),
  "unknown entity type": validate({ ...USER, entityType: "x" }),
  "unenforced client ID": validate({ ...USER, entityType: "client-id" }),
  "unenforced percentage": {
    ...quota({ key: "request_percentage" }),
    validateOnly: true,
  },
  "removal of an unset percentage": quota({
    key: "request_percentage",
    remove: true,
  }),
  "unknown key": quota({}, { key: "x" }),
  "zero": quota({ value: 0 }),
  "fraction": quota({ value: 1.5 }),
  "removal of an unset rate": quota({ remove: true }),
  "producer rate": quota({}),
  "both rates": quota({ value: 2 ** 40 }, { key: "consumer_byte_rate" }),
  "largest rate": quota({ value: 2 ** 63 }),
  "removal": quota({ remove: true }),
  "last removal": quota({ key: "consumer_byte_rate", remove: true }),
};

/** The scenarios. They describe the user after each change. */
export const USER_SCENARIOS: readonly Scenario[] = [{
  name: "SCRAM credentials",
  apis: ["AlterUserScramCredentials", "DescribeUserScramCredentials"],
  needsTls: true,
  async run(session) {
    const user = { name: "$u" };
    const adjust = ({ results }: Message) => {
      results.sort((a: Message, b: Message) => a.user.localeCompare(b.user));
      results[0]?.credentialInfos?.sort((a: Message, b: Message) =>
        a.mechanism - b.mechanism
      );
    };
    for (const [name, request] of Object.entries(CREDENTIAL_CHANGES)) {
      await session.check("AlterUserScramCredentials", name, request, {
        adjust,
      });
      await session.awaitMetadata();
      await session.check(
        "DescribeUserScramCredentials",
        `after ${name}`,
        { users: user },
        { adjust },
      );
    }
    await session.check("DescribeUserScramCredentials", "same user twice", {
      users: [user, user],
    });
  },
}, {
  name: "quotas",
  apis: ["AlterClientQuotas", "DescribeClientQuotas"],
  needsTls: true,
  async run(session) {
    const filter = { components: { entityType: "user", match: "$u" } };
    const adjust = ({ entries }: Message) =>
      entries?.[0]?.values.sort((a: Message, b: Message) =>
        a.key.localeCompare(b.key)
      );
    for (const [name, request] of Object.entries(QUOTA_CHANGES)) {
      await session.check("AlterClientQuotas", name, request);
      await session.awaitMetadata();
      await session.check("DescribeClientQuotas", `after ${name}`, filter, {
        adjust,
      });
    }
  },
}];
