// The dashboard with several nodes, and while Redis is down. Each node is a real service and serves a dashboard of its
// own, which must show the changes and the traffic of all nodes, or say what it cannot know. Unless a test has its own
// file, the policy `api` allows a key 3 units, and counts in memory in an outage.

import assert from "node:assert/strict";
import type { Page } from "playwright-core";
import { eventually } from "tidegate-test-support/eventually";
import { freePort } from "tidegate-test-support/free-port";
import { startRedis } from "tidegate-test-support/redis-server";
import { type TestContext, test } from "vitest";
import {
  admin,
  assertUsable,
  check,
  openDashboard,
  POLICIES,
  pointAtLastStep,
  press,
  save,
  see,
  startNode,
  submit,
  visit,
} from "./dashboard-browser.ts";

/** POLICIES ends within the policy `api`, so the indented line gives that a timeout which suits a busy machine. */
const onRedis = (url: string) => `${POLICIES}    timeout: 1s\nstore: ${url}\n`;

/** Each function returns the files of three nodes. */
const CLUSTERS = {
  async "one Redis"(t: TestContext) {
    const redis = await startRedis();
    t.onTestFinished(() => redis.stop());
    return Array<string>(3).fill(onRedis(redis.url));
  },
  async gossip() {
    const ports = new Set<number>();
    while (ports.size < 3) ports.add(await freePort());
    const members = JSON.stringify([...ports].map((port) => `127.0.0.1:${port}`));
    const peers = `members: ${members}, secret: the-secret-of-this-test`;
    return [...ports].map(
      (port) => `${POLICIES}coordination: gossip\npeers: { ${peers}, port: ${port} }\n`,
    );
  },
};

/** The override and its undo show in the last hour, but not in a range of the past or the future. */
async function assertRangeFiltersChanges(page: Page): Promise<void> {
  for (const range of ["from=2020-01-01T00:00Z&to=2020-01-02T00:00Z", "from=2099-01-01T00:00Z"]) {
    await visit(page, `changes?${range}`);
    await see(page, "No changes");
    await page.getByRole("link", { name: "1h" }).click();
    await see(page, "2 changes");
  }
}

for (const [name, createFiles] of Object.entries(CLUSTERS)) {
  test(`three nodes with ${name} follow an undo in the dashboard`, async (t) => {
    const nodes = await Promise.all((await createFiles(t)).map((yaml) => startNode(t, yaml)));
    const allEnforce = (limit: number) =>
      eventually(async () => {
        for (const node of nodes) assert.equal((await check(node, "customer:42")).limit, limit);
      });

    const page = await openDashboard(t, nodes[2]!, "nodes");
    await see(page, "3 nodes");
    await see(page, name === "gossip" ? "3 of 3 reachable" : "redis://");
    await assertUsable(page);
    await visit(page, "changes");
    await see(page, "No changes");

    const limits = [{ algorithm: "token-bucket", capacity: 500, refill: "1/d" }];
    await admin(nodes[0]!, "policies/api/overrides", { key: "customer:42", limits });
    await allEnforce(500);

    await press(page, "Undo");
    await save(page);
    await allEnforce(3);
    await see(page, /^undone$/);

    await assertRangeFiltersChanges(page);

    // Each node denies one request, and the page adds them up.
    for (const node of nodes) await check(node, "greedy", 99);
    await visit(page, "key?policy=api&key=greedy");
    await see(page, "3 requests were denied");
  });
}

test("while Redis is down, a warning is on top and a rejected form can be sent again", async (t) => {
  let redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const node = await startNode(t, onRedis(redis.url));
  // Use up a key, so that the node has denied it before the outage.
  await eventually(async () => assert.equal((await check(node, "spent")).allowed, false));

  await redis.stop();

  const page = await openDashboard(t, node, "key?policy=api&key=spent");
  await see(page, "earlier denial");
  await visit(page, "key?policy=api&key=a");
  await see(page, "Counted by this node alone");
  await see(
    page.getByRole("alert"),
    /^Redis is down since .*: api is counted by each node alone\.$/,
  );

  await press(page, "Block");
  await submit(page);
  await see(page.getByRole("dialog").getByRole("alert"), "Nothing was changed");
  await see(page.getByRole("dialog"), '- { key: "a", blocked: true, until: "20');

  // The form is still open when Redis returns, empty.
  redis = await startRedis({ port: redis.port });
  await see(page, "0 of 3 used");
  await save(page);
  assert.equal((await check(node, "a")).allowed, false);
});

