// deno-lint-ignore-file no-console
/**
 * Starts two nodes that discover each other by gossip:
 *
 *   npm install @proglog/client && node memberlist.mjs
 */
import { createMemberlist } from "@proglog/client/memberlist";

const onEvent = ({ kind, member }) =>
  kind.startsWith("member_") && console.log(kind, member.name);
const options = { bindAddr: "127.0.0.1:0", network: "local" };
const web1 = await createMemberlist({ ...options, name: "web1", onEvent });
const web2 = await createMemberlist({
  ...options,
  name: "web2",
  tags: { role: "db" },
});
await web2.join([`${web1.local.host}:${web1.local.port}`]);
console.log(
  web2.members().map(({ name, status }) => `${name} ${status}`).sort(),
);
await web2.leave();
await web2.stop();
await web1.stop();
