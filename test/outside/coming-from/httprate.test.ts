// Runs the rows of docs/coming-from/httprate.md beside httprate.

import { followPage } from "tidegate-test-support/follow-page";
import { runInModule } from "tidegate-test-support/go";
import { startTidegate } from "tidegate-test-support/tidegate-process";
import { test } from "vitest";

/** The rows need these beside the policies of the page. */
const EXTRA_POLICIES = `
  brief: { limits: [{ algorithm: sliding-window, limit: 2, window: 1s }] }
`;

test("the claims about httprate hold", (t) =>
  followPage("docs/coming-from/httprate.md", async (_terminal, block) => {
    const service = await startTidegate(block("policies:") + EXTRA_POLICIES);
    t.onTestFinished(() => service.stop());
    const variables = { TIDEGATE_URL: `http://127.0.0.1:${service.httpPort}` };

    await runInModule(
      "test/outside/coming-from/httprate",
      "go test -count=1 -vet=off .",
      variables,
    );
  }));