/** The text names the cause of an outage exactly once, and without the service's internal terms. */
function assertExplainsOutageOnce(text: string): void {
  const causes = text.match(/ECONNREFUSED|no connection \((?!connect ECONNREFUSED)/g);
  assert.equal(causes?.length, 1, text);
  assert.doesNotMatch(text, /fail-(open|closed)|gave no answer|Failure (decides|applies)|by login/);
}

/** The warning links to the policy `login` and to the nodes, each with a range that has a start time. */
async function followLinksOfWarning(page: Page): Promise<void> {
  const alert = page.getByRole("alert");
  await alert.getByRole("link", { name: "login" }).click();
  assert.match(page.url(), /#\/policy\?name=login&from=20/);

  await visit(page, "key?policy=login&key=a");
  await see(page.locator(".verdict"), "the policy denies requests while");
  assert.doesNotMatch(await page.locator(".verdict").innerText(), /wait ends/);

  await alert.getByRole("link", { name: "See the nodes" }).first().click();
  assert.match(page.url(), /#\/nodes\?from=20/);
  await see(page, /^unknown$/);
}

test("in an outage, the other node is unknown, and the warning links to its policy and time", async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const login =
    "  login: { onStoreFailure: deny, limits: [{ algorithm: sliding-log, limit: 1, window: 1h }] }";
  const yaml = onRedis(redis.url).replace("store:", `${login}\nstore:`);
  const [node] = await Promise.all([startNode(t, yaml), startNode(t, yaml)]);
  const page = await openDashboard(t, node);
  await see(page, "on 2 nodes");

  await redis.stop();
  const alert = page.getByRole("alert");
  await see(alert, "login denies all requests; api is counted by each node alone.");
  await see(alert, /^Cause: /);
  await see(page, "on 1 of 2 nodes");
  await see(page.locator(".tiles"), "+ unknown");

  await check(node, "a");
  await page.reload();
  await see(page, "per 10 s, partly unknown");
  await assertUsable(page);
  await pointAtLastStep(page);
  await see(page.locator(".u-legend"), ", so far");

  await see(page, "Redis is still down.");
  const warning = (await alert.first().boundingBox())!;
  assert.ok(warning.y + warning.height < 900, "the outage is on the first screen");
  await followLinksOfWarning(page);

  await check(node, "a", 1, "login");
  for (const path of ["", "policy?name=login", "key?policy=login&key=a", "search?key=a", "nodes"]) {
    await visit(page, path);
    await see(page, "The history shows only the last few minutes");
    assertExplainsOutageOnce((await page.locator("main").textContent())!);
  }
});

test("a grant on the page of a key reaches another service, and is undone there", async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const limits = "[{ name: month, algorithm: calendar-window, limit: 1000, per: month }]";
  const yaml = `store: ${redis.url}\npolicies: { api: { timeout: 1s, limits: ${limits} } }\n`;
  const [shownNode, otherNode] = await Promise.all([startNode(t, yaml), startNode(t, yaml)]);
  const otherDecides = ({ allowed }: { allowed: boolean }) =>
    eventually(async () => assert.equal((await check(otherNode, "acme")).allowed, allowed));

  await check(otherNode, "acme", 1_000);
  await otherDecides({ allowed: false });
  const page = await openDashboard(t, shownNode, "key?policy=api&key=acme");

  await press(page, "Grant units");
  await page.getByRole("spinbutton", { name: "Units" }).fill("500");
  await page.getByLabel("End of the billing period").fill("2099-06-15T00:00");
  await submit(page);
  await see(page.getByRole("dialog"), /must be at most a month after/);

  const nextWeek = new Date(Date.now() + 7 * 86_400_000).toISOString().slice(0, 10);
  await page.getByLabel("End of the billing period").fill(`${nextWeek}T04:56`);
  await save(page);
  await see(page, /4:56.*; 500 left/);
  await otherDecides({ allowed: true });
  // The quota of 1,000 and the grant of 500. The check that was just allowed took one more unit.
  await see(page, "1,001 of 1,500 used");

  await press(page.locator(".entry"), "Undo");
  await save(page);
  await otherDecides({ allowed: false });
});

test("under hybrid, the key page marks estimates, and shows a quota as exact", async (t) => {
  const redis = await startRedis();
  t.onTestFinished(() => redis.stop());
  const node = await startNode(
    t,
    `
store: ${redis.url}
coordination: hybrid
policies:
  api: { timeout: 1s, limits: [{ algorithm: token-bucket, capacity: 100, refill: 1/d }] }
  quota: { timeout: 1s, limits: [{ algorithm: calendar-window, limit: 100, per: month }] }
`,
  );
  for (const policy of ["api", "quota"]) await check(node, "ada", 30, policy);

  const page = await openDashboard(t, node, "key?policy=api&key=ada");
  await see(page, "about 30 of 100 used");
  await see(page, "The numbers are estimates");
  await assertUsable(page);

  await visit(page, "key?policy=quota&key=ada");
  await see(page, /^30 of 100 used/);
  assert.equal(await page.getByText(/estimates|at most/).count(), 0);
});
