// A reload may read a file that is only half written. Such a "cut" file is often valid YAML that merely lacks settings.
// So a file that removes a setting applies only once it has settled, or on SIGHUP, and a reload never removes access
// control or TLS. findRejections() gives the reasons to hold a file back. The last tests cover what a reload reports.
// @module-tag release

import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { eventually } from "tidegate-test-support/eventually";
import { type TestContext, test } from "vitest";
import { inSlices } from "../../control/src/base/slices.ts";
import { systemTimers } from "../../control/src/base/timers.ts";
import { hashToken } from "../src/access/token.ts";
import { followFile } from "../src/cli/serve/follow-file.ts";
import { POLL_FILES_MS } from "../src/config/watch-files.ts";
import type { Configuration } from "../src/configuration.ts";
import { findRejections } from "../src/configuration-rejections.ts";
import type { Reloaded } from "../src/configuration-reload.ts";
import { accepted, load, POLICIES } from "./config/support.ts";
import { adminOf } from "./frontends/admin/support.ts";
import { serveFiles } from "./frontends/envoy/support.ts";
import { createManualTimers } from "./service-support.ts";

const ACCESS = `access:
  callers:
    ops:
      tokenHash: ${hashToken("ops")}
      permissions: [admin]
      policies:
        - api
        - login
`;
const RULES = `policies:
  api:
    limits:
      - { algorithm: fixed-window, limit: 1, window: 1s }
      - { algorithm: fixed-window, limit: 9, window: 1h }
    blockFor: 1m
    overrides:
      - { key: 192.0.2.1, blocked: true }
      - key: 192.0.2.2
        unlimited: true
        until: 2099-01-01T00:00:00Z
  login:
    limits: [{ algorithm: token-bucket, capacity: 9, refill: 9/s }]
forwardAuth:
  web: { policy: api, key: ip }
envoy:
  domains:
    edge:
      descriptors:
        - key: address
          policy: api
          descriptors:
            - { key: user, policy: login }
  quotas:
    - { domain: edge, policy: login }
`;

/** Returns the reasons not to replace `applied` by `next`. A file "may be cut" if it has only just changed. */
function rejectionsOf(applied: Configuration, next: Configuration, { mayBeCut = false } = {}) {
  return inSlices(findRejections(applied, next, mayBeCut), systemTimers);
}

/** Starts a service with `text` as its file. `problems` returns those of its status, as one string. */
async function serve(context: TestContext, text: string) {
  const started = await serveFiles(context, { "tidegate.yaml": text });
  const { service } = started;
  await service.ready();
  const reload = async (next: string) => service.reload(await load(next));
  const admin = adminOf(service.addresses.admin.port);
  // The service of a test has other ports than its file, so each reload asks for a restart. Ignore that.
  const problems = async () =>
    (await admin.status()).nodes[0]!.problems.filter(
      (problem) => !/restart to apply/.test(problem),
    ).join();
  return { ...started, admin, reload, problems };
}

test("a file that is cut after any line does not apply at once", async () => {
  const withAccess = (RULES + ACCESS).trimEnd().split("\n");
  const withoutAccess = RULES.trimEnd().split("\n");

  for (const lines of [withAccess, withoutAccess]) {
    const applied = accepted(await load(lines.join("\n")));
    let validCuts = 0;
    for (let count = 1; count < lines.length; count += 1) {
      const cut = await load(lines.slice(0, count).join("\n"));
      if ("problems" in cut) continue;
      validCuts += 1;
      assert.notDeepEqual(
        await rejectionsOf(applied, cut.configuration, { mayBeCut: true }),
        [],
        lines[count],
      );
    }
    assert.ok(validCuts > 10, `only ${validCuts} cut files were valid`);
  }
});

test("other numbers, another algorithm and more rules apply at once", async () => {
  const next = RULES.replace("limit: 1,", "limit: 2,")
    .replace("token-bucket, capacity: 9, refill: 9/s", "token-bucket, capacity: 5, refill: 5/s")
    .replace("fixed-window, limit: 9, window: 1h", "token-bucket, capacity: 9, refill: 1/h");
  const before = accepted(await load(RULES));
  const after = accepted(await load(next + ACCESS));

  assert.deepEqual(await rejectionsOf(before, after, { mayBeCut: true }), []);
});

