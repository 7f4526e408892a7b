import assert from "node:assert/strict";
import { test } from "vitest";
import { accepted, load, problemsOf } from "../../config/support.ts";
import { startNode } from "../../frontends/admin/support.ts";
import { gossipOf } from "./support.ts";

const fileOf = (setting: string) => `
coordination: gossip
peers: { members: [127.0.0.1:8083], secret: the secret of these tests }
policies:
  api: { ${setting}, limits: [{ algorithm: token-bucket, capacity: 100, refill: 10/s }] }
`;

test("a file can give gossip a maxOvershoot, and explain then marks its numbers as estimates", async (t) => {
  assert.match(
    String(await problemsOf(fileOf("minCredit: 5"))),
    /api.minCredit .*add maxOvershoot/,
  );
  const { policies } = accepted(await load(fileOf("maxOvershoot: 0.25, minCredit: 5")));
  const { explain } = await startNode(t, { ...(await gossipOf(1))[0], policies });
  const explanation = await explain({ policy: "api", key: "a" });
  assert.match(JSON.stringify(explanation), /of 1 nodes.*numbers are estimates/);
});
