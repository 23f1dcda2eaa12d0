// deno-lint-ignore-file no-console
/**
 * Discovers cluster members by gossip, using the protocol of HashiCorp's
 * memberlist and Serf as a library. Start it in several terminals, each with a
 * different name:
 *
 *   deno run -A examples/embedded_memberlist.ts web1 127.0.0.1:7946
 *   deno run -A examples/embedded_memberlist.ts web2 127.0.0.1:7947 127.0.0.1:7946
 */
import process from "node:process";
import { createMemberlist } from "../net/embed/memberlist.ts";

const [name = "web1", bindAddr = "127.0.0.1:7946", ...seeds] = process.argv
  .slice(2);
const memberlist = await createMemberlist({
  name,
  bindAddr,
  network: "local",
  tags: { role: "web" },
  onEvent(event) {
    if (!event.kind.startsWith("member_") || !("member" in event)) return;
    console.log(event.kind, event.member.name, event.member.status);
  },
});
if (seeds.length > 0) await memberlist.join(seeds);

process.once("SIGINT", async () => {
  // Leave gracefully, so that the other members need not detect a failure.
  await memberlist.leave();
  await memberlist.stop();
});
