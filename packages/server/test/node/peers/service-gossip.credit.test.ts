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

test("with gossip, minCredit needs a maxOvershoot", async () => {
  const problems = await problemsOf(fileOf("minCredit: 5"));

  assert.match(String(problems), /api.minCredit .*add maxOvershoot/);
});

test("a file can give gossip a maxOvershoot, and explain then marks its numbers as estimates", async (t) => {
  const { policies } = accepted(await load(fileOf("maxOvershoot: 0.25, minCredit: 5")));
  const [gossip] = await gossipOf(1);
  const { explain } = await startNode(t, { ...gossip, policies });

  const explanation = await explain({ policy: "api", key: "a" });

  assert.match(JSON.stringify(explanation), /of 1 nodes.*numbers are estimates/);
});