test("a reload never removes access, also if an earlier reload has added it", async (context) => {
  const { admin, reload, log } = await serve(context, RULES);

  await reload(RULES + ACCESS);
  await reload(RULES);

  await assert.rejects(admin.policies(), /401/);
  assert.match(JSON.stringify(log.lines), /not applied: access is missing; .*restart/);
});

const ADMIN_TOKEN = { TIDEGATE_ADMIN_TOKEN: "0123456789abcdef" };

test("TIDEGATE_ADMIN_TOKEN does not hide that access is missing", async () => {
  const withAccess = accepted(await load(RULES + ACCESS, ADMIN_TOKEN));
  const withoutAccess = accepted(await load(RULES, ADMIN_TOKEN));

  assert.match((await rejectionsOf(withAccess, withoutAccess)).join(), /^access is missing/);
  assert.deepEqual(await rejectionsOf(withoutAccess, withoutAccess), []);
});

test("TIDEGATE_ADMIN_TOKEN does not hide it in a configuration from a worker thread either", async () => {
  const withAccess = accepted(await load(RULES + ACCESS, ADMIN_TOKEN));
  // A running service loads each new file in a worker, and receives a copy of the result.
  const withoutAccess = structuredClone(accepted(await load(RULES, ADMIN_TOKEN)));

  assert.match((await rejectionsOf(withAccess, withoutAccess)).join(), /^access is missing/);
});

test("a reload never removes TLS", async () => {
  const plain = accepted(await load(POLICIES));
  const secure: Configuration = { ...plain, tls: { ...plain.tls, cert: "a", key: "b" } };
  assert.match((await rejectionsOf(secure, plain)).join(), /^tls is missing/);
});

/** Removes the forward auth endpoint from the file of a running service, which must hold that file back. */
async function removeEndpoint(context: TestContext) {
  const { source, service, http, problems } = await serve(context, RULES);
  const timers = createManualTimers();
  const loads: Reloaded[] = [];
  const options = { ...source, file: "tidegate.yaml" };
  const follower = followFile(options, timers, (loaded) => loads.push(loaded));
  /** Advances the timers in steps until the follower has loaded the file, and passes that to the service. */
  const applyNext = (stepMs: number) =>
    eventually(() => {
      timers.advance(stepMs);
      return service.reload(loads.shift() ?? assert.fail("nothing was loaded"));
    });
  context.onTestFinished(follower.stop);
  const headers = { "x-forwarded-for": "192.0.2.1" };
  const askForwardAuth = async () =>
    (await http("GET", "/forward-auth/web", undefined, { headers })).status;

  writeFileSync(join(source.directory, "tidegate.yaml"), RULES.replace(/forwardAuth:\n.*\n/, ""));
  await applyNext(POLL_FILES_MS);
  assert.match(await problems(), /it removes forwardAuth.web, and may be half written/);
  // The endpoint still exists, and denies this address because RULES blocks it.
  assert.equal(await askForwardAuth(), 429);
  return { follower, applyNext, askForwardAuth, problems };
}

test("a removed forward auth endpoint stays until the file has settled", async (context) => {
  const { applyNext, askForwardAuth, problems } = await removeEndpoint(context);

  await applyNext(POLL_FILES_MS);

  assert.equal(await problems(), "");
  assert.equal(await askForwardAuth(), 404);
});

test("a removed forward auth endpoint stays until SIGHUP", async (context) => {
  const { follower, applyNext, askForwardAuth, problems } = await removeEndpoint(context);

  follower.reload();
  await applyNext(0);

  assert.equal(await problems(), "");
  assert.equal(await askForwardAuth(), 404);
});

test("the blocks of a renamed policy are reported until it returns, or they are undone", async (context) => {
  const { admin, reload, problems } = await serve(context, POLICIES);
  const block = await admin.override({ key: "bad", blocked: true });
  const renamed = POLICIES.replace("api", "shop");

  await reload(renamed);
  assert.match(await problems(), /^policy api no longer exists, so its blocks and overrides \(1\)/);

  await reload(POLICIES);
  assert.equal(await problems(), "");

  await reload(renamed);
  await admin.undo(block);
  assert.equal(await problems(), "");
});

test("a reload logs the warnings of a changed file, once", async (context) => {
  const { reload, log } = await serve(context, POLICIES);
  // In memory, a timeout has no effect. The same file is loaded twice.
  for (const _ of [1, 2]) await reload(POLICIES.replace("limits", "timeout: 9ms, limits"));
  assert.equal(JSON.stringify(log.lines).match(/ignores timeout/g)?.length, 1);
});
