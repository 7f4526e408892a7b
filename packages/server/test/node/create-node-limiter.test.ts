// Several services in one process, as in these tests or in a program that embeds them.

import assert from "node:assert/strict";
import { TidegateError } from "tidegate";
import { type TestContext, test } from "vitest";
import { createManualStore, startTestService, until } from "../service-support.ts";

/** Starts a service, and returns its decision on a login for which its store fails. */
async function logInDuringOutage(context: TestContext): Promise<unknown> {
  const store = createManualStore();
  const { http } = await startTestService(context, {}, { store });

  const answer = http("POST", "/v1/check", { policy: "login", key: "ada", cost: 2 });
  await until(() => store.waiting.length === 1);
  store.waiting[0]!.fail(new TidegateError("STORE_UNAVAILABLE", "no route"));
  return (await answer).json;
}

test("each service counts in its own fallback", async (context) => {
  const wholeLimit = { allowed: true, source: "fallback", remaining: 0 };
  assert.partialDeepStrictEqual(await logInDuringOutage(context), wholeLimit);
  assert.partialDeepStrictEqual(await logInDuringOutage(context), wholeLimit);
});
