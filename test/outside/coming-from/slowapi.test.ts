// Runs the rows of docs/coming-from/slowapi.md beside slowapi and Django REST framework.

import { execFile } from "node:child_process";
import { join } from "node:path";
import { promisify } from "node:util";
import { followPage } from "tidegate-test-support/follow-page";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";
import { PYTHON } from "../clients/drivers.ts";

/** The rows need these beside the policies of the page. */
const EXTRA_POLICIES = `
  month: { limits: [{ algorithm: calendar-window, limit: 1000, per: month }] }
`;

test("the claims about slowapi and Django REST framework hold", (t) =>
  followPage("docs/coming-from/slowapi.md", async (_terminal, block) => {
    const service = await startTidegate(block("policies:") + EXTRA_POLICIES);
    t.onTestFinished(() => service.stop());
    const [program, ...rest] = PYTHON;
    const env = { ...process.env, URL: `http://127.0.0.1:${service.httpPort}` };

    // With -P, the file does not hide the package of its name.
    const args = [...rest, "-P", join(import.meta.dirname, "slowapi.py")];
    await promisify(execFile)(program!, args, { env });
  }));
