// The static files. The pages are tested in a browser, in test/outside.

import assert from "node:assert/strict";
import { assertServesDashboard } from "tidegate-test-support/dashboard-files";
import { test } from "vitest";
import { createHttpClient, startTestService } from "../../service-support.ts";

test("the admin port serves the files of the dashboard, and no others", async (context) => {
  const { port } = (await startTestService(context)).service.addresses.admin;
  await assertServesDashboard(port);
  for (const name of ["", "missing.js", "dashboard-files.ts", "../dashboard-files.ts"]) {
    assert.equal((await createHttpClient(port)("GET", `/dashboard/${name}`)).status, 404, name);
  }
});

test("the content security policy allows no other host and no inline code", async (context) => {
  const { port } = (await startTestService(context)).service.addresses.admin;
  const { headers } = await createHttpClient(port)("GET", "/");
  const directives = String(headers["content-security-policy"]).split("; ");
  assert.ok(directives.includes("default-src 'none'"));
  assert.ok(directives.includes("frame-ancestors 'none'"));
  for (const directive of directives) assert.match(directive, /^\S+( '(none|self|script)')+$/);
});
